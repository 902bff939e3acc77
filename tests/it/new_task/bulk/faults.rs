//! Faults during a bulk send.

use crate::env::{self, Admin, Broker, Proxy, Scratch, wait_for};
use std::collections::BTreeSet;
use std::io::Write as _;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

#[test]
#[ignore = "starts a broker"]
fn an_oversized_task_does_not_block_the_others() {
    let broker = Broker::private("max_message_size = 100000\n", "");
    let admin = Admin::new(&broker, "too-large");
    let large = "x".repeat(100_001);
    let lines: Vec<String> = (1..=40)
        .map(|number| match number % 2 {
            0 => large.clone(),
            _ => number.to_string(),
        })
        .collect();
    let file = Scratch::file("list", lines.join("\n"));
    let unsent = Scratch::path("unsent");
    let arguments = ["-f", file.as_str(), "--unsent", unsent.as_str()];
    env::new_task(&broker, &admin.queue, &arguments)
        .expect(75)
        .says("task 2: the body is larger than the broker accepts")
        .says("sent 40, confirmed 20, failed 20");
    env::assert_same(&unsent.read(), format!("{large}\n").repeat(20));
    let alone = Scratch::file("body", &large);
    env::new_task(&broker, &admin.queue, &["--body-file", alone.as_str()])
        .expect(75)
        .says("the body is larger than the broker accepts")
        .says("max_message_size");
    let sent = admin.bodies();
    let found: BTreeSet<_> = sent.iter().cloned().collect();
    assert_eq!(found.len(), 20);
    // Only the first refusal closes the channel and causes earlier tasks to be republished.
    assert!(sent.len() <= 22, "{}", sent.len());
}

#[test]
fn events_that_cannot_be_written_are_an_error() {
    let broker = env::shared();
    let admin = Admin::new(broker, "full-stdout");
    let script = "printf '1\\n' | \"$0\" -u \"$1\" -q \"$2\" -f - --log-format json > /dev/full";
    let mut command = std::process::Command::new("sh");
    command.args(["-c", script, env!("CARGO_BIN_EXE_new_task")]);
    command.args([&broker.url, &admin.queue]);
    env::spawn(command)
        .ended()
        .expect(74)
        .says("cannot write to stdout");
}

#[test]
#[ignore = "starts a broker"]
fn a_bulk_send_survives_disconnects_crashes_and_alarms() {
    let broker = Broker::private("", "");
    let queue = env::unique("survives");
    let mut sending = env::piped(&broker, &queue, &["-f", "-", "--retry-for", "1m"]);
    // Input is written continuously so that every fault interrupts a send. Long lines fill the pipe
    // quickly, which blocks the writer while the broker is unavailable.
    let stop = Arc::new(AtomicBool::new(false));
    let written = Arc::new(AtomicU32::new(0));
    let mut stdin = sending.stdin();
    let stopped = Arc::clone(&stop);
    let count = Arc::clone(&written);
    let writer = thread::spawn(move || {
        while !stopped.load(Ordering::SeqCst) {
            for _ in 0..2 {
                let number = count.fetch_add(1, Ordering::SeqCst) + 1;
                writeln!(stdin, "{number:0>500}").unwrap();
            }
            thread::sleep(Duration::from_millis(20));
        }
    });
    let more = || {
        let enough = written.load(Ordering::SeqCst) + 50;
        wait_for("more lines", || {
            (written.load(Ordering::SeqCst) > enough).then_some(())
        });
    };
    more();
    // The pipe takes lines before the sender has a connection to close.
    let admin = Admin::new(&broker, "x");
    wait_for("the first task", || {
        (admin.ready_in(&queue) > 0).then_some(())
    });
    drop(admin);
    broker.close_connections("tested on purpose");
    sending.message("tested on purpose");
    more();
    broker.script("kill");
    sending.message("retrying");
    broker.script("start");
    more();
    broker.set_memory_alarm(true);
    sending.message("accepts no tasks for now (low on memory)");
    broker.set_memory_alarm(false);
    sending.message("accepts tasks again");
    more();
    stop.store(true, Ordering::SeqCst);
    writer.join().unwrap();
    let count = written.load(Ordering::SeqCst);
    let summary = format!("sent {count}, confirmed {count}, failed 0");
    sending.ended().expect(0).says(&summary);
    let options = ["--dot", "0s", "-p", "500", "--exit-when-empty"];
    let done = env::worker(&broker, &queue, &options).ended().expect(0);
    let done: BTreeSet<u32> = done
        .bodies("done")
        .iter()
        .map(|body| body.parse().unwrap())
        .collect();
    let lost: Vec<u32> = (1..=count)
        .filter(|number| !done.contains(number))
        .collect();
    assert!(lost.is_empty(), "of {count}: {lost:?}");
}

#[test]
#[ignore = "real time"]
fn an_idle_sender_outlasts_a_broker_outage() {
    let broker = env::shared();
    let admin = Admin::new(broker, "idle");
    let proxy = Proxy::start(&broker.url);
    let confirmed = Scratch::file("confirmed", "");
    // The short timeouts also apply to the first connection, which a busy broker may delay.
    let (mut sender, mut stdin) = env::with_set_up("a prompt first connection", || {
        let mut sender = env::on("new_task", &proxy.url, &admin.queue);
        sender.args(["--retry-for", "1s", "--connect-timeout", "500ms"]);
        sender.args(["--skip-sent", confirmed.as_str()]);
        sender.args(["-v", "-f", "-"]).stdin(Stdio::piped());
        let mut sender = env::spawn(sender);
        let mut stdin = sender.stdin();
        // The sender may have given up already.
        let _ = writeln!(stdin, "1");
        loop {
            let line = sender.message("");
            if line.starts_with("error: ") {
                assert!(line.contains("500ms"), "{line}");
                return None;
            }
            if line.contains("connected to") {
                return Some((sender, stdin));
            }
        }
    });
    wait_for("the confirm", || (confirmed.read() == b"1\n").then_some(()));
    proxy.stall();
    proxy.cut();
    sender.message("retrying");
    let since = Instant::now();
    while since.elapsed() < Duration::from_secs(2) {
        let tries = proxy.connections();
        wait_for("a try beyond --retry-for", || {
            (proxy.connections() > tries).then_some(())
        });
    }
    proxy.restore();
    sender.message("connected to");
    writeln!(stdin, "2").unwrap();
    drop(stdin);
    sender.ended().expect(0);
}
