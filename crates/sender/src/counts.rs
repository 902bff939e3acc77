//! The counters behind the summary, the metrics, `--halt` and the exit code.

/// What happened to the tasks of the input.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SendCounts {
    /// The number of tasks that were passed to the publisher.
    pub sent: u64,
    /// The number of tasks that the broker confirmed.
    pub confirmed: u64,
    /// The number of tasks that the broker refused or never confirmed, or that were too large to send.
    pub failed: u64,
    /// The number of tasks that were written to the `--unsent` file without an attempt to send them, because sending
    /// stopped early.
    pub not_sent: u64,
    /// The number of tasks that `--resume` or `--skip-sent` skipped.
    pub skipped: u64,
    /// The number of confirmed tasks whose result `--wait` did not receive.
    pub unanswered: u64,
}

/// The numbers of successful and failed results that have been received.
#[derive(Clone, Copy, Debug, Default)]
pub struct ResultCounts {
    pub done: u64,
    pub failed: u64,
}

impl ResultCounts {
    pub fn total(self) -> u64 {
        self.done + self.failed
    }
}
