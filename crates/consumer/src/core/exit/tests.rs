use super::*;
use crate::core::testing::{moment, settings, task};

const EMPTY: Counts = Counts {
    ready: 0,
    delayed: 0,
    consumers: 1,
    includes_cancelled: false,
};

fn watch(change: impl FnOnce(&mut ExitSettings)) -> ExitWatch {
    let mut settings = settings().exit;
    change(&mut settings);
    ExitWatch::new(&settings, at(0))
}

fn at(ms: u64) -> Instant {
    moment().instant + Duration::from_millis(ms)
}

/// An idle worker in this phase, after `ms` milliseconds.
fn idle(phase: Phase, ms: u64) -> Situation {
    Situation {
        now: at(ms),
        phase,
        is_idle: true,
        has_consumed: true,
        is_stopping: false,
        is_paused: false,
        follows_queue: phase == Phase::Consuming,
        may_count: true,
    }
}

/// Counts an empty queue, with and then without the consumer. Returns the decision that follows.
fn count_twice(watch: &mut ExitWatch, others: usize, ms: u64) -> Option<Decision> {
    let mut count = |phase| {
        watch.check_idle(idle(phase, ms));
        assert!(matches!(watch.poll(), Some(Decision::Count(_))));
        watch.on_counts(EMPTY, others, idle(phase, ms));
        watch.poll()
    };
    assert_eq!(count(Phase::Consuming), Some(Decision::CancelConsumer));
    count(Phase::Stopped)
}

#[test]
fn the_queue_is_counted_only_after_the_own_retries_are_due() {
    let mut watch = watch(|settings| settings.exit_when_empty = true);
    watch.on_retry("q.delay.1000".to_owned(), &task("x"), at(1000));
    watch.check_idle(idle(Phase::Consuming, 1000));
    assert_eq!(watch.poll(), None);
    let stop = Decision::Stop(StopReason::Empty);
    assert_eq!(count_twice(&mut watch, 0, 1200), Some(stop));
}

#[test]
fn after_an_outage_only_a_retry_that_was_not_seen_again_is_awaited() {
    for has_arrived in [false, true] {
        let mut watch = watch(|settings| settings.exit_when_empty = true);
        let task = task("x");
        watch.on_connected(at(0));
        watch.on_retry("q.delay.1000".to_owned(), &task, at(1000));
        if has_arrived {
            watch.on_delivery(&task, false, at(990));
        }
        watch.on_connection_lost(Duration::from_secs(60), at(2000));
        watch.on_unreachable();
        watch.on_connected(at(9000));
        assert_eq!(watch.poll().is_none(), has_arrived);
    }
}

#[test]
fn a_lost_connection_is_awaited_while_the_broker_counts_other_consumers() {
    for (others, is_awaited) in [(0, false), (1, true)] {
        let mut watch = watch(|settings| settings.exit_when_empty = true);
        watch.on_deliveries_lost([&task("x")].into_iter(), at(0));
        watch.on_opened(Duration::from_secs(60), false, at(0));
        let decision = count_twice(&mut watch, others, 0);
        assert_eq!(matches!(decision, Some(Decision::LongWait(_))), is_awaited);
    }
}

#[test]
fn the_idle_timeout_runs_only_while_the_worker_consumes() {
    let mut watch = watch(|settings| settings.idle_timeout = Some(Duration::from_secs(1)));
    watch.reset_idle_timer(at(0));
    assert_eq!(watch.idle_deadline(idle(Phase::Stopped, 0)), None);
    assert_eq!(
        watch.idle_deadline(idle(Phase::Consuming, 0)),
        Some(at(1000))
    );
    watch.check_idle(idle(Phase::Consuming, 1000));
    assert_eq!(watch.poll(), Some(Decision::Stop(StopReason::Idle)));
}

#[test]
fn an_elected_worker_stops_on_its_own_verdict() {
    let mut watch = watch(|settings| settings.until_done = Some(0));
    watch.check_election(idle(Phase::Consuming, 0));
    watch.check_election(idle(Phase::Consuming, 100));
    assert_eq!(watch.poll(), Some(Decision::Count(Vec::new())));
    assert_eq!(watch.election_deadline(), Some(at(2500)));
    watch.check_election(idle(Phase::Consuming, 2500));
    assert_eq!(watch.poll(), Some(Decision::Watch(Occupation::Idle)));
    watch.on_verdict(0, Some(3), idle(Phase::Consuming, 4000));
    assert_eq!(watch.poll(), Some(Decision::StopWatching));
    assert_eq!(watch.poll(), Some(Decision::Stop(StopReason::Done)));
    assert_eq!(watch.dead_letters(), Some(3));
}
