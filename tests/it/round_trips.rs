//! The number of network round trips per send, counted by a proxy that adds latency.

use crate::env::{self, Admin, Kind, LongWay, Version};
use std::time::{Duration, Instant};

/// One round trip for TCP, three for the AMQP handshake, one for publish and confirm, and one to
/// close. `channel.open` is pipelined with the handshake, `confirm.select` and the declaration use
/// `nowait`, and the channel closes with the connection.
const FEWEST: u32 = 6;

/// The extra round trips for a missing queue: a new channel, the declaration and the type check.
const FOR_A_NEW_QUEUE: u32 = 3;

#[test]
fn a_single_send_makes_six_round_trips() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "trips", Kind::Plain);
    let each_way = Duration::from_millis(20);
    let way = LongWay::to(broker, each_way);
    let mut command = env::on("new_task", &way.url, &admin.queue);
    command.args(["x"]);
    let began = Instant::now();
    env::spawn(command).ended().expect(0);
    let took = began.elapsed();
    admin.wait_for_ready(1);
    // The proxy does not see the TCP handshake.
    assert_eq!(way.round_trips() + 1, FEWEST);
    // A shorter elapsed time would mean that the proxy overcounts.
    assert!(took >= each_way * 2 * (FEWEST - 1), "{took:?}");

    let fresh = Admin::new(broker, "trips");
    let way = LongWay::to(broker, Duration::from_millis(1));
    let mut command = env::on("new_task", &way.url, &fresh.queue);
    command.args(["x"]);
    env::spawn(command).ended().expect(0);
    let more = way.round_trips() + 1 - FEWEST;
    let is_made_durable = u32::from(broker.version() < Version(4, 3, 0));
    let expected = FOR_A_NEW_QUEUE + is_made_durable;
    // The refusal follows `channel.open-ok`. If the client writes between the two, the proxy counts
    // two round trips.
    assert!((expected..=expected + 1).contains(&more), "{more}");
}
