//! Schedules with bad tasks on healthy hosts. Workers start and drain at any time, and one stays.

use crate::actors::{Kind, WorkerPlan};
use crate::audit::Audit;
use crate::fault::Fault;
use crate::fleet::FleetPlan;
use crate::scenario::{Scenario, ScheduleKind};
use crate::{bad_hosts, distances};
use std::rc::Rc;
use std::time::Duration;
use wq_broker_model::random::Random;
use wq_consumer::core::{BreakerMode, OnFailure};

/// Longer than any run.
const FOR_GOOD: Duration = Duration::from_hours(24);

const LONGEST_TASK: Duration = Duration::from_secs(8);

/// Replaces the job of some seeds.
pub fn replace(scenario: &mut Scenario, audit: &mut Audit, seed: u64) {
    if seed % 11 != 4 || distances::is_older_regression(seed) {
        return;
    }
    let random = &mut Random::new(seed.rotate_left(24));
    scenario.schedule_kind = ScheduleKind::BadInputs;
    scenario.consumer_timeout = Duration::from_mins(30);
    scenario.lost_reply_percent = None;
    scenario.retries = *random.pick(&[1, 3]);
    *audit = Audit::new(scenario.retries);

    let staying = WorkerPlan {
        slots: 1 + random.index(4),
        on_failure: OnFailure::Retry,
        retries: scenario.retries,
        backoff: Duration::from_secs(1),
        max_redeliveries: 20,
        exit_when_empty: false,
        rate: None,
        fleet: FleetPlan {
            breaker: BreakerMode::Peers,
            ..FleetPlan::default()
        },
        ..scenario.workers[0].clone()
    };
    let others: Vec<WorkerPlan> = (0..random.below(3))
        .map(|_| WorkerPlan {
            exit_when_empty: random.chance(30),
            ..staying.clone()
        })
        .collect();
    scenario.workers = [vec![staying], others].concat();
    scenario.faults = starts_and_drains(random, scenario.workers.len());

    let kinds = kinds(random);
    scenario.senders.truncate(1);
    let sender = &mut scenario.senders[0];
    (sender.waits, sender.rate) = (false, None);
    sender.planned_tasks = bad_hosts::plan_tasks(random, audit, kinds);
    let urgent_percent = *random.pick(&[0, 0, 30, 100]);
    for planned in &mut sender.planned_tasks {
        if audit.kind(planned.key) == Kind::Fails && random.chance(urgent_percent) {
            let properties = planned.task.properties.clone().with_priority(5);
            planned.task = Rc::new(planned.task.with(properties));
        }
    }
}

/// The first worker starts late. The actor before it is the sender.
fn starts_and_drains(random: &mut Random, workers: usize) -> Vec<(Duration, Fault)> {
    let mut moment = || random.between(Duration::from_secs(1), Duration::from_secs(20));
    let mut faults = vec![(Duration::ZERO, Fault::StopWorker(1, moment()))];
    for actor in 2..=workers {
        let first = moment();
        faults.push((first, Fault::StopWorker(actor, moment())));
        // A second signal during the drain would interrupt tasks.
        let second = first + 2 * LONGEST_TASK + moment();
        faults.push((second, Fault::StopWorker(actor, FOR_GOOD)));
    }
    faults
}

/// Good tasks, among which either one kills its worker, or some fail: in a row or scattered.
fn kinds(random: &mut Random) -> Vec<Kind> {
    let mut kinds: Vec<Kind> = (0..=random.below(12))
        .map(|_| Kind::Takes(random.between(Duration::from_millis(1), LONGEST_TASK)))
        .collect();
    let (kind, count) = match random.below(5) {
        0 => (Kind::Crashes(u64::MAX), 1),
        _ => (Kind::Fails, *random.pick(&[1, 1, 2, 6, 12, 30])),
    };
    let in_a_row = random.chance(50).then(|| random.index(kinds.len() + 1));
    for _ in 0..count {
        let position = in_a_row.unwrap_or_else(|| random.index(kinds.len() + 1));
        kinds.insert(position, kind);
    }
    kinds
}
