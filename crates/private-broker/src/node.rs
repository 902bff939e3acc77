//! Starts and stops RabbitMQ's processes.
//!
//! The processes form one process group. They inherit the locked [`PID_FILE`] as their stdin, so the lock lasts as long
//! as they do. It shows whether the broker is running: unlike a process ID, a lock is never stale after a kill or a
//! reboot.

use crate::configuration;
use crate::configuration::{HALTS_FILE, PRELOAD_FILE, TIMERS_FILE};
use crate::damage::{Unusable, remove_stray_indexes, with_remedy};
use crate::directory::Directory;
use crate::files::{check_not_exhausted, raised_limit};
use crate::flags::Flag;
use crate::installation::Installation;
use crate::names::{DATA_DIRECTORY, NODE_NAME};
use crate::ports::Ports;
use crate::resources::ADVANCED_FILE;
use crate::state::{State, cannot_use, secret};
use anyhow::{Context as _, Result};
use rustix::fs::{FlockOperation, flock};
use rustix::process::{Pid, Signal, kill_process_group};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs, thread};
use wq_amqp::login::try_login;
use wq_base::helper::Role;
use wq_base::output::Report;
use wq_base::private_broker::PID_FILE;
use wq_base::{Endpoint, Fault, Kind, MOVE_STATE, private_broker, rounded, spawn};

/// The file that holds the port of epmd (Erlang's port mapper), through which `rabbitmqctl` finds the broker.
pub(super) const EPMD_PORT_FILE: &str = "epmd.port";

/// The file that receives RabbitMQ's stdout and stderr, including the reason for a failed start. RabbitMQ's log is in
/// `log/`.
pub(super) const OUTPUT_FILE: &str = "output.log";

/// The shell script that runs the broker. It writes its process ID to the file `$1`, starts epmd (Erlang's port
/// mapper), runs RabbitMQ's start script `$0`, and then kills its whole process group. The script starts epmd itself
/// because an epmd started by RabbitMQ would keep running after RabbitMQ has exited.
const SUPERVISE: &str = r#"echo $$ > "$1"; epmd < /dev/null & "$0"; case $? in 126 | 127) touch cannot-run.flag; esac; kill -9 0"#;

/// The flags for the Erlang VM. They make its clustering (distribution) port listen only on loopback, and turn off busy
/// waiting, which makes RabbitMQ's tools take six times as long while tasks occupy all CPUs.
const ERLANG_FLAGS: &str =
    "-kernel inet_dist_use_interface {127,0,0,1} +sbwt none +sbwtdcpu none +sbwtdio none";

/// How long to wait for a starting broker to accept a login. A start normally takes five seconds, but longer if the
/// broker must recover millions of tasks.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// How long to wait for the broker to exit. A stop normally takes a second or two. After this timeout,
/// `worker broker stop` sends KILL, which loses no task that the broker has confirmed.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a failing login must take before the user is warned that the broker does not respond. A broker that is only
/// starting refuses a login at once, so a slow failure means that it is frozen or overloaded.
const SLOW_LOGIN: Duration = Duration::from_secs(5);

/// AMQP's reply code with which the broker refuses a login if it has failed to load its queues.
const INTERNAL_ERROR: u16 = 541;

/// How long the broker may refuse logins with that code, as it does while it restarts one of its parts.
const BROKEN_TIME: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

fn is_running(directory: &Directory) -> Result<bool, Fault> {
    private_broker::is_running(directory.path())
        .map_err(|error| cannot_use(directory.path(), &error))
}

/// Starts RabbitMQ's processes, without waiting until the broker is ready.
pub(super) fn start(
    directory: &Directory,
    state: &State,
    installation: &Installation,
    ports: &Ports,
) -> Result<()> {
    configuration::write(directory, state, installation)?;
    // Generate Erlang's cookie (its shared secret) here. It gives full access to the broker through Erlang's
    // distribution port, and the cookies that Erlang generates itself can be guessed.
    directory.write(".erlang.cookie", &secret()?)?;

    directory.write(OUTPUT_FILE, "")?;
    directory.write(PID_FILE, "")?;
    let lock = directory.open(PID_FILE)?;
    let output = directory.open(OUTPUT_FILE)?;
    // Wait for the lock, because another command may hold it for a moment to check whether the broker is running.
    let locked = flock(&lock, FlockOperation::LockExclusive);
    locked.map_err(|error| cannot_use(directory.path(), &error.into()))?;
    remove_stray_indexes(directory.path());

    let mut command = broker_command(directory, installation, ports)?;
    // The broker inherits the locked PID file as its stdin, and so holds the lock for as long as it runs.
    command
        .stdin(lock)
        .stdout(output.try_clone()?)
        .stderr(output);
    let mut child = command.spawn().context("cannot start RabbitMQ")?;

    // Reap the broker when it exits. This process may outlive the broker, which would otherwise remain as a zombie.
    let _ = spawn("broker exit", move || drop(child.wait()));
    Ok(())
}

/// Builds the command that runs RabbitMQ as a daemon in `directory`. Writes the port of Erlang's port mapper to
/// [`EPMD_PORT_FILE`].
fn broker_command(
    directory: &Directory,
    installation: &Installation,
    ports: &Ports,
) -> Result<Command> {
    let mut command = Role::Daemon.command()?;
    let raise_file_limit = raised_limit().map(|limit| format!("ulimit -S -n {limit}; "));
    let shell_line = raise_file_limit.unwrap_or_default() + SUPERVISE;
    command.args(["/bin/sh", "-c", &shell_line]);
    command.arg(&installation.script).arg(PID_FILE);

    let epmd_port = ports.epmd.port;
    directory.write(EPMD_PORT_FILE, &epmd_port.to_string())?;
    set_environment(&mut command, directory, installation, epmd_port)?;
    command.env("RABBITMQ_DIST_PORT", ports.distribution.port.to_string());

    // Run two files before RabbitMQ starts, and `TIMERS_FILE` afterwards. Erlang runs them in the order of its
    // flags: `ERL_AFLAGS` comes before the flags that start RabbitMQ, and the additional arguments come after.
    let before_start = format!("-run file eval {PRELOAD_FILE} -run file eval {HALTS_FILE}");
    command.env("ERL_AFLAGS", before_start);
    let timers = format!("-run file eval {TIMERS_FILE}");
    command.env("RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", timers);

    command.current_dir(directory.path());
    Ok(command)
}

/// Replaces the environment of `command` with that of the private broker, so that no setting and no file of another
/// RabbitMQ applies. The command must run in `directory`.
pub(super) fn set_environment(
    command: &mut Command,
    directory: &Directory,
    installation: &Installation,
    epmd_port: u16,
) -> Result<()> {
    let inherited = env::var_os("PATH").unwrap_or_default();
    let mut path = vec![installation.prefix.join("bin")];
    path.extend(env::split_paths(&inherited).chain(["/usr/bin".into(), "/bin".into()]));

    let home = path_for_rabbitmq(directory.path())?;
    let files = [
        ("RABBITMQ_ADVANCED_CONFIG_FILE", ADVANCED_FILE),
        ("RABBITMQ_CONFIG_FILE", "rabbitmq.conf"),
        ("RABBITMQ_CONFIG_FILES", "conf.d"),
        ("RABBITMQ_ENABLED_PLUGINS_FILE", "enabled_plugins"),
        ("RABBITMQ_LOG_BASE", "log"),
        ("RABBITMQ_MNESIA_BASE", DATA_DIRECTORY),
    ];
    command
        .env_clear()
        .envs(env::var_os("LD_LIBRARY_PATH").map(|path| ("LD_LIBRARY_PATH", path)))
        .envs(files.map(|(name, file)| (name, home.join(file))))
        .env("HOME", home)
        .env("PATH", env::join_paths(path)?)
        .env("LC_ALL", "C.UTF-8")
        .env("ERL_EPMD_ADDRESS", "127.0.0.1")
        .env("ERL_EPMD_PORT", epmd_port.to_string())
        .env("ERL_FLAGS", ERLANG_FLAGS)
        .env("RABBITMQ_CONF_ENV_FILE", "/dev/null")
        .env("RABBITMQ_NODENAME", NODE_NAME)
        // With this variable, the server script runs Erlang in the foreground, so that Erlang inherits the lock on the
        // PID file, which shows that the broker is running.
        .env("RUNNING_UNDER_SYSTEMD", "true");
    Ok(())
}

/// Returns the name under which RabbitMQ gets its working `directory`, or fails if RabbitMQ would hang there.
///
/// RabbitMQ puts that name into shell lines and wildcards without quoting it. An apostrophe then hangs the start, and on
/// 3.10 a space turns off the disk alarm.
fn path_for_rabbitmq(directory: &Path) -> Result<&Path, Fault> {
    let refusal = |problem| {
        let text = format!(
            "RabbitMQ cannot run in {}, whose path {problem}; {MOVE_STATE}",
            directory.display()
        );
        Fault::new(Kind::Config, text)
    };
    if directory
        .canonicalize()
        .is_ok_and(|real| real.to_str().is_none())
    {
        return Err(refusal("is not UTF-8"));
    }

    let name = directory.as_os_str().as_encoded_bytes();
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"/._-+@".contains(byte);
    let plain_alias = Path::new("/proc/self/cwd");
    if !name.iter().all(is_plain) && plain_alias.is_symlink() {
        return Ok(plain_alias);
    }

    if name.contains(&b'\'') {
        return Err(refusal("has an apostrophe"));
    }
    Ok(directory)
}

/// Waits until the broker accepts a login. Returns `false` if the broker is not running, or exits meanwhile.
pub(super) fn wait_until_ready(
    directory: &Directory,
    state: &State,
    report: &Report,
) -> Result<bool, Fault> {
    let is_ready = wait_for_login(directory, state, report);
    // The broker stops itself after a time without connections, and sets `Flag::Idle` when it begins to stop. If that
    // flag is not set, the broker will keep running, because the login above has reset its idle timer.
    if !Flag::Idle.is_set(directory.path()) {
        return is_ready;
    }

    let deadline = Instant::now() + STOP_TIMEOUT;
    while is_running(directory)? && Instant::now() < deadline {
        thread::sleep(POLL_INTERVAL);
    }

    // Clear the flag that says that the broker is stopping. If the broker is still running after the wait above, the
    // flag was stale: an earlier release of this program started the broker without clearing it.
    Flag::Idle.clear(directory.path());
    wait_for_login(directory, state, report)
}

/// Waits until the broker accepts a login. Returns `false` if the broker is not running, or exits meanwhile.
fn wait_for_login(directory: &Directory, state: &State, report: &Report) -> Result<bool, Fault> {
    let endpoint = Endpoint::parse(&state.url_at(state.address.loopback()))?;
    let deadline = Instant::now() + START_TIMEOUT;
    let mut has_warned = false;
    let mut broken_since = None;

    while is_running(directory)? {
        check_not_exhausted(directory.path())?;
        let tried_at = Instant::now();
        match try_login(&endpoint) {
            Ok(()) => return Ok(true),
            Err(fault) if !fault.is_transient() => return Err(fault),
            Err(fault)
                if fault
                    .reply()
                    .is_some_and(|reply| reply.code == INTERNAL_ERROR) =>
            {
                if broken_since.get_or_insert(tried_at).elapsed() >= BROKEN_TIME {
                    return Err(cannot_open_queues(directory, &fault));
                }
            }
            // The broker may still be starting.
            Err(_) => {}
        }

        if Instant::now() >= deadline {
            let text = format!(
                "RabbitMQ runs but does not respond (see {}); try again, or run `worker broker stop`",
                directory.path().join(OUTPUT_FILE).display()
            );
            return Err(Fault::new(Kind::Unreachable, text));
        }

        // A broker that is starting refuses a login at once, so a slow failure means that it is frozen or overloaded.
        if tried_at.elapsed() >= SLOW_LOGIN && !has_warned {
            has_warned = true;
            let limit = rounded(START_TIMEOUT);
            report.warn(&format!(
                "the private broker does not respond; waiting for up to {limit}"
            ));
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(false)
}

fn cannot_open_queues(directory: &Directory, fault: &Fault) -> Fault {
    let text = format!(
        "RabbitMQ runs but cannot open its queues: {fault}. Run `worker broker stop`, and try again. If that fails \
         in the same way"
    );
    with_remedy(Kind::Unreachable, &text, directory.path(), Unusable::Data)
}

/// Stops RabbitMQ's processes, and waits until they have exited. Sends TERM first, and KILL if they are still running
/// after [`STOP_TIMEOUT`].
pub(super) fn stop(directory: &Directory, report: &Report) -> Result<(), Fault> {
    // Ignore a failure to create the flag file, so that the broker can be stopped even on a full disk.
    let _ = Flag::Stopped.set(directory.path());
    if !is_running(directory)? {
        report.note("the broker is not running");
        directory.warn_about_others(report);
        return Ok(());
    }

    let pid_file = directory.path().join(PID_FILE);
    for signal in [Signal::TERM, Signal::KILL] {
        let has_stopped = signal_and_wait(directory, &pid_file, signal)?;
        if has_stopped {
            report.note("the broker has stopped; `worker broker` starts it with its tasks");
            return Ok(());
        }
    }

    let text = format!("cannot stop the process group in {}", pid_file.display());
    Err(Fault::new(Kind::Other, text))
}

/// Sends `signal` to the process group in `pid_file`. Returns whether the broker exits within [`STOP_TIMEOUT`].
fn signal_and_wait(directory: &Directory, pid_file: &Path, signal: Signal) -> Result<bool, Fault> {
    let deadline = Instant::now() + STOP_TIMEOUT;
    let mut is_signal_sent = false;

    while Instant::now() < deadline {
        // Keep trying until the signal is sent, because a broker that is just starting may not have written its
        // process ID yet.
        if !is_signal_sent {
            is_signal_sent = try_signal(pid_file, signal);
        }

        thread::sleep(POLL_INTERVAL);
        if !is_running(directory)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Sends `signal` to the process group in `pid_file`, and returns whether it was sent.
fn try_signal(pid_file: &Path, signal: Signal) -> bool {
    let Some(group) = read_process_group(pid_file) else {
        return false;
    };
    kill_process_group(group, signal).is_ok()
}

/// Returns the broker's process group, or `None` if `pid_file` holds no usable ID.
fn read_process_group(pid_file: &Path) -> Option<Pid> {
    let text = fs::read_to_string(pid_file).unwrap_or_default();
    // Never accept 1: a signal to process group 1 would go to every process of the user.
    let pid = text.trim().parse().ok().filter(|pid| *pid > 1)?;
    Pid::from_raw(pid)
}
