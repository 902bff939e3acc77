//! What the worker has done and learned since it started.

use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Started attempts that count towards `--max-tasks`.
    pub started: usize,
    /// Finished attempts that count towards `--max-tasks`.
    pub finished: usize,
    /// Attempts that have succeeded.
    pub done: u64,
    /// Attempts that have failed.
    pub failed: u64,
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
    /// Some attempt showed that the programs that the command needs exist on this host.
    pub program_exists: bool,
    /// Hashes of the tasks that exited as if a program were missing.
    pub program_missing_for: BTreeSet<u64>,
    /// [`super::Event::Consuming`] has been reported at least once.
    pub has_consumed: bool,
}
