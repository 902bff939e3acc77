//! The counters behind the summary, the metrics, `--halt` and the exit code.

/// What happened to the tasks of the input.
#[derive(Clone, Copy, Debug, Default)]
pub struct SendCounts {
    /// Tasks passed to the publisher.
    pub sent: u64,
    /// Tasks that the broker confirmed.
    pub confirmed: u64,
    /// Tasks that were refused, unconfirmed or too large.
    pub failed: u64,
    /// Tasks copied to the `--unsent` file without an attempt.
    pub not_sent: u64,
    /// Tasks skipped by `--resume` or `--skip-sent`.
    pub skipped: u64,
    /// Confirmed tasks whose awaited result did not arrive.
    pub unanswered: u64,
}

/// The results received.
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
