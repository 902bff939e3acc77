//! Remembers which auxiliary queues exist, since each passive declare of a missing queue leaves an error in the
//! broker's log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use wq_amqp::{Connection, Declared};
use wq_base::{Backoff, Fault, Kind};
use wq_queue::queues::inspect_briefly;

const MIN_BACKOFF: Duration = Duration::from_secs(5);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// Which auxiliary queues to look for on the broker. Each level includes the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// Only the queues that were found before. As an exception, the queues that list the workers and the delay queues
    /// are looked for occasionally even if they were missing.
    Known,
    /// Every queue that was found before, or that the command line, a worker or the broker's list of delay queues
    /// names.
    Listed,
    /// Every known or named queue, and also the delay queues for commonly used delays, in case they exist.
    Guessed,
}

#[derive(Clone, Default)]
pub(super) struct Presence {
    /// The queues that were found. A queue that did not respond is assumed to exist too.
    present: BTreeSet<String>,
    /// When to check again for each queue that was missing, or to which the broker refused access.
    next_look: BTreeMap<String, (Instant, Backoff)>,
}

impl Presence {
    /// Returns the message and consumer counts of `queue`, or `None` if it is missing. With [`Scope::Known`], a queue
    /// that was not found before is assumed to be missing, without a request.
    pub(super) fn count(
        &mut self,
        connection: &Connection,
        queue: &str,
        scope: Scope,
    ) -> Result<Option<Declared>, Fault> {
        let mut counts = self.count_all(connection, [queue], scope);
        counts.pop().unwrap_or(Ok(None))
    }

    /// Like [`Self::count`] for several queues, which the broker may count in any order.
    pub(super) fn count_all<'a>(
        &mut self,
        connection: &Connection,
        queues: impl IntoIterator<Item = &'a str>,
        scope: Scope,
    ) -> Vec<Result<Option<Declared>, Fault>> {
        let counts = connection.batch(queues, |connection, queue| {
            let is_asked = scope > Scope::Known || self.present.contains(queue);
            if is_asked {
                Some((queue, inspect_briefly(connection, queue)))
            } else {
                None
            }
        });

        let record = |asked: Option<_>| {
            asked.map_or(Ok(None), |(queue, counted)| self.record(queue, counted))
        };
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
    pub(super) fn is_due(&self, queue: &str, scope: Scope) -> bool {
        let next_look = self.next_look.get(queue);
        scope > Scope::Known || next_look.is_none_or(|(at, _)| *at <= Instant::now())
    }

    /// Makes the next check for the missing `queue` due at once, because it has probably been created by now.
    pub(super) fn expect(&mut self, queue: &str) {
        self.next_look.remove(queue);
    }
}
