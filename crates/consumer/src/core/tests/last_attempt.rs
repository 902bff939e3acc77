//! Where the last attempt of a task runs.

use super::super::testing::{task, task_with_reply_to};
use super::breaker::{peer, survey};
use super::*;
use wq_observer::requests::{RunningTask, WorkerState, WorkerStatus};
use wq_queue::queues::ResultsName;
use wq_queue::task::headers;
use wq_queue::task::headers::Place;

const HOUR: Duration = Duration::from_secs(3600);

fn worker(breaker: BreakerMode) -> Script {
    Script::new(Settings {
        breaker,
        ..settings()
    })
}

fn worker_on_demand(breaker: BreakerMode) -> Script {
    let mut settings = settings();
    (settings.breaker, settings.exit.exit_when_empty) = (breaker, true);
    Script::new(settings)
}

fn successful_worker(breaker: BreakerMode) -> Script {
    let mut script = worker(breaker);
    script.deliver(&task("good"));
    script.finish(0, 0);
    script
}

/// The last attempt of a task that has failed on the worker with this ID.
fn failed_on(worker_id: &str, task: &Task) -> Task {
    headers::with_failure_on(
        messages::with_failed_attempt(task),
        Place::Worker(worker_id),
    )
}

fn successful_peer(done: u64) -> WorkerStatus {
    WorkerStatus { done, ..peer() }
}

impl Script {
    /// Delivers a task, and returns the copy that defers it; `None` if the task has started.
    fn defers(&mut self, task: &Task, peer: &WorkerStatus) -> Option<Outgoing> {
        let delivery = self.delivery(task, false);
        self.worker.handle(self.now, delivery);
        while let Some(action) = self.worker.poll() {
            match action {
                WorkerAction::CheckPeers => self.worker.handle(self.now, survey([peer.clone()])),
                WorkerAction::Publish(copy) => {
                    self.confirmed(copy.number);
                    return Some(*copy);
                }
                _ => {}
            }
        }
        assert_eq!(self.worker.running(), 1);
        None
    }

    /// Offers a task once a second, and returns when it starts; `None` if not within an hour.
    fn starts_after(&mut self, task: &Task, peer: fn(u64) -> WorkerStatus) -> Option<u64> {
        let mut task = failed_on("self", task);
        (0..HOUR.as_secs()).find(|second| match self.defers(&task, &peer(*second)) {
            Some(copy) => {
                task = copy.payload;
                self.advance_clock(1.0);
                false
            }
            None => true,
        })
    }
}

#[test]
fn deferrals_use_no_retry_share_one_survey_and_slow_down() {
    let mut script = worker(BreakerMode::Peers);
    let mut task = failed_on("self", &task("x"));
    for number in 0..12 {
        // A second survey would end the deferrals.
        let peer = WorkerStatus {
            simulated: number > 0,
            ..peer()
        };
        let copy = script.defers(&task, &peer).unwrap();
        assert_eq!(copy.to == Destination::Work, number < 10);
        assert_eq!(headers::attempt(&copy.payload), 2);
        task = copy.payload;
    }
}

#[test]
fn a_last_attempt_runs_here_unless_a_peer_is_more_promising() {
    let task = failed_on("self", &task("x"));
    let draining = WorkerStatus {
        state: WorkerState::Draining,
        ..peer()
    };
    let everywhere = headers::with_failure_on(task.clone(), Place::Worker("peer"));
    for (task, peer) in [(&task, draining), (&everywhere, successful_peer(1))] {
        let mut script = successful_worker(BreakerMode::Peers);
        assert!(script.defers(task, &peer).is_none());
    }
    assert_eq!(worker(BreakerMode::Off).deliver(&task), ["start x in 0"]);
}

#[test]
fn a_worker_that_has_only_succeeded_asks_nobody() {
    let mut script = successful_worker(BreakerMode::Peers);
    let task = failed_on("peer", &task("x"));
    assert_eq!(script.deliver(&task), ["start x in 0"]);
}

#[test]
fn a_restarted_worker_defers_to_one_that_has_succeeded() {
    let mut script = worker(BreakerMode::Peers);
    let task = failed_on("predecessor", &task("x"));
    assert!(script.defers(&task, &successful_peer(1)).is_some());
}

#[test]
fn a_peer_that_completes_nothing_is_waited_for_only_so_long() {
    let outage = BreakerMode::Outage(Duration::from_secs(600));
    let plain = task("x");
    let results = |name: ResultsName| {
        let queue = name.queue(&settings().queue).unwrap();
        plain.with(plain.properties.clone().with_reply_to(queue))
    };
    let awaited = results(ResultsName::unique());
    let collected = results("nightly".parse().unwrap());
    let direct = task_with_reply_to("x");
    let [successful, new, on_demand]: [fn(_) -> _; 3] =
        [successful_worker, worker, worker_on_demand];
    for (create, mode, task, seconds) in [
        (successful, BreakerMode::Peers, &plain, Some(30)),
        (successful, outage, &plain, Some(600)),
        (successful, outage, &awaited, Some(30)),
        (new, BreakerMode::Peers, &plain, None),
        (on_demand, BreakerMode::Peers, &plain, Some(30)),
        (new, BreakerMode::Peers, &collected, None),
        (new, BreakerMode::Peers, &awaited, Some(30)),
        (new, BreakerMode::Peers, &direct, Some(30)),
    ] {
        let mut script = create(mode);
        let busy = |_| WorkerStatus {
            slots: 2,
            running: 1,
            ..peer()
        };
        assert_eq!(script.starts_after(task, busy), seconds);
    }
}

#[test]
fn a_peer_on_standby_is_not_waited_for_for_ever() {
    let mut script = worker(BreakerMode::Peers);
    assert_eq!(script.starts_after(&task("x"), |_| peer()), Some(30));
}

#[test]
fn a_peer_whose_host_stays_busy_is_not_waited_for_for_ever() {
    let mut script = worker(BreakerMode::Peers);
    let busy = |_| WorkerStatus {
        state: WorkerState::HostBusy,
        ..peer()
    };
    assert_eq!(script.starts_after(&task("x"), busy), Some(30));
}

#[test]
fn a_peer_that_returns_every_delivery_is_not_waited_for_for_ever() {
    let mut script = worker(BreakerMode::Peers);
    let returning = |deliveries| WorkerStatus {
        deliveries,
        ..peer()
    };
    assert_eq!(script.starts_after(&task("x"), returning), Some(30));
}

#[test]
fn a_peer_that_completes_tasks_is_waited_for() {
    let mut script = successful_worker(BreakerMode::Peers);
    let peer = |second| successful_peer(second / 20);
    assert_eq!(script.starts_after(&task("x"), peer), None);
}

#[test]
fn a_blocked_sender_does_not_wait_for_a_long_task() {
    let full = |second: u64| WorkerStatus {
        slots: 1,
        running: 1,
        tasks: vec![RunningTask {
            age_ms: 3000 + 1000 * second,
            ..RunningTask::default()
        }],
        ..peer()
    };
    let mut script = worker(BreakerMode::Peers);
    assert_eq!(script.starts_after(&task_with_reply_to("x"), full), Some(2));
}

#[test]
fn another_host_is_preferred_to_another_worker() {
    let task = headers::with_failure_on(failed_on("0.2.0", &task("x")), Place::Host("host"));
    for (id, host, is_deferred) in [
        ("peer", "host", false),
        ("peer", "other host", true),
        ("0.2.0", "other host", false),
    ] {
        let peer = WorkerStatus {
            id: id.to_owned(),
            host: host.to_owned(),
            ..peer()
        };
        let mut script = successful_worker(BreakerMode::Peers);
        assert_eq!(script.defers(&task, &peer).is_some(), is_deferred);
    }
}

#[test]
fn the_last_attempt_runs_here_once_the_successful_peer_has_left() {
    let mut script = worker(BreakerMode::Peers);
    let task = failed_on("self", &task("x"));
    let copy = script.defers(&task, &successful_peer(1)).unwrap();
    script.advance_clock(1.0);
    assert_eq!(script.deliver(&copy.payload), ["check peers"]);
    assert_eq!(script.on(survey([])), ["start x in 0"]);
}

#[test]
fn a_task_whose_copy_is_refused_runs_here() {
    let mut script = worker(BreakerMode::Peers);
    script.deliver(&failed_on("self", &task("x")));
    assert_eq!(script.on(survey([peer()])), ["publish 1 x to work"]);
    let actions = script.refused(1, frame_too_large());
    assert_eq!(actions.last().unwrap(), "start x in 0");
}
