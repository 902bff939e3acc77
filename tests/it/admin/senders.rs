//! Senders that stop in mid-list, and senders that `worker wait` feeds.

use super::{new_queue, run, send, start};
use crate::env::{self, Admin, Proxy, Running, Shell};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::Write as _;
use std::time::UNIX_EPOCH;

#[test]
fn a_list_that_was_cut_short_is_reported_afterwards() {
    let admin = new_queue("cut-short");
    send(&admin, "--history --each whole list");
    let mut worker = start(&admin, "--history --log-format json -- true");
    for signal in [Signal::TERM, Signal::HUP] {
        let confirmed = env::Scratch::file("confirmed", "");
        let options = [
            "--history",
            "--file",
            "-",
            "--skip-sent",
            confirmed.as_str(),
        ];
        let mut sender = env::piped(env::shared(), &admin.queue, &options);
        let mut input = sender.stdin();
        let body = signal.as_raw().to_string();
        writeln!(input, "{body}").unwrap();
        worker.event_of("done", &body);
        env::wait_for("the confirm", || confirmed.read().pop());
        sender.signal(signal);
        // A closed terminal also ends the program that writes to the pipe.
        let input = (signal == Signal::TERM).then_some(input);
        let ended = sender.ended();
        if input.is_some() {
            ended.expect(130);
        }
    }
    worker.stopped().expect(0);
    let summary = run(&admin, "history").expect(0).stdout;
    assert!(summary.contains("sent 4, done 4"), "{summary}");
    assert_eq!(summary.matches("cut short after 1 task").count(), 2);

    // `wait` reads only the last seconds of the history, so it must not depend on that.
    admin.delete_queue(&format!("{}.history", admin.queue));
    let waited = run(&admin, "wait").expect(0);
    waited.says("cut short after 1 task").says("1 earlier list");
    run(&admin, "delete --yes").expect(0);
}

#[test]
#[ignore = "slow"]
fn wait_does_not_wait_for_a_sender_that_it_feeds() {
    let mut shell = Shell::new();
    let script = "
        export TASK_HISTORY=1
        worker --quiet -- touch {} & worker=$!
        feed() { echo $1; until [ -e $1 ]; do sleep 0.05; done; timeout 20 worker wait >/dev/null 2>&1; echo $? > $1; }
        feed filtered | cat | new_task --file -
        mkfifo fifo; new_task --file fifo & sender=$!
        feed named > fifo; wait $sender
        mkfifo before; ln before linked; cat < linked | new_task --file - & sender=$!
        feed both > before; wait $sender
        cat filtered named both; kill $worker; wait; worker delete --yes >&2";
    let output = shell.run(script);
    assert_eq!(output.stdout, "0\n0\n0\n", "{output:?}");
}

#[test]
#[ignore = "needs root"]
fn wait_ignores_a_process_whose_stdin_is_on_a_dead_file_server() {
    if !env::may_mount_fuse() {
        return;
    }
    let mut shell = Shell::new();

    // The mount `dead` has no FUSE server, so `stat` on any of its files hangs.
    let script = r#"
        new_task --quiet ready; worker --quiet --exit-when-empty -- true; mkdir dead
        hold='import os, signal; os.dup2(os.open("dead", os.O_PATH), 0); print(flush=True); signal.pause()'
        unshare --mount sh -ec 'exec 3<> /dev/fuse
            mount -ci -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 dead "$PWD/dead"
            exec python3 -c "$0"' "$hold" > held & holder=$!
        until [ -s held ] || ! kill -0 $holder; do sleep 0.05; done
        worker wait --quiet; echo $?; kill $holder; echo $?; wait; worker delete --yes >&2"#;
    let output = shell.run(script);
    assert_eq!(output.stdout, "0\n0\n", "{output:?}");
}

#[test]
#[ignore = "slow"]
fn wait_in_a_pipeline_is_a_barrier_although_the_sender_lags() {
    let mut shell = Shell::new();
    let script = r#"
        export TASK_HISTORY=1
        worker --quiet -- sh -c 'echo "$(cat)" >> log' & worker=$!
        barrier() { worker wait > /dev/null 2>&1; echo "wait $?" >> log; }
        { printf 'name,size\nrow,1\n'; barrier; } | new_task --quiet --csv -
        { echo row,1; barrier; } | new_task --quiet --csv - --csv-columns name,size
        { echo grouped; barrier; } | new_task --quiet --group 5 --file -
        {
            echo first; until grep -q first log; do sleep 0.05; done
            kill -STOP "$(cat sender)"; (sleep 6; kill -CONT "$(cat sender)") > /dev/null &
            echo stalled; barrier
        } | sh -c 'echo $$ > sender; exec new_task --quiet --file -'
        cat log; kill $worker; wait; worker delete --yes >&2"#;
    let output = shell.run(script);
    let row = r#"{"name":"row","size":"1"}"#;
    let expected = [
        row, "wait 0", row, "wait 0", "grouped", "wait 0", "first", "stalled", "wait 0",
    ];
    assert_eq!(
        output.stdout.lines().collect::<Vec<_>>(),
        expected,
        "{output:?}"
    );
}

#[test]
fn wait_in_a_pipeline_is_a_barrier_although_the_sender_is_not_yet_in_the_history() {
    let mut shell = Shell::new();

    // The sender opens its `--unsent` file before it connects, which blocks until that named pipe has a reader.
    let script = r#"
        export TASK_HISTORY=1
        worker --quiet -- sh -c 'echo "$(cat)" >> log' & worker=$!
        new_task --quiet ready; until [ -s log ]; do sleep 0.05; done
        mkfifo unsent
        {
            echo first; until [ -s sender ] && grep -q " $(cat sender) " /proc/locks; do sleep 0.05; done
            (until grep -qs 'still starting' messages || grep -q wait log; do sleep 0.05; done; cat unsent) > /dev/null &
            worker wait > /dev/null 2> messages; echo "wait $?" >> log
        } | sh -c 'echo $$ > sender; exec new_task --quiet --unsent unsent --file -'
        cat log; kill $worker; wait; worker delete --yes >&2"#;
    let output = shell.run(script);
    assert_eq!(output.stdout, "ready\nfirst\nwait 0\n", "{output:?}");
}

#[test]
#[ignore = "slow"]
fn wait_in_a_pipeline_is_a_barrier_although_the_senders_first_record_is_slow_and_fails() {
    let mut shell = Shell::new();
    let proxy = Proxy::start(&env::shared().url);
    proxy.stall();
    shell.run(&format!("stalled='{}'", proxy.url));

    let start = r#"
        export TASK_HISTORY=1
        worker --quiet -- sh -c 'echo "$(cat)" >> log' & worker=$!
        new_task --quiet ready; until [ -s log ]; do sleep 0.05; done
        {
            echo first; until [ -e go ]; do sleep 0.05; done
            worker wait > /dev/null 2> messages; echo "wait $?" >> log
        } | new_task --quiet --url "$stalled" --connect-timeout 1m --retry-for 1m --file - & sender=$!"#;
    shell.run(start);

    // The sender opens its second connection when it has stopped waiting for its first record.
    env::wait_for("the connection for the tasks", || {
        (proxy.connections() >= 2).then_some(())
    });
    proxy.cut();
    env::wait_for("a new connection", || {
        (proxy.connections() >= 3).then_some(())
    });
    shell.run("touch go; until grep -qs 'still starting' messages || grep -q wait log; do sleep 0.05; done");
    proxy.restore();

    let output = shell.run("wait $sender; cat log; kill $worker; wait; worker delete --yes >&2");
    assert_eq!(output.stdout, "ready\nfirst\nwait 0\n", "{output:?}");
}

#[test]
#[ignore = "needs root"]
fn wait_in_a_pipeline_finds_a_starting_sender_of_another_user() {
    if !env::is_root() {
        return;
    }
    let mut shell = Shell::new();

    // The sender's user may read the pipe, but not open it again. The sender blocks until `unsent` has a reader.
    let script = r#"
        export TASK_HISTORY=1
        worker --quiet -- sh -c 'echo "$(cat)" >> log' & worker=$!
        new_task --quiet ready; until [ -s log ]; do sleep 0.05; done
        cp "$(command -v new_task)" .; mkfifo -m 666 unsent; chmod 755 . new_task
        {
            echo first; until [ -s sender ] && grep -q " $(cat sender) " /proc/locks; do sleep 0.05; done
            (until grep -qs 'still starting' messages || grep -q wait log; do sleep 0.05; done; cat unsent) > /dev/null &
            worker wait > /dev/null 2> messages; echo "wait $?" >> log
        } | sh -c 'echo $$ > sender; exec setpriv --reuid 65534 ./new_task --quiet --unsent unsent --file -'
        cat log; kill $worker; wait; worker delete --yes >&2"#;
    let output = shell.run(script);
    assert_eq!(output.stdout, "ready\nfirst\nwait 0\n", "{output:?}");
}

#[test]
#[ignore = "slow"]
fn wait_in_a_pipeline_warns_if_it_gives_up_on_a_sender_that_does_not_start() {
    let mut shell = Shell::new();
    let script = r#"
        new_task --quiet ready; worker --quiet --exit-when-empty -- true
        mkfifo unsent
        {
            until [ -s sender ] && grep -q " $(cat sender) " /proc/locks; do sleep 0.05; done
            worker wait --quiet > /dev/null 2> messages; cat unsent > /dev/null &
        } | sh -c 'echo $$ > sender; exec new_task --quiet --history --unsent unsent --file -'
        grep -c 'warning: .*has not started' messages; worker delete --yes >&2"#;
    let output = shell.run(script);
    assert_eq!(output.stdout, "1\n", "{output:?}");
}

#[test]
#[ignore = "slow"]
fn wait_in_a_pipeline_returns_although_the_pipe_is_never_silent() {
    let mut shell = Shell::new();
    let script = r"
        export TASK_HISTORY=1
        worker --quiet -- touch done & worker=$!
        {
            (until [ -e ended ]; do echo same; sleep 0.2; done) &
            until [ -e done ]; do sleep 0.05; done
            worker wait 2> messages; echo $? > ended
        } | new_task --quiet --skip-sent sent --file -
        cat ended; grep -c 'without a history' messages; kill $worker; wait; worker delete --yes >&2";
    let output = shell.run(script);
    assert_eq!(output.stdout, "0\n0\n", "{output:?}");
}

#[test]
#[ignore = "slow"]
fn wait_in_a_pipeline_ends_the_sample_of_any_csv_file() {
    let mut shell = Shell::new();
    let script = r#"
        export TASK_HISTORY=1
        worker --quiet -- sh -c 'echo task >> log' & worker=$!
        barrier() { worker wait > /dev/null 2>&1; echo "wait $?" >> log; }
        send() { new_task --quiet --csv -; }
        { printf '#id,name\n1,x\n'; barrier; } | send
        { printf 'file name, size\nx,1\n'; barrier; } | send
        { printf 'a,b\n1,2\n3,"x\n'; barrier; echo 'y"'; } | send; barrier
        { printf 'a,b\n1,2\n'; (until [ -e ended ]; do echo; sleep 0.5; done) & barrier; touch ended; } | send
        cat log; kill $worker; wait; worker delete --yes >&2"#;
    let output = shell.run(script);
    assert_eq!(output.stdout, "task\nwait 0\n".repeat(5), "{output:?}");
}

/// Waits until the history shows that each of the `senders` has found its pipe silent after this call, or has exited.
fn wait_for_silence(admin: &Admin, senders: &[Running]) {
    let now_ms = u64::try_from(UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap();
    let mut pending: BTreeSet<u64> = senders.iter().map(|sender| sender.id().into()).collect();

    // A sender writes no attempts, so each message is only a header.
    admin.read_stream_until(&format!("{}.history", admin.queue), |message| {
        let header: Value = serde_json::from_slice(message).unwrap();
        if header["batch"]["drained_ms"].as_u64() > Some(now_ms) || header["last"] == true {
            pending.remove(&header["pid"].as_u64().unwrap());
        }
        pending.is_empty()
    });
}

#[test]
fn a_pause_after_the_title_of_a_csv_file_changes_no_task() {
    // The history must exist before the test reads it.
    let admin = new_queue("csv-pause");
    send(&admin, "--history first");
    admin.get().unwrap();

    let cases = [
        ("Report of 2026\n\n", "", 0),
        ("Sales report\nfirst quarter\n", "", 0),
        ("# export\n# host: x\n", "", 0),
        ("one\ntwo\n", "--csv-header 3", 0),
        // This header is in doubt, so nothing is sent.
        ("Report\n2026\n", "", 74),
    ];

    let mut senders = Vec::new();
    let mut pipes = Vec::new();
    for (title, options, _) in cases {
        let mut arguments = vec!["--history", "--csv", "-"];
        arguments.extend(options.split_whitespace());
        let mut sender = env::piped(env::shared(), &admin.queue, &arguments);
        let mut pipe = sender.stdin();
        pipe.write_all(title.as_bytes()).unwrap();
        senders.push(sender);
        pipes.push(pipe);
    }

    wait_for_silence(&admin, &senders);
    for mut pipe in pipes {
        pipe.write_all(b"a;b\n1;2\n").unwrap();
    }
    for (sender, (_, _, exit_code)) in senders.into_iter().zip(cases) {
        sender.ended().expect(exit_code);
    }

    let bodies = admin.bodies();
    let rows: Vec<_> = bodies
        .iter()
        .map(|body| String::from_utf8_lossy(body))
        .collect();
    assert_eq!(rows, [r#"{"a":"1","b":"2"}"#; 4]);
}

#[test]
#[ignore = "slow"]
fn wait_in_a_pipeline_does_not_make_a_title_the_header() {
    let mut shell = Shell::new();
    let script = r"
        export TASK_HISTORY=1
        worker --quiet --exit-when-empty -- true
        { printf 'Sales report\nfirst quarter\n'; sleep 1; worker wait >&2; printf 'a;b\n1;2\n'; } | new_task --quiet --csv -
        worker --quiet --exit-when-empty -- cat; worker delete --yes >&2";
    let output = shell.run(script);
    assert_eq!(output.stdout.trim(), r#"{"a":"1","b":"2"}"#, "{output:?}");
    assert!(output.stderr.contains("has not waited"), "{output:?}");
}
