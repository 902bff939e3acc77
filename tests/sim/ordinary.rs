//! Schedules in which the job must end promptly at any distance: nothing goes wrong, except that one of
//! several workers may lose its link for a moment.

use crate::actors::Kind;
use crate::audit::Audit;
use crate::fault::Fault;
use crate::fleet::FleetPlan;
use crate::scenario::{Scenario, ScheduleKind};
use crate::{bad_hosts, distances};
use std::time::Duration;
use wq_broker_model::random::Random;
use wq_consumer::core::{BreakerMode, OnFailure};

/// Replaces the job of some seeds.
pub fn replace(scenario: &mut Scenario, audit: &mut Audit, seed: u64) {
    if seed % 13 != 3 || distances::is_older_regression(seed) {
        return;
    }
    let random = &mut Random::new(seed.rotate_left(8));
    scenario.schedule_kind = ScheduleKind::Ordinary;
    scenario.faults.clear();
    scenario.consumer_timeout = Duration::from_mins(30);
    scenario.lost_reply_percent = Some(0);
    scenario.retries = 3;
    *audit = Audit::new(scenario.retries);

    let mut worker = scenario.workers[0].clone();
    (worker.on_failure, worker.retries) = (OnFailure::Retry, scenario.retries);
    (worker.exit_when_empty, worker.rate) = (false, None);
    worker.backoff = Duration::from_secs(1);
    worker.fleet = FleetPlan {
        breaker: BreakerMode::Peers,
        until_done: true,
        ..FleetPlan::default()
    };
    scenario.workers = vec![worker; *random.pick(&[1, 1, 2, 3, 10])];

    if scenario.workers.len() > 1 && random.chance(50) {
        let at = random.between(Duration::from_secs(6), Duration::from_secs(30));
        scenario.faults = vec![(at, Fault::LinkDown(1, Duration::from_secs(3)))];
    }

    let flaky_percent = *random.pick(&[0, 10]);
    let kinds: Vec<Kind> = (0..=random.below(40))
        .map(|_| {
            if random.chance(flaky_percent) {
                Kind::Flaky(1)
            } else {
                Kind::Takes(random.between(Duration::from_millis(1), Duration::from_secs(8)))
            }
        })
        .collect();
    scenario.senders.truncate(1);
    let sender = &mut scenario.senders[0];
    (sender.waits, sender.rate) = (false, None);
    sender.pause = *random.pick(&[Duration::from_micros(1), Duration::from_secs(12)]);
    sender.planned_tasks = bad_hosts::plan_tasks(random, audit, kinds);
}
