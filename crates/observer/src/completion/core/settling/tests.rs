use super::*;
use crate::requests::WorkerStatus;

/// An observer whose observations take 100 ms each.
struct Script {
    settling: Settling,
    start: Instant,
}

impl Script {
    fn new(on_unknown: OnUnknown) -> Self {
        Self {
            settling: Settling::new(on_unknown),
            start: Instant::now(),
        }
    }

    /// A script that has seen `first` at time 0.
    fn after(first: &Observation) -> Self {
        let mut script = Self::new(OnUnknown::KeepWaiting);
        script.see(0, first);
        script
    }

    fn time(&self, ms: u64) -> Instant {
        self.start + Duration::from_millis(ms)
    }

    fn see(&mut self, ms: u64, seen: &Observation) -> JobState {
        let during = self.time(ms)..self.time(ms + 100);
        let is_due = self.settling.is_confirmation_due(during.start);
        let depth = if is_due { Depth::Search } else { Depth::Survey };
        match self.settling.handle(&during, depth, seen) {
            JobState::NeedsSearch => self.settling.handle(&during, Depth::Search, seen),
            state => state,
        }
    }

    fn settling(&self, ms: u64) -> JobState {
        let until = self.time(ms);
        JobState::Settling { until }
    }
}

/// An empty observation with one change.
fn seen<'a>(change: impl FnOnce(&mut Observation<'a>)) -> Observation<'a> {
    let mut seen = Observation::default();
    change(&mut seen);
    seen
}

fn worker(change: impl FnOnce(&mut WorkerStatus)) -> [WorkerStatus; 1] {
    let mut worker = WorkerStatus::default();
    change(&mut worker);
    [worker]
}

#[test]
fn the_settle_time_runs_from_the_end_of_one_observation_to_the_start_of_another() {
    for (seen, settle_time) in [
        (Observation::default(), 500),
        (seen(|seen| seen.delay_queues = 1), 1500),
        (seen(|seen| seen.has_no_consumers = true), 1500),
        (seen(|seen| seen.unacknowledged = Some(0)), 7500),
        (seen(|seen| seen.has_dead_reader = true), 10_000),
    ] {
        let mut script = Script::after(&seen);
        let until = 100 + settle_time;
        assert_eq!(script.see(until - 1, &seen), script.settling(until));
        assert_eq!(script.see(until, &seen), JobState::Finished);
    }
}

#[test]
fn a_consumer_that_arrives_after_the_survey_postpones_the_verdict() {
    let empty = Observation::default();
    let mut script = Script::after(&empty);
    let state = script.see(600, &seen(|seen| seen.has_unsurveyed_consumers = true));
    assert_eq!(state, script.settling(1200));
    assert_eq!(script.see(1200, &empty), JobState::Finished);
}

#[test]
fn a_task_in_any_place_restarts_the_wait() {
    let prefetching = worker(|worker| worker.prefetched = 1);
    let running = worker(|worker| worker.running = 1);
    let settling = worker(|worker| worker.settling = 1);
    let empty = Observation::default();
    for busy in [
        seen(|seen| seen.ready = 1),
        seen(|seen| seen.delayed = 1),
        seen(|seen| seen.has_unknown_count = true),
        seen(|seen| seen.has_senders = true),
        seen(|seen| seen.unacknowledged = Some(1)),
        seen(|seen| seen.workers = &prefetching),
        seen(|seen| seen.workers = &running),
        seen(|seen| seen.workers = &settling),
    ] {
        let mut script = Script::after(&empty);
        assert_eq!(script.see(1000, &busy), JobState::Unfinished, "{busy:?}");
        assert_eq!(script.see(2000, &empty), script.settling(2600));
    }
}

#[test]
fn a_delivery_an_exit_or_a_replay_restarts_the_wait() {
    let once = worker(|worker| worker.deliveries = 1);
    let twice = worker(|worker| worker.deliveries = 2);
    let first = seen(|seen| seen.workers = &once);
    for changed in [
        seen(|seen| seen.workers = &twice),
        Observation::default(),
        Observation {
            dead: Some(1),
            ..first
        },
    ] {
        let mut script = Script::after(&first);
        assert_eq!(script.see(1000, &changed), script.settling(1600));
    }
}

#[test]
fn workers_that_never_had_a_task_may_come_and_go() {
    let new = worker(|_| {});
    let mut script = Script::after(&Observation::default());
    let seen = seen(|seen| seen.workers = &new);
    assert_eq!(script.see(1000, &seen), JobState::Finished);
}

#[test]
fn zeros_that_contradict_a_worker_postpone_the_end_until_it_has_left() {
    let workers = &worker(|worker| worker.deliveries = 1);
    let mut script = Script::after(&seen(|seen| seen.workers = workers));
    let deserted = seen(|seen| seen.has_no_consumers = true);
    let contradiction = Observation {
        workers,
        may_lack_leader: true,
        ..deserted
    };
    assert_eq!(script.see(1000, &contradiction), script.settling(2600));
    assert_eq!(script.see(3000, &contradiction), script.settling(4600));
    assert_eq!(script.see(5000, &deserted), JobState::Finished);
}

#[test]
fn a_reconnect_restarts_the_wait_and_leaves_the_broker_time_to_recover() {
    let empty = Observation::default();
    let mut script = Script::after(&empty);
    script.settling.on_connection_lost();
    script.settling.on_answer(script.time(1000));
    assert_eq!(script.see(1000, &empty), script.settling(8500));
    assert_eq!(script.see(8500, &empty), JobState::Finished);
}

#[test]
fn a_blind_spot_is_waited_for_unless_it_is_ignored_or_the_management_api_covers_it() {
    let silent = seen(|seen| seen.misses_workers = true);
    for blind in [silent, seen(|seen| seen.misses_delay_queues = true)] {
        let mut script = Script::new(OnUnknown::KeepWaiting);
        assert_eq!(script.see(0, &blind), JobState::Unfinished);
        let mut script = Script::new(OnUnknown::Ignore);
        assert_eq!(script.see(0, &blind), script.settling(600));
    }
    let covered = Observation {
        unacknowledged: Some(0),
        ..silent
    };
    assert!(!covered.has_blind_spot());
}

fn lost_node(consumers: u64, is_certain: bool) -> Observation<'static> {
    seen(|seen| {
        seen.lost_node = Some(LostNode {
            consumers,
            is_certain,
        });
    })
}

#[test]
fn the_deliveries_of_a_lost_node_are_awaited_from_when_it_was_first_seen() {
    let idle = lost_node(1, true);
    let mut script = Script::after(&Observation { ready: 1, ..idle });
    assert_eq!(script.see(30_000, &idle), script.settling(75_100));
    assert_eq!(script.see(75_100, &idle), JobState::Finished);
}

#[test]
fn the_wait_for_a_frozen_node_starts_when_the_cluster_gives_it_up() {
    let frozen = lost_node(3, false);
    let given_up = lost_node(1, true);
    let mut script = Script::after(&frozen);
    assert_eq!(script.see(200_000, &frozen), JobState::Unfinished);
    assert_eq!(script.see(210_000, &given_up), script.settling(285_100));
    assert_eq!(script.see(220_000, &frozen), JobState::Unfinished);
    assert_eq!(script.see(230_000, &given_up), script.settling(285_100));
}

#[test]
fn a_further_silent_consumer_restarts_the_wait_for_a_lost_node() {
    let mut script = Script::after(&lost_node(1, true));
    let two = lost_node(2, true);
    assert_eq!(script.see(80_000, &two), script.settling(155_100));
}

#[test]
fn a_late_reply_does_not_restart_the_wait_for_a_lost_node() {
    let one = lost_node(1, true);
    let two = lost_node(2, true);
    let mut script = Script::after(&one);
    assert_eq!(script.see(30_000, &two), script.settling(105_100));
    assert_eq!(script.see(31_000, &one), script.settling(75_100));
    assert_eq!(script.see(80_000, &two), script.settling(155_100));
    assert_eq!(script.see(81_000, &one), script.settling(75_100));
    assert_eq!(script.see(81_100, &one), JobState::Finished);
}

#[test]
fn a_node_that_was_not_observed_in_between_may_have_been_lost_again() {
    let lost = lost_node(1, true);
    let mut script = Script::after(&lost);
    script.settling.record_tasks();
    assert_eq!(script.see(80_000, &lost), script.settling(155_100));
}

#[test]
fn a_lost_node_is_not_awaited_once_it_is_back_or_if_it_is_ignored() {
    let lost = lost_node(1, true);
    let back = Observation::default();
    let mut script = Script::after(&lost);
    assert_eq!(script.see(1000, &back), script.settling(600));
    assert_eq!(script.see(1100, &back), JobState::Finished);
    let mut script = Script::new(OnUnknown::Ignore);
    assert_eq!(script.see(0, &lost), script.settling(600));
}

#[test]
fn a_hold_postpones_the_end_unless_the_management_api_counts() {
    for (unacknowledged, until) in [(None, 60_000), (Some(0), 7600)] {
        let mut script = Script::new(OnUnknown::KeepWaiting);
        let held = Observation {
            held_until: Some(script.time(60_000)),
            unacknowledged,
            ..Observation::default()
        };
        assert_eq!(script.see(0, &held), script.settling(until));
        assert_eq!(script.see(until, &held), JobState::Finished);
    }
}

#[test]
fn an_unreadable_history_is_awaited_from_the_last_task_on() {
    let unreadable = seen(|seen| seen.misses_senders = true);
    let mut script = Script::after(&Observation {
        ready: 1,
        ..unreadable
    });
    assert_eq!(script.see(60_000, &unreadable), script.settling(80_100));
    script.settling.record_tasks();
    assert_eq!(script.see(90_000, &unreadable), script.settling(110_100));
}
