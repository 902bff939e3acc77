//! Remembers which broker limits were hit recently. No I/O.

use crate::base::{Backoff, Limit};
use crate::control::Resource;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How long a resource stays released. The time doubles whenever the limit is hit again, since
/// exceeding a channel limit costs the worker its connection.
const MIN_RELEASE: Duration = Duration::from_secs(5 * 60);
const MAX_RELEASE: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Default)]
pub struct Scarcity {
    released_until: HashMap<Resource, Instant>,
    backoffs: HashMap<Resource, Backoff>,
}

impl Scarcity {
    /// Marks a resource as scarce. Returns false if it already was.
    pub fn insert(&mut self, resource: Resource, now: Instant) -> bool {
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

    pub fn contains(&self, resource: Resource) -> bool {
        self.released_until.contains_key(&resource)
    }

    pub fn next_expiry(&self) -> Option<Instant> {
        self.released_until.values().min().copied()
    }

    /// Removes and returns one resource that may be used again.
    pub fn pop_expired(&mut self, now: Instant) -> Option<Resource> {
        let (&resource, _) = self
            .released_until
            .iter()
            .find(|(_, until)| **until <= now)?;
        self.released_until.remove(&resource);
        Some(resource)
    }
}

pub fn resource_of(limit: Limit) -> Resource {
    match limit {
        Limit::Connections => Resource::Connections,
        Limit::Channels => Resource::Channels,
        Limit::Queues => Resource::Queues,
    }
}

/// The warning that a worker prints when it releases `resource`.
pub fn warning(resource: Resource) -> String {
    let name = match resource {
        Resource::Connections => "connection",
        Resource::Channels => "channel",
        Resource::Queues => "queue",
    };
    format!(
        "the broker's {name} limit is reached; releasing optional {name}s, so `worker status`, \
         `stop` and `concurrency` may not reach this worker"
    )
}
