//! Remembers which broker limits were hit recently.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use wq_base::{Backoff, Limit};

/// How long the worker does without its optional connections, channels or queues after it first hits the broker's limit
/// on them. The time doubles with each further hit, because trying again is costly: exceeding a channel limit closes
/// the worker's connection.
const MIN_RELEASE: Duration = Duration::from_mins(5);
const MAX_RELEASE: Duration = Duration::from_hours(24);

#[derive(Default)]
pub(super) struct Scarcity {
    released_until: BTreeMap<Limit, Instant>,
    backoffs: BTreeMap<Limit, Backoff>,
}

impl Scarcity {
    /// Records that the broker's limit on `resource` was hit. Returns false if the resource already counts as scarce.
    pub(super) fn insert(&mut self, resource: Limit, now: Instant) -> bool {
        if self.contains(resource) {
            return false;
        }

        let backoff = self
            .backoffs
            .entry(resource)
            .or_insert(Backoff::new(MIN_RELEASE, MAX_RELEASE));
        self.released_until.insert(resource, now + backoff.step());
        true
    }

    pub(super) fn contains(&self, resource: Limit) -> bool {
        self.released_until.contains_key(&resource)
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.released_until.values().min().copied()
    }

    /// Removes and returns one kind of resource whose limit was hit so long ago that the worker may use it again.
    pub(super) fn pop_expired(&mut self, now: Instant) -> Option<Limit> {
        let (&resource, _) = self
            .released_until
            .iter()
            .find(|(_, until)| **until <= now)?;
        self.released_until.remove(&resource);
        Some(resource)
    }
}

/// Returns the warning that the broker's limit on `resource` is reached, and that the worker is giving up the
/// connections, channels or queues that it can do without.
pub(super) fn warning(resource: Limit) -> String {
    let name = match resource {
        Limit::Connections => "connection",
        Limit::Channels => "channel",
        Limit::Queues => "queue",
    };
    format!(
        "the broker's {name} limit is reached; this worker now uses fewer {name}s, so `worker status`, `stop` and \
         `concurrency` may not reach this worker"
    )
}
