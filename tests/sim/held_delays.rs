//! Schedules whose only fault is a restart, after which the broker holds back the tasks that are due.

use crate::distances;
use crate::fault::Fault;
use crate::scenario::{Scenario, ScheduleKind};
use std::time::Duration;
use wq_broker_model::random::Random;

/// Replaces the faults of some seeds, chosen so that older regression seeds keep their schedules.
pub fn replace(scenario: &mut Scenario, seed: u64) {
    if ![8, 9].contains(&(seed % 31))
        || (seed % 31 != 8 && distances::is_older_regression(seed))
        || scenario.schedule_kind != ScheduleKind::Any
    {
        return;
    }
    let random = &mut Random::new(seed.rotate_left(24));
    let [at, down] =
        [(); 2].map(|()| random.between(Duration::from_secs(2), Duration::from_secs(20)));
    scenario.faults = vec![(at, Fault::RestartAndHoldDelays(down))];
    scenario.lost_reply_percent = Some(0);
    for worker in &mut scenario.workers {
        worker.fleet.until_done = !worker.exit_when_empty && random.chance(50);
    }
}

/// Whether `scenario` is one of these schedules.
pub fn is_drawn(scenario: &Scenario) -> bool {
    matches!(scenario.faults[..], [(_, Fault::RestartAndHoldDelays(_))])
}
