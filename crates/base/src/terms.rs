//! The words that differ between messages about a queue and messages about a job of `worker run`, such as "task" and
//! "input".
//!
//! The difference applies to stderr only. Stdout, JSON and stored errors always use the words for a queue.

use crate::output::Report;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

pub const TASK: Term = Term("task", "input");
pub const A_TASK: Term = Term("a task", "an input");
pub const WORKER: Term = Term("worker", "host");
pub const TERMINATES: Term = Term("terminates and requeues", "terminates");

/// Whether messages use the words for a job of `worker run` ("input") instead of those for a queue ("task"). This is
/// global because a process works on only one queue or job.
static IS_JOB: AtomicBool = AtomicBool::new(false);

/// A pair of words: the first is for messages about a queue, and the second for messages about a job.
pub struct Term(pub &'static str, pub &'static str);

/// Makes all later messages use the words for a job of `worker run`, such as "input" for "task", unless `report` prints
/// JSON.
pub fn use_for_job(report: &Report) {
    // JSON output must keep the words for a queue, and some JSON events quote a message.
    IS_JOB.store(!report.is_json(), Ordering::Relaxed);
}

pub fn is_job() -> bool {
    IS_JOB.load(Ordering::Relaxed)
}

impl Term {
    pub fn as_str(&self) -> &'static str {
        if is_job() { self.1 } else { self.0 }
    }
}

impl fmt::Display for Term {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}
