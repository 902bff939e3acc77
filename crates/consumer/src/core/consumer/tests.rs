use super::state::MAX_STALLED;
use super::*;

fn token(tag: u64) -> AckToken {
    AckToken { channel: 1, tag }
}

fn consuming(limit: usize) -> Consumer {
    let mut consumer = Consumer {
        limit,
        ..Consumer::default()
    };
    consumer.start(ConsumeOn::Same);
    consumer.phase = Phase::Consuming;
    consumer
}

#[test]
fn a_held_task_starves_others_until_the_consumer_is_renewed() {
    let mut consumer = consuming(2);
    consumer.delivered(token(1));
    assert!(!consumer.is_starved(1, 0), "there is a place left");
    consumer.delivered(token(2));
    assert!(!consumer.is_starved(0, 0), "the prefetch is used");
    assert!(consumer.is_starved(1, 0));
    consumer.start(ConsumeOn::Same);
    consumer.phase = Phase::Consuming;
    assert!(!consumer.is_starved(1, 0));
    for tag in [3, 4] {
        consumer.delivered(token(tag));
    }
    assert!(!consumer.is_starved(1, 0), "three are at work");
    consumer.settled(token(2));
    assert!(!consumer.is_starved(1, 0), "two are at work");
    consumer.settled(token(3));
    assert!(!consumer.is_starved(1, 0), "there is a place again");
}

#[test]
fn a_quorum_queue_counts_cancelled_consumers_whose_tasks_are_unsettled() {
    let mut consumer = consuming(1);
    consumer.delivered(token(1));
    assert_eq!(
        [false, true].map(|quorum| consumer.counted_by_broker(quorum)),
        [1, 1]
    );
    consumer.start(ConsumeOn::Same);
    consumer.phase = Phase::Consuming;
    consumer.delivered(token(2));
    assert_eq!(
        [false, true].map(|quorum| consumer.counted_by_broker(quorum)),
        [1, 2]
    );
    consumer.phase = Phase::Stopped;
    assert_eq!(
        [false, true].map(|quorum| consumer.counted_by_broker(quorum)),
        [0, 2]
    );
    consumer.settled(token(1));
    assert_eq!(
        [false, true].map(|quorum| consumer.counted_by_broker(quorum)),
        [0, 1]
    );
    consumer.settled(token(2));
    assert_eq!(
        [false, true].map(|quorum| consumer.counted_by_broker(quorum)),
        [0, 0]
    );
}

#[test]
fn renewal_stops_at_the_limit_of_stalled_deliveries() {
    let mut consumer = consuming(1);
    for tag in 1..=MAX_STALLED as u64 {
        consumer.delivered(token(tag));
        let beyond = usize::try_from(tag).unwrap();
        assert_eq!(
            consumer.is_starved(beyond, 0),
            beyond < MAX_STALLED,
            "{tag}"
        );
        consumer.start(ConsumeOn::Same);
        consumer.phase = Phase::Consuming;
    }
}
