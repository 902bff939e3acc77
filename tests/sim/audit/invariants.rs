//! The invariants that are checked at the end of a run.

use super::{Audit, Origin, key};
use crate::actors::Kind;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use wq_queue::task::{Task, headers};

impl Audit {
    /// Checks that no confirmed task is lost, given the dead letters and the messages that quorum
    /// queues dropped. Bodies larger than `movable` could not be republished during some fault.
    pub fn close(&mut self, dead_letters: &[Rc<Task>], dropped: &[Rc<Task>], movable: usize) {
        let (immovable, dropped): (Vec<&Rc<Task>>, _) =
            dropped.iter().partition(|task| task.body.len() > movable);
        for task in immovable {
            // The task could only be requeued, and each worker exit counts towards the delivery
            // limit.
            self.excuse(task);
        }
        let mut dead: BTreeMap<usize, u32> = BTreeMap::new();
        for task in dead_letters {
            let Some(key) = key(task) else { continue };
            *dead.entry(key).or_default() += 1;
            if task.body.len() <= movable {
                self.dead_letter(key, task);
            }
        }
        for task in dropped {
            self.dropped.extend(key(task));
            // The broker may drop a duplicate of a task that was dead-lettered.
            if !key(task).is_some_and(|key| dead.contains_key(&key)) {
                let line = task.line();
                self.violation(format!(
                    "the broker dropped {line:.20} after too many deliveries"
                ));
            }
        }
        for key in 0..self.records.len() {
            let record = &self.records[key];
            let dead = dead.get(&key).copied().unwrap_or(0);
            // A worker killed just after sending a result never reports the drop itself.
            let over = (record.done + record.dropped + dead).max(record.dropped_results);
            if over < record.confirmed && !record.excused {
                self.violations.push(format!(
                    "task {key} is lost: {record:?}, {dead} dead letters"
                ));
            }
        }
    }

    /// Checks that no task is a dead letter that would have succeeded on a healthy host.
    pub fn check_only_bad_tasks_died(&mut self, dead_letters: &[Rc<Task>]) {
        for key in dead_letters.iter().filter_map(|task| key(task)) {
            if !matches!(self.kind(key), Kind::Fails | Kind::Crashes(_)) {
                self.violation(format!("the good task {key} has died"));
            }
        }
    }

    /// Checks that every confirmed task that uses the result queue has a result.
    pub fn check_results(&mut self, kept: &BTreeSet<usize>, results: &[Rc<Task>]) {
        let key = |result: &Rc<Task>| result.properties.correlation_id()?.parse().ok();
        let reported: BTreeSet<usize> = results.iter().filter_map(key).collect();
        for key in kept.difference(&reported) {
            let record = &self.records[*key];
            // The worker may have been killed between the dead letter and the result.
            let is_dropped = self.dropped.contains(key);
            if record.confirmed > 0 && !record.excused && !is_dropped {
                self.violations
                    .push(format!("the result of task {key} is lost: {record:?}"));
            }
        }
    }

    fn dead_letter(&mut self, key: usize, task: &Task) {
        let record = &self.records[key];
        let Some(reason) = task.properties.header(headers::ERROR) else {
            // A task with large headers may have no room for the reason.
            if record.origin != Origin::Large {
                self.violation(format!("task {key} is a dead letter without a reason"));
            }
            return;
        };
        let attempts = headers::count(task, headers::ATTEMPTS);
        let is_failure = reason.starts_with("exit code") || reason.starts_with("ended by signal");
        let failed = record.failed.contains(&attempts);
        if is_failure && !failed {
            let failed = &record.failed;
            self.violation(format!(
                "task {key} is a dead letter after {attempts} attempts, and failed in {failed:?}"
            ));
        } else if is_failure && record.kind != Kind::Fatal && attempts < self.retries + 1 {
            self.violation(format!(
                "task {key} is a dead letter after {attempts} attempts"
            ));
        }
    }

    /// Checks that each task of a fault-free run had exactly the expected number of attempts.
    pub fn check_single_runs(&mut self) {
        if self
            .records
            .iter()
            .any(|record| matches!(record.kind, Kind::Crashes(_)))
        {
            // A crash also redelivers the worker's other tasks.
            return;
        }
        for key in 0..self.records.len() {
            let record = &self.records[key];
            if record.origin == Origin::Large {
                // The header frame may have no room for the attempt count.
                continue;
            }
            let expected = match record.kind {
                Kind::Succeeds | Kind::Slow | Kind::Takes(_) | Kind::Fatal => 1,
                Kind::Flaky(times) => (times + 1).min(self.retries + 1),
                Kind::Fails => self.retries + 1,
                Kind::Crashes(_) => continue,
            };
            let expected = expected * u64::from(record.confirmed);
            if record.runs != expected {
                let text = format!("task {key} ran {} times instead of {expected}", record.runs);
                self.violations.push(text);
            }
        }
    }
}
