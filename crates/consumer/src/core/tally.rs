//! What the worker has done and learned since it started.

use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// How many messages the worker has published. Messages are numbered from 1, so this is also the latest one's
    /// number.
    pub messages: u64,
    /// The number of finished tasks that could not be acknowledged since the worker last connected.
    pub unacknowledged: u64,
    /// The number of tasks that were reported as done but then requeued, because the broker did not confirm their
    /// results.
    pub requeued_done: u64,
    /// Whether the broker refuses all copies of tasks, because the worker's account may not publish.
    pub cannot_copy: bool,
    /// The texts of the once-only warnings that have already been printed.
    pub warned: BTreeSet<&'static str>,
    /// Whether the worker has reported at least once that it is ready for tasks ([`super::Event::Consuming`]).
    pub has_consumed: bool,
}
