//! The private broker in a directory with an unusual name, and after that directory has gone.

use super::owner::{Owner, START_DEADLINE};
use crate::env;
use rustix::fs::{FlockOperation, flock};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::symlink;
use std::time::Duration;

#[test]
#[ignore = "starts a broker"]
fn a_path_with_shell_syntax_works_and_keeps_its_data() {
    let owner = Owner::new();
    owner
        .worker("run -q old --retries 0 false ::: kept")
        .expect(1);
    owner.worker("broker stop").expect(0);

    let unusual = owner.path("o'neil \"`$(é [{");
    symlink(owner.path("state"), &unusual).unwrap();
    let worker = |arguments| {
        let mut command = owner.command(arguments);
        command.env("XDG_STATE_HOME", &unusual);
        env::spawn(command).ended_within(START_DEADLINE).expect(0)
    };

    assert_eq!(worker("dead list --bodies --job old").stdout, "kept\n");
    assert_eq!(worker("run --resume old echo").stdout, "kept\n");
    assert_eq!(
        owner.eval("is_integer(rabbit_disk_monitor:get_disk_free())"),
        "true"
    );
}

#[test]
fn a_path_that_is_not_utf_8_is_refused() {
    let owner = Owner::new();
    let mut command = owner.command("broker");
    command.env(
        "XDG_STATE_HOME",
        owner.path("").join(OsStr::from_bytes(b"\xff")),
    );
    env::spawn(command)
        .ended()
        .expect(78)
        .says("set XDG_STATE_HOME");
}

#[test]
#[ignore = "starts a broker"]
fn the_broker_halts_without_writing_only_when_its_directory_is_removed() {
    let owner = Owner::new();
    owner.worker("broker").expect(0);
    let lock = File::open(owner.file("broker.pid")).unwrap();
    let has_exited = || flock(&lock, FlockOperation::NonBlockingLockShared).is_ok();

    // A file in place of the directory makes every path fail, for several of the broker's checks.
    let [state, away] = ["state", "away"].map(|name| owner.path(name));
    fs::rename(&state, &away).unwrap();
    fs::write(&state, "").unwrap();
    std::thread::sleep(Duration::from_millis(1500));
    assert!(!has_exited());

    env::wait_for("the removal", || fs::remove_dir_all(&away).ok());
    fs::remove_file(&state).unwrap();
    env::wait_for("the broker to halt", || has_exited().then_some(()));
    assert!(!state.exists());
}
