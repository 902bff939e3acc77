//! Finds the delay queues of a work queue.

use crate::amqp::{Connection, Declared};
use crate::base::{Fault, Kind, milliseconds};
use crate::queues::{Destination, GUESSED_DELAYS, Index, QueueName, inspect_briefly};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How often delays are guessed again. Each wrong guess leaves a line in the broker's log.
const GUESS_INTERVAL: Duration = Duration::from_secs(30);

/// The most delays that workers can suggest.
const MAX_HINTS: usize = 1000;

/// The result of one search.
#[derive(Debug, Default)]
pub struct DelayQueues {
    pub found: BTreeMap<Duration, Declared>,
    pub has_index: bool,
    /// Why the index could not be read.
    pub index_fault: Option<Fault>,
    /// Why a queue could not be counted that is known to exist, or that workers are configured to use.
    pub count_fault: Option<Fault>,
}

impl DelayQueues {
    /// Why queues may be missing from the result.
    pub fn fault(&self) -> Option<&Fault> {
        self.count_fault.as_ref().or(self.index_fault.as_ref())
    }

    /// Whether the index is on a cluster node that is down.
    pub fn has_lost_index(&self) -> bool {
        self.index_fault.as_ref().is_some_and(Fault::is_unavailable)
    }

    pub fn tasks(&self) -> u64 {
        self.found
            .values()
            .map(|queue| u64::from(queue.ready))
            .sum()
    }
}

/// Combines the index, the command line, the workers' hints and guesses. All are in milliseconds.
pub struct DelayFinder {
    work: QueueName,
    /// Delays whose queues are indexed or have been seen.
    known: BTreeSet<u64>,
    /// Delays that workers are configured with, whose queues may appear at any time.
    hints: BTreeSet<u64>,
    guessed_at: Option<Instant>,
    /// Whether to try [`round_delays`] if the index is unavailable.
    sweep: Sweep,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sweep {
    NotWanted,
    Wanted,
    Done,
}

impl DelayFinder {
    pub fn new(work: &QueueName, retry_delays: &[Duration]) -> Self {
        Self {
            work: work.clone(),
            known: BTreeSet::new(),
            hints: retry_delays.iter().copied().map(milliseconds).collect(),
            guessed_at: None,
            sweep: Sweep::NotWanted,
        }
    }

    /// Adds the delays that a worker has reported.
    pub fn hint(&mut self, delays: &[u64]) {
        let room = MAX_HINTS.saturating_sub(self.hints.len());
        self.hints.extend(delays.iter().take(room));
    }

    /// Makes the next search as thorough as possible, because a decision depends on it.
    pub fn guess_again(&mut self) {
        self.guessed_at = None;
        if self.sweep == Sweep::NotWanted {
            self.sweep = Sweep::Wanted;
        }
    }

    /// Finds the delay queues and counts their tasks.
    pub fn search(&mut self, connection: &mut Connection) -> Result<DelayQueues, Fault> {
        let mut queues = DelayQueues::default();
        match Index::Delays.read(connection, &self.work) {
            Ok(entries) => {
                queues.has_index = entries.is_some();
                let entries = entries.into_iter().flatten();
                self.known
                    .extend(entries.flat_map(|entry| entry.parse::<u64>()));
            }
            Err(fault) => queues.index_fault = Some(fault),
        }
        let mut candidates = &self.known | &self.hints;
        let is_guessing = self
            .guessed_at
            .is_none_or(|at| at.elapsed() >= GUESS_INTERVAL);
        if is_guessing {
            candidates.extend(GUESSED_DELAYS.map(milliseconds));
        }
        let is_sweeping = self.sweep == Sweep::Wanted && queues.has_lost_index();
        if is_sweeping {
            candidates.extend(round_delays());
        }
        candidates.remove(&0);
        while let Some(ms) = candidates.pop_first() {
            let delay = Duration::from_millis(ms);
            match inspect_briefly(connection, &Destination::Delay(delay).queue(&self.work)) {
                Ok(Some(counts)) => {
                    queues.found.insert(delay, counts);
                    self.known.insert(ms);
                    if is_guessing {
                        // Backoff doubles, and a publisher adds 1 ms to avoid an unusable queue.
                        candidates.extend(ms.checked_mul(2));
                        candidates.extend(ms.checked_add(1));
                    }
                }
                Err(fault) if fault.is_unavailable() => queues.count_fault = Some(fault),
                Err(fault) if fault.kind != Kind::Refused => return Err(fault),
                Err(fault) if self.known.contains(&ms) || self.hints.contains(&ms) => {
                    queues.count_fault = Some(fault);
                }
                Ok(None) | Err(_) => {}
            }
        }
        if is_guessing {
            self.guessed_at = Some(Instant::now());
        }
        if is_sweeping && queues.count_fault.is_none() {
            self.sweep = Sweep::Done;
        }
        Ok(queues)
    }
}

/// Whole seconds up to a minute, minutes up to an hour, hours up to a day, and days up to a week.
fn round_delays() -> impl Iterator<Item = u64> {
    let units = [(1000, 60), (60_000, 60), (3_600_000, 24), (86_400_000, 7)];
    units
        .into_iter()
        .flat_map(|(unit, most)| (1..=most).map(move |count| count * unit))
}
