//! The ledger of a job: the stored outcomes of its inputs. The ledger decides what is done, and the broker only carries
//! the tasks. This crate never talks to a broker, and knows nothing of the command line. Start reading in this file.
//!
//! [`Ledger`] is a state machine without I/O. When a task ends, the caller asks the ledger for a [`Step`] (print, store
//! or discard the output), carries it out, writes the resulting [`Entry`] to disk, and applies it to the ledger. Only
//! then may the task be acknowledged. Applying the stored entries to a new ledger restores the old one, so a crash
//! repeats at most the step in progress.
//!
//! An input keeps the same position (number) for the life of the job. When the job is resumed with a new input list,
//! the ledger keeps the successes and records which of the other inputs the new list contains.
//!
//! - [`matching`] finds the positions of a list's inputs by their `digests`, and `turns` orders their outputs.
//! - [`merging`] adds what the other jobs of the same line have done.
//! - [`members`] recognizes the single inputs of a job whose positions are groups of arguments, and [`groups`] recognizes
//!   those groups as a whole.
//! - [`mod@format`] encodes the entries, and reads them up to a torn one.
//! - `journal` is the file, which has a `reserve` for a full disk, and `syncer` writes it to disk in the background,
//!   after the `results`. Its `checkpoint` says which successes can be trusted after a power cut or a failed sync.
//! - `legacy` reads the files of release 0.4.0.

mod checkpoint;
mod digests;
pub mod format;
pub mod groups;
mod journal;
mod legacy;
pub mod matching;
pub mod members;
pub mod merging;
mod reserve;
mod results;
mod syncer;
mod turns;

pub use checkpoint::{Checkpoint, HEADER_SIZE};
pub use digests::{DigestFile, MAX_DIGESTS};
pub use journal::Journal;
pub use results::{ResultFiles, SyncFailure};
pub use syncer::Syncer;

use std::ops::Range;
use turns::Turns;
use wq_base::number_map::NumberMap;
use wq_base::outcome::Ending;

/// The first position (task number) for tasks that were added to the job's queue from outside its input list. Such
/// tasks are numbered in the order of their outcomes.
const FIRST_ADDED: u64 = 1 << 48;

/// The maximum number of inputs that one entry in a job's file of outcomes may cover. Without this limit, a damaged
/// entry with a huge range could exhaust the memory when it is loaded.
const MAX_RANGE: u64 = 1 << 20;

/// The order in which outputs are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    AsFinished,
    OfList,
}

/// An entry in the ledger, the file that keeps the outcomes of a job's inputs from one run to the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// The tasks at these positions have ended, and their output has been printed.
    Settled(Range<u64>, Ending),
    /// The task at this position has ended, and its output is stored on disk to be printed later. The ending is `None`
    /// only in data from release 0.4.0, which did not record whether such a task was dropped or will run again.
    Held(u64, Option<Ending>),
    /// The tasks at these positions have failed in an earlier run of the job, and may run again. This entry also
    /// cancels any success that was recorded for them before.
    Failed(Range<u64>),
    /// `--resume COMMAND` has given the job a new input list. The value is the number of inputs that the job had
    /// before.
    NewList(u64),
    /// The job's latest input list continues with the inputs at these positions.
    Listed(Range<u64>),
}

impl Entry {
    pub fn settled(position: u64, ending: Ending) -> Self {
        Self::Settled(position..position.saturating_add(1), ending)
    }

    /// Returns the fewest entries that list the inputs at `positions`, in that order.
    pub fn listed(positions: impl Iterator<Item = u64>) -> Vec<Self> {
        as_ranges(positions).into_iter().map(Self::Listed).collect()
    }

    /// Returns the fewest entries that settle the inputs at `positions` with this `ending`.
    pub fn all_settled(positions: impl Iterator<Item = u64>, ending: Ending) -> Vec<Self> {
        let ranges = as_ranges(positions).into_iter();
        ranges.map(|range| Self::Settled(range, ending)).collect()
    }

    /// Returns the positions of the tasks for which this entry says that their results exist.
    pub(crate) fn with_results(&self) -> Option<Range<u64>> {
        match self {
            Self::Settled(positions, ending) if ending.is_success() => Some(positions.clone()),
            Self::Held(position, _) => Some(*position..position.saturating_add(1)),
            Self::Settled(..) | Self::Failed(_) | Self::NewList(_) | Self::Listed(_) => None,
        }
    }
}

/// Joins consecutive `positions` into ranges that each fit into an entry.
fn as_ranges(positions: impl Iterator<Item = u64>) -> Vec<Range<u64>> {
    let mut turns = Turns::default();
    positions.for_each(|position| turns.push(position..position + 1));
    turns.all().collect()
}

/// What to do with the output of a task that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The output is discarded, because the input had already finished.
    Discard,
    Print,
    Hold,
}

/// The number of a job's tasks with each kind of outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub done: u64,
    /// The tasks that succeeded after a retry. They are also counted in `done`.
    pub retried: u64,
    pub discarded: u64,
    /// The number of inputs whose `--output` file is outdated.
    pub outdated: u64,
    /// The number of tasks that became dead letters (failed for good) in this run of the job. Those of earlier runs are
    /// not counted, because resuming a job sends its dead letters to be run again.
    pub dead: u64,
    /// The number of inputs that have not succeeded, and that are no longer in the job's latest input list.
    pub unlisted: u64,
}

impl Counts {
    fn add(&mut self, state: State, change: i64) {
        let add = |count: &mut u64| *count = count.saturating_add_signed(change);
        match state.ending {
            Some(Ending::Done | Ending::Retried) => add(&mut self.done),
            Some(Ending::Discarded) => add(&mut self.discarded),
            Some(Ending::Outdated) => add(&mut self.outdated),
            Some(Ending::Dead) => add(&mut self.dead),
            None if state.is_unlisted => add(&mut self.unlisted),
            None => {}
        }
        if state.ending == Some(Ending::Retried) {
            add(&mut self.retried);
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    pub inputs: Counts,
    pub added: Counts,
    /// The number of task outputs that are stored on disk until they can be printed.
    pub held: u64,
    /// The number of successful inputs whose output is stored on disk and not yet printed.
    pub held_successes: u64,
    /// Whether tasks were added to the job's queue from outside its input list.
    pub is_shared: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct State {
    ending: Option<Ending>,
    is_held: bool,
    is_unlisted: bool,
    /// Whether the task has failed in an earlier run of the job, and has had no outcome since.
    has_failed: bool,
}

impl State {
    fn has_succeeded(self) -> bool {
        self.ending.is_some_and(Ending::is_success)
    }

    /// Whether the task has ended and its output has been printed.
    fn is_settled(self) -> bool {
        self.ending.is_some() && !self.is_held
    }
}

#[derive(Debug)]
pub struct Ledger {
    states: NumberMap<State>,
    totals: Totals,
    /// The total number of the job's inputs, or `None` until its latest input list has been sent completely.
    length: Option<u64>,
    order: Order,
    /// The order in which the inputs print their output, with a cursor at the first input whose output is not printed
    /// yet.
    turns: Turns,
    /// The number of inputs that the job had before its latest input list, or `None` if it has had only one list.
    before_list: Option<u64>,
    next_added: u64,
    /// The lowest task position whose stored output may be printed at once. Outputs at lower positions must wait until
    /// the outputs of all earlier inputs are printed.
    due_from: u64,
    has_stdout: bool,
}

impl Ledger {
    pub fn new(order: Order) -> Self {
        Self {
            states: NumberMap::default(),
            totals: Totals::default(),
            length: None,
            order,
            turns: Turns::from(1..FIRST_ADDED),
            before_list: None,
            next_added: FIRST_ADDED,
            due_from: match order {
                Order::AsFinished => 0,
                Order::OfList => FIRST_ADDED,
            },
            has_stdout: true,
        }
    }

    pub fn totals(&self) -> Totals {
        self.totals
    }

    pub fn length(&self) -> Option<u64> {
        self.length
    }

    /// Returns the highest position of an input that the ledger knows of.
    pub fn last_input(&self) -> u64 {
        let inputs = self.states.iter_from(0).map(|(position, _)| position);
        let last = inputs.take_while(|position| *position < FIRST_ADDED).last();
        last.max(self.length).max(self.before_list).unwrap_or(0)
    }

    pub fn order(&self) -> Order {
        self.order
    }

    pub fn has_had_several_lists(&self) -> bool {
        self.before_list.is_some()
    }

    pub fn set_length(&mut self, length: u64) {
        self.length = Some(length);
    }

    pub fn on_added_task(&mut self) {
        self.totals.is_shared = true;
    }

    pub fn has_stdout(&self) -> bool {
        self.has_stdout
    }

    /// Records that stdout cannot be written, so that all further output is stored for the job's next run.
    pub fn on_stdout_lost(&mut self) {
        self.has_stdout = false;
    }

    /// Records that the job has finished. All stored output may then be printed, because no earlier input can still
    /// produce output that must come first.
    pub fn on_job_finished(&mut self) {
        self.due_from = 0;
    }

    /// Whether every input has an outcome.
    pub fn is_complete(&self) -> bool {
        let Counts {
            done,
            discarded,
            outdated,
            dead,
            unlisted,
            ..
        } = self.totals.inputs;
        self.length == Some(done + discarded + outdated + dead + unlisted)
    }

    pub fn has_succeeded(&self, position: u64) -> bool {
        self.states.get(position).has_succeeded()
    }

    /// Whether the input has failed or was discarded, in the job's latest run or in an earlier run.
    pub fn has_failed(&self, position: u64) -> bool {
        let state = self.states.get(position);
        state.ending.is_some_and(Ending::is_failure) || state.has_failed
    }

    /// Whether the input has succeeded, and its output is written.
    pub(crate) fn is_delivered(&self, position: u64) -> bool {
        let state = self.states.get(position);
        state.has_succeeded() && state.is_settled()
    }

    /// Whether the input has not succeeded, and is not in the job's latest list.
    pub(crate) fn is_unlisted(&self, position: u64) -> bool {
        self.states.get(position).is_unlisted
    }

    pub fn is_finished(&self, position: u64) -> bool {
        let ending = self.states.get(position).ending;
        ending.is_some_and(Ending::is_final)
    }

    /// Returns the position (number) under which to record a task's outcome. For a task from the job's input list, this
    /// is `input`, its position in that list. Any other task gets the next free number from `FIRST_ADDED` on.
    pub fn position(&self, input: Option<u64>) -> u64 {
        let own = input.filter(|position| self.is_in_list(*position));
        own.unwrap_or(self.next_added)
    }

    /// Whether the list has an input at `position`, or may get one because the list's length is still unknown.
    pub fn is_in_list(&self, position: u64) -> bool {
        (1..=self.length.unwrap_or(FIRST_ADDED - 1)).contains(&position)
    }

    pub fn step(&self, position: u64) -> Step {
        let is_early = self.order == Order::OfList
            && position < FIRST_ADDED
            && self.turns.current() != Some(position)
            && !self.states.get(position).is_settled();

        if self.is_finished(position) {
            Step::Discard
        } else if is_early || !self.has_stdout {
            Step::Hold
        } else {
            Step::Print
        }
    }

    /// Returns the position and the ending of the task whose stored output is to be printed next, if any may be printed
    /// now.
    pub fn next_due(&mut self) -> Option<(u64, Ending)> {
        if !self.has_stdout || self.totals.held == 0 {
            return None;
        }

        let turn = self.turns.current().and_then(|position| {
            let state = self.states.get(position);
            Some((position, state.ending.filter(|_| state.is_held)?))
        });

        turn.or_else(|| {
            let mut states = self.states.iter_from(self.due_from);
            let found = states.find(|(_, state)| state.is_held);
            self.due_from = found.map_or(u64::MAX, |(position, _)| position);
            found.map(|(position, state)| (position, state.ending.unwrap_or(Ending::Discarded)))
        })
    }

    /// Updates the states of the inputs that `entry` concerns, and then whose turn it is to print. Writes no file.
    pub fn apply(&mut self, entry: &Entry) {
        let ended = |ending, is_held| State {
            ending,
            is_held,
            ..State::default()
        };

        match entry {
            Entry::Settled(positions, ending) => {
                for position in positions.clone() {
                    self.set(position, ended(Some(*ending), false));
                }
            }
            Entry::Held(position, ending) => self.set(*position, ended(*ending, true)),
            Entry::Failed(positions) => {
                for position in positions.clone() {
                    let failed = State {
                        is_unlisted: self.states.get(position).is_unlisted,
                        has_failed: true,
                        ..State::default()
                    };
                    self.set(position, failed);
                }
            }
            Entry::NewList(inputs) => self.begin_list(*inputs),
            Entry::Listed(positions) => {
                for position in positions.clone() {
                    let mut state = self.states.get(position);
                    state.is_unlisted = false;
                    self.set(position, state);
                }
                self.turns.push(positions.clone());
            }
        }

        // Move the turn to print to the first input that is not settled.
        let is_settled = |position| self.states.get(position).is_settled();
        while self.turns.current().is_some_and(is_settled) {
            self.turns.advance();
        }
    }

    /// Applies an `entry` that was written after the last checkpoint before a power cut. The results of a success may be
    /// lost, so its input stays unfinished.
    pub(crate) fn apply_unsynced(&mut self, entry: &Entry) {
        let Some(positions) = entry.with_results() else {
            return self.apply(entry);
        };

        // A new list does not record the inputs that it skips as done, so it may well have these.
        for position in positions {
            if self.states.get(position).is_unlisted {
                self.apply(&Entry::Listed(position..position + 1));
            }
        }
    }

    /// Prepares for a new input list. `inputs` is the number of inputs that the job had before. Those that have not
    /// succeeded are marked as absent from the list (`is_unlisted`) until the new list names them. Tasks that came from
    /// outside any list are forgotten, unless their output still waits to be printed.
    fn begin_list(&mut self, inputs: u64) {
        for position in 1..=inputs {
            let state = self.states.get(position);
            if !state.has_succeeded() {
                let unlisted = State {
                    is_unlisted: true,
                    has_failed: state.has_failed,
                    ..State::default()
                };
                self.set(position, unlisted);
            }
        }

        for position in FIRST_ADDED..self.next_added {
            if !self.states.get(position).is_held {
                self.set(position, State::default());
            }
        }

        self.totals.is_shared = self.totals.added != Counts::default();
        self.turns = Turns::default();
        self.before_list = Some(inputs);
    }

    fn set(&mut self, position: u64, new: State) {
        let old = self.states.set(position, new);
        self.totals.held = self.totals.held + u64::from(new.is_held) - u64::from(old.is_held);

        let counts = if position < FIRST_ADDED {
            let count = |state: State| u64::from(state.is_held && state.has_succeeded());
            self.totals.held_successes = self.totals.held_successes + count(new) - count(old);
            &mut self.totals.inputs
        } else {
            self.totals.is_shared = true;
            self.next_added = self.next_added.max(position.saturating_add(1));
            &mut self.totals.added
        };
        counts.add(new, 1);
        counts.add(old, -1);
    }

    /// Returns the fewest entries that restore this ledger.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        self.list_entries().chain(self.outcome_entries())
    }

    /// Returns the entries for the start of the latest input list, and for the inputs that it has. A job that has had
    /// only one list needs none.
    fn list_entries(&self) -> impl Iterator<Item = Entry> {
        self.before_list.into_iter().flat_map(|inputs| {
            let listed = self.turns.all().map(Entry::Listed);
            std::iter::once(Entry::NewList(inputs)).chain(listed)
        })
    }

    /// Returns the entries for the outcomes of the tasks, in order of position.
    fn outcome_entries(&self) -> impl Iterator<Item = Entry> {
        // `NewList` already marks the inputs that the latest list omits, so they need an entry only if they failed.
        let states = self.states.iter_from(0);
        let mut states = states
            .filter(|(_, state)| state.has_failed || !state.is_unlisted)
            .peekable();

        std::iter::from_fn(move || {
            let (first, state) = states.next()?;
            if state.is_held {
                return Some(Entry::Held(first, state.ending));
            }

            // Consecutive positions with the same state share one entry.
            let mut end = first.saturating_add(1);
            while end - first < MAX_RANGE && states.next_if_eq(&(end, state)).is_some() {
                end += 1;
            }
            Some(match state.ending {
                Some(ending) => Entry::Settled(first..end, ending),
                None => Entry::Failed(first..end),
            })
        })
    }

    /// Returns the positions of the inputs whose tasks must not run. An input that a later list has not named has no task
    /// of that list, and may still get one if it turns out to be outdated.
    pub fn finished(&self) -> Vec<Range<u64>> {
        if self.before_list.is_none() {
            return self.inputs_where(|state| state.ending.is_some_and(Ending::is_final));
        }

        let listed = self.turns.all().flatten();
        as_ranges(listed.filter(|position| self.is_finished(*position)))
    }

    /// Returns the positions of the inputs that have succeeded, and whose output is written.
    pub fn delivered(&self) -> Vec<Range<u64>> {
        self.inputs_where(|state| state.has_succeeded() && state.is_settled())
    }

    /// Returns the entries that revoke the successes of all inputs but the `spared` ones, which must be in ascending order.
    pub fn revocation(&self, spared: &[Range<u64>]) -> Vec<Entry> {
        let is_spared = |position: &u64| {
            let next = spared.partition_point(|range| range.end <= *position);
            spared
                .get(next)
                .is_some_and(|range| range.contains(position))
        };

        let successes = self
            .inputs_where(State::has_succeeded)
            .into_iter()
            .flatten();
        let revoked = as_ranges(successes.filter(|position| !is_spared(position)));
        revoked.into_iter().map(Entry::Failed).collect()
    }

    /// Returns the positions of the inputs that have failed in an earlier run of the job.
    pub fn failed_earlier(&self) -> Vec<Range<u64>> {
        self.inputs_where(|state| state.has_failed)
    }

    fn inputs_where(&self, condition: impl Fn(State) -> bool) -> Vec<Range<u64>> {
        let mut ranges: Vec<Range<u64>> = Vec::new();
        let inputs = self.states.iter_from(0);
        for (position, state) in inputs.take_while(|(position, _)| *position < FIRST_ADDED) {
            match ranges.last_mut() {
                _ if !condition(state) => {}
                Some(last) if last.end == position => last.end += 1,
                _ => ranges.push(position..position + 1),
            }
        }
        ranges
    }
}

#[cfg(test)]
mod tests;
