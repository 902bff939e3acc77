//! Waiting for results with `new_task --wait`.

use crate::env::{self, Admin, Broker, Gate, Kind, Scratch, send_and_wait, sh, words, worker_with};
use rustix::process::Signal;
use std::io::Write as _;
use std::process::Stdio;

#[test]
fn the_sender_forwards_the_output_and_exit_code_of_the_task() {
    let broker = env::shared();
    let admin = Admin::new(broker, "wait");
    let script = "read n; echo \"got $n\"; printf 'end\\377' ; echo oops >&2
                  test $n != TERM || kill -TERM $$; exit $n";
    let options = ["--on-failure", "dead-letter"];
    let _worker = worker_with(broker, &admin.queue, &options, &sh(script));
    let ended = send_and_wait(broker, &admin.queue, &["0"])
        .ended()
        .expect(0);
    assert_eq!(ended.stdout, "got 0\nend\u{fffd}\n");
    assert!(ended.stderr.contains(" [x] Sent 0\n"), "{ended}");
    assert!(ended.stderr.contains("oops\n"), "{ended}");
    let ended = send_and_wait(broker, &admin.queue, &["7"])
        .ended()
        .expect(7);
    assert!(ended.stdout.starts_with("got 7\n"), "{ended}");
    ended.says("was dead-lettered on").says("exit code 7");
    // A signal is reported as 128 plus its number, as in shells.
    send_and_wait(broker, &admin.queue, &["TERM"])
        .ended()
        .expect(128 + 15);
}

#[test]
fn one_failure_among_many_is_reported_and_fails_the_run() {
    let broker = env::shared();
    let admin = Admin::new(broker, "one-of-many");
    let script = "read n; echo $n; test $n != 2";
    let options = ["--on-failure", "dead-letter"];
    let _worker = worker_with(broker, &admin.queue, &options, &sh(script));
    let file = Scratch::file("list", "1\n2\n3\n");
    let text = send_and_wait(broker, &admin.queue, &["-f", file.as_str(), "-k"]).ended();
    let text = text.expect(1).says("outcomes: done 2, failed 1");
    assert_eq!(text.stdout, "1\n2\n3\n");
    let arguments = ["-f", file.as_str(), "--log-format", "json"];
    let json = send_and_wait(broker, &admin.queue, &arguments)
        .ended()
        .expect(1);
    let results = json.events("result");
    assert_eq!(results.len(), 3);
    let failed = results
        .iter()
        .find(|result| result["exit_code"] == 1)
        .unwrap();
    assert_eq!(failed["outcome"], "dead-lettered");
    assert_eq!(failed["stdout"], "2\n");
    assert!(failed["duration_ms"].is_u64() && failed["host"].is_string());
    assert_eq!(json.events("summary")[0]["outcomes_failed"], 1);
}

#[test]
fn without_a_worker_the_wait_times_out_and_the_tasks_stay_queued() {
    let broker = env::shared();
    let list = Scratch::file("list", "1\n2\n3\n");
    for (tasks, count, left) in [
        (&["x"][..], 1, "1 result is still to be collected: "),
        // `--ahead 2` holds back the third task until a result arrives.
        (&["-f", list.as_str(), "--ahead", "2"], 2, "2 results are"),
    ] {
        let admin = Admin::new(broker, "nobody");
        let arguments = [&["--wait-timeout", "300ms"], tasks].concat();
        send_and_wait(broker, &admin.queue, &arguments)
            .ended()
            .expect(75)
            .says("no result arrived for 300ms (--wait-timeout)")
            .says(left);
        assert_eq!(admin.ready(), count);
    }
}

#[test]
#[ignore = "starts a broker"]
fn without_a_results_queue_a_broken_connection_reports_lost_results() {
    let broker = Broker::private("", "");
    let queue = env::unique("broken");
    let gate = Gate::new();
    Admin::new(&broker, "x").declare_named(&queue);
    let mut worker = worker_with(&broker, &queue, &[], &gate.before("cat"));
    let file = Scratch::file("list", "1\n2\n3\n");
    let waiting = ["-f", file.as_str(), "-k", "--no-declare"];
    let mut waiting = send_and_wait(&broker, &queue, &waiting);
    worker.event("received");
    Admin::new(&broker, "x").wait_for_ready_in(&queue, 2);
    broker.close_connections("on purpose");
    waiting.message("3 tasks are in the queue; their results will not arrive here");
    waiting
        .ended()
        .expect(75)
        .says("on purpose")
        .says("outcomes: done 0, failed 0, unanswered 3");
    gate.open();
    worker.event("reconnected");
    worker.event_of("done", "3");
}

#[test]
#[ignore = "starts a broker"]
fn a_broken_connection_loses_no_result() {
    let broker = Broker::private("", "");
    let queue = env::unique("mended");
    let gate = Gate::new();
    let mut worker = worker_with(&broker, &queue, &[], &gate.before("cat"));
    let file = Scratch::file("list", "1\n2\n3\n");
    let mut waiting = send_and_wait(&broker, &queue, &["-f", file.as_str(), "-k"]);
    worker.event("received");
    Admin::new(&broker, "x").wait_for_ready_in(&queue, 2);
    broker.close_connections("on purpose");
    waiting.message("on purpose");
    gate.open();
    let ended = waiting.ended().expect(0);
    let ended = ended.says("outcomes: done 3, failed 0, unanswered 0");
    assert_eq!(ended.stdout, "123\n");
    let left = broker.ctl(&["-q", "list_queues", "name"]);
    assert!(!left.contains(&format!("{queue}.results.")), "{left}");
}

/// Tasks `a` and `b` are each overtaken by more results than the collector's initial prefetch.
#[test]
fn ordered_results_arrive_despite_gaps_larger_than_the_prefetch() {
    let broker = env::shared();
    let admin = Admin::new(broker, "gaps");
    let gates = [Gate::new(), Gate::new()];
    let script = "read -r n; case $n in a) gate=$1;; b) gate=$2;; *) gate=/;; esac; \
                  until [ -e \"$gate\" ]; do sleep 0.02; done; echo $n";
    let words = words(&["sh", "-c", script, "sh", gates[0].path(), gates[1].path()]);
    let mut worker = worker_with(broker, &admin.queue, &["-j", "2"], &words);
    let numbers = env::numbered(150);
    let list = format!("a\n{numbers}b\n{numbers}");
    let file = Scratch::file("list", &list);
    let mut waiting = send_and_wait(broker, &admin.queue, &["-f", file.as_str(), "-k"]);
    worker.event_of("done", "150");
    gates[0].open();
    for expected in list.lines().take(151) {
        assert_eq!(waiting.line(), expected);
    }
    worker.event_of("done", "150");
    gates[1].open();
    assert_eq!(waiting.ended().expect(0).stdout, list);
}

#[test]
#[ignore = "slow"]
fn keeping_order_limits_the_outstanding_tasks() {
    let broker = env::shared();
    let admin = Admin::new(broker, "window");
    let file = Scratch::file("list", env::numbered(10_500));
    let waiting = send_and_wait(broker, &admin.queue, &["-f", file.as_str(), "-k"]);
    admin.wait_for_ready(10_000);
    waiting.signal(Signal::INT);
    // The confirmed count varies, because some confirms may still be in flight.
    waiting.ended().expect(130).says("sent 10000, confirmed ");
}

#[test]
fn a_deleted_results_queue_is_reported() {
    let broker = env::shared();
    let admin = Admin::new(broker, "deleted");
    admin.declare();
    let mut waiting = send_and_wait(broker, &admin.queue, &["x"]);
    waiting.message(" [x] Sent x");
    let (_, properties) = admin.get().unwrap();
    admin.delete_queue(&properties.reply_to().clone().unwrap());
    let ended = waiting.ended().expect(75);
    let ended = ended.says("the results queue was deleted");
    ended.says("the task is in the queue; its result will not arrive here");
}

#[test]
fn waiting_works_without_permission_to_declare_a_results_queue() {
    let broker = env::shared();
    let admin = Admin::new(broker, "narrow");
    let only = format!("^{}$", admin.queue);
    let name = env::unique("user");
    let all = ".*";
    broker.add_users([(name.as_str(), "secret", [only.as_str(), all, all])]);
    let _worker = worker_with(broker, &admin.queue, &[], &words(&["cat"]));
    let url = broker.url_with(&format!("{name}:secret"), "");
    let mut command = env::on("new_task", &url, &admin.queue);
    command.args(["--wait", "x"]);
    let ended = env::spawn(command).ended().expect(0);
    let ended = ended.says("without a results queue, results are lost if the connection breaks");
    assert_eq!(ended.stdout, "x\n");
    broker.delete_users([name.as_str()]);
}

#[test]
fn a_full_work_queue_loses_no_result() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "full-wait", Kind::Full(2));
    let file = Scratch::file("list", env::numbered(12));
    let arguments = ["-f", file.as_str(), "-k", "--no-declare"];
    let mut waiting = send_and_wait(broker, &admin.queue, &arguments);
    waiting.message("is full or unavailable");
    let options = [
        "--no-declare",
        "--on-failure",
        "drop",
        "--max-redeliveries",
        "0",
    ];
    let _worker = worker_with(broker, &admin.queue, &options, &words(&["cat"]));
    let ended = waiting.ended().expect(0);
    let ended = ended.says("outcomes: done 12, failed 0, unanswered 0");
    assert_eq!(ended.stdout.trim_end(), "123456789101112");
}

#[test]
fn a_closed_stdout_stops_the_wait() {
    let broker = env::shared();
    let admin = Admin::new(broker, "reader");
    let _worker = worker_with(broker, &admin.queue, &[], &words(&["cat"]));
    let mut command = std::process::Command::new("sh");
    let script = "\"$0\" -u \"$1\" -q \"$2\" -f - --wait | { exec <&-; echo gone >&2; }";
    command.args(["-c", &format!("( {script} ); echo over")]);
    command.args([env!("CARGO_BIN_EXE_new_task"), &broker.url, &admin.queue]);
    command.stdin(Stdio::piped());
    let mut running = env::spawn(command);
    let mut stdin = running.stdin();
    running.message("gone");
    // Stdin stays open, so only the closed stdout can stop the sender.
    writeln!(stdin, "1").unwrap();
    assert!(running.message("").starts_with("to cancel these tasks: "));
    // A broken pipe prints no error, which suits pipelines with `head`.
    let message = running.message("");
    let (_, name) = message.split_once(" --collect ").unwrap();
    let message = running.message("");
    assert!(message.starts_with("sent 1, confirmed 1"), "{message}");
    assert_eq!(running.line(), "over");
    // The unprinted result can still be collected.
    let collected = env::new_task(broker, &admin.queue, &["--collect", name]);
    assert_eq!(collected.expect(0).stdout, "1\n");
}
