use super::*;
use crate::core::testing::{moment, settings, task};
use wq_observer::requests::WorkerStatus;

fn health(breaker: BreakerMode) -> HostHealth {
    HostHealth::new(&Settings {
        breaker,
        ..settings()
    })
}

fn now() -> Instant {
    moment().instant
}

/// Runs `task` in slot 0.
fn run(health: &mut HostHealth, task: &Task, code: i32) -> Disposition {
    let attempt = Attempt {
        task,
        outcome: &ExitStatus::Exit(code).into(),
        slot: Some(0),
        elapsed: Duration::ZERO,
        is_probe: health.on_start(0),
        still_running: 0,
    };
    health.on_attempt(&attempt, now())
}

/// The names of the pending decisions.
fn decisions(health: &mut HostHealth) -> Vec<String> {
    let name = |decision| Some(format!("{decision:?}").split('(').next()?.to_owned());
    std::iter::from_fn(|| name(health.poll()?)).collect()
}

fn reply(health: &mut HostHealth, peers: Vec<WorkerStatus>) {
    let is_conclusive = true;
    let survey = PeerSurvey {
        peers,
        is_conclusive,
    };
    health.on_survey(survey, now());
    health.decide_breaker(now());
}

fn healthy_peer() -> WorkerStatus {
    WorkerStatus {
        id: "peer".to_owned(),
        done: 1,
        ..WorkerStatus::default()
    }
}

/// A host on which five tasks have failed, and which awaits the survey.
fn tripped(mode: BreakerMode) -> HostHealth {
    let mut health = health(mode);
    for _ in 0..5 {
        assert!(!health.blocks_starts());
        run(&mut health, &task("x"), 1);
    }
    assert_eq!(decisions(&mut health), ["Survey"]);
    assert!(health.blocks_starts());
    health
}

#[test]
fn beside_a_healthy_peer_a_streak_leads_to_free_probes_until_one_succeeds() {
    let mut health = tripped(BreakerMode::Peers);
    reply(&mut health, vec![healthy_peer()]);
    assert_eq!(decisions(&mut health), ["Switched", "Report"]);
    for (code, disposition) in [(1, Disposition::FreeRetry), (0, Disposition::Done)] {
        assert!(health.is_probing() && health.blocks_starts());
        health.on_time(Probe::None, health.wakes_at(Probe::None).unwrap());
        assert!(!health.blocks_starts());
        assert_eq!(run(&mut health, &task("x"), code), disposition);
        reply(&mut health, vec![healthy_peer()]);
    }
    assert!(!health.is_probing());
}

#[test]
fn a_lone_worker_carries_on_and_its_failures_count() {
    let mut health = tripped(BreakerMode::Peers);
    reply(&mut health, Vec::new());
    assert!(!health.blocks_starts());
    let retry = Disposition::Retry(Duration::from_secs(1));
    assert_eq!(run(&mut health, &task("x"), 1), retry);
}

#[test]
fn a_last_attempt_goes_to_a_better_peer_unless_copies_are_refused() {
    let mut health = health(BreakerMode::Peers);
    let last = crate::core::messages::with_failed_attempt(&task("x"));
    assert!(!health.needs_placement(&task("x")));
    assert!(health.needs_placement(&last));
    assert_eq!(health.placement(&last, moment()), Placement::Unknown);
    reply(&mut health, vec![healthy_peer()]);
    assert_eq!(health.placement(&last, moment()), Placement::Peer);
    health.on_copies_refused();
    assert!(!health.needs_placement(&last));
}

#[test]
fn three_tasks_without_their_program_stop_the_worker() {
    let mut health = health(BreakerMode::Off);
    for expected in [&[][..], &[], &["Fail"]] {
        assert!(health.detect_missing_program(&task("x"), &ExitStatus::Exit(127).into(), false));
        assert_eq!(decisions(&mut health), expected);
    }
}
