//! Starts the workers that a command line asks for: a consumer in this process, or the launcher of `-S`.
//!
//! `args` declares the options, and converts them to the configurations of those two parts. `refusals` stops
//! a command line that is certainly wrong.

pub use args::{BrokerArgs, CHANGED_ACTIONS, CommandArgs, HOST_LIST_TIP, WorkerArgs};

mod args;
pub mod refusals;

use std::io::Write as _;
use wq_amqp::connector::RetryFor;
use wq_base::output::marked::Tag;
use wq_base::output::{Report, stdout_fault};
use wq_base::{ExitCode, Fault, Kind, quoted, stdio};
use wq_consumer::core::Ack;
use wq_consumer::{Consumer, Role};
use wq_slots::sink::OutcomeSink;
use wq_slots::{CommandConfig, TaskCommand};
use wq_ssh::Uplink;
use wq_template::Input;

/// Why the workers of a `worker run` have exited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobEnd {
    Finished,
    /// The job is finished, but a persistent command may have given wrong replies.
    Doubtful,
    /// The workers were interrupted or halted, or had reached a limit.
    Stopped,
}

/// Runs the worker on this machine or on the SSH hosts of `-S`. With `--dry-run`, only prints the command.
pub fn run(args: &WorkerArgs, report: &mut Report) -> anyhow::Result<ExitCode> {
    let uplink = match &args.hosted {
        Some(hosted) => Uplink::open(hosted, report)?,
        None => None,
    };

    run_with(args, uplink.as_ref().map(|uplink| uplink as _), report)
}

/// Runs the workers for the job of a `worker run`, and passes the outcome of each task to `sink`.
pub fn run_job(
    args: &WorkerArgs,
    sink: &dyn OutcomeSink,
    report: &mut Report,
) -> anyhow::Result<JobEnd> {
    // How the job ended is encoded in an exit code, because workers on SSH hosts (`-S`) have no other way to report it.
    Ok(match run_with(args, Some(sink), report)? {
        ExitCode::DONE => JobEnd::Finished,
        ExitCode::FAILURE => JobEnd::Doubtful,
        _ => JobEnd::Stopped,
    })
}

/// Resolves the command, warns about likely mistakes in it, and runs the worker. With `-S` the workers run on SSH hosts
/// instead, and `--dry-run` only prints the command. `sink` is given if the worker belongs to a `worker run`.
fn run_with(
    args: &WorkerArgs,
    sink: Option<&dyn OutcomeSink>,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    // With `-S` this returns before the command is looked up, because the command may exist only on the SSH hosts.
    if args.has_hosts() && args.command.dry_run.is_none() {
        return wq_ssh::run(&args.launch_config(report)?, sink, report);
    }

    // Only `worker run` warns about an input that the command would take as an option, because its inputs are mostly
    // file names. The body of any other task may be meant as an option.
    let is_for_run = sink.is_some();
    let command = match args.command.config(&args.common)? {
        Some(config) => Some(resolve_command(
            CommandConfig {
                is_for_run,
                has_summary: sink.is_some_and(|sink| !sink.settings().is_joined),
                ..config
            },
            report,
        )?),
        None => None,
    };

    if let Some(hint) = args.command.hint() {
        report.warn(hint);
    }
    // A `worker run` has already printed this warning before it started its workers.
    if !is_for_run && let Some(warning) = args.command.unreplaced_out_warning() {
        report.warn_always(warning);
    }

    if let (Some(command), Some(body)) = (&command, &args.command.dry_run) {
        return dry_run(command, body.as_encoded_bytes(), report);
    }
    run_here(args, command, sink, report)
}

/// Runs tasks in this process until the worker stops.
fn run_here(
    args: &WorkerArgs,
    command: Option<TaskCommand>,
    sink: Option<&dyn OutcomeSink>,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    let (consumer, interrupt) = Consumer::handle_signals()?;

    let name = format!("worker {}", report.worker_id());
    let retry_for = args.retry_for.unwrap_or(RetryFor::Forever);
    let mut connector = args.common.connector(name, retry_for, interrupt, None)?;
    let role = Role::new(sink, args.hosted.clone());
    connector.options.is_supervised = role.hosted().is_some_and(|hosted| hosted.is_tunnelled);

    let mut config = args.work.config(
        &args.common,
        connector,
        command.as_ref(),
        report.host(),
        role,
    )?;
    config.output = args.command.output();
    config.log_dir.clone_from(&args.command.log_dir);
    warn_about_ack_mode(config.core.ack, report);
    args.check_history_variable(report);

    consumer.run(&config, command, sink, report)
}

fn warn_about_ack_mode(ack: Ack, report: &Report) {
    match ack {
        Ack::After => {}
        Ack::Auto => report.warn(
            "--ack auto: the broker deletes each task on delivery; if this worker is killed, \
             its tasks are lost",
        ),
        Ack::Never => report.warn(
            "--ack never: no task is acknowledged; all are requeued when this worker exits, \
             and the broker's memory grows until then",
        ),
    }
}

/// Looks up the command's program. A failure is also reported to `worker -S`, if that has started this worker.
fn resolve_command(config: CommandConfig, report: &Report) -> Result<TaskCommand, Fault> {
    let command = TaskCommand::new(config);
    if command.is_err() {
        report.tell_launcher(Tag::NoProgram, "");
    }
    command
}

/// Prints the command that would run for a task with this `body`, quoted for a shell. The task is given the number 1.
fn dry_run(command: &TaskCommand, body: &[u8], report: &Report) -> anyhow::Result<ExitCode> {
    let input = Input {
        body,
        number: Some(1),
        slot: 0,
    };
    let words = command.words(&[input], None);
    let words = words.map_err(|why| Fault::new(Kind::Other, why))?;
    let words: Vec<String> = words.iter().map(|word| quoted(word.to_bytes())).collect();

    if command.reads_body() {
        report.note("the command gets the task's body on stdin");
    }
    writeln!(stdio::stdout(), "{}", words.join(" ")).map_err(|error| stdout_fault(&error))?;
    Ok(ExitCode::DONE)
}
