//! Schedules in which some workers return every delivery, as a host does that lacks the room for an input.

use crate::actors::{Kind, WorkerPlan};
use crate::audit::Audit;
use crate::bad_hosts;
use crate::fleet::FleetPlan;
use crate::scenario::{Scenario, ScheduleKind};
use std::time::Duration;
use wq_broker_model::random::Random;
use wq_consumer::core::{BreakerMode, OnFailure};

/// Replaces the job of some seeds, chosen so that older regression seeds keep their schedules.
pub fn replace(scenario: &mut Scenario, audit: &mut Audit, seed: u64) {
    if seed % 101 != 12 {
        return;
    }
    let random = &mut Random::new(seed.rotate_left(32));

    scenario.schedule_kind = ScheduleKind::BadInputs;
    scenario.faults.clear();
    scenario.consumer_timeout = Duration::from_mins(30);
    scenario.lost_reply_percent = None;
    scenario.retries = *random.pick(&[1, 3]);
    *audit = Audit::new(scenario.retries);

    let worker = |host, has_room| WorkerPlan {
        on_failure: OnFailure::Retry,
        retries: scenario.retries,
        backoff: Duration::from_secs(1),
        exit_when_empty: false,
        rate: None,
        spawn_failure_percent: 0,
        fleet: FleetPlan {
            breaker: BreakerMode::Peers,
            host,
            has_room,
            ..FleetPlan::default()
        },
        ..scenario.workers[0].clone()
    };
    let mut workers = vec![worker("small", false); 1 + random.index(2)];
    workers.push(worker("large", true));
    scenario.workers = workers;

    // A worker on which no task has succeeded waits longest for its peers.
    let mut kinds = vec![Kind::Fails];
    if random.chance(30) {
        kinds.push(Kind::Takes(Duration::from_millis(10)));
    }

    scenario.senders.truncate(1);
    let sender = &mut scenario.senders[0];
    (sender.waits, sender.rate) = (false, None);
    sender.planned_tasks = bad_hosts::plan_tasks(random, audit, kinds);
}
