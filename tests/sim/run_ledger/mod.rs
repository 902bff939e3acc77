//! Runs the worker's state machine with the ledger of `worker run`, through sessions that end in kills, power cuts and
//! a lost stdout. The broker forgets acknowledgements, doubles tasks and drops connections, and outcomes may take a
//! while to reach the ledger, as they do from a host.
//!
//! The rules: a task is acknowledged only after the ledger has its outcome. Every input is printed, in order if that is
//! asked for. An input that the ledger has on disk never runs or prints again. Only the output that was being written,
//! or a power cut's unsynced entries, may repeat.

mod session;

use session::Session;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::Cursor;
use wq_broker_model::random::Random;
use wq_ledger::{Entry, Ledger, Order, Step, format};
use wq_slots::sink::Ending;

const SEEDS: u64 = 3000;

/// A deliberate bug in how the ledger is used.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Sabotage {
    RecordsBeforePrinting,
    /// The worker is not told that an outcome is pending.
    AcknowledgesBeforeRecording,
    /// The worker is told that an outcome is recorded when only the one before it is.
    ConfirmsOneTooMany,
    /// The worker is not told which inputs are finished.
    TrustsTheBroker,
    KeepsTornEntry,
}

/// The session has ended in the middle of a step.
struct Crash;

struct World {
    random: Random,
    sabotage: Option<Sabotage>,
    order: Order,
    length: u64,
    queue: VecDeque<u64>,
    /// The delivered inputs that are not acknowledged, by delivery tag.
    unacknowledged: BTreeMap<u64, u64>,
    /// Acknowledgements that the broker has not written to disk.
    unflushed: Vec<u64>,
    journal: Vec<u8>,
    synced: usize,
    /// The inputs with a whole entry, and where the first one ends.
    recorded: BTreeMap<u64, usize>,
    /// The outputs so far, each with the journal's size once that knew of it.
    printed: Vec<(u64, usize)>,
    has_stdout: bool,
    /// The chance of a crash at each step, in percent.
    danger: u64,
    violations: Vec<String>,
}

impl World {
    fn new(seed: u64, sabotage: Option<Sabotage>) -> Self {
        let mut random = Random::new(seed);
        let length = 1 + random.below(40);
        Self {
            order: *random.pick(&[Order::AsFinished, Order::OfList]),
            random,
            sabotage,
            length,
            queue: (1..=length).collect(),
            unacknowledged: BTreeMap::new(),
            unflushed: Vec::new(),
            journal: Vec::new(),
            synced: 0,
            recorded: BTreeMap::new(),
            printed: Vec::new(),
            has_stdout: true,
            danger: 0,
            violations: Vec::new(),
        }
    }

    fn run(mut self) -> Vec<String> {
        for _ in 0..self.random.below(6) {
            self.danger = 1 + self.random.below(8);
            if self.session().is_err() && self.random.chance(50) {
                self.cut_power();
            }
        }
        self.danger = 0;
        let is_complete = self.session().is_ok_and(|ledger| {
            let totals = ledger.totals();
            ledger.is_complete() && (totals.inputs.done, totals.held) == (self.length, 0)
        });
        let mut seen = BTreeSet::new();
        let firsts = self.printed.iter().map(|(input, _)| *input);
        let firsts: Vec<u64> = firsts.filter(|input| seen.insert(*input)).collect();
        if !is_complete || seen.len() as u64 != self.length {
            self.violations
                .push(format!("only {firsts:?} were printed"));
        }
        if self.order == Order::OfList && !firsts.is_sorted() {
            self.violations.push(format!("out of order: {firsts:?}"));
        }
        self.violations
    }

    /// Both the journal and the broker lose a part of what they had not synced.
    fn cut_power(&mut self) {
        let size = self.journal.len();
        let kept = self.synced + self.random.index(size - self.synced + 1);
        self.journal.truncate(kept);
        if self.random.chance(30) {
            self.journal.resize(size, 0);
        }
        self.recorded.retain(|_, end| *end <= kept);
        for (_, known_at) in self.printed.iter_mut().filter(|(_, at)| *at > kept) {
            *known_at = usize::MAX;
        }
        for input in std::mem::take(&mut self.unflushed).into_iter().rev() {
            self.queue.push_front(input);
        }
    }

    fn session(&mut self) -> Result<Ledger, Crash> {
        let mut ledger = Ledger::new(self.order);
        ledger.set_length(self.length);
        let restore = |entry: &Entry, _| ledger.apply(entry);
        let end = format::replay(&mut Cursor::new(&self.journal), restore).unwrap();
        if self.sabotage != Some(Sabotage::KeepsTornEntry) {
            self.journal.truncate(usize::try_from(end).unwrap());
        }
        self.has_stdout = true;
        self.print_due(&mut ledger)?;

        let ended = Session::new(self, &mut ledger).run();
        self.requeue_all();
        ended.map(|()| ledger)
    }

    /// Does what the broker does when the worker's connection ends.
    fn requeue_all(&mut self) {
        for input in std::mem::take(&mut self.unacknowledged).into_values().rev() {
            self.queue.push_front(input);
        }
    }

    /// Prints or stores the output of `input`, and records its success.
    fn record(&mut self, input: u64, ledger: &mut Ledger) -> Result<(), Crash> {
        let settled = Entry::settled(input, Ending::Done);
        let step = ledger.step(input);
        if step == Step::Print && self.sabotage == Some(Sabotage::RecordsBeforePrinting) {
            self.append(&settled, ledger)?;
            self.maybe_crash()?;
        }
        let entry = match step {
            Step::Discard => return Ok(()),
            Step::Print if self.print(input, ledger) => settled,
            Step::Print | Step::Hold => Entry::Held(input, Some(Ending::Done)),
        };
        self.append(&entry, ledger)?;
        self.print_due(ledger)
    }

    fn print_due(&mut self, ledger: &mut Ledger) -> Result<(), Crash> {
        while let Some((input, ending)) = ledger.next_due() {
            if self.print(input, ledger) {
                self.append(&Entry::settled(input, ending), ledger)?;
            }
        }
        Ok(())
    }

    fn print(&mut self, input: u64, ledger: &mut Ledger) -> bool {
        self.has_stdout &= !self.random.chance(self.danger);
        if !self.has_stdout {
            ledger.on_stdout_lost();
            return false;
        }
        if self
            .printed
            .iter()
            .any(|(it, at)| *it == input && *at < usize::MAX)
        {
            self.violations.push(format!("{input} was printed again"));
        }
        self.printed.push((input, usize::MAX));
        true
    }

    fn append(&mut self, entry: &Entry, ledger: &mut Ledger) -> Result<(), Crash> {
        // This output looks like an entry, which must not confuse the reader.
        let output = b"done 1 41\n";
        let size = format::Size {
            total: output.len() as u64,
            stderr: 0,
        };
        let mut bytes = format::line(entry, size).into_bytes();
        if matches!(entry, Entry::Held(..)) {
            bytes.extend([output, format::END_OF_OUTPUT].concat());
        }
        if self.maybe_crash().is_err() {
            self.journal
                .extend(&bytes[..self.random.index(bytes.len())]);
            return Err(Crash);
        }
        self.journal.extend(bytes);
        let end = self.journal.len();
        match entry {
            Entry::Held(input, _) => drop(self.recorded.entry(*input).or_insert(end)),
            Entry::Failed(_) | Entry::NewList(_) | Entry::Listed(_) => {}
            Entry::Settled(inputs, _) => {
                self.recorded.entry(inputs.start).or_insert(end);
                if let Some((_, known_at)) = self
                    .printed
                    .last_mut()
                    .filter(|(it, _)| *it == inputs.start)
                {
                    *known_at = end;
                }
            }
        }
        ledger.apply(entry);
        Ok(())
    }

    /// The broker writes acknowledgements later than the ledger is synced, and sometimes has a task twice.
    fn acknowledge(&mut self, tag: u64) {
        let Some(input) = self.unacknowledged.remove(&tag) else {
            return;
        };

        // A worker that has a task twice keeps only one delivery.
        let has_copy = self.unacknowledged.values().any(|other| *other == input);
        if !self.recorded.contains_key(&input) && !has_copy {
            self.violations
                .push(format!("{input} was acknowledged before it was recorded"));
        }

        self.unflushed.push(input);
        if self.random.chance(5) {
            self.queue.push_back(input);
        }
        if self.random.chance(20) {
            self.synced = self.journal.len();
            if self.random.chance(30) {
                self.unflushed.clear();
            }
        }
    }

    fn maybe_crash(&mut self) -> Result<(), Crash> {
        if self.random.chance(self.danger) {
            Err(Crash)
        } else {
            Ok(())
        }
    }
}

fn first_failure(sabotage: Option<Sabotage>) -> Option<(u64, Vec<String>)> {
    let mut runs = (0..SEEDS).map(|seed| (seed, World::new(seed, sabotage).run()));
    runs.find(|(_, violations)| !violations.is_empty())
}

#[test]
fn a_resumed_run_repeats_nothing_and_loses_nothing() {
    assert_eq!(first_failure(None), None);
}

#[test]
fn every_misuse_of_the_ledger_is_found() {
    for sabotage in [
        Sabotage::RecordsBeforePrinting,
        Sabotage::AcknowledgesBeforeRecording,
        Sabotage::ConfirmsOneTooMany,
        Sabotage::TrustsTheBroker,
        Sabotage::KeepsTornEntry,
    ] {
        assert!(first_failure(Some(sabotage)).is_some(), "{sabotage:?}");
    }
}
