//! Invalid confirms, deliveries and replies on an open connection.

use super::{
    BOTH, Behaviour, ESCAPES, endless_bodies, endless_headers, garbage, huge_frame, run, run_all,
};
use crate::env::fake::{
    BODY, HEARTBEAT, Peer, Step, close, content_header, deliver, deliver_as, fake_broker, frame,
    method, short, start,
};
use crate::env::{self, Admin, command, spawn};
use amiquip::{AmqpProperties, AmqpValue, Connection, FieldTable, Publish};
use std::io;

#[test]
#[ignore = "slow"]
fn every_step_after_the_handshake() {
    fn unknown_channel(peer: &mut Peer) -> io::Result<()> {
        peer.reply(999, [50, 11], &[b"\x01q", &[0; 8][..]].concat())?;
        peer.silence()
    }
    fn wrong_reply(peer: &mut Peer) -> io::Result<()> {
        peer.reply(1, [90, 11], b"")?;
        peer.silence()
    }
    fn client_method(peer: &mut Peer) -> io::Result<()> {
        peer.reply(1, [60, 40], &[0; 20])?;
        peer.silence()
    }
    fn content_on_channel_0(peer: &mut Peer) -> io::Result<()> {
        peer.send(&content_header(0, 1, b""))?;
        peer.silence()
    }
    fn truncated_replies(peer: &mut Peer) -> io::Result<()> {
        for id in [[20, 11], [50, 11], [60, 21], [60, 60], [60, 80], [60, 50]] {
            peer.reply(1, id, b"\xff")?;
        }
        peer.silence()
    }
    let behaviours: &[(&str, Behaviour)] = behaviours![
        garbage,
        huge_frame,
        endless_headers,
        endless_bodies,
        unknown_channel,
        wrong_reply,
        client_method,
        content_on_channel_0,
        truncated_replies,
    ];
    let steps = [Step::ChannelOpenOk, Step::DeclareOk, Step::Consuming];
    run_all(&["worker"], &steps, behaviours, 69);
    run_all(&["new_task"], &[Step::ChannelOpenOk], behaviours, 69);
    for (what, behaviour) in behaviours {
        // Some behaviours only withhold the confirm.
        let ended = run("new_task", Step::Confirm, *behaviour);
        let code = ended.status.code();
        assert!(matches!(code, Some(69 | 75)), "{what}\n{ended}");
        assert_eq!(ended.stdout, "", "{what}");
    }
}

#[test]
fn unknown_tags_confirm_nothing() {
    fn other_tags(peer: &mut Peer) -> io::Result<()> {
        for tag in [0_u64, 2, u64::MAX] {
            for id in [80, 120] {
                peer.reply(1, [60, id], &[&tag.to_be_bytes()[..], &[0]].concat())?;
            }
        }
        peer.silence()
    }
    let ended = run("new_task", Step::Confirm, other_tags);
    assert_eq!(ended.expect(75).stdout, "");
}

#[test]
#[ignore = "slow"]
fn peer_text_is_escaped() {
    fn mechanisms(peer: &mut Peer) -> io::Result<()> {
        peer.send(&start(ESCAPES.as_bytes()))?;
        peer.silence()
    }
    fn close_connection(peer: &mut Peer) -> io::Result<()> {
        let text = ESCAPES.repeat(255 / ESCAPES.len());
        peer.send(&close(0, [10, 50], 541, text.as_bytes()))?;
        peer.silence()
    }
    fn close_channel(peer: &mut Peer) -> io::Result<()> {
        peer.send(&close(1, [20, 40], 404, ESCAPES.as_bytes()))?;
        peer.silence()
    }
    fn unroutable(peer: &mut Peer) -> io::Result<()> {
        let arguments = [
            vec![1, 56],
            short(ESCAPES.as_bytes()),
            short(b""),
            short(b"q"),
        ];
        peer.reply(1, [60, 50], &arguments.concat())?;
        peer.send(&content_header(1, 0, b""))?;
        peer.reply(1, [60, 80], &[0, 0, 0, 0, 0, 0, 0, 1, 0])?;
        peer.silence()
    }
    let assert_escaped = |ended: env::Ended| ended.says(r"\x1b[2J");
    for name in BOTH {
        assert_escaped(run(name, Step::Start, mechanisms).expect(77));
        for step in [Step::Tune, Step::OpenOk, Step::ChannelOpenOk] {
            assert_escaped(run(name, step, close_connection).expect(69));
        }
    }
    assert_escaped(run("worker", Step::DeclareOk, close_connection).expect(69));
    assert_escaped(run("worker", Step::DeclareOk, close_channel).expect(69));
    assert_escaped(run("worker", Step::Consuming, close_channel).expect(69));
    assert_escaped(run("new_task", Step::Confirm, close_connection).expect(69));
    assert_escaped(run("new_task", Step::Confirm, unroutable).expect(75));
}

#[test]
fn rejects_invalid_deliveries() {
    fn unknown_consumer(peer: &mut Peer) -> io::Result<()> {
        peer.send(&deliver(1, b"other"))?;
        peer.send(&content_header(1, 0, b""))?;
        peer.silence()
    }
    fn oversized_body(peer: &mut Peer) -> io::Result<()> {
        peer.send(&deliver(1, b"tag"))?;
        peer.send(&content_header(1, 1 << 63, b""))?;
        peer.send_for_ever(&frame(BODY, 1, &vec![0; 60_000]))
    }
    fn larger_than_announced(peer: &mut Peer) -> io::Result<()> {
        peer.send(&deliver(1, b"tag"))?;
        peer.send(&content_header(1, 10, b""))?;
        peer.send(&frame(BODY, 1, b"more than ten bytes"))?;
        peer.silence()
    }
    fn announced_and_never_sent(peer: &mut Peer) -> io::Result<()> {
        peer.send(&deliver(1, b"tag"))?;
        peer.send(&content_header(1, 512 << 20, b""))?;
        peer.silence()
    }
    fn two_at_once(peer: &mut Peer) -> io::Result<()> {
        peer.send(&deliver(1, b"tag"))?;
        peer.send(&deliver(1, b"tag"))?;
        peer.silence()
    }
    fn exceeds_prefetch(peer: &mut Peer) -> io::Result<()> {
        let one = [
            deliver(1, b"tag"),
            content_header(1, 10_000, b""),
            frame(BODY, 1, &[b'x'; 10_000]),
        ];
        peer.send_for_ever(&one.concat())
    }
    let behaviours: &[(&str, Behaviour)] = behaviours![
        unknown_consumer,
        oversized_body,
        larger_than_announced,
        announced_and_never_sent,
        two_at_once,
        exceeds_prefetch,
    ];
    run_all(&["worker"], &[Step::Consuming], behaviours, 69);
}

#[test]
#[ignore = "real time"]
fn survives_floods_while_awaiting_a_confirm() {
    fn heartbeats(peer: &mut Peer) -> io::Result<()> {
        peer.send_for_ever(&frame(HEARTBEAT, 0, b""))
    }
    fn confirms(peer: &mut Peer) -> io::Result<()> {
        peer.send_for_ever(&method(1, [60, 80], &[0, 0, 0, 0, 0, 0, 0, 2, 0]))
    }
    fn blocks(peer: &mut Peer) -> io::Result<()> {
        peer.send_for_ever(&method(0, [10, 60], &short(&[b'!'; 255])))
    }
    fn returns(peer: &mut Peer) -> io::Result<()> {
        let arguments = [vec![1, 56], short(b"why"), short(b""), short(b"q")].concat();
        let content = [content_header(1, 10_000, b""), frame(BODY, 1, &[0; 10_000])].concat();
        peer.send_for_ever(&[method(1, [60, 50], &arguments), content].concat())
    }
    run_all(&["new_task"], &[Step::Confirm], behaviours![heartbeats], 75);
    // Excess replies abort the connection, and the fake broker accepts no second one.
    let behaviours = behaviours![confirms, blocks, returns];
    run_all(&["new_task"], &[Step::Confirm], behaviours, 69);
}

#[test]
fn worker_survives_deeply_nested_headers() {
    let broker = env::shared();
    let admin = Admin::new(broker, "deep");
    admin.declare();
    let url = broker.url.clone();
    let queue = admin.queue.clone();
    // amiquip's encoder recurses too, so it needs a large stack.
    let publisher = std::thread::Builder::new().stack_size(1 << 29);
    let sending = publisher.spawn(move || {
        let mut value = AmqpValue::Void;
        for _ in 0..1500 {
            value = AmqpValue::FieldArray(vec![value]);
        }
        let headers = [
            ("deep".to_owned(), value),
            ("plain".to_owned(), AmqpValue::LongString("kept".to_owned())),
        ];
        let properties = AmqpProperties::default()
            .with_delivery_mode(2)
            .with_headers(headers.into_iter().collect::<FieldTable>());
        let mut connection = Connection::insecure_open(&url).unwrap();
        let channel = connection.open_channel(None).unwrap();
        let publish = Publish::with_properties(b"x", queue, properties);
        channel.basic_publish("", publish).unwrap();
        connection.close().unwrap();
    });
    sending.unwrap().join().unwrap();
    // The task fails, is retried and dead-lettered, and is then listed and replayed.
    let words = ["sh", "-c", "echo $TASK_HEADER_PLAIN; false"].map(str::to_owned);
    let options = ["--retries", "1", "--backoff", "30ms", "--max-tasks", "2"];
    let ended = env::worker_with(broker, &admin.queue, &options, &words)
        .ended()
        .expect(1);
    assert_eq!(ended.events("dead_lettered").len(), 1, "{ended}");
    assert_eq!(ended.stderr.matches("kept").count(), 2, "{ended}");
    for action in ["list", "replay"] {
        let mut command = command("worker");
        command.args(["-u", &broker.url, "-q", &admin.queue, "dead", action]);
        spawn(command).ended().expect(0);
    }
    assert_eq!(admin.ready(), 1);
    // Only the header that exceeds the depth limit is truncated.
    let headers = admin.get().unwrap().1.headers().clone().unwrap();
    assert_eq!(headers["plain"], AmqpValue::LongString("kept".to_owned()));
    admin.delete_queue(&format!("{}.delay.30", admin.queue));
}

/// The worker can neither requeue its prefetched task nor restart the consumer. It must reconnect
/// without waiting for another event.
#[test]
fn reconnects_if_the_connection_breaks_during_a_consumer_cancel() {
    fn cancel_and_hang_up(peer: &mut Peer) -> io::Result<()> {
        for number in [1, 2] {
            peer.send(&deliver_as(number, 1, b"tag"))?;
            peer.send(&content_header(1, 1, b""))?;
            peer.send(&frame(BODY, 1, b"x"))?;
        }
        peer.reply(1, [60, 30], b"\x03tag\x01")?;

        // The worker checks twice whether a quorum queue still exists, since a deletion takes time.
        let mut checks = 0;
        while checks < 2 {
            let (_, channel, payload) = peer.frame()?;
            match payload.get(..4) {
                Some([0, 20, 0, 10]) => peer.reply(channel, [20, 11], &[0; 4])?,
                Some([0, 20, 0, 40]) => peer.reply(channel, [20, 41], &[])?,
                // Report that no tasks were cancelled.
                Some([0, 40, 0, 10]) => peer.reply(channel, [40, 11], &[])?,
                // On a slow machine, the declaration of a control queue comes first.
                Some([0, 50, 0, 10]) if payload[6..].starts_with(b"\x0atask_queue") => {
                    peer.reply(channel, [50, 11], &[b"\x01q", &[0; 8][..]].concat())?;
                    checks += 1;
                }
                _ => {}
            }
        }
        peer.hang_up()
    }
    let url = fake_broker(Step::Consuming, cancel_and_hang_up);
    let mut worker = command("worker");
    worker.args(["-u", &url, "--retry-for", "500ms", "--prefetch", "2"]);
    // The task must not finish, because that would wake the worker.
    worker.args(["--grace", "0s", "--", "sleep", "600"]);
    spawn(worker)
        .ended()
        .expect(69)
        .says("the broker cancelled the consumer")
        .says("connection refused");
}
