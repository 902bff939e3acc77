//! The fixture that the unit tests of the slots share.

use wq_queue::task::{Task, TaskOptions, Template};

/// Builds a task like those that `new_task` publishes.
pub fn task(body: &str) -> Task {
    Template::new(&TaskOptions::default()).task(body.as_bytes().to_vec())
}
