//! Tasks whose results go to a result queue.

use crate::actors::SenderPlan;
use crate::fault::{Fault, Queue, RESULTS};
use std::collections::BTreeSet;
use std::time::Duration;
use wq_broker_model::random::Random;

/// The audit keys of the tasks that use the result queue.
pub fn keys(senders: &[SenderPlan]) -> BTreeSet<usize> {
    let planned_tasks = senders.iter().flat_map(|sender| &sender.planned_tasks);
    let kept = planned_tasks.filter(|planned| planned.task.properties.reply_to() == Some(RESULTS));
    kept.map(|planned| planned.key).collect()
}

/// Temporarily fills the result queue in some schedules. Clones the generator to leave other draws
/// unchanged.
pub fn with_fault(
    random: &Random,
    mut faults: Vec<(Duration, Fault)>,
    senders: &[SenderPlan],
) -> Vec<(Duration, Fault)> {
    let mut random = random.clone();
    if !faults.is_empty() && !keys(senders).is_empty() && random.chance(50) {
        let at = random.between(Duration::from_millis(1), Duration::from_secs(20));
        let long = random.between(Duration::from_millis(500), Duration::from_secs(60));
        faults.push((at, Fault::Fill(Queue::Results, long)));
    }
    faults
}
