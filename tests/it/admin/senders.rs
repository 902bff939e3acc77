//! Senders that stop in mid-list, and senders that `worker wait` feeds.

use super::{new_queue, run, send, start};
use crate::env::{self, Proxy, Shell};
use rustix::io::ioctl_fionread;
use rustix::process::Signal;
use std::io::Write as _;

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
fn wait_refuses_to_feed_a_sender_of_its_queue() {
    let mut shell = Shell::new();
    let script = "
        worker --quiet -- touch {} & worker=$!
        feed() { echo $1; until [ -e $1 ]; do sleep 0.05; done; worker wait $2 >&2; echo $? > $1; echo next; }
        feed direct | new_task --file -; echo $? $(cat direct)
        feed recorded | new_task --history --file -; echo $? $(cat recorded)
        feed careless --ignore-unknown | new_task --file -; echo $? $(cat careless)
        feed filtered | cat | new_task --file -; echo $? $(cat filtered)
        mkfifo fifo; new_task --file fifo & sender=$!
        feed named > fifo; wait $sender; echo $? $(cat named)
        mkfifo before; ln before linked; cat < linked | new_task --file - & sender=$!
        feed both > before; wait $sender; echo $? $(cat both)
        worker wait --quiet; ls next; kill $worker; wait; worker delete --yes >&2";
    let output = shell.run(script);
    assert_eq!(output.stdout, "2 2\n".repeat(6), "{output:?}");

    let safe_form = "stage1 | new_task -f - && worker wait && stage2 | new_task -f -";
    assert!(output.stderr.contains(safe_form), "{output:?}");
}

#[test]
fn wait_refuses_a_sender_that_starts_while_it_waits() {
    let mut shell = Shell::new();
    let script = "
        new_task --quiet unserved
        { worker wait 2> messages; echo $? > code; } |
            { until [ -s messages ]; do sleep 0.05; done; new_task --quiet --history --file -; }
        cat code; worker delete --yes >&2";
    let output = shell.run(script);
    assert_eq!(output.stdout, "2\n", "{output:?}");
}

#[test]
fn wait_may_feed_a_sender_of_another_queue_and_stand_between_stages() {
    let mut shell = Shell::new();
    let script = r#"
        worker --quiet -- sh -c 'sleep 0.2; echo $0 >> log' {} & worker=$!
        worker --quiet -q "$TASK_QUEUE-next" --max-tasks 1 -- touch {} &
        echo first | new_task --quiet -f - && worker wait --quiet && echo between >> log
        { echo open; until [ -e open ]; do sleep 0.05; done; worker wait --quiet; echo "wait $?" >> log; } |
            new_task --quiet -q "$TASK_QUEUE-next" -f -
        cat log; kill $worker; wait; worker delete --yes >&2; worker delete -q "$TASK_QUEUE-next" --yes >&2"#;
    let output = shell.run(script);
    assert_eq!(output.stdout, "first\nbetween\nwait 0\n", "{output:?}");
}

#[test]
fn wait_may_feed_a_queue_of_its_name_at_another_address() {
    let mut shell = Shell::new();
    let other = Proxy::start(&env::shared().url);
    let script = format!(
        "worker --quiet --max-tasks 1 -- touch {{}} &
        {{ echo first; until [ -e first ]; do sleep 0.05; done; worker wait --quiet; echo $? > code; }} |
            new_task --quiet --url '{}' --file -
        echo $? $(cat code); wait; worker delete --yes >&2",
        other.url
    );
    let output = shell.run(&script);
    assert_eq!(output.stdout, "0 0\n", "{output:?}");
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
#[ignore = "needs root"]
fn wait_refuses_to_feed_a_sender_of_another_user() {
    if !env::is_root() {
        return;
    }
    let mut shell = Shell::new();

    let script = r#"
        worker --quiet --max-tasks 1 -- touch {} &
        cp "$(command -v new_task)" .; chmod 755 . new_task
        { echo first; until [ -e first ]; do sleep 0.05; done; worker wait; echo $? > code; } |
            setpriv --reuid 65534 ./new_task --quiet --file -
        cat code; wait; worker delete --yes >&2"#;
    let output = shell.run(script);
    assert_eq!(output.stdout, "2\n", "{output:?}");
}

#[test]
fn a_pause_after_the_title_of_a_csv_file_changes_no_task() {
    let admin = new_queue("csv-pause");

    let cases = [
        ("Report of 2026\n\n", "", 0),
        ("Sales report\nfirst quarter\n", "", 0),
        ("# export\n# host: x\n", "", 0),
        ("one\ntwo\n", "--csv-header 3", 0),
        // This header is in doubt, so nothing is sent.
        ("Sales; May\n", "", 74),
    ];

    let mut senders = Vec::new();
    let mut pipes = Vec::new();
    for (title, options, _) in cases {
        let mut arguments = vec!["--csv", "-"];
        arguments.extend(options.split_whitespace());
        let mut sender = env::piped(env::shared(), &admin.queue, &arguments);
        let mut pipe = sender.stdin();
        pipe.write_all(title.as_bytes()).unwrap();
        senders.push(sender);
        pipes.push(pipe);
    }

    for mut pipe in pipes {
        env::wait_for("the title to be read", || {
            (ioctl_fionread(&pipe) == Ok(0)).then_some(())
        });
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
