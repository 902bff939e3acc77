use super::*;
use crate::requests::InterruptionReport;
use std::sync::OnceLock;
use wq_amqp::Declared;

fn at(second: u64) -> Instant {
    static START: OnceLock<Instant> = OnceLock::new();
    *START.get_or_init(Instant::now) + Duration::from_secs(second)
}

/// The counts of one indexed delay queue, with this many workers on the roster.
fn counts(delay: u64, ready: u32, workers: u32) -> Snapshot {
    let consumers = 0;
    let delays = DelayQueues {
        found: [(Duration::from_secs(delay), Declared { ready, consumers })].into(),
        listed: [delay * 1000].into(),
        ..DelayQueues::default()
    };
    Snapshot {
        delays,
        roster: Some(workers),
        ..Snapshot::default()
    }
}

/// A worker with a backoff of 1 s, which has found no broker from second 100 to 110, at second 120.
fn returned(id: &str, change: impl FnOnce(&mut ConnectionReport)) -> WorkerStatus {
    let mut connection = ConnectionReport {
        age_ms: 10_000,
        indexed_delays: None,
        interruption: Some(InterruptionReport {
            began_ms_ago: 20_000,
            ended_ms_ago: 10_000,
            was_outage: true,
            ..InterruptionReport::default()
        }),
    };
    change(&mut connection);
    WorkerStatus {
        id: id.to_owned(),
        uptime_ms: 120_000,
        delays_ms: vec![1000],
        connection: Some(connection),
        ..WorkerStatus::default()
    }
}

fn connected_for(seconds: u64) -> WorkerStatus {
    returned("peer", |report| {
        (report.age_ms, report.interruption) = (seconds * 1000, None);
    })
}

/// The end of the hold for an observer that starts at second 120.
fn late_observer(workers: &[WorkerStatus]) -> Option<Instant> {
    let mut outages = Outages::new(at(120));
    outages.on_replies(&(at(120)..at(120)), workers);
    outages.held_until(&counts(1, 0, 1).delays, at(120))
}

/// Whether an observer waits that has counted `before` at `second`, and then saw the same outage.
fn waits_after(second: u64, before: &Snapshot, workers: &[WorkerStatus]) -> bool {
    let mut outages = Outages::new(at(0));
    for second in [0, second] {
        outages.on_counts(&(at(second)..at(second)), before);
    }
    outages.on_lost(at(100));
    outages.on_unreachable();
    outages.on_counts(&(at(100)..at(110)), before);
    outages.on_replies(&(at(120)..at(120)), workers);
    outages.held_until(&before.delays, at(120)).is_some()
}

#[test]
fn an_outage_without_further_evidence_holds_for_two_periods() {
    assert_eq!(late_observer(&[returned("a", |_| {})]), Some(at(475)));
    assert_eq!(late_observer(&[connected_for(5)]), None);
}

#[test]
fn only_a_connection_from_before_the_outage_refutes_it() {
    let victim = returned("a", |_| {});
    assert_eq!(late_observer(&[victim.clone(), connected_for(21)]), None);
    assert!(late_observer(&[victim, connected_for(19)]).is_some());
}

#[test]
fn the_evidence_outlasts_the_workers_that_gave_it() {
    let delays = counts(1, 0, 1).delays;
    let victim = returned("a", |_| {});
    for (workers, is_held) in [
        (vec![victim.clone()], true),
        (vec![victim, connected_for(21)], false),
    ] {
        let mut outages = Outages::new(at(120));
        outages.on_replies(&(at(120)..at(120)), &workers);
        outages.on_replies(&(at(130)..at(130)), &[]);
        assert_eq!(outages.held_until(&delays, at(474)).is_some(), is_held);
        assert_eq!(outages.held_until(&delays, at(475)), None);
    }
}

#[test]
fn a_queue_that_was_indexed_after_the_outage_holds_nothing() {
    let listing =
        |delays: &[u64]| returned("a", |report| report.indexed_delays = Some(delays.to_vec()));
    assert_eq!(late_observer(&[listing(&[]), returned("b", |_| {})]), None);
    assert!(late_observer(&[listing(&[1000])]).is_some());
}

#[test]
fn an_empty_retry_queue_holds_nothing_if_all_workers_are_back_without_retries() {
    let workers = ["a", "b"].map(|id| returned(id, |_| {}));
    assert!(!waits_after(99, &counts(1, 0, 2), &workers));

    assert!(waits_after(99, &counts(1, 1, 2), &workers), "a task");
    assert!(waits_after(90, &counts(1, 0, 2), &workers), "an old count");
    assert!(waits_after(99, &counts(1, 0, 3), &workers), "a lost worker");
    for (due_ms_ago, waits) in [(19_000, true), (22_000, false)] {
        let retrying = returned("b", |report| {
            report.interruption.as_mut().unwrap().retry_due_ms_ago = Some(due_ms_ago);
        });
        let workers = [workers[0].clone(), retrying];
        assert_eq!(waits_after(99, &counts(1, 0, 1), &workers), waits);
    }
}

#[test]
fn a_worker_that_started_after_the_count_does_not_stand_in_for_a_lost_one() {
    let newcomer = WorkerStatus {
        uptime_ms: 20_500,
        ..returned("b", |_| {})
    };
    assert!(waits_after(99, &counts(1, 0, 1), &[newcomer]));
}

#[test]
fn a_survey_that_has_waited_for_the_broker_does_not_backdate_an_outage() {
    let before = counts(1, 0, 1);
    let workers = [returned("a", |_| {})];
    let mut outages = Outages::new(at(0));
    for second in [0, 99] {
        outages.on_counts(&(at(second)..at(second)), &before);
    }
    outages.on_lost(at(100));
    outages.on_unreachable();
    for start in [100, 120] {
        outages.on_counts(&(at(start)..at(120)), &before);
        outages.on_replies(&(at(start)..at(120)), &workers);
    }
    assert_eq!(outages.held_until(&before.delays, at(120)), None);
}

#[test]
fn a_queue_of_senders_holds_nothing_only_if_its_delay_outlasts_the_outage() {
    let workers = [returned("a", |_| {})];
    assert!(waits_after(99, &counts(11, 0, 1), &workers));
    assert!(!waits_after(99, &counts(12, 0, 1), &workers));
}

#[test]
fn the_outage_of_a_disconnected_worker_is_refuted_only_by_an_older_connection() {
    let disconnected = WorkerStatus {
        id: "disconnected".to_owned(),
        uptime_ms: 60_000,
        delays_held_ms: 365_000,
        ..WorkerStatus::default()
    };
    let with_peer = |seconds| late_observer(&[disconnected.clone(), connected_for(seconds)]);
    assert_eq!(with_peer(59), Some(at(485)));
    assert_eq!(with_peer(61), None);
}

#[test]
fn only_a_marker_from_before_the_outage_refutes_it() {
    let victim = [returned("a", |report| {
        report.interruption.as_mut().unwrap().marker = Some(7);
    })];
    for (marker, is_held) in [(7, false), (8, true)] {
        let mut delays = counts(1, 0, 1).delays;
        delays.markers.insert(marker);
        let mut outages = Outages::new(at(120));
        outages.on_replies(&(at(120)..at(120)), &victim);
        assert_eq!(outages.held_until(&delays, at(120)).is_some(), is_held);
    }
}

#[test]
fn a_broker_that_announces_a_short_hold_is_doubted_only_that_long() {
    let mut delays = counts(1, 0, 1).delays;
    delays.broker_hold_time = Some(Duration::from_secs(15));
    let mut outages = Outages::new(at(120));
    outages.on_replies(&(at(120)..at(120)), &[returned("a", |_| {})]);
    assert_eq!(outages.held_until(&delays, at(120)), Some(at(125)));
}
