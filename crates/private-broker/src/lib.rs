//! `worker broker`: a private RabbitMQ for the current user.
//!
//! This crate knows nothing of tasks or workers. Start reading at [`run`], then `node`.
//!
//! `installation` finds RabbitMQ, `machine` finds the directory, `state` holds what outlasts a restart, `address`
//! and `ports` choose where it listens, `configuration` writes the settings, `node` starts and stops the processes,
//! `failure` explains their exit, `status` describes the broker, and `queues` lists what it holds. `files` handles the
//! broker's limit on open files, and `damage` prevents and remedies data that the broker cannot open.
//!
//! During `worker run`, `watch` restarts the broker if it dies, and explains a lack of `resources`. Inside the broker,
//! the `timers` sync the queues and apply the `idle_stop` setting, and `halts.erl` ends a broker that has become
//! useless. `watch`, the timers and the commands signal each other with `flags`.

mod address;
mod configuration;
mod damage;
mod directory;
mod failure;
mod files;
mod flags;
mod idle_stop;
mod installation;
mod machine;
mod names;
mod node;
pub mod ownership;
mod ports;
mod queues;
mod resources;
mod state;
mod status;
mod watch;

pub use address::Listen;
pub use directory::{directory, uptime};
pub(crate) use files::OpenFiles;
pub use idle_stop::IdleStop;
pub use queues::{delete_stream, queue_names};
pub use watch::Watch;

use address::Address;
use anyhow::Result;
use damage::{Unusable, has_data, with_remedy};
use directory::Directory;
use flags::Flag;
use installation::{Installation, Version};
use names::STATE_FILE;
use ports::Ports;
use state::State;
use std::io::{self, Write as _};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};
use wq_base::disk::has_room;
use wq_base::output::{Report, stdout_fault};
use wq_base::private_broker::is_running;
use wq_base::{ExitCode, Fault, Kind, stdio};

/// How long a broker keeps running.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lifetime {
    /// The broker runs until `worker broker stop`, because the user has its URL and may connect at any time.
    UntilStopped,
    /// The broker may stop when it is idle, because each command that needs the broker starts it again.
    UntilIdle,
}

/// What `worker broker` is asked to do.
pub enum Action {
    /// Start the broker unless it is running, and print its URL.
    Start(Option<Listen>),
    SetIdleStop(IdleStop),
    Stop,
    Status,
}

/// Starts, stops or describes the broker.
pub fn run(action: Action, report: &mut Report) -> Result<ExitCode> {
    match action {
        Action::Start(listen) => start_and_print_url(listen.as_ref(), report)?,
        Action::SetIdleStop(idle_stop) => {
            set_idle_stop(&Directory::lock(report)?, idle_stop, report)?;
        }
        Action::Stop => node::stop(&Directory::lock(report)?, report)?,
        Action::Status => return Ok(status::run(report)?),
    }
    Ok(ExitCode::DONE)
}

fn start_and_print_url(listen: Option<&Listen>, report: &mut Report) -> Result<()> {
    let directory = Directory::lock(report)?;
    let state = ensure_running(&directory, listen, Lifetime::UntilStopped, report)?;
    if let Some(text) = resources::lack_of_space(directory.path()) {
        report.warn(&text);
    }
    // Release the lock on the directory.
    drop(directory);

    if !state.address.is_loopback() {
        report.warn(&format!(
            "the broker listens on {} without encryption: others on the network can read the \
             password and the tasks",
            state.address.socket
        ));
    }

    writeln!(stdio::stdout(), "{}", state.url()).map_err(|error| stdout_fault(&error))?;
    Ok(())
}

fn set_idle_stop(directory: &Directory, idle_stop: IdleStop, report: &Report) -> Result<(), Fault> {
    idle_stop.save(directory)?;

    let path = directory.path();
    let stays = is_running(path).unwrap_or(false) && !Flag::MayStop.is_set(path);
    let exception = if stays && idle_stop != IdleStop::Never {
        "; the broker that is running now stays until `worker broker stop`"
    } else {
        ""
    };
    report.note(&format!(
        "a broker that `worker run` starts {}{exception}",
        idle_stop.describe()
    ));
    Ok(())
}

/// Starts the broker unless it is running, and returns its URL. If this call starts the broker, the broker may stop
/// itself when it is idle.
pub fn running_url(report: &Report) -> Result<String> {
    let directory = Directory::lock(report)?;
    Ok(ensure_running(&directory, None, Lifetime::UntilIdle, report)?.url())
}

/// Fails if the broker's disk is so full that it would accept no task.
pub fn check_space(report: &Report) -> Result<(), Fault> {
    let lack = resources::lack_of_space(&directory(report)?);
    lack.map_or(Ok(()), |text| Err(Fault::new(Kind::InputOutput, text)))
}

/// Returns the running broker's count of open files if it has too few free file descriptors for a new job, and
/// otherwise `None`.
pub fn lack_of_files(report: &Report) -> Option<OpenFiles> {
    OpenFiles::of(&directory(report).ok()?).filter(|files| files.are_scarce())
}

/// Whether the running broker has too few free file descriptors for a new job, or nearly so.
pub fn is_nearly_full(report: &Report) -> bool {
    let files = directory(report).ok().and_then(|path| OpenFiles::of(&path));
    files.is_some_and(OpenFiles::are_nearly_scarce)
}

/// Returns the broker's URL, or `None` if the broker has never been started.
pub fn saved_url(report: &Report) -> Option<String> {
    let state = state::load(&directory(report).ok()?, report.host()).ok()??;
    Some(state.url())
}

/// Starts the broker unless it is running, waits until it accepts connections, and returns its state.
fn ensure_running(
    directory: &Directory,
    listen: Option<&Listen>,
    lifetime: Lifetime,
    report: &Report,
) -> Result<State> {
    let path = directory.path();
    // The broker is wanted again, so withdraw an earlier `worker broker stop`.
    Flag::Stopped.clear(path);
    if lifetime == Lifetime::UntilStopped {
        Flag::MayStop.clear(path);
    }

    report.detail(&format!(
        "waiting until the private broker in {} accepts connections",
        path.display()
    ));
    let Some(mut saved) = directory.load()? else {
        return find_and_start(directory, None, listen, lifetime, report);
    };
    let is_running = node::wait_until_ready(directory, &saved, report)?;
    if !is_running {
        return find_and_start(directory, Some(saved), listen, lifetime, report);
    }

    // The call that has started the broker may have been interrupted.
    if saved.is_new {
        complete_start(directory, &mut saved, UNIX_EPOCH)?;
    }

    check_running_broker(&saved, listen, report)?;
    Ok(saved)
}

/// Finds a RabbitMQ installation that suits the broker's data, and starts the broker from it. `saved` is the state of
/// the previous start, if any.
fn find_and_start(
    directory: &Directory,
    saved: Option<State>,
    listen: Option<&Listen>,
    lifetime: Lifetime,
    report: &Report,
) -> Result<State> {
    let path = directory.path();
    directory.warn_about_others(report);
    if saved.is_none() && has_data(path) {
        let text = format!(
            "{} lacks {STATE_FILE}, which has the password for its data; to start anew",
            path.display()
        );
        return Err(with_remedy(Kind::InputOutput, &text, path, Unusable::Data).into());
    }

    // An installation that has never completed a start has written no data that matters.
    let started = saved.as_ref().filter(|state| !state.is_new);
    let installation = Installation::find(started.map(|state| &state.installation))?;
    start(directory, saved, installation, listen, lifetime, report)
}

/// Fails if `listen` differs from the address of the running broker. Warns if RabbitMQ was replaced or removed since
/// the broker started.
fn check_running_broker(
    state: &State,
    listen: Option<&Listen>,
    report: &Report,
) -> Result<(), Fault> {
    if let Some(listen) = listen
        && listen.resolve(Some(&state.address), report.host())? != state.address
    {
        let text = format!(
            "the broker is running on {}; to change that, run `worker broker stop` first",
            state.address.socket
        );
        return Err(Fault::new(Kind::Config, text));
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

/// Starts the broker from `installation`, waits until it accepts connections, and returns its new state. `saved` is the
/// state of its previous start, if any.
fn start(
    directory: &Directory,
    saved: Option<State>,
    installation: Installation,
    listen: Option<&Listen>,
    lifetime: Lifetime,
    report: &Report,
) -> Result<State> {
    let mut state = state_for_start(saved, &installation, listen, report.host())?;
    // The ports stay reserved until the broker listens on them.
    let ports = Ports::reserve(state.address.socket.port())?;

    let path = directory.path();
    if state.is_new {
        damage::set_aside_unused_data(path);
        state.installation = installation.clone();
    }
    let had_data = has_data(path);

    refuse_downgrade(path, &state.installation.version, &installation.version)?;
    if !has_room(path, resources::MIN_START_BYTES) {
        return Err(state::cannot_use(path, &io::ErrorKind::StorageFull.into()).into());
    }

    directory.save(&state)?;
    Flag::clear_all(path);
    let how_it_stops = apply_lifetime(path, lifetime, &state.address);

    report.note(&format!(
        "starting RabbitMQ {} in {}; {how_it_stops}",
        installation.version,
        path.display()
    ));
    let started_at = SystemTime::now();
    node::start(directory, &state, &installation, &ports)?;
    let is_running = node::wait_until_ready(directory, &state, report)?;
    if !is_running {
        return Err(start_fault(path, &state, &installation, had_data).into());
    }

    // Record the chosen RabbitMQ installation only after it has started successfully, because later starts take the
    // recorded version for the version that wrote the data.
    state.installation = installation;
    complete_start(directory, &mut state, started_at)?;
    Ok(state)
}

/// Makes the data of a broker that has been starting since `started_at` survive a power cut, and saves its `state`.
fn complete_start(
    directory: &Directory,
    state: &mut State,
    started_at: SystemTime,
) -> Result<(), Fault> {
    damage::sync_data(directory.path(), started_at);
    state.is_new = false;
    directory.save(state)?;

    // A power cut must not bring back the state of a new broker, whose data the next start would remove.
    damage::sync(directory.path());
    Ok(())
}

/// Fails if `new_version` is of an older series than `data_version`, which wrote the data in `path`. A newer series may
/// be able to open the data, so it passes.
fn refuse_downgrade(
    path: &Path,
    data_version: &Version,
    new_version: &Version,
) -> Result<(), Fault> {
    if new_version.series() < data_version.series() {
        return Err(version_fault(path, data_version, new_version, None));
    }
    Ok(())
}

/// Returns the state with which the broker starts, and fails if its address is in use. A `saved` state changes only its
/// address, so it still names the installation of the previous start.
fn state_for_start(
    saved: Option<State>,
    installation: &Installation,
    listen: Option<&Listen>,
    host: &str,
) -> Result<State> {
    let previous_address = saved.as_ref().map(|state| &state.address);
    let address = choose_address(listen, previous_address, host)?;
    address.check_free()?;

    let state = match saved {
        Some(saved) => State { address, ..saved },
        None => State::new(address, installation.clone())?,
    };
    Ok(state)
}

/// Builds the error for a broker from `installation` that has exited during its start. `state` still names the
/// installation of the previous start. `had_data` says whether `path` held data before this start.
fn start_fault(path: &Path, state: &State, installation: &Installation, had_data: bool) -> Fault {
    let explanation = failure::explain(path, installation, &state.password);
    let output = path.join(node::OUTPUT_FILE);
    let cause = format!("{}; see {}", explanation.text, output.display());

    let old_version = &state.installation.version;
    let new_version = &installation.version;
    if new_version.series() != old_version.series() {
        return version_fault(path, old_version, new_version, Some(&cause));
    }

    if had_data && explanation.may_be_damage {
        let text = format!(
            "RabbitMQ has exited: {cause}. If the next start fails in the same way, its data may be damaged, as by a power cut or a full disk. To start anew"
        );
        return with_remedy(Kind::Unreachable, &text, path, Unusable::Data);
    }
    Fault::new(Kind::Unreachable, format!("RabbitMQ has exited: {cause}"))
}

/// Returns the address that `listen` names, or else the `previous` address, or else the default address.
fn choose_address(
    listen: Option<&Listen>,
    previous: Option<&Address>,
    host: &str,
) -> Result<Address, Fault> {
    match (listen, previous) {
        (Some(listen), _) => listen.resolve(previous, host),
        (None, Some(previous)) => Ok(previous.clone()),
        (None, None) => Listen::default().resolve(None, host),
    }
}

/// Permits the broker in `path` to stop when it is idle, if `lifetime` asks for that and the broker listens only on
/// loopback. Returns a clause that tells the user how the broker stops.
fn apply_lifetime(path: &Path, lifetime: Lifetime, address: &Address) -> String {
    if lifetime == Lifetime::UntilIdle && address.is_loopback() {
        let permitted = Flag::MayStop.set(path);
        if permitted.is_ok() {
            return format!("it {}", IdleStop::load(path).describe());
        }
    }
    "`worker broker stop` stops it".to_owned()
}

/// Builds the error for data in `path` that `old_version` wrote and `new_version` cannot open. `cause` explains the
/// failed start, if a start was tried.
fn version_fault(
    path: &Path,
    old_version: &Version,
    new_version: &Version,
    cause: Option<&str>,
) -> Fault {
    let remark = cause.map_or_default(|cause| format!(" ({cause})"));
    let text = format!(
        "RabbitMQ {new_version} cannot open the data of {old_version}{remark}; to finish the tasks, run `{}` and \
         repeat this command. To start without the tasks",
        old_version.install_line()
    );
    with_remedy(Kind::Unreachable, &text, path, Unusable::DataAndState)
}
