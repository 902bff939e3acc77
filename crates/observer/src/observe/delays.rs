//! Finds the delay queues of a work queue.

use super::delay_index::DelayIndex;
use super::delay_queues::DelayQueues;
use super::hold::hold_time;
use super::presence::Scope;
use crate::requests::WorkerStatus;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use wq_amqp::Connection;
use wq_base::{Fault, Kind, milliseconds};
use wq_queue::queues::{Destination, GUESSED_DELAYS, QueueName, inspect_all};

/// How often a repeated search for delay queues also tries guessed names. Each wrong guess leaves a line in the
/// broker's log.
const GUESS_INTERVAL: Duration = Duration::from_secs(30);

/// The delay for which there is never a queue.
const NO_DELAY: u64 = 0;

/// The maximum number of delays that are remembered from the workers' replies, as delay queues to look for.
const MAX_HINTS: usize = 1000;

/// Finds the delay queues of a work queue. AMQP cannot list queues, so each name is derived from a delay in
/// milliseconds. The delays come from a list on the broker, the command line, the workers' replies, and guesses.
pub struct DelayFinder {
    work: QueueName,
    /// The delays whose queues are in the broker's list of delay queues, or have been found before.
    known: BTreeSet<u64>,
    /// Delays that workers are configured with, whose queues may appear at any time.
    hints: BTreeSet<u64>,
    guessed_at: Option<Instant>,
    pub(super) index: DelayIndex,
    has_seen_failure: bool,
    may_sweep: bool,
    /// Whether a queue has been looked for under each common delay ([`round_delays`]) since tasks were last seen. This
    /// slow search is the fallback for when the broker's list of delay queues is unavailable.
    has_swept: bool,
}

impl DelayFinder {
    pub fn new(work: &QueueName, retry_delays: &[Duration]) -> Self {
        Self {
            work: work.clone(),
            known: BTreeSet::new(),
            hints: retry_delays.iter().copied().map(milliseconds).collect(),
            guessed_at: None,
            index: DelayIndex::new(work),
            has_seen_failure: false,
            may_sweep: false,
            has_swept: false,
        }
    }

    /// Adds the retry delays that `worker` has reported to the delays whose queues are looked for. At the first report
    /// of a failed task, also schedules a new check for the broker's list of delay queues, because sending the task's
    /// retry has probably created that list.
    pub fn hint(&mut self, worker: &WorkerStatus) {
        if worker.holds_tasks() {
            self.on_tasks();
        }

        let room = MAX_HINTS.saturating_sub(self.hints.len());
        self.hints.extend(worker.delays_ms.iter().take(room));

        if worker.failed > 0 && worker.settling == 0 && !self.has_seen_failure {
            self.has_seen_failure = true;
            self.index.expect();
        }
    }

    /// Records that tasks are left, so that further delay queues may still appear and must be looked for again.
    pub(super) fn on_tasks(&mut self) {
        self.has_swept = false;
    }

    pub(crate) fn hinted(&self) -> usize {
        self.hints.len()
    }

    /// Returns which delay queues to look for in a command that shows the counts repeatedly. Guessed delays are
    /// included once per `GUESS_INTERVAL`.
    pub(crate) fn usual_scope(&self) -> Scope {
        match self.guessed_at {
            Some(at) if at.elapsed() < GUESS_INTERVAL => Scope::Listed,
            _ => Scope::Guessed,
        }
    }

    /// Finds the delay queues and counts their tasks.
    pub fn search(&mut self, connection: &mut Connection) -> Result<DelayQueues, Fault> {
        self.search_in(connection, self.usual_scope())
    }

    /// Lets a search try all of `round_delays` if the broker's list of delay queues is unavailable. That is too slow
    /// for a status display, but necessary for deciding that a job is finished.
    pub(crate) fn allow_sweep(&mut self) {
        self.may_sweep = true;
    }

    pub(crate) fn search_in(
        &mut self,
        connection: &mut Connection,
        scope: Scope,
    ) -> Result<DelayQueues, Fault> {
        self.index.update(connection, scope);
        self.count(connection, scope)
    }

    /// Counts the tasks in the delay queues, without rereading the broker's list of these queues.
    pub(super) fn count(
        &mut self,
        connection: &Connection,
        scope: Scope,
    ) -> Result<DelayQueues, Fault> {
        let mut queues = self.index.content.clone();
        queues.broker_hold_time = Some(hold_time(connection));
        self.known.extend(&queues.listed);

        match scope {
            Scope::Known => self.count_only(connection, self.known.clone(), &mut queues)?,
            Scope::Listed => self.count_only(connection, &self.known | &self.hints, &mut queues)?,
            Scope::Guessed => self.count_with_guesses(connection, &mut queues)?,
        }
        Ok(queues)
    }

    /// Counts the queues of `delays` (in milliseconds), and looks for no others.
    fn count_only(
        &mut self,
        connection: &Connection,
        mut delays: BTreeSet<u64>,
        queues: &mut DelayQueues,
    ) -> Result<(), Fault> {
        delays.remove(&NO_DELAY);
        if delays.is_empty() {
            return Ok(());
        }
        self.count_batch(connection, &delays, queues)
    }

    /// Counts the queues of all known, hinted and commonly used delays, and of the delays that those suggest.
    fn count_with_guesses(
        &mut self,
        connection: &Connection,
        queues: &mut DelayQueues,
    ) -> Result<(), Fault> {
        let mut candidates = &self.known | &self.hints;
        candidates.extend(GUESSED_DELAYS.map(milliseconds));

        // If the list of delay queues is lost, sweep: try all round delays. That is slow, so it is done only once.
        let is_sweeping = self.may_sweep && !self.has_swept && queues.has_lost_index();
        if is_sweeping {
            candidates.extend(round_delays());
        }

        let mut tried = BTreeSet::from([NO_DELAY]);
        loop {
            // Each queue that is found joins `known`, and so suggests further delays for the next round.
            candidates.extend(self.known.iter().copied().flat_map(successors));
            let untried = &candidates - &tried;
            if untried.is_empty() {
                break;
            }
            self.count_batch(connection, &untried, queues)?;
            tried.extend(untried);
        }

        self.guessed_at = Some(Instant::now());
        if is_sweeping && queues.count_fault.is_none() {
            self.has_swept = true;
        }
        Ok(())
    }

    fn count_batch(
        &mut self,
        connection: &Connection,
        delays: &BTreeSet<u64>,
        queues: &mut DelayQueues,
    ) -> Result<(), Fault> {
        let name = |ms: &u64| Destination::Delay(Duration::from_millis(*ms)).queue(&self.work);
        let counts = inspect_all(connection, delays.iter().map(name));

        for (ms, counted) in delays.iter().zip(counts) {
            match counted {
                Ok(Some(counts)) => {
                    queues.found.insert(Duration::from_millis(*ms), counts);
                    self.known.insert(*ms);
                }
                Err(fault) if fault.is_unavailable() => queues.count_fault = Some(fault),
                Err(fault) if fault.kind != Kind::Refused => return Err(fault),
                Err(fault) if self.known.contains(ms) || self.hints.contains(ms) => {
                    queues.count_fault = Some(fault);
                }
                Ok(None) | Err(_) => {}
            }
        }
        Ok(())
    }
}

/// Given that a delay queue for `ms` exists, returns two further delays that are worth looking for. Twice `ms` is the
/// next step of an exponential backoff. `ms + 1` is what a publisher uses if it cannot use the queue for `ms`.
fn successors(ms: u64) -> impl Iterator<Item = u64> {
    [ms.checked_mul(2), ms.checked_add(1)].into_iter().flatten()
}

/// Returns common delays in milliseconds: whole seconds up to a minute, minutes up to an hour, hours up to a day,
/// and days up to a week.
fn round_delays() -> impl Iterator<Item = u64> {
    let units = [(1000, 60), (60_000, 60), (3_600_000, 24), (86_400_000, 7)];
    units
        .into_iter()
        .flat_map(|(unit, most)| (1..=most).map(move |count| count * unit))
}
