//! The rule that no earlier task runs after `worker wait` or `--until-done` has returned.

use super::{Audit, key};
use std::rc::Rc;
use wq_queue::task::Task;

impl Audit {
    /// Records the decision that the job is finished. A task that has its outcome is exempt, since
    /// a disconnected worker may still run or publish a duplicate that nobody can see.
    pub fn declare_finished(&mut self, dead_letters: &[Rc<Task>]) {
        for (index, record) in self.records.iter().enumerate() {
            let dead = dead_letters.iter().filter(|task| key(task) == Some(index));
            let dead = u32::try_from(dead.count()).unwrap();
            if record.done + record.dropped + dead < record.confirmed && !record.excused {
                self.overlooked.insert(index);
            }
        }
        let running: Vec<usize> = self.running.values().map(|run| run.key).collect();
        for key in running {
            self.check_not_overlooked(key);
        }
    }

    pub(super) fn check_not_overlooked(&mut self, key: usize) {
        if self.overlooked.remove(&key) {
            self.violation(format!(
                "task {key} runs after the job was declared finished"
            ));
        }
    }
}
