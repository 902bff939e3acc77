//! Restarts of a persistent command.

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
#[ignore = "needs Python"]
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

#[test]
#[ignore = "needs Python"]
fn a_program_whose_service_starts_late_costs_no_attempt() {
    let starts = env::Scratch::path("starts");
    let program = "import sys
with open(sys.argv[1], 'a') as starts:
    starts.write('.')
    if starts.tell() < 6: sys.exit('no database')
for line in sys.stdin: print(line, end='')";
    let ended = run(&["a", "b"], &["--retries", "0"], program, starts.as_str()).expect(0);
    assert_eq!(ended.events("done").len(), 2, "{ended}");
}
