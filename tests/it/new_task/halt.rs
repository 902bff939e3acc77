//! Stopping early with `--halt`, and limiting outstanding tasks with `--ahead`.

use crate::env::{self, Admin, Gate, Scratch, send_and_wait, sh, words, worker_with};
use std::io::Write as _;

#[test]
fn soon_stops_sending_and_waits_for_outstanding_results() {
    let broker = env::shared();
    let admin = Admin::new(broker, "halt-soon");
    let script = "read n; echo $n; test $n != 2";
    let _worker = worker_with(broker, &admin.queue, &["--on-failure", "drop"], &sh(script));
    let file = Scratch::file("list", env::numbered(50));
    let rest = Scratch::path("rest");
    let arguments = ["-f", file.as_str(), "-k", "--halt", "soon,fail=1"];
    let more = ["--ahead", "3", "--unsent", rest.as_str()];
    let ended = send_and_wait(broker, &admin.queue, &[&arguments[..], &more].concat()).ended();
    let ended = ended
        .expect(1)
        .says("1 task failed (--halt); sending no more tasks, waiting for ")
        .says(", unanswered 0;");
    // When task 2 fails, one result has arrived and at most three more tasks were sent.
    let done: Vec<&str> = ended.stdout.lines().collect();
    assert!((3..=4).contains(&done.len()), "{ended}");
    assert_eq!(admin.ready(), 0);
    let all = env::numbered(50);
    let left: Vec<&str> = all.lines().skip(done.len()).collect();
    assert_eq!(rest.read(), (left.join("\n") + "\n").as_bytes());
}

#[test]
fn now_waits_for_no_result() {
    let broker = env::shared();
    let admin = Admin::new(broker, "halt-now");
    let gate = Gate::new();
    let command = gate.before("true");
    let script = format!("read n; test $n != 1 || exit 7; {}", command[2]);
    let options = ["-j", "2", "--on-failure", "drop"];
    let words = words(&["sh", "-c", &script, gate.path()]);
    let mut worker = worker_with(broker, &admin.queue, &options, &words);
    let file = Scratch::file("list", env::numbered(9));
    let rest = Scratch::path("rest");
    let arguments = ["-f", file.as_str(), "--halt", "now,fail=1"];
    let more = ["--ahead", "4", "--unsent", rest.as_str()];
    let ended = send_and_wait(broker, &admin.queue, &[&arguments[..], &more].concat())
        .ended()
        .expect(1)
        .says("1 task failed (--halt); sending no more tasks, not waiting for results")
        .says("3 results are still to be collected: new_task -q ")
        .says("sent 4, confirmed 4, failed 0, not sent 5")
        .says("outcomes: done 0, failed 1, unanswered 3");
    assert_eq!(rest.read(), b"5\n6\n7\n8\n9\n");
    // Tasks that were already sent still run.
    gate.open();
    let mut done: Vec<_> = (2..=4)
        .map(|_| worker.event("done")["body"].to_string())
        .collect();
    done.sort_unstable();
    assert_eq!(done, ["\"2\"", "\"3\"", "\"4\""]);
    // The outstanding results can be collected later.
    let (_, name) = ended.stderr.split_once(" --collect ").unwrap();
    let name = name.lines().next().unwrap();
    env::new_task(broker, &admin.queue, &["--collect", name])
        .expect(1)
        .says("collected 3: done 3, failed 0")
        .says("include 1 failed task");
}

#[test]
fn halting_does_not_wait_for_stdin_to_close() {
    let broker = env::shared();
    let admin = Admin::new(broker, "halt-open");
    let _worker = worker_with(broker, &admin.queue, &[], &words(&["cat"]));
    let arguments = ["--wait", "-f", "-", "--halt", "now,done=2"];
    let mut waiting = env::piped(broker, &admin.queue, &arguments);
    let mut stdin = waiting.stdin();
    stdin.write_all(b"1\n2\n").unwrap();
    waiting.message("2 tasks ended (--halt)");
    waiting.ended().expect(0);
}

#[test]
fn percentages_refer_to_the_whole_list() {
    let broker = env::shared();
    let admin = Admin::new(broker, "halt-percent");
    let options = ["--on-failure", "drop"];
    let _worker = worker_with(
        broker,
        &admin.queue,
        &options,
        &sh("read n; echo $n; exit 1"),
    );
    let list = env::numbered(8);
    let file = Scratch::file("list", &list);
    let halt = ["--halt", "soon,fail=25%", "--ahead", "1", "-f"];
    let stdin = ["--wait", "-"];
    for path in [file.as_str(), "-"] {
        let arguments = [&halt[..], &[path, stdin[0]]].concat();
        let mut waiting = env::piped(broker, &admin.queue, &arguments);
        waiting.stdin().write_all(list.as_bytes()).unwrap();
        let ended = waiting.ended().expect(1).says("sent 2, confirmed 2");
        assert_eq!(ended.stdout, "1\n2\n");
    }
}
