//! A fault in which large bodies make the broker close the connection.

use crate::fault::{Fault, SAFE_BODY_SIZE};
use crate::scenario::ScheduleKind;
use std::time::Duration;
use wq_broker_model::random::Random;

/// Adds the fault to some schedules. Clones the generator to leave other draws unchanged.
pub fn with_fault(
    random: &Random,
    mut faults: Vec<(Duration, Fault)>,
    schedule_kind: ScheduleKind,
) -> Vec<(Duration, Fault)> {
    let mut random = random.clone();
    if !faults.is_empty() && schedule_kind == ScheduleKind::Any && random.chance(10) {
        let at = random.between(Duration::from_millis(1), Duration::from_secs(30));
        let code = *random.pick(&[501, 541]);
        faults.push((at, Fault::FatalBodies(SAFE_BODY_SIZE, code)));
    }
    faults
}
