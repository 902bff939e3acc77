//! The ledger of a run, which decides what is done. The broker only carries the tasks.
//!
//! [`Ledger`] is a state machine without I/O. For each outcome, its owner takes the [`Step`] that the ledger
//! chooses, stores the resulting [`Entry`], and applies it. Only then may the task be acknowledged. Applying
//! the stored entries to a new ledger restores the old one, so a crash repeats at most the step in progress.
//!
//! - [`mod@format`] encodes the entries, and reads them up to a torn one.
//! - `journal` is the file, and `syncer` writes it to disk in the background.
//! - `legacy` reads the files of release 0.4.0.

pub mod format;
mod journal;
mod legacy;
mod syncer;

pub use journal::{Journal, Room};

use crate::sink::Ending;
use crate::table::Table;
use std::ops::Range;

/// The tasks that others have added get positions from here on, in the order of their outcomes.
const FIRST_ADDED: u64 = 1 << 48;

/// The most positions in one entry, which bounds the memory that a damaged line can claim.
const MAX_RANGE: u64 = 1 << 20;

/// The order in which outputs are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    AsFinished,
    OfList,
}

/// A fact that outlasts the session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// The tasks have ended, and their output is written.
    Settled(Range<u64>, Ending),
    /// The task has ended, and its output is stored in the job's directory.
    Held(u64, Ending),
}

impl Entry {
    pub fn settled(position: u64, ending: Ending) -> Self {
        Self::Settled(position..position.saturating_add(1), ending)
    }
}

/// What to do with the output of a task that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The input has finished before.
    Discard,
    Print,
    Hold,
}

/// The number of tasks with each ending.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub done: u64,
    /// These are among the done ones.
    pub retried: u64,
    pub discarded: u64,
    /// Only those of this session, because the next one replays them.
    pub dead: u64,
}

impl Counts {
    fn add(&mut self, ending: Ending, change: i64) {
        let add = |count: &mut u64| *count = count.saturating_add_signed(change);
        match ending {
            Ending::Done | Ending::Retried => add(&mut self.done),
            Ending::Discarded => add(&mut self.discarded),
            Ending::Dead => add(&mut self.dead),
        }
        if ending == Ending::Retried {
            add(&mut self.retried);
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    pub inputs: Counts,
    pub added: Counts,
    /// The number of outputs that wait in the job's directory.
    pub held: u64,
    /// Somebody has added tasks to the job.
    pub is_shared: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct State {
    ending: Option<Ending>,
    is_held: bool,
}

#[derive(Debug)]
pub struct Ledger {
    states: Table<State>,
    totals: Totals,
    /// The length of the list, once all of it is sent.
    length: Option<u64>,
    order: Order,
    /// The first input whose output is not written.
    next: u64,
    next_added: u64,
    /// Held outputs from here on are due whatever their order.
    due_from: u64,
    has_stdout: bool,
}

impl Ledger {
    pub fn new(order: Order) -> Self {
        Self {
            states: Table::default(),
            totals: Totals::default(),
            length: None,
            order,
            next: 1,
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

    pub fn set_length(&mut self, length: u64) {
        self.length = Some(length);
    }

    pub fn on_added_task(&mut self) {
        self.totals.is_shared = true;
    }

    /// Holds all further output for the next session.
    pub fn on_stdout_lost(&mut self) {
        self.has_stdout = false;
    }

    /// Makes all held output due, because no further outcome can come.
    pub fn on_job_finished(&mut self) {
        self.due_from = 0;
    }

    /// Whether every input has an outcome.
    pub fn is_complete(&self) -> bool {
        let Counts {
            done,
            discarded,
            dead,
            ..
        } = self.totals.inputs;
        self.length == Some(done + discarded + dead)
    }

    pub fn is_finished(&self, position: u64) -> bool {
        let ending = self.states.get(position).ending;
        ending.is_some_and(Ending::is_final)
    }

    /// The position under which to record an outcome. `input` is the task's own, if it has one.
    pub fn position(&self, input: Option<u64>) -> u64 {
        let list = 1..=self.length.unwrap_or(FIRST_ADDED - 1);
        let own = input.filter(|position| list.contains(position));
        own.unwrap_or(self.next_added)
    }

    pub fn step(&self, position: u64) -> Step {
        let is_early =
            self.order == Order::OfList && (self.next + 1..FIRST_ADDED).contains(&position);
        if self.is_finished(position) {
            Step::Discard
        } else if is_early || !self.has_stdout {
            Step::Hold
        } else {
            Step::Print
        }
    }

    /// The held output to print next, and how its task has ended.
    pub fn next_due(&mut self) -> Option<(u64, Ending)> {
        if !self.has_stdout || self.totals.held == 0 {
            return None;
        }
        let held = |(position, state): (u64, State)| {
            Some((position, state.ending.filter(|_| state.is_held)?))
        };
        held((self.next, self.states.get(self.next))).or_else(|| {
            let found = self.states.iter_from(self.due_from).find_map(held);
            self.due_from = found.map_or(u64::MAX, |(position, _)| position);
            found
        })
    }

    pub fn apply(&mut self, entry: &Entry) {
        match entry {
            Entry::Settled(positions, ending) => {
                for position in positions.clone() {
                    self.set(position, *ending, Step::Print);
                }
            }
            Entry::Held(position, ending) => self.set(*position, *ending, Step::Hold),
        }
        while matches!(
            self.states.get(self.next),
            State {
                ending: Some(_),
                is_held: false
            }
        ) {
            self.next += 1;
        }
    }

    fn set(&mut self, position: u64, ending: Ending, step: Step) {
        let is_held = step == Step::Hold;
        let new = State {
            ending: Some(ending),
            is_held,
        };
        let old = self.states.set(position, new);
        self.totals.held = self.totals.held + u64::from(is_held) - u64::from(old.is_held);
        let counts = if position < FIRST_ADDED {
            &mut self.totals.inputs
        } else {
            self.totals.is_shared = true;
            self.next_added = self.next_added.max(position.saturating_add(1));
            &mut self.totals.added
        };
        counts.add(ending, 1);
        if let Some(earlier) = old.ending {
            counts.add(earlier, -1);
        }
    }

    /// The fewest entries that restore this ledger.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        let mut states = self.states.iter_from(0).peekable();
        std::iter::from_fn(move || {
            let (first, state) = states.next()?;
            let ending = state.ending?;
            if state.is_held {
                return Some(Entry::Held(first, ending));
            }
            let mut end = first.saturating_add(1);
            while end - first < MAX_RANGE && states.next_if_eq(&(end, state)).is_some() {
                end += 1;
            }
            Some(Entry::Settled(first..end, ending))
        })
    }

    /// The positions of the inputs that must not run again.
    pub fn finished(&self) -> Vec<Range<u64>> {
        let mut ranges: Vec<Range<u64>> = Vec::new();
        let inputs = self.states.iter_from(0);
        for (position, state) in inputs.take_while(|(position, _)| *position < FIRST_ADDED) {
            match ranges.last_mut() {
                _ if !state.ending.is_some_and(Ending::is_final) => {}
                Some(last) if last.end == position => last.end += 1,
                _ => ranges.push(position..position + 1),
            }
        }
        ranges
    }
}

#[cfg(test)]
mod tests;
