//! A *stray* is the success of an input in a group that the new list has not had so far. A new group with that input might
//! repeat work that must be done only once.

use super::Group;
use crate::matching::Digest;
use std::ops::Range;

/// An input as one job knows it.
pub(super) struct Sighting {
    pub input: Digest,
    pub job: u32,
    /// The index of the input's group among the earlier groups.
    pub group: usize,
    /// The index of the input in the file of members, if the input belongs to the job that is being resumed.
    pub own_entry: Option<u32>,
}

/// How far strays account for the inputs of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// An input has not succeeded.
    Partial,
    Complete,
    /// All inputs have succeeded, in a job whose groups may be torn. So the group may well be unchanged.
    Torn,
}

#[derive(Default)]
pub struct Strays {
    /// The successes, sorted by input. Those of claimed groups are passed over when they are met.
    successes: Vec<Success>,
    /// At the first success of each input, how many of its successes are known to be no strays. Those come first.
    passed: Vec<usize>,
    /// For each earlier group, whether the list has had it.
    is_claimed: Vec<bool>,
}

struct Success {
    input: Digest,
    group: usize,
    own_entry: Option<u32>,
    may_be_torn: bool,
}

impl Strays {
    /// Keeps the successes of the `offered` groups. The latest job that has an input decides whether that input has any.
    pub(super) fn new(
        mut sightings: Vec<Sighting>,
        groups: &[Group],
        offered: impl Iterator<Item = usize>,
    ) -> Self {
        let mut is_done = vec![false; groups.len()];
        for index in offered {
            is_done[index] = groups[index].found.is_success();
        }

        sightings.sort_unstable_by_key(|sighting| (sighting.input, sighting.job));
        let mut successes = Vec::new();
        for equal in sightings.chunk_by(|one, next| one.input == next.input) {
            let counts = |sighting: &&Sighting| {
                is_done[sighting.group] && groups[sighting.group].job == equal[0].job
            };
            successes.extend(equal.iter().filter(counts).map(|sighting| Success {
                input: sighting.input,
                group: sighting.group,
                own_entry: sighting.own_entry,
                may_be_torn: groups[sighting.group].may_be_torn,
            }));
        }

        Self {
            passed: vec![0; successes.len()],
            successes,
            is_claimed: vec![false; groups.len()],
        }
    }

    pub(super) fn on_claim(&mut self, group: usize) {
        self.is_claimed[group] = true;
    }

    pub fn has(&mut self, input: &Digest) -> bool {
        !self.find(input, 1).is_empty()
    }

    /// Returns whether the `inputs` have strays. An input that is repeated needs a stray each time.
    pub fn coverage(&mut self, inputs: &[Digest]) -> Coverage {
        let mut inputs = inputs.to_vec();
        inputs.sort_unstable();

        let mut coverage = Coverage::Torn;
        for equal in inputs.chunk_by(|one, next| one == next) {
            let found = self.find(&equal[0], equal.len());
            if found.len() < equal.len() {
                return Coverage::Partial;
            }
            if !self.successes[found].iter().all(|stray| stray.may_be_torn) {
                coverage = Coverage::Complete;
            }
        }
        coverage
    }

    /// Removes up to `limit` strays of `input`. Returns their entries in the job's file of members.
    pub fn take(&mut self, input: &Digest, limit: usize) -> Vec<u32> {
        let found = self.find(input, limit);
        if let Some(first) = self.first_index(input) {
            self.passed[first] += found.len();
        }

        let strays = self.successes[found].iter();
        strays.filter_map(|stray| stray.own_entry).collect()
    }

    /// Returns the indexes of up to `limit` strays of `input`.
    fn find(&mut self, input: &Digest, limit: usize) -> Range<usize> {
        let Some(first) = self.first_index(input) else {
            return 0..0;
        };

        let start = first + self.passed[first];
        let mut found = start..start;
        while found.len() < limit
            && let Some(next) = self.successes.get(found.end)
            && next.input == *input
        {
            if self.is_claimed[next.group] {
                self.successes.swap(found.start, found.end);
                self.passed[first] += 1;
                found.start += 1;
            }
            found.end += 1;
        }
        found
    }

    fn first_index(&self, input: &Digest) -> Option<usize> {
        let is_before = |success: &Success| success.input < *input;
        let first = self.successes.partition_point(is_before);
        (self.successes.get(first)?.input == *input).then_some(first)
    }
}
