//! A cancellation of tasks, as the stream `QUEUE.cancelled` stores it.

/// One cancellation by a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cancellation {
    /// When the tasks were cancelled, in seconds since 1970.
    pub at: u64,
    pub tasks: Cancelled,
}

/// The tasks that a cancellation matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cancelled {
    /// Tasks with one of these IDs.
    Ids(Vec<String>),
    /// All tasks of the batch with this ID.
    Batch(String),
    /// Tasks whose body equals one of these byte strings.
    Bodies(Vec<Vec<u8>>),
}
