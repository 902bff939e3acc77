//! Decides which failed attempts `worker run` warns about, so that a few bad inputs do not fill the screen.

use crate::core::TaskEvent;
use wq_queue::task::headers;
use wq_slots::{DeliveredTask, ExitStatus};

/// Lets through the first failure of each input, and a later one only if it is of another kind than the previous one.
#[derive(Default)]
pub(super) struct RetryFilter {
    last_status: Option<ExitStatus>,
}

impl RetryFilter {
    pub(super) fn is_news(&mut self, job: &DeliveredTask, event: &TaskEvent) -> bool {
        let TaskEvent::Failed { status, .. } = event else {
            return true;
        };

        let previous = self.last_status.replace(status.clone());
        headers::attempt(&job.task) == 1 || previous.as_ref() != Some(status)
    }
}
