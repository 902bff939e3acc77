//! The number of network round trips per send, counted by a proxy that adds latency.

use crate::env::{self, Admin, Kind, LatencyProxy, Version};
use std::time::{Duration, Instant};

/// One round trip for TCP, three for the AMQP handshake, one for publish and confirm, and one to
/// close. `channel.open` is pipelined with the handshake, `confirm.select` and the declaration use
/// `nowait`, and the channel closes with the connection.
const MIN_ROUND_TRIPS: u32 = 6;

/// The extra round trips for a missing queue: a new channel and the declaration.
const NEW_QUEUE_ROUND_TRIPS: u32 = 2;

/// The most extra round trips for a classic queue, which refuses to be declared as a quorum queue.
const REFUSAL_ROUND_TRIPS: u32 = 5;

#[test]
fn a_single_send_makes_six_round_trips() {
    let broker = env::shared();
    let admin = Admin::new(broker, "trips");
    env::new_task(broker, &admin.queue, &["first"]).expect(0);
    let latency = Duration::from_millis(20);
    let proxy = LatencyProxy::to(broker, latency);
    let mut command = env::on("new_task", &proxy.url, &admin.queue);
    command.args(["x"]);
    let started = Instant::now();
    env::spawn(command).ended().expect(0);
    let took = started.elapsed();
    admin.wait_for_ready(2);
    // The proxy does not see the TCP handshake.
    assert_eq!(proxy.round_trips() + 1, MIN_ROUND_TRIPS);
    // A shorter elapsed time would mean that the proxy overcounts.
    assert!(took >= latency * 2 * (MIN_ROUND_TRIPS - 1), "{took:?}");

    let fresh = Admin::new(broker, "trips");
    let proxy = LatencyProxy::to(broker, Duration::from_millis(1));
    let mut command = env::on("new_task", &proxy.url, &fresh.queue);
    command.args(["x"]);
    env::spawn(command).ended().expect(0);
    let more = proxy.round_trips() + 1 - MIN_ROUND_TRIPS;
    let is_made_durable = u32::from(broker.version() < Version(4, 3, 0));
    let needs_type_check = u32::from(broker.version() < Version(4, 0, 0));
    let expected = NEW_QUEUE_ROUND_TRIPS + needs_type_check + is_made_durable;
    // The refusal follows `channel.open-ok`. If the client writes between the two, the proxy counts
    // two round trips.
    assert!((expected..=expected + 1).contains(&more), "{more}");
}

#[test]
fn a_classic_queue_refuses_the_default_type_only_once() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "trips", Kind::Plain);
    let proxy = LatencyProxy::to(broker, Duration::from_millis(20));

    let mut command = env::on("new_task", &proxy.url, &admin.queue);
    command.args(["x"]);
    env::spawn(command).ended().expect(0);

    assert_eq!(admin.bodies(), [b"x"]);
    let more = proxy.round_trips() + 1 - MIN_ROUND_TRIPS;
    assert!(more <= REFUSAL_ROUND_TRIPS, "{more}");
}
