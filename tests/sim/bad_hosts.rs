//! Schedules with one bad host, which may run several workers, among healthy workers that stay, and without any other fault.

use crate::actors::{Kind, PlannedTask, WorkerPlan};
use crate::audit::{Audit, Origin};
use crate::fleet::FleetPlan;
use crate::scenario::{Scenario, ScheduleKind, task};
use std::rc::Rc;
use std::time::Duration;
use wq_broker_model::random::Random;
use wq_consumer::core::{BreakerMode, OnFailure};
use wq_queue::queues::Destination;

/// With more bad tasks, a healthy worker can fail so often that it counts as broken.
const MAX_BAD_TASKS: u64 = 4;

/// Replaces the job of some seeds, chosen so that older regression seeds keep their schedules.
pub fn replace(scenario: &mut Scenario, audit: &mut Audit, seed: u64) {
    if seed % 17 != 2 {
        return;
    }
    let random = &mut Random::new(seed.rotate_left(16));
    let breaker = *random.pick(&[BreakerMode::Peers, BreakerMode::Outage(seconds(120))]);
    let bad_host = bad_host(random, breaker);
    let never_succeeds = bad_host.fails_every == 1 && bad_host.broken.start.is_zero();
    // A worker that has succeeded waits only so long for a peer to complete a task.
    let (longest, most) = match breaker {
        _ if never_succeeds && random.chance(50) => (seconds(200), 8),
        BreakerMode::Outage(_) if random.chance(50) => (seconds(100), 8),
        _ => (seconds(20), 40),
    };

    scenario.schedule_kind = ScheduleKind::BadHost;
    scenario.faults.clear();
    scenario.consumer_timeout = seconds(1800);
    scenario.retries = *random.pick(&[1, 2, 3, 3]);
    *audit = Audit::new(scenario.retries);

    let healthy = WorkerPlan {
        on_failure: OnFailure::Retry,
        retries: scenario.retries,
        backoff: seconds(1),
        exit_when_empty: false,
        rate: None,
        fleet: FleetPlan {
            breaker,
            ..FleetPlan::default()
        },
        ..scenario.workers[0].clone()
    };
    let bad = WorkerPlan {
        slots: 1 + random.index(4),
        // Such a worker does not wait for a long task.
        exit_when_empty: random.chance(20) && longest < seconds(200),
        fleet: bad_host,
        ..healthy.clone()
    };
    scenario.workers = vec![healthy; 1 + random.index(3)];
    let sharing = Random::new(seed).pick(&[1, 1, 4]).to_owned();
    scenario.workers.extend(vec![bad; sharing]);

    scenario.senders.truncate(1);
    let sender = &mut scenario.senders[0];
    sender.waits = false;
    sender.rate = None;
    sender.planned_tasks = tasks(random, audit, longest, most);
}

/// A host that fails all tasks or some, at once or slowly, from the start or from some time on.
fn bad_host(random: &mut Random, breaker: BreakerMode) -> FleetPlan {
    FleetPlan {
        breaker,
        host: "bad",
        broken: seconds(*random.pick(&[0, 0, 5]))..Duration::MAX,
        // The longest time stands for a command that hangs until `--timeout`.
        fails_after: *random.pick(&[Duration::from_millis(1), seconds(3), seconds(240)]),
        fails_every: *random.pick(&[1, 1, 2, 5]),
        ..FleetPlan::default()
    }
}

fn tasks(random: &mut Random, audit: &mut Audit, longest: Duration, most: u64) -> Vec<PlannedTask> {
    let length = longest / *random.pick(&[1, 1, 10, 1000]);
    let good = random.below(most) / *random.pick(&[1, 8]) + 1;
    let bad = random.below(2) * random.below(MAX_BAD_TASKS + 1);
    let mut kinds: Vec<Kind> = (0..good).map(|_| Kind::Takes(length)).collect();
    for _ in 0..bad {
        kinds.insert(random.index(kinds.len()), Kind::Fails);
    }
    plan_tasks(random, audit, kinds)
}

/// Registers a small task of each of these kinds.
pub fn plan_tasks(random: &mut Random, audit: &mut Audit, kinds: Vec<Kind>) -> Vec<PlannedTask> {
    let plan = |kind| {
        let key = audit.add(kind, Origin::Ours);
        PlannedTask {
            key,
            task: Rc::new(task(random, key, 10, Origin::Ours, false)),
            to: Destination::Work,
        }
    };
    kinds.into_iter().map(plan).collect()
}

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}
