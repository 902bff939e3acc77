//! Faults in which users cancel tasks.

use crate::fault::Fault;
use crate::steering::Steering;
use std::time::Duration;
use wq_broker_model::random::Random;

/// Adds cancellations to some schedules. Clones the generator to leave other draws unchanged.
pub fn with_faults(random: &Random, mut faults: Vec<(Duration, Fault)>) -> Vec<(Duration, Fault)> {
    let mut random = random.clone();
    // Skips one draw so that cancellations do not always coincide with busy hosts.
    random.next_u64();
    if faults.is_empty() || !random.chance(30) {
        return faults;
    }
    for _ in 0..=random.below(2) {
        let at = random.between(Duration::from_millis(1), Duration::from_secs(40));
        faults.push((at, Fault::Steer(Steering::Cancel(1 + random.below(100)))));
    }
    faults
}
