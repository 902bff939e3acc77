//! The circuit breaker.

use super::super::testing::task;
use super::*;
use wq_observer::requests::{WorkerState, WorkerStatus};
use wq_queue::task::headers;

const MINUTE: Duration = Duration::from_secs(60);

fn with_breaker(breaker: BreakerMode) -> Settings {
    Settings {
        breaker,
        ..settings()
    }
}

/// The status of a peer that takes tasks and has finished none.
pub(super) fn peer() -> WorkerStatus {
    WorkerStatus {
        id: "peer".to_owned(),
        state: WorkerState::Active,
        ..WorkerStatus::default()
    }
}

pub(super) fn survey(peers: impl IntoIterator<Item = WorkerStatus>) -> Input {
    Input::Peers(PeerSurvey {
        peers: peers.into_iter().collect(),
        is_conclusive: true,
    })
}

fn peers(any_healthy: bool) -> Input {
    survey(any_healthy.then(peer))
}

impl Script {
    /// Runs a task that exits with 1, and returns whether the worker then checks its peers.
    fn fails(&mut self, task: &Task) -> bool {
        self.deliver(task);
        let actions = self.finish(0, 1);
        self.confirmed(self.worker.tally.messages);
        actions.contains(&"check peers".to_owned())
    }

    /// Waits for the next probe and starts it. Returns the backoff.
    fn probes(&mut self, task: &Task) -> Duration {
        let (waited, actions) = self.wait_for_timer();
        assert_eq!(actions, ["consume"]);
        assert_eq!(self.worker.prefetch(), prefetch(1));
        self.on(Input::Consuming);
        assert_eq!(
            self.deliver(task),
            [format!("start {} in 0", body(task)), "cancel".to_owned()]
        );
        self.on(Input::ConsumerStopped);
        waited
    }

    /// Lets the running probe fail, and returns the copy that replaces it.
    fn probe_fails(&mut self) -> Outgoing {
        self.worker
            .handle(self.now, Input::Finished(0, ExitStatus::Exit(1).into()));
        let mut actions = std::iter::from_fn(|| self.worker.poll());
        let copy = actions.find_map(|action| match action {
            WorkerAction::Publish(copy) => Some(*copy),
            _ => None,
        });
        self.confirmed(self.worker.tally.messages);
        copy.unwrap()
    }
}

fn tripped(settings: Settings) -> Script {
    let mut script = Script::new(settings);
    let checks = ["a", "b", "c", "d", "e"].map(|body| script.fails(&task(body)));
    assert_eq!(checks.iter().filter(|has_checked| **has_checked).count(), 1);
    script
}

fn opened(settings: Settings, has_healthy_peer: bool) -> Script {
    let mut script = tripped(settings);
    assert_eq!(
        script.on(peers(has_healthy_peer)),
        ["circuit opened", "cancel"]
    );
    script.on(Input::ConsumerStopped);
    script
}

#[test]
fn prefetched_tasks_wait_for_the_check_and_then_go_to_healthy_peers() {
    let mut script = tripped(with_breaker(BreakerMode::Peers));
    assert_eq!(script.deliver(&task("next")), [""; 0]);
    assert_eq!(script.on(peers(true)), ["circuit opened", "cancel"]);
    assert_eq!(
        script.on(Input::ConsumerStopped),
        ["publish 6 next to work"]
    );
    assert_eq!(script.worker.state(), WorkerState::BackingOff);
    assert_eq!(script.worker.state_reason(), "exit code 1");
}

#[test]
fn probes_back_off_use_no_retries_and_one_success_closes_the_circuit() {
    let mut script = opened(
        Settings {
            breaker: BreakerMode::Peers,
            ..slots(4)
        },
        true,
    );
    for expected in [250, 500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000] {
        assert_eq!(script.probes(&task("probe")).as_millis(), expected);
        let copy = script.probe_fails();
        assert_eq!(copy.to, Destination::Work);
        assert_eq!(headers::attempt(&copy.payload), 1);
        assert_eq!(script.on(peers(true)), [""; 0]);
    }
    script.probes(&task("good"));
    assert_eq!(
        script.finish(0, 0),
        ["done good", "circuit closed", "ack 15", "consume"]
    );
    assert_eq!(script.worker.prefetch(), prefetch(4));
}

#[test]
fn a_lone_worker_continues_and_notices_a_peer_that_joins() {
    let mut script = tripped(with_breaker(BreakerMode::Peers));
    assert_eq!(script.on(peers(false)), [""; 0]);
    assert!(!script.fails(&task("f")));
    script.advance_clock(0.5);
    assert!(script.fails(&task("g")));
    assert_eq!(
        script.deliver(&task("h")),
        ["start h in 0"],
        "later checks do not block"
    );
    assert_eq!(script.on(peers(true)), ["circuit opened", "cancel"]);
}

#[test]
fn the_circuit_closes_when_the_peers_fail_too() {
    let mut script = opened(with_breaker(BreakerMode::Peers), true);
    script.probes(&task("probe"));
    script.advance_clock(0.5);
    script.probe_fails();
    assert_eq!(script.on(peers(false)), ["circuit closed", "consume"]);
}

#[test]
fn the_circuit_stays_open_through_a_few_unanswered_checks() {
    let mut script = opened(with_breaker(BreakerMode::Peers), true);
    let closes = [(); 4].map(|()| {
        script.probes(&task("probe"));
        script.advance_clock(0.5);
        script.probe_fails();
        script
            .on(Input::Peers(PeerSurvey::default()))
            .contains(&"circuit closed".to_owned())
    });
    assert_eq!(closes, [false, false, false, true]);
}

#[test]
fn an_outage_is_waited_out_for_the_given_time_only() {
    let mut script = opened(with_breaker(BreakerMode::Outage(MINUTE)), false);
    let mut waited = Duration::ZERO;
    while script.worker.state() == WorkerState::BackingOff && waited < 2 * MINUTE {
        waited += script.probes(&task("probe"));
        script.probe_fails();
        script.on(peers(false));
    }
    assert_eq!(waited, MINUTE);
    script.on(Input::Consuming);
    script.advance_clock(1.0);
    assert!(script.fails(&task("later")));
    assert_eq!(script.on(peers(false)), [""; 0]);
}

#[test]
fn retries_at_the_end_of_a_job_are_no_outage() {
    let mut script = Script::new(with_breaker(BreakerMode::Outage(MINUTE)));
    for _ in 0..100 {
        if script.fails(&messages::with_failed_attempt(&task("bad"))) {
            script.on(peers(false));
        }
        assert_eq!(script.worker.state(), WorkerState::Active);
    }
}

#[test]
fn without_a_healthy_peer_probes_follow_closely_and_share_a_survey() {
    let mut script = opened(with_breaker(BreakerMode::Outage(MINUTE)), false);
    for expected in [50, 51, 52, 53] {
        assert_eq!(script.probes(&task("probe")).as_millis(), expected);
        assert_eq!(script.probe_fails().to, Destination::Work);
    }
    let left = script.worker.status(script.now.instant).outage_left_ms;
    assert_eq!(left, Some(59_793));
}

#[test]
fn an_urgent_task_is_the_probe_again_only_if_no_other_has_come() {
    for (mode, has_healthy_peer) in [
        (BreakerMode::Outage(MINUTE), false),
        (BreakerMode::Peers, true),
    ] {
        let mut script = opened(with_breaker(mode), has_healthy_peer);
        let mut urgent = task("urgent");
        urgent.properties = urgent.properties.with_priority(5);
        script.probes(&urgent);
        let failed = script.probe_fails().payload;
        script.wait_for_timer();
        script.on(Input::Consuming);
        assert_eq!(script.deliver(&failed), ["publish 7 urgent to delay 4s"]);
        script.confirmed(7);
        script.advance_clock(4.0);
        assert_eq!(script.deliver(&failed), ["start urgent in 0", "cancel"]);
    }
}

#[test]
fn fatal_exit_codes_and_a_disabled_breaker_never_trip() {
    let mut fatal = with_breaker(BreakerMode::Outage(MINUTE));
    fatal.policy.fatal_exit = vec![1];
    for settings in [fatal, with_breaker(BreakerMode::Off)] {
        let mut script = Script::new(settings);
        assert!(!(0..30).any(|_| script.fails(&task("bad"))));
    }
}

#[test]
fn a_cancelled_probe_is_replaced_at_once() {
    let mut script = opened(with_breaker(BreakerMode::Peers), true);
    let probe = task("probe");
    script.probes(&probe);
    script.on(cancelling::cancelled(&[&probe]));
    assert_eq!(script.finish(0, 0), ["cancelled probe", "ack 6", "consume"]);
    assert_eq!(script.worker.state(), WorkerState::BackingOff);
}

#[test]
fn peers_that_simulate_drain_back_off_or_keep_failing_are_not_healthy() {
    let changes: [fn(&mut WorkerStatus); 4] = [
        |peer| peer.simulated = true,
        |peer| peer.state = WorkerState::Draining,
        |peer| peer.state = WorkerState::BackingOff,
        |peer| peer.failures_in_a_row = 5,
    ];
    for change in changes {
        let mut script = tripped(with_breaker(BreakerMode::Peers));
        let mut peer = peer();
        change(&mut peer);
        assert_eq!(script.on(survey([peer])), [""; 0]);
    }
}

#[test]
fn a_long_probe_reopens_the_other_slots_and_its_failure_stays_free() {
    let settings = Settings {
        breaker: BreakerMode::Outage(MINUTE),
        ..slots(4)
    };
    let mut script = opened(settings, false);
    script.probes(&task("long"));
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(waited, Duration::from_secs(5));
    assert_eq!(actions, ["circuit closed", "consume"]);
    assert_eq!(script.worker.prefetch(), prefetch(4));
    assert_eq!(script.probe_fails().to, Destination::Work);
}

#[test]
fn a_probe_must_outlive_slow_failures_by_far() {
    let mut script = opened(with_breaker(BreakerMode::Peers), true);
    script.probes(&task("slow"));
    script.advance_clock(4.0);
    script.probe_fails();
    script.on(peers(true));
    script.probes(&task("long"));
    assert_eq!(script.wait_for_timer().0, Duration::from_secs(12));
}

#[test]
fn a_pause_does_not_count_as_a_part_of_an_outage() {
    let mut script = opened(with_breaker(BreakerMode::Outage(MINUTE)), false);
    script.on(Input::Hold(HoldCause::Paused, "p".to_owned()));
    script.wait(3600.0);
    script.on(Input::EndHold(HoldCause::Paused));
    script.on(Input::Consuming);
    script.deliver(&task("probe"));
    script.on(Input::ConsumerStopped);
    script.probe_fails();
    script.on(peers(false));
    assert_eq!(script.worker.state(), WorkerState::BackingOff);
}

#[test]
fn a_probe_repeats_a_task_without_retries_only_if_the_user_gave_a_duration() {
    for (on_failure, retries) in [
        (OnFailure::Retry, 0),
        (OnFailure::DeadLetter, 3),
        (OnFailure::Drop, 3),
    ] {
        for breaker in [BreakerMode::Peers, BreakerMode::Outage(MINUTE)] {
            let mut settings = with_breaker(breaker);
            settings.policy.on_failure = on_failure;
            settings.policy.retries = retries;
            let mut script = opened(settings, true);
            script.probes(&task("probe"));
            let actions = script.finish(0, 1);
            let is_repeated = actions.iter().any(|action| action.ends_with("to work"));
            assert_eq!(is_repeated, breaker != BreakerMode::Peers, "{actions:?}");
        }
    }
}

#[test]
fn a_worker_that_never_succeeded_is_not_trusted_because_its_peer_has_left() {
    for (exit_when_empty, until_done) in [(false, None), (true, None), (false, Some(1))] {
        let mut settings = with_breaker(BreakerMode::Peers);
        settings.exit.exit_when_empty = exit_when_empty;
        settings.exit.until_done = until_done;
        let mut script = tripped(settings);
        script.on(survey([WorkerStatus { done: 1, ..peer() }]));
        script.on(Input::ConsumerStopped);
        script.probes(&task("probe"));
        script.advance_clock(0.5);
        script.probe_fails();
        let actions = script.on(peers(false));
        if exit_when_empty || until_done.is_some() {
            assert!(actions[0].starts_with("end failed: no task has succeeded"));
        } else {
            assert_eq!(script.worker.state(), WorkerState::BackingOff);
            script.probes(&task("probe"));
            assert_eq!(headers::attempt(&script.probe_fails().payload), 2);
        }
    }
}

#[test]
fn a_peer_that_recovers_ends_the_backoff_of_an_outage_but_not_that_of_a_bad_host() {
    for (has_healthy_peer, expected) in [(false, &["consume"][..]), (true, &[])] {
        let mut script = opened(with_breaker(BreakerMode::Outage(MINUTE)), has_healthy_peer);
        assert_eq!(script.on(Input::PeerRecovered), expected);
    }
}
