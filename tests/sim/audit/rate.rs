//! The rule that starts never exceed the rate.

use super::Audit;
use std::time::Duration;
use wq_broker_model::Time;

impl Audit {
    /// Records when a command of any worker begins a task, which may be after it was handed one.
    pub fn began(&mut self, at: Time, interval: Duration) {
        let mut nearby = self
            .beginnings
            .range(at.saturating_sub(interval)..at + interval);
        if let Some(other) = nearby.find(|other| other.abs_diff(at) < interval) {
            let text =
                format!("starts at {other:?} and {at:?} exceed the rate of one in {interval:?}");
            self.violation(text);
        }
        self.beginnings.insert(at);
    }
}
