//! Remembers which auxiliary queues exist, since each passive declare of a missing queue leaves an error in the
//! broker's log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use work_queue::amqp::{Connection, Declared};
use work_queue::base::{Backoff, Fault, Kind};
use work_queue::queues::inspect_briefly;

const MIN_BACKOFF: Duration = Duration::from_secs(5);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// Which auxiliary queues are looked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// The queues that were found before, and occasionally the roster and the index.
    Known,
    /// Also the queues that the command line, the index or a worker names.
    Listed,
    /// Also delay queues with common delays.
    Guessed,
}

#[derive(Clone, Default)]
pub(super) struct Presence {
    /// The queues that were found, or did not respond.
    present: BTreeSet<String>,
    /// When to look again for a queue that was missing or refused.
    next_look: BTreeMap<String, (Instant, Backoff)>,
}

impl Presence {
    /// Counts `queue`. With [`Scope::Known`], a queue that was not found before is assumed to be missing.
    pub fn count(
        &mut self,
        connection: &Connection,
        queue: &str,
        scope: Scope,
    ) -> Result<Option<Declared>, Fault> {
        let mut counts = self.count_all(connection, [queue], scope);
        counts.pop().unwrap_or(Ok(None))
    }

    /// Like [`Self::count`], for queues whose order does not matter.
    pub fn count_all<'a>(
        &mut self,
        connection: &Connection,
        queues: impl IntoIterator<Item = &'a str>,
        scope: Scope,
    ) -> Vec<Result<Option<Declared>, Fault>> {
        let counts = connection.batch(queues, |connection, queue| {
            let is_asked = scope > Scope::Known || self.present.contains(queue);
            is_asked.then(|| (queue, inspect_briefly(connection, queue)))
        });
        let record =
            |asked: Option<_>| asked.map_or(Ok(None), |(queue, it)| self.record(queue, it));
        counts.into_iter().map(record).collect()
    }

    fn record(
        &mut self,
        queue: &str,
        counted: Result<Option<Declared>, Fault>,
    ) -> Result<Option<Declared>, Fault> {
        let is_absent = match &counted {
            Ok(found) => found.is_none(),
            Err(fault) => fault.kind == Kind::Refused,
        };
        if is_absent {
            self.present.remove(queue);
            let fresh = (Instant::now(), Backoff::new(MIN_BACKOFF, MAX_BACKOFF));
            let (at, backoff) = self.next_look.entry(queue.to_owned()).or_insert(fresh);
            *at = Instant::now() + backoff.step();
        } else {
            self.present.insert(queue.to_owned());
            self.next_look.remove(queue);
        }
        counted
    }

    /// Whether it is time to check again for `queue`, which is expected to appear.
    pub fn is_due(&self, queue: &str, scope: Scope) -> bool {
        let next_look = self.next_look.get(queue);
        scope > Scope::Known || next_look.is_none_or(|(at, _)| *at <= Instant::now())
    }

    /// Cancels the backoff for `queue`, because the queue is likely to exist by now.
    pub fn expect(&mut self, queue: &str) {
        self.next_look.remove(queue);
    }
}
