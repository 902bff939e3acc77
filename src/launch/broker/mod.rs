//! `worker broker`: a private RabbitMQ for the current user.
//!
//! `installation` finds RabbitMQ, `machine` finds the directory, `state` holds what outlasts a
//! restart, `address` chooses ports, `node` starts and stops the processes, `failure` explains a
//! failed start, `status` describes the broker, and `queues` lists what it holds.

mod address;
mod configuration;
mod failure;
mod installation;
mod machine;
mod node;
mod queues;
mod state;
mod status;

pub use queues::queue_names;
pub use state::{directory, uptime};

use crate::base::{ExitCode, Fault, Kind};
use crate::output::{Report, stdout_fault};
use address::Listen;
use anyhow::Result;
use clap::{Args, Subcommand};
use installation::{CONDA_CREATE, Installation};
use state::{Directory, State};
use std::fs;
use std::io::{self, Write as _};

/// The arguments of `worker broker`.
#[derive(Args, Clone, Debug)]
#[command(
    subcommand_value_name = "SUBCOMMAND",
    subcommand_help_heading = "Subcommands"
)]
pub struct BrokerArgs {
    #[command(subcommand)]
    command: Option<BrokerCommand>,

    /// Also listen on ADDRESS, unencrypted, for workers that are not started by -S
    ///
    /// ADDRESS is a name or an IP address of this machine, optionally with `:PORT`; `0.0.0.0` is all
    /// addresses. Later calls keep it, until `--listen 127.0.0.1`.
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<Listen>,
}

#[derive(Clone, Debug, Subcommand)]
enum BrokerCommand {
    /// Stop the private broker; it keeps its URL and tasks
    Stop,
    /// Show whether it runs, and its version, directory and size; exit with 69 unless it runs
    Status,
}

/// Starts, stops or describes the broker.
pub fn run(args: &BrokerArgs, report: &mut Report) -> Result<ExitCode> {
    match args.command {
        Some(BrokerCommand::Stop) => {
            node::stop(&Directory::lock(report)?, report)?;
            return Ok(ExitCode::DONE);
        }
        Some(BrokerCommand::Status) => return Ok(status::run(report)?),
        None => {}
    }
    let state = ensure_running(args.listen.as_ref(), report)?;
    if !state.address.is_loopback() {
        report.warn(&format!(
            "the broker listens on {} without encryption: others on the network can read the \
             password and the tasks",
            state.address.socket
        ));
    }
    writeln!(io::stdout(), "{}", state.url()).map_err(|error| stdout_fault(&error))?;
    Ok(ExitCode::DONE)
}

/// Starts the broker unless it is running, and returns its URL.
pub fn running_url(report: &Report) -> Result<String> {
    Ok(ensure_running(None, report)?.url())
}

/// The broker's URL, if it has ever been started.
pub fn saved_url(report: &Report) -> Option<String> {
    let state = state::load(&directory(report).ok()?, report.host()).ok()??;
    Some(state.url())
}

fn ensure_running(listen: Option<&Listen>, report: &Report) -> Result<State> {
    let directory = Directory::lock(report)?;
    match directory.load()? {
        Some(state) if node::wait_until_ready(&directory, &state)? => {
            check_running(&state, listen, report)?;
            Ok(state)
        }
        saved => {
            directory.warn_about_others(report);
            let installation = Installation::find(saved.as_ref().map(|state| &state.installation))?;
            start(&directory, saved, installation, listen, report)
        }
    }
}

/// Compares a running broker with what a restart would give.
fn check_running(state: &State, listen: Option<&Listen>, report: &Report) -> Result<(), Fault> {
    if let Some(listen) = listen {
        if listen.resolve(Some(&state.address), report.host())? != state.address {
            let text = format!(
                "the broker is running on {}; to change that, run `worker broker stop` first",
                state.address.socket
            );
            return Err(Fault::new(Kind::Config, text));
        }
    }
    if !state.installation.is_intact() {
        report.warn(&format!(
            "RabbitMQ {} was replaced or removed while the broker ran, so it may fail; let the \
             queued tasks finish, then run `worker broker stop` and `worker broker`",
            state.installation.version
        ));
    }
    Ok(())
}

fn start(
    directory: &Directory,
    saved: Option<State>,
    installation: Installation,
    listen: Option<&Listen>,
    report: &Report,
) -> Result<State> {
    let previous = saved.as_ref().map(|state| &state.address);
    let address = match (listen, previous) {
        (None, Some(address)) => address.clone(),
        (listen, _) => listen
            .cloned()
            .unwrap_or_default()
            .resolve(previous, report.host())?,
    };
    address.check_free()?;
    let mut state = match saved {
        Some(saved) => State { address, ..saved },
        None => State::new(address, installation.clone())?,
    };
    let (old, new) = (state.installation.version.clone(), &installation.version);
    let remedy = format!(
        "to finish the tasks, run `{CONDA_CREATE} rabbitmq-server={old}` and call this again; to \
         discard them, remove {}",
        directory.path().display()
    );
    if new.series() < old.series() {
        let text = format!("RabbitMQ {new} cannot open the data of {old}; {remedy}");
        return Err(Fault::new(Kind::Unreachable, text).into());
    }
    directory.save(&state)?;
    report.note(&format!(
        "starting RabbitMQ {new} in {}; `worker broker stop` stops it",
        directory.path().display()
    ));
    node::start(directory, &state, &installation)?;
    if !node::wait_until_ready(directory, &state)? {
        let output = directory.path().join(node::OUTPUT_FILE);
        let printed = fs::read(&output).unwrap_or_default();
        let cause = failure::explain(&printed, &installation, &state.password);
        let output = output.display();
        let text = if new.series() == old.series() {
            format!("RabbitMQ has exited: {cause}; see {output}")
        } else {
            format!(
                "RabbitMQ {new} cannot open the data of {old} ({cause}; see {output}); {remedy}"
            )
        };
        return Err(Fault::new(Kind::Unreachable, text).into());
    }
    // Only now does the data belong to this version.
    state.installation = installation;
    directory.save(&state)?;
    Ok(state)
}
