//! Programs that are missing on one host, temporarily, or for a single task.

use super::{list, run};
use crate::env::{self, Admin, Scratch, numbered, sh, words, worker_with};
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;

#[test]
fn a_host_that_lacks_a_program_fails_no_task() {
    let broker = env::shared();
    let admin = Admin::new(broker, "lacks");
    let tasks = Scratch::file("tasks", numbered(20));
    env::new_task(broker, &admin.queue, &["--file", tasks.as_str()]).expect(0);
    let lacking = words(&["sh", "-c", "no-such-program \"$1\"", "sh", "{}"]);
    for options in [&[][..], &["-j", "4"], &["--max-tasks", "1"]] {
        let options = [options, &["--retries", "1"]].concat();
        let ended = worker_with(broker, &admin.queue, &options, &lacking).ended();
        let ended = ended.expect(78).says("no-such-program: not found");
        assert_eq!(ended.bodies("failed"), [""; 0], "{ended}");
    }
    let good = run(broker, &admin.queue, &[], &["true"]).expect(0);
    assert_eq!(good.events("done").len(), 20, "{good}");
    assert!(list(broker, &admin.queue).is_empty());
}

#[test]
fn a_task_that_names_a_nonexistent_program_fails() {
    let broker = env::shared();
    let admin = Admin::new(broker, "asks");
    // The task fails both alone and among other tasks.
    for tasks in [&["no-such-program"][..], &["true", "exit 127", "exit 126"]] {
        for task in tasks {
            env::new_task(broker, &admin.queue, &[task]).expect(0);
        }
        let words = ["sh", "-c", "eval \"$1\"", "sh", "{}"];
        let ended = run(broker, &admin.queue, &["--retries", "0"], &words).expect(1);
        let failed = tasks.iter().filter(|task| **task != "true").count();
        assert_eq!(ended.events("dead_lettered").len(), failed, "{ended}");
    }
}

#[test]
fn a_command_that_is_being_replaced_is_waited_for() {
    let broker = env::shared();
    let admin = Admin::new(broker, "replaced");
    let program = Scratch::path("program");
    let moved = Scratch::path("aside");
    fs::copy("/bin/sh", program.as_str()).unwrap();
    fs::set_permissions(program.as_str(), Permissions::from_mode(0o755)).unwrap();
    let mut command = sh("true");
    command[0] = program.as_str().to_owned();
    let mut worker = worker_with(broker, &admin.queue, &["--retries", "0"], &command);

    let writer = File::options().append(true).open(program.as_str()).unwrap();
    env::new_task(broker, &admin.queue, &["busy"]).expect(0);
    worker.message("Text file busy");
    drop(writer);
    worker.event_of("done", "busy");

    fs::rename(program.as_str(), moved.as_str()).unwrap();
    env::new_task(broker, &admin.queue, &["gone"]).expect(0);
    worker.message("No such file");
    fs::rename(moved.as_str(), program.as_str()).unwrap();
    worker.event_of("done", "gone");
    let ended = worker.stopped().expect(0);
    assert_eq!(ended.events("stopped")[0]["failed"], 0, "{ended}");
}
