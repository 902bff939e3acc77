//! Results that are collected later.

use crate::env::{self, Admin, Broker, Ended, Running, Scratch, worker_with};
use rustix::process::Signal;
use std::io::Read as _;
use std::process::Stdio;

fn echo() -> Vec<String> {
    let script = "read n || :; echo \"r $n\"; test \"$n\" != bad";
    ["sh", "-c", script].map(str::to_owned).to_vec()
}

fn send(broker: &Broker, queue: &str, lines: &str, name: &str) {
    let file = Scratch::file("list", lines);
    let sent = env::new_task(broker, queue, &["-f", file.as_str(), "--results", name]);
    sent.expect(0);
}

fn collect(broker: &Broker, queue: &str, options: &[&str]) -> Ended {
    let mut all = vec!["--collect"];
    all.extend(options);
    env::new_task(broker, queue, &all)
}

fn collecting(broker: &Broker, queue: &str, options: &[&str]) -> Running {
    let mut all = vec!["--collect"];
    all.extend(options);
    let mut running = env::piped(broker, queue, &all);
    drop(running.stdin());
    running
}

fn results(range: std::ops::RangeInclusive<u32>) -> String {
    let lines: Vec<String> = range.map(|number| format!("r {number}")).collect();
    lines.join("\n") + "\n"
}

#[test]
fn named_results_stay_for_years_but_go_with_their_queue() {
    let broker = env::shared();
    let admin = Admin::new(broker, "kept");
    send(broker, &admin.queue, "a\n", "night");

    let results = format!("{}.results.night", admin.queue);
    let arguments = broker.queue_info(&results, "arguments");
    assert!(arguments.contains("315360000000"), "{arguments}");

    let mut delete = env::on("worker", &broker.url, &admin.queue);
    delete.args(["delete", "--yes"]);
    env::spawn(delete).ended().expect(0);
    assert_eq!(broker.queue_info(&results, "arguments"), "not_found");
}

#[test]
fn results_are_collected_in_order_over_two_sends() {
    let broker = env::shared();
    let admin = Admin::new(broker, "later");
    send(broker, &admin.queue, &env::numbered(30), "night");
    let second = results(31..=40).replace("r ", "");
    send(broker, &admin.queue, &second, "night");
    let status = collect(broker, &admin.queue, &["night", "--status"]).expect(0);
    let counts = "results night: sent 40, done 0, failed 0, ready 0, waiting 40\n";
    assert_eq!(status.stdout, counts);
    let _worker = worker_with(broker, &admin.queue, &["-j", "2"], &echo());
    let ended = collect(broker, &admin.queue, &["night", "-k"]).expect(0);
    assert_eq!(ended.stdout, results(1..=40));
    ended.says("collected 40: done 40, failed 0");
    collect(broker, &admin.queue, &["night"])
        .expect(73)
        .says("there are no results `night`");
}

#[test]
fn output_dir_stores_results_as_files() {
    let broker = env::shared();
    let admin = Admin::new(broker, "files");
    let script =
        "read n || :; printf 'r\\0%s' \"$n\"; [ \"$n\" != 2 ] || { echo bad >&2; exit 3; }";
    let words = ["sh", "-c", script].map(str::to_owned);
    let _worker = worker_with(broker, &admin.queue, &["--on-failure", "drop"], &words);
    let directory = Scratch::path("outputs");
    let into = ["--output-dir", directory.as_str()];
    let read = |name: &str| std::fs::read(format!("{}/{name}", directory.as_str())).ok();
    let file = Scratch::file("list", "1\n2\n");
    let arguments = [&["--wait", "-f", file.as_str()][..], &into].concat();
    let ended = env::new_task(broker, &admin.queue, &arguments).expect(1);
    assert_eq!(ended.stdout, "", "{ended}");
    // The warning names the task.
    ended.says("(`2`) was dropped");
    send(broker, &admin.queue, "3\n", "files");
    collect(broker, &admin.queue, &[&["files"], &into[..]].concat()).expect(0);
    // Task `3` is number 1 of its own list, so it overwrites the file `1`.
    assert_eq!(read("1").unwrap(), b"r\x003");
    assert_eq!(read("2").unwrap(), b"r\x002");
    assert_eq!(read("2.err").unwrap(), b"bad\n");
    assert_eq!(read("1.err"), None);
    std::fs::remove_dir_all(directory.as_str()).unwrap();
}

/// The result queue holds both the failure and the later success.
#[test]
#[ignore = "slow"]
fn the_last_result_of_a_replayed_dead_letter_counts() {
    let broker = env::shared();
    let admin = Admin::new(broker, "replayed");
    let work = |script: &str| {
        let options = ["--on-failure", "dead-letter", "--exit-when-empty"];
        let worker = worker_with(broker, &admin.queue, &options, &env::sh(script));
        worker.ended().expect_by_dead_letters();
    };
    for options in [&["r"][..], &["r", "-k"]] {
        send(broker, &admin.queue, "1\n2\n3\n", "r");
        work("read n; echo $n; test $n = 3");
        let mut replay = env::on("worker", &broker.url, &admin.queue);
        replay.args(["dead", "replay"]);
        env::spawn(replay).ended().expect(0);
        work("read n; echo mended $n");
        let ended = collect(broker, &admin.queue, options).expect(0);
        for line in ["mended 1\n", "mended 2\n", "3\n"] {
            assert_eq!(ended.stdout.matches(line).count(), 1, "{ended}");
        }
        ended.says("collected 3: done 3, failed 0");
    }
}

#[test]
fn an_interrupted_collector_resumes() {
    let broker = env::shared();
    let admin = Admin::new(broker, "pieces");
    for part in ["1\n2\n3\n", "4\n5\n6\n7\n8\n9\n"] {
        send(broker, &admin.queue, part, "pieces");
    }
    let gate = env::Gate::new();
    let script = "read n; until [ $n != 5 ] || [ -e \"$1\" ]; do sleep 0.02; done; echo \"r $n\"";
    let words = ["sh", "-c", script, "sh", gate.path()].map(str::to_owned);
    let _worker = worker_with(broker, &admin.queue, &[], &words);
    let log = Scratch::path("log");
    let logged = ["pieces", "--joblog", log.as_str()];
    let mut first = collecting(broker, &admin.queue, &logged);
    for number in 1..=4 {
        assert_eq!(first.line(), format!("r {number}"));
    }
    first.signal(Signal::INT);
    let ended = first.ended().expect(130);
    let ended = ended.says("collected 4: done 4, failed 0");
    ended.says("5 results are still to be collected");
    let status = collect(broker, &admin.queue, &["pieces", "--status"]).expect(0);
    assert!(
        status.stdout.contains("sent 9, done 4, failed 0,"),
        "{status}"
    );
    gate.open();
    let json = [&logged[..], &["--log-format", "json"]].concat();
    let ended = collect(broker, &admin.queue, &json).expect(0);
    for (number, result) in (5..).zip(ended.events("result")) {
        assert_eq!(result["stdout"], results(number..=number));
        assert_eq!(result["body"], number.to_string());
        assert_eq!(result["body_size"], 1);
    }
    assert_eq!(ended.events("result").len(), 5);
    // The tasks of both senders are numbered together.
    let log = String::from_utf8(log.read()).unwrap();
    let columns = log.lines().skip(1).map(|line| line.split('\t'));
    let columns = columns.map(|mut line| [line.next(), line.next_back()]);
    assert!(columns.eq(env::numbered(9).lines().map(|number| [Some(number); 2])));
}

/// The first result is printed, printing the second fails, and the third is still buffered.
#[test]
fn unprinted_results_can_be_collected_later() {
    let broker = env::shared();
    let admin = Admin::new(broker, "unprinted");
    let file = Scratch::file("list", "1\n2\n3\n");
    let gate = env::Gate::new();
    let script = "read n; test $n != 1 || until [ -e \"$0\" ]; do sleep 0.02; done
                  test $n != 2 || printf %5000s; echo $n";
    let words = env::words(&["sh", "-c", script, gate.path()]);
    let mut worker = worker_with(broker, &admin.queue, &["-j", "3"], &words);
    let output = Scratch::path("output");
    // The file size limit simulates a full disk.
    let limited = "trap '' XFSZ; ulimit -f 1; exec \"$0\" \"$@\" -k --wait >\"$OUTPUT\"";
    let mut command = std::process::Command::new("sh");
    command.env("OUTPUT", output.as_str());
    command.args(["-c", limited, env!("CARGO_BIN_EXE_new_task")]);
    command.args(["-u", &broker.url, "-q", &admin.queue, "-f", file.as_str()]);
    let waiting = env::spawn(command);
    worker.event("done");
    worker.event("done");
    gate.open();
    let ended = waiting.ended().expect(74);
    let ended = ended.says("2 results are still to be collected");
    let (_, name) = ended.stderr.split_once(" --collect ").unwrap();
    let name = name.lines().next().unwrap();
    let ended = collect(broker, &admin.queue, &[name, "-k"]).expect(0);
    assert_eq!(ended.stdout.trim_start(), "2\n3\n");
}

/// Other clients may publish anything to the result queue and its state queue.
#[test]
fn invalid_messages_are_removed_and_reported() {
    let broker = env::shared();
    let admin = Admin::new(broker, "garbage");
    send(broker, &admin.queue, "1\n", "g");
    let queue = format!("{}.results.g", admin.queue);
    admin.publish_to(&queue, &["not a result"]);
    admin.publish_to(&format!("{queue}.state"), &["not a state", "{\"runs\":7}"]);
    let _worker = worker_with(broker, &admin.queue, &[], &echo());
    let ended = collect(broker, &admin.queue, &["g"]).expect(0);
    assert_eq!(ended.stdout, results(1..=1));
    ended.says("a message that is not a result was removed");
}

/// Backpressure keeps unread results in the broker.
#[test]
#[ignore = "slow"]
fn memory_stays_bounded_with_a_slow_reader() {
    const BYTES: usize = 100_000;
    let broker = env::shared();
    let admin = Admin::new(broker, "slow-reader");
    let file = Scratch::file("list", env::numbered(400));
    let mut command = env::on("new_task", &broker.url, &admin.queue);
    command.args(["-f", file.as_str(), "--wait"]);
    let mut waiting = env::launch_reporting_stderr(command.stdout(Stdio::piped()));
    admin.wait_for_ready(400);
    let script = format!("head -c {BYTES} /dev/zero");
    let words = ["sh", "-c", &script].map(str::to_owned);
    let options = ["-j", "2", "--exit-when-empty"];
    worker_with(broker, &admin.queue, &options, &words)
        .ended()
        .expect(0);
    // All tasks are done, and no output has been read yet.
    let status = std::fs::read_to_string(format!("/proc/{}/status", waiting.id())).unwrap();
    let peak = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"))
        .unwrap();
    let peak: usize = peak.trim().strip_suffix(" kB").unwrap().parse().unwrap();
    let mut output = Vec::new();
    waiting
        .stdout
        .take()
        .unwrap()
        .read_to_end(&mut output)
        .unwrap();
    assert_eq!(waiting.wait().unwrap().code(), Some(0));
    assert_eq!(output.len(), 400 * BYTES);
    // 64 of 400 results are delivered before the first is read.
    assert!(peak < 20 * 1024, "{peak} KiB");
}

#[test]
fn a_continued_collection_fails_for_a_failure_that_an_earlier_call_has_printed() {
    env::replay(
        &mut env::Shell::new(),
        "
$ new_task --quiet --results night --each bad good && worker --quiet --max-tasks 1 --retries 0 -- test {} = good
[exit 1]
$ new_task --collect night --wait-timeout 2s
[exit 75]
$ worker --quiet --max-tasks 1 -- true && new_task --collect night 2>&1
…include 1 failed task…
[exit 1]
",
    );
}
