//! The fixture that the unit tests of the slots and of their users share.

use work_queue::task::{Task, TaskOptions, Template};

/// Builds a task like those that `new_task` publishes.
pub fn task(body: &str) -> Task {
    Template::new(&TaskOptions::default()).task(body.as_bytes().to_vec())
}
