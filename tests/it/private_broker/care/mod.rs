//! A private broker that dies, is stopped or idles, and homes in which it cannot work.

mod damage;
mod old_jobs;

use super::owner::{Owner, START_DEADLINE};
use crate::env::{self, Running};
use rustix::fs::{FlockOperation, flock};
use rustix::process::Signal;
use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

/// Creates the file `began.INPUT`, and waits for `go.INPUT`.
const GATED: &str = r#"touch "began.$1"; until [ -e "go.$1" ]; do sleep 0.05; done; echo "$1""#;

const NOBODY: u32 = 65534;

fn wait_for_task(owner: &Owner, input: &str) {
    let began = owner.path(&format!("began.{input}"));
    let deadline = Instant::now() + START_DEADLINE;
    while !began.exists() {
        assert!(Instant::now() < deadline, "{input} does not start");
        thread::sleep(Duration::from_millis(20));
    }
}

fn release(owner: &Owner, input: &str) {
    fs::write(owner.path(&format!("go.{input}")), "").unwrap();
}

fn hold_command_lock(owner: &Owner) -> File {
    let lock = File::open(owner.file("command.lock")).unwrap();
    flock(&lock, FlockOperation::LockExclusive).unwrap();
    lock
}

fn start_gated(owner: &Owner, inputs: &[&str]) -> Running {
    let mut command = owner.command("run -j 1 sh -c");
    command.args([GATED, "sh", ":::"]).args(inputs);
    env::spawn(command)
}

#[test]
#[ignore = "starts a broker"]
fn a_run_restarts_its_broker_unless_that_was_stopped_or_keeps_failing() {
    let owner = Owner::new();
    let mut run = start_gated(&owner, &["a", "b", "c"]);
    wait_for_task(&owner, "a");
    owner.signal_broker(Signal::KILL);
    run.message("the private broker was killed");
    release(&owner, "a");
    wait_for_task(&owner, "b");

    // The worker may reconnect while the restart still holds the lock. The newcomer would then wait for that lock.
    drop(hold_command_lock(&owner));
    owner.signal_broker(Signal::STOP);
    let mut newcomer = owner.start("jobs");
    newcomer.message("the private broker does not respond; waiting");
    owner.signal_broker(Signal::CONT);
    newcomer.ended().expect(0);

    owner.worker("broker stop").expect(0);
    run.message("`worker broker stop` was called");
    release(&owner, "b");
    let stopped = run.ended().expect(75).says("worker run --resume");
    assert!(stopped.stdout.ends_with("b\n"), "{stopped}");
    owner.worker("broker status").expect(69);

    let mut run = owner.start("run --resume");
    wait_for_task(&owner, "c");
    // Another program takes the port before the run can start the broker.
    let lock = hold_command_lock(&owner);
    owner.signal_broker(Signal::KILL);
    let address = owner.state()["address"]["socket"].clone();
    let bind = || TcpListener::bind(address.as_str().unwrap()).ok();
    let squatter = env::wait_for("the port", bind);
    thread::spawn(move || squatter.incoming().for_each(drop));
    let first_try = Instant::now();
    drop(lock);
    let stop = run.message("note: stopping");
    // The restarts are 2 s and 4 s apart, in which a port may become free.
    let waited = first_try.elapsed();
    assert!(waited >= Duration::from_secs(6), "{waited:?}: {stop}");
    release(&owner, "c");
    let failed = run.ended().expect(69).says("worker run --resume");
    failed.says("failed after 3 restarts: the broker cannot listen");
}

#[test]
#[ignore = "real time, starts a broker"]
fn a_broker_that_a_run_has_started_stops_when_idle_unless_its_url_was_printed() {
    let owner = Owner::new();
    let set = owner.worker("broker --idle-stop 3s").expect(0);
    assert_eq!(set.stdout, "");
    owner.worker("broker status").expect(69);
    let run = start_gated(&owner, &["a"]);
    wait_for_task(&owner, "a");
    let first = owner.group();
    // Nothing can be awaited where nothing is to happen.
    let outlast_idle_time = || thread::sleep(Duration::from_secs(6));
    outlast_idle_time();
    release(&owner, "a");
    run.ended().expect(0).says("it stops after 3s without");
    assert_eq!(owner.group(), first);

    env::wait_for("the stop", || {
        owner.file("idle.flag").exists().then_some(())
    });
    let during_stop = owner.worker("run echo ::: b").expect(0);
    assert_eq!(during_stop.says("starting RabbitMQ").stdout, "b\n");

    owner.worker("broker").expect(0);
    outlast_idle_time();
    owner.worker("broker status").expect(0);
    let set = owner.worker("broker --idle-stop 1h").expect(0);
    set.says("the broker that is running now stays");
    check_brief_lock(&owner);
}

/// Only a start or a stop is worth a note.
fn check_brief_lock(owner: &Owner) {
    // The note is due after a second. On a busy machine, it takes several tries to release the lock sooner.
    let stderr = env::with_set_up("a brief lock", || {
        let lock = hold_command_lock(owner);
        let started = Instant::now();
        let brief = owner.start("broker");
        env::wait_for("an attempt to lock", || {
            let open = fs::read_dir(format!("/proc/{}/fd", brief.id())).ok()?;
            let mut paths = open.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
            paths
                .any(|path| path.ends_with("command.lock"))
                .then_some(())
        });
        drop(lock);
        let is_brief = started.elapsed() < Duration::from_secs(1);
        let stderr = brief.ended().expect(0).stderr;
        (is_brief || stderr.is_empty()).then_some(stderr)
    });
    assert_eq!(stderr, "");
    let _lock = hold_command_lock(owner);
    owner.start("broker").message("waiting for another command");
}

#[test]
#[ignore = "needs namespaces"]
fn a_home_without_space_or_locks_is_named_with_the_remedy() {
    let owner = Owner::new();
    let mut compile = Command::new("cc");
    compile.args(["-o", "without_flock"]);
    compile.arg(env::root().join("tests/it/private_broker/without_flock.c"));
    env::spawn(owner.adopt(compile)).ended().expect(0);
    let mut command = Command::new(owner.path("without_flock"));
    command.args([env!("CARGO_BIN_EXE_worker"), "run", "echo", ":::", "a"]);
    let without_locks = env::spawn(owner.adopt(command))
        .ended()
        .says("does not support file locks");

    let full = owner.with_mounts("mount -t tmpfs -o size=40000k none state", "run echo ::: a");
    let full = full.map(|ended| ended.says("has 40 MB"));
    for ended in full.into_iter().chain([without_locks]) {
        let ended = ended.expect(74).says("XDG_STATE_HOME");
        ended.says(owner.path("state").to_str().unwrap());
    }
}

#[test]
#[ignore = "needs root"]
fn root_stays_out_of_another_users_home_and_what_it_has_left_is_explained() {
    if !env::is_root() {
        return;
    }
    let owner = Owner::new();
    chown(owner.path(""), Some(NOBODY), None).unwrap();
    let on_other_broker = format!("run --url {} echo ::: a", env::shared().url);
    for arguments in ["run echo ::: a", "broker", "broker stop", &on_other_broker] {
        owner.worker(arguments).expect(78).says("belongs to nobody");
    }
    assert!(!owner.path("state").exists());

    // Earlier releases have left this.
    fs::create_dir_all(owner.file("")).unwrap();
    fs::set_permissions(owner.path("state"), fs::Permissions::from_mode(0o700)).unwrap();
    fs::copy(env!("CARGO_BIN_EXE_worker"), owner.path("worker")).unwrap();
    let mut command = Command::new("sh");
    // A process that another test forks may keep the copy busy for a moment.
    let script = "until ./worker --version 2>/dev/null; do :; done; exec ./worker run echo ::: a";
    command.args(["-c", script]).uid(NOBODY).gid(NOBODY);
    let ended = env::spawn(owner.adopt(command)).ended().expect(74);
    ended.says("belongs to root").says("sudo chown -R 65534 ");
}

#[test]
#[ignore = "starts a broker"]
fn under_slurm_a_killed_broker_is_blamed_on_another_job() {
    let owner = Owner::new();
    let mut command = owner.command("run -j 1 sh -c");
    command
        .args([GATED, "sh", ":::", "a"])
        .env("SLURM_JOB_ID", "2");
    let mut run = env::spawn(command);

    wait_for_task(&owner, "a");
    owner.signal_broker(Signal::KILL);
    run.message("was killed, probably because Slurm has ended another job on this node");
    release(&owner, "a");
    run.ended().expect(0);
}
