//! A non-blocking stream makes a command wait like any other stream, and keeps its flag.

use crate::env::{self, Admin, bin_dir};
use std::io::{Read as _, Write as _};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::thread;
use std::time::Duration;

/// How long the streams stay blocked. On a slow machine, a line may start later, which only weakens the test.
const STALL: Duration = Duration::from_millis(500);

/// Runs a shell line on one socket, as Node.js connects its children. The socket is full, and the `input` is late.
/// Returns how many lines of the output are `x`.
fn count_lines(line: &str, input: &str) -> usize {
    let (mut ours, mut theirs) = UnixStream::pair().unwrap();
    theirs.set_nonblocking(true).unwrap();
    while theirs.write(&[b'\n'; 4096]).is_ok() {}

    let admin = Admin::new(env::shared(), "nonblocking");
    let state = tempfile::tempdir().unwrap();
    let path = format!("{}:{}", bin_dir().display(), std::env::var("PATH").unwrap());
    let stream = || OwnedFd::from(theirs.try_clone().unwrap());
    let mut shell = Command::new("sh")
        .args(["-ec", line])
        .envs([
            ("PATH", &path),
            ("AMQP_URL", &env::shared().url),
            ("TASK_QUEUE", &admin.queue),
        ])
        .env("XDG_STATE_HOME", state.path())
        .stdin(stream())
        .stdout(stream())
        .stderr(stream())
        .spawn()
        .unwrap();

    thread::sleep(STALL);
    ours.write_all(input.as_bytes()).unwrap();
    ours.shutdown(Shutdown::Write).unwrap();
    let reader = thread::spawn(move || {
        let mut output = String::new();
        ours.read_to_string(&mut output).unwrap();
        output
    });

    let status = env::wait_for(line, || shell.try_wait().unwrap());
    assert!(wq_base::stdio::is_nonblocking(&theirs), "{line}");
    theirs.shutdown(Shutdown::Write).unwrap();

    let output = reader.join().unwrap();
    assert!(status.success(), "{line}: {status}");
    output.lines().filter(|line| *line == "x").count()
}

#[test]
fn no_output_is_lost() {
    const SEND: &str = "yes x | head -n 200000 | new_task --quiet --body-file -";
    for line in [
        "worker run 'yes {} | head -n 200000' ::: x".to_owned(),
        "worker run 'yes {} | head -n 200000 >&2' ::: x".to_owned(),
        "worker run -S : 'yes {} | head -n 200000' ::: x".to_owned(),
        format!("{SEND}; worker --max-tasks 1 -- cat"),
        format!("{SEND}; worker --max-tasks 1 --quiet -- cat"),
        format!("{SEND}; worker --max-tasks 1 -j 2 --log-format json -- cat"),
        format!("worker --max-tasks 1 -- cat > /dev/null 2>&1 & {SEND} --wait; wait"),
    ] {
        assert_eq!(count_lines(&line, ""), 200_000, "{line}");
    }
}

#[test]
fn late_input_is_awaited() {
    for line in [
        "worker run echo",
        "worker run echo {1} :::: - ::: y",
        "new_task -f -; worker --max-tasks 1 -- cat",
        "new_task --body-file -; worker --max-tasks 1 -- cat",
    ] {
        assert_eq!(count_lines(line, "x\n"), 1, "{line}");
    }
}

#[test]
#[ignore = "real time"]
fn a_stalled_reader_does_not_make_a_command_time_out() {
    env::replay(
        &mut env::Shell::new(),
        "
$ new_task 100000 && worker --max-tasks 1 --timeout 2s -- seq {} | { sleep 4; tail -n 2; }
100000
 [x] Done…
",
    );
}

#[test]
#[ignore = "real time"]
fn a_slow_reader_does_not_keep_a_command_from_timing_out() {
    env::replay(
        &mut env::Shell::new(),
        "
$ slowly() { while read -r line; do sleep 0.01; echo $line; done; }; new_task x
$ worker --max-tasks 1 --retries 0 --timeout 1s -- sh -c 'yes $(seq 200) >&2' 2>&1 | slowly > log; grep longer log
…took longer than 1s…
$ [ $(wc -c < log) -lt 500000 ] && grep reader log
…% of a command's --timeout went to waiting for the reader…
$ new_task x && worker --max-tasks 1 --retries 0 --timeout 100ms -- sh -c 'echo a; sleep 600' 2>&1 | slowly > log
$ grep -q longer log && ! grep reader log
",
    );
}

#[test]
#[ignore = "real time"]
fn a_command_that_has_exited_does_not_time_out_while_its_output_is_read() {
    env::replay(
        &mut env::Shell::new(),
        "
$ slowly() { while read -r line; do sleep 0.05; done; }; yes $(seq 275) | head -c 65536 > text; new_task x
## The pipe is full before the command starts.
$ set -o pipefail; { cat text; worker --quiet --fail --max-tasks 1 --retries 0 --timeout 2s -- sh -c 'cat text >&2; sleep 0.5'; } 2>&1 | slowly
",
    );
}

#[test]
fn workers_with_a_timeout_keep_each_output_together_in_a_shared_file() {
    env::replay(
        &mut env::Shell::new(),
        "
$ for n in $(seq 200); do yes output $n | head -n 5000 > $n.txt; done; new_task --quiet --each *.txt
$ for _ in 1 2 3 4; do worker --timeout 10m --exit-when-empty -- cat {} >> log & done; wait
$ grep ^output log | uniq | wc -l
200
",
    );
}
