//! A restart of a persistent command never passes for success.

use crate::env::{self, Admin, Ended, Kind};

/// Runs a Python program for `tasks`, until the worker exits.
fn run(tasks: &[&str], options: &[&str], program: &str, argument: &str) -> Ended {
    let admin = Admin::with_queue(env::shared(), "restarts", Kind::Plain);
    admin.publish(tasks);
    let options = [&["--lines", "--exit-when-empty", "--fail"], options].concat();
    let command = env::words(&["python3", "-uc", program, argument]);
    env::worker_with(env::shared(), &admin.queue, &options, &command).ended()
}

#[test]
fn a_banner_that_only_a_restarted_program_prints_is_no_result() {
    let started = env::Scratch::path("started");
    let program = "import os, sys
if os.path.exists(sys.argv[1]): print('resuming')
open(sys.argv[1], 'w')
print(input())";
    let ended = run(&["a", "b"], &["--retries", "0"], program, started.as_str());
    assert!(!ended.status.success(), "{ended}");
    assert_eq!(ended.bodies("done"), ["a"], "{ended}");
}
