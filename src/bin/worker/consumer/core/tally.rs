//! What the worker has done and learned since it started.

use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The number of the last published message.
    pub messages: u64,
    /// Finished tasks that could not be acknowledged, since the last successful connection.
    pub unacknowledged: u64,
    /// See [`super::Exit::requeued_done`].
    pub requeued_done: u64,
    /// The broker refuses all copies of tasks, because this user may not publish.
    pub cannot_copy: bool,
    /// The warnings that are printed only once and have been printed.
    pub warned: BTreeSet<&'static str>,
    /// [`super::Event::Consuming`] has been reported at least once.
    pub has_consumed: bool,
}
