//! Combines the jobs that have the same command line: the latest job that has an input decides whether that input is
//! done. No I/O.
//!
//! A list may contain the same input several times, and each occurrence is decided separately: the second occurrence in
//! one job corresponds to the second in another. Within a job, the occurrences that succeeded are numbered first.

use crate::matching::{Digest, LOST};
use crate::{Entry, Ledger};
use wq_base::outcome::Ending;

/// Merges the outcomes of jobs with the same command line. The jobs are added from the latest to the oldest.
#[derive(Default)]
pub struct Merger {
    /// The inputs of all jobs added so far, sorted by digest and occurrence.
    inputs: Vec<Input>,
    verdicts: Verdicts,
}

#[derive(Clone, Copy)]
struct Input {
    digest: Digest,
    occurrence: u32,
    is_done: bool,
    /// The input's position in the job from which it was read.
    position: u32,
    /// Whether the job that is being resumed has this input.
    is_own: bool,
}

/// What the outcomes of other jobs with the same command line change for the job that is being resumed.
#[derive(Debug, Default)]
pub struct Verdicts {
    /// The entries that correct the resumed job's outcomes, for inputs where a newer job has a different result.
    pub entries: Vec<Entry>,
    /// The digests of inputs that another job has done and that the resumed job does not have.
    pub inherited: Vec<Digest>,
}

impl Merger {
    /// Adds a job that is older than all jobs added so far. `digests` are the hashes of its inputs, in order of
    /// position from 1, and `ledger` has their outcomes.
    pub fn add(
        &mut self,
        digests: impl Iterator<Item = Digest>,
        ledger: &Ledger,
        is_continued: bool,
    ) {
        let mut added = Vec::new();
        for input in Self::occurrences(digests, ledger, is_continued) {
            let Ok(index) = self.inputs.binary_search_by_key(&input.key(), Input::key) else {
                added.push(input);
                continue;
            };

            let newer = &mut self.inputs[index];
            if is_continued {
                newer.is_own = true;
                self.verdicts.overrule(&input, newer);
            }
        }

        self.inputs.append(&mut added);
        self.inputs.sort_by_key(Input::key);
    }

    /// Returns how many inputs the jobs added so far decide.
    pub fn inputs(&self) -> usize {
        self.inputs.len()
    }

    pub fn finish(self) -> Verdicts {
        let inherited = self
            .inputs
            .iter()
            .filter(|input| input.is_done && !input.is_own);
        Verdicts {
            inherited: inherited.map(|input| input.digest).collect(),
            ..self.verdicts
        }
    }

    /// Returns the inputs of one job, with equal inputs numbered from 0. `is_continued` says whether that job is being
    /// resumed.
    fn occurrences(
        digests: impl Iterator<Item = Digest>,
        ledger: &Ledger,
        is_continued: bool,
    ) -> Vec<Input> {
        let is_done = |position: u32| {
            if is_continued {
                ledger.has_succeeded(position.into())
            } else {
                // This run cannot print output that is stored with another job, so the output must be printed too.
                ledger.is_delivered(position.into())
            }
        };

        let mut inputs: Vec<Input> = (1..)
            .zip(digests)
            .filter(|(_, digest)| *digest != LOST)
            .map(|(position, digest)| Input {
                digest,
                occurrence: 0,
                is_done: is_done(position),
                position,
                is_own: is_continued,
            })
            .collect();
        number_occurrences(&mut inputs);
        inputs
    }
}

/// Sorts `inputs` by digest, and numbers each run of equal inputs from 0. Inputs that are done get the lowest numbers.
fn number_occurrences(inputs: &mut [Input]) {
    inputs.sort_unstable_by_key(|input| {
        (
            u128::from_le_bytes(input.digest),
            !input.is_done,
            input.position,
        )
    });

    for equal in inputs.chunk_by_mut(|one, other| one.digest == other.digest) {
        for (input, occurrence) in equal.iter_mut().zip(0..) {
            input.occurrence = occurrence;
        }
    }
}

impl Input {
    fn key(&self) -> (u128, u32) {
        (u128::from_le_bytes(self.digest), self.occurrence)
    }
}

impl Verdicts {
    fn overrule(&mut self, own: &Input, newer: &Input) {
        let position = u64::from(own.position);
        match (own.is_done, newer.is_done) {
            (false, true) => self.entries.push(Entry::settled(position, Ending::Done)),
            (true, false) => self.entries.push(Entry::Failed(position..position + 1)),
            (true, true) | (false, false) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Order;

    /// Each job is a word with a letter per input, in upper case if the input has succeeded. Returns the continued
    /// job as it is after the merge, and the inputs that it inherits.
    fn merged(jobs: &str, continued: usize) -> (String, String) {
        let mut merger = Merger::default();
        let mut ledgers = Vec::new();
        for (index, job) in jobs.split(' ').enumerate() {
            let mut ledger = Ledger::new(Order::AsFinished);
            for (position, _) in (1..)
                .zip(job.bytes())
                .filter(|(_, letter)| letter.is_ascii_uppercase())
            {
                ledger.apply(&Entry::settled(position, Ending::Done));
            }
            let digests = job.bytes().map(|letter| [letter.to_ascii_uppercase(); 16]);
            merger.add(digests, &ledger, index == continued);
            ledgers.push((job, ledger));
        }

        let verdicts = merger.finish();
        let (job, mut ledger) = ledgers.swap_remove(continued);
        verdicts
            .entries
            .iter()
            .for_each(|entry| ledger.apply(entry));

        let letter = |(position, letter): (u64, char)| {
            if ledger.has_succeeded(position) {
                letter.to_ascii_uppercase()
            } else {
                letter.to_ascii_lowercase()
            }
        };
        let inherited = verdicts
            .inherited
            .iter()
            .map(|digest| char::from(digest[0]));
        (
            (1..).zip(job.chars()).map(letter).collect(),
            inherited.collect(),
        )
    }

    #[test]
    fn the_latest_job_that_has_an_input_decides() {
        for (jobs, continued, own, inherited) in [
            ("B AbC", 1, "ABC", ""),
            ("b ABC", 1, "AbC", ""),
            ("b ABC", 0, "b", "AC"),
            ("Abc ABC", 0, "Abc", ""),
            ("D c ABC", 2, "ABc", "D"),
            ("d A D", 1, "A", ""),
            ("A aAA", 1, "aAA", ""),
            ("a AAA", 1, "aAA", ""),
            ("A AAA", 0, "A", "AA"),
        ] {
            assert_eq!(
                merged(jobs, continued),
                (own.into(), inherited.into()),
                "{jobs}"
            );
        }
    }
}
