//! A task as it was delivered.

use std::sync::Arc;
use wq_queue::task::Task;

/// One delivery of a task.
#[derive(Clone, Debug)]
pub struct DeliveredTask {
    pub task: Arc<Task>,
    /// Whether the task may have been delivered before.
    pub redelivered: bool,
    /// The number of the slot in which the task runs or ran, counted from 0.
    pub slot: Option<usize>,
    /// Under `--transfer`, the fetch that brings or has brought the task's files.
    pub files: Option<FilesId>,
}

/// Identifies the files of one attempt under `--transfer`, from their request to the return of the output.
pub type FilesId = u64;

impl DeliveredTask {
    pub fn new(task: Task, redelivered: bool) -> Self {
        Self {
            task: Arc::new(task),
            redelivered,
            slot: None,
            files: None,
        }
    }
}
