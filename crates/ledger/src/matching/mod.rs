//! Recognizes the inputs of a new list by their hashes, and gives each the position (number) that it has in the job. No
//! I/O.

use crate::Ledger;
use ring::digest::{Context, SHA256, digest};
use std::collections::{BTreeSet, VecDeque};
use std::mem;
use wq_base::list::ListRecord;

/// The first 128 bits of an input's SHA-256.
pub type Digest = [u8; 16];

/// The placeholder for a digest that was lost in a power cut. It matches no input.
pub(crate) const LOST: Digest = [0; 16];

/// The error that a resumed job's new input list does not repeat one of the job's earlier groups of lines (with `-n`,
/// each input is such a group). The value is the number of the first group that differs.
#[derive(Debug, PartialEq, Eq)]
pub struct Mismatch(pub u64);

/// Whether a job's tasks are groups of inputs, and how its command gets them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Grouping {
    #[default]
    None,
    /// Groups of at most this many lines.
    Stdin(u32),
    Arguments,
}

/// Whether an input of a new list is already known to the job that is resumed, and whether it has succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Match {
    New,
    /// The job has the input, which has not succeeded.
    Unfinished,
    Done,
    /// The input is new to this job, but another job with the same command line has done it.
    Inherited,
}

/// Whether an input that has succeeded stays done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Success {
    Stands,
    /// The input runs again, under its old position.
    Revoked,
}

/// The state of an input that the job already had before it was resumed with a new input list.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    Unfinished,
    /// The input has succeeded, and its output is still to be printed.
    Held,
    Delivered,
}

/// The inputs that were removed from a new input list because they have succeeded and have no output left to print.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Removed {
    pub count: u64,
    /// In a job with groups of arguments, the number of single inputs that got no task, because they are done or outdated.
    pub members: u64,
    /// The positions (numbers in this job) of the removed inputs that only another job with the same command line had
    /// done.
    pub inherited: Vec<u64>,
    /// The positions of the inputs that were not removed, because their success is revoked.
    pub revoked: BTreeSet<u64>,
}

/// Matches a new input list against the inputs that a job had before it was resumed.
#[derive(Default)]
pub struct Matcher {
    known: Known,
    /// The inputs that have succeeded in other jobs with the same command line. They have no position.
    inherited: Values,
    /// The state of each earlier input, indexed by position.
    standings: Vec<Standing>,
    /// The digests of the inputs that are new to the job, until `take_new` returns them.
    new: Vec<Digest>,
    /// The number of inputs in the job.
    inputs: u64,
    removed: Removed,
}

enum Known {
    Values(Values),
    Groups(Box<Groups>),
}

impl Default for Known {
    fn default() -> Self {
        Self::Values(Values::default())
    }
}

impl Matcher {
    /// Builds a matcher that recognizes a job's earlier inputs. `digests` are their hashes in order, starting with
    /// input 1, and `ledger` has their outcomes.
    pub fn new(digests: impl Iterator<Item = Digest>, grouping: Grouping, ledger: &Ledger) -> Self {
        let mut recorded = 0;
        let numbered = (1..).zip(digests.inspect(|_| recorded += 1));
        let numbered = numbered.filter(|(_, digest)| *digest != LOST);
        let known = match grouping {
            Grouping::None => Known::Values(Values::new(numbered, ledger)),
            Grouping::Stdin(size) => Known::Groups(Groups::new(numbered.collect(), size).into()),
            // The members of such groups are recognized instead.
            Grouping::Arguments => {
                numbered.for_each(drop);
                Known::default()
            }
        };

        let standing = |position| match (
            ledger.has_succeeded(position),
            ledger.is_delivered(position),
        ) {
            (false, _) => Standing::Unfinished,
            (true, false) => Standing::Held,
            (true, true) => Standing::Delivered,
        };

        Self {
            known,
            standings: (0..=recorded).map(standing).collect(),
            inputs: ledger.last_input().max(recorded),
            ..Self::default()
        }
    }

    /// Makes the inputs that have succeeded in other jobs count as done.
    pub fn inherit(&mut self, successes: Vec<Digest>) {
        let value = |digest| Value {
            digest,
            position: 0,
            has_succeeded: true,
            taken: 0,
        };
        self.inherited.all = successes.into_iter().map(value).collect();
    }

    /// Gives each input in `records` its position (number) in the job, and passes it to `observe`. An input that the
    /// job had before gets its old position. Removes the inputs that have succeeded and whose output is printed,
    /// unless `observe` revokes their success.
    pub fn assign(
        &mut self,
        records: &mut VecDeque<ListRecord>,
        observe: &mut impl FnMut(&ListRecord, Match) -> Success,
    ) -> Result<(), Mismatch> {
        for mut record in mem::take(records) {
            // Handle what the job had before: the whole record or, with `-n`, the groups of lines at its start.
            let new_digest = match &mut self.known {
                Known::Values(values) => {
                    let digest = digest_of(&record.body);
                    if let Some(number) = values.claim_position(&digest) {
                        let known = ListRecord { number, ..record };
                        records.extend(self.observe_known(known, observe));
                        continue;
                    }
                    digest
                }
                Known::Groups(groups) => {
                    let known_groups = groups.drain_matching(&mut record.body)?;
                    for group in known_groups {
                        records.extend(self.observe_known(group, observe));
                    }
                    if record.body.is_empty() {
                        continue;
                    }
                    digest_of(&record.body)
                }
            };

            // What is left of the record is an input that is new to the job.
            records.extend(self.register_new(record, new_digest, observe));
        }
        Ok(())
    }

    /// Notes that the list has `group`, a group of arguments that the job had before. Returns it unless it has succeeded and
    /// its output has been printed.
    pub fn repeat_group(&mut self, group: ListRecord) -> Option<ListRecord> {
        self.observe_known(group, &mut |_, _| Success::Stands)
    }

    /// Returns the position for a new group of arguments with this `body`.
    pub fn add_group(&mut self, body: &[u8]) -> u64 {
        self.new.push(digest_of(body));
        self.inputs += 1;
        self.inputs
    }

    /// Returns the position for a new group of arguments with this `body`, which counts as done.
    pub fn inherit_group(&mut self, body: &[u8]) -> u64 {
        let position = self.add_group(body);
        self.removed.count += 1;
        self.removed.inherited.push(position);
        position
    }

    /// Notes that `count` single inputs get no task, because they are done or outdated.
    pub fn leave_out_members(&mut self, count: usize) {
        self.removed.members += count as u64;
    }

    /// Reports an input that the job already had to `observe`. Returns its `record`, unless the input has succeeded and
    /// its output has been printed.
    fn observe_known(
        &mut self,
        record: ListRecord,
        observe: &mut impl FnMut(&ListRecord, Match) -> Success,
    ) -> Option<ListRecord> {
        let index = usize::try_from(record.number).unwrap_or(usize::MAX);
        let standing = self
            .standings
            .get(index)
            .copied()
            .unwrap_or(Standing::Unfinished);

        let found = match standing {
            Standing::Unfinished => Match::Unfinished,
            Standing::Held | Standing::Delivered => Match::Done,
        };
        if observe(&record, found) == Success::Revoked {
            self.removed.revoked.insert(record.number);
            return Some(record);
        }

        if standing == Standing::Delivered {
            self.removed.count += 1;
            return None;
        }
        Some(record)
    }

    /// Gives a new input its position, and returns its record unless another job has done the input.
    fn register_new(
        &mut self,
        mut record: ListRecord,
        digest: Digest,
        observe: &mut impl FnMut(&ListRecord, Match) -> Success,
    ) -> Option<ListRecord> {
        self.new.push(digest);
        self.inputs += 1;
        record.number = self.inputs;

        if self.inherited.claim_position(&digest).is_none() {
            observe(&record, Match::New);
            return Some(record);
        }

        if observe(&record, Match::Inherited) == Success::Revoked {
            return Some(record);
        }
        self.removed.count += 1;
        self.removed.inherited.push(record.number);
        None
    }

    /// Whether reading more of the new input list could still fail with a `Mismatch`. With `-n`, the list must begin
    /// with the job's earlier groups of lines, so this is true until all of those groups have been seen.
    pub fn may_refuse(&self) -> bool {
        matches!(&self.known, Known::Groups(groups) if !groups.expected.is_empty())
    }

    /// Fails if the input list has ended in the middle of a group of lines (`-n`) that the job had before.
    pub fn check_end(&self) -> Result<(), Mismatch> {
        match &self.known {
            Known::Groups(groups) if groups.lines > 0 => Err(groups.mismatch()),
            _ => Ok(()),
        }
    }

    pub fn inputs(&self) -> u64 {
        self.inputs
    }

    /// Returns the digests of the inputs that have been given a new position since the last call.
    pub fn take_new(&mut self) -> Vec<Digest> {
        mem::take(&mut self.new)
    }

    /// Whether the success of the input at `position` has been revoked since the last call of `take_removed`.
    pub fn is_revoked(&self, position: u64) -> bool {
        self.removed.revoked.contains(&position)
    }

    /// Returns a summary of the records that were removed since the last call.
    pub fn take_removed(&mut self) -> Removed {
        mem::take(&mut self.removed)
    }
}

/// The inputs that a job had before, for lookup by digest. Most new lists begin with the successful inputs in their old
/// order, so those are matched in sequence without a search.
#[derive(Default)]
struct Values {
    all: Vec<Value>,
    /// The number of entries at the start of `all` that the new list has matched in their old order.
    in_order: usize,
    /// Whether `all[in_order..]`, the inputs that were not matched in their old order, has been sorted by digest for
    /// binary search. Among equal digests, the inputs that have succeeded come first.
    is_sorted: bool,
}

struct Value {
    digest: Digest,
    position: u32,
    has_succeeded: bool,
    /// How many inputs with this digest the new input list has matched so far. If several entries have the same digest,
    /// only the first entry holds this count.
    taken: u32,
}

impl Values {
    fn new(digests: impl Iterator<Item = (u32, Digest)>, ledger: &Ledger) -> Self {
        let value = |(position, digest): (u32, Digest)| Value {
            digest,
            position,
            has_succeeded: ledger.has_succeeded(position.into()),
            taken: 0,
        };
        Self {
            all: digests.map(value).collect(),
            ..Self::default()
        }
    }

    /// Returns the position of an earlier input with this `digest`. Each position is returned only once.
    fn claim_position(&mut self, digest: &Digest) -> Option<u64> {
        let rest = &mut self.all[self.in_order..];
        if !self.is_sorted {
            let next = rest.first()?;
            if next.has_succeeded && next.digest == *digest {
                self.in_order += 1;
                return Some(next.position.into());
            }
            rest.sort_unstable_by_key(|value| {
                (key(&value.digest), !value.has_succeeded, value.position)
            });
            self.is_sorted = true;
        }

        let first = rest.partition_point(|value| key(&value.digest) < key(digest));
        let next = first + rest.get(first)?.taken as usize;
        let position = rest
            .get(next)
            .filter(|value| value.digest == *digest)?
            .position;
        rest[first].taken += 1;
        Some(position.into())
    }
}

/// Recognizes a job's earlier groups of lines (`-n`) at the start of a new input list. A group may have fewer than
/// `size` lines, if a pipe or the end of a list cut it short, so the hash is compared after each line.
struct Groups {
    expected: VecDeque<(u32, Digest)>,
    size: u32,
    /// The lines read so far of an incomplete group. `hash` is their hash, and `lines` is their count.
    body: Vec<u8>,
    hash: Context,
    lines: u32,
}

impl Groups {
    fn new(expected: VecDeque<(u32, Digest)>, size: u32) -> Self {
        Self {
            expected,
            size,
            body: Vec::new(),
            hash: Context::new(&SHA256),
            lines: 0,
        }
    }

    /// Matches the lines at the start of `body` against the groups of lines (`-n`) that the job had before it was
    /// resumed. Removes the matched lines from `body`, and returns the groups that are now complete.
    fn drain_matching(&mut self, body: &mut Vec<u8>) -> Result<Vec<ListRecord>, Mismatch> {
        let mut complete_groups = Vec::new();
        let mut matched_bytes = 0;

        // Every line of `body` ends with the same byte, so the last byte shows which.
        let terminator = body.last();
        for line in body.split_inclusive(|byte| Some(byte) == terminator) {
            let Some((position, digest)) = self.expected.front().copied() else {
                break;
            };

            matched_bytes += line.len();
            self.body.extend_from_slice(line);
            self.hash.update(line);
            self.lines += 1;

            // A group may have fewer than `size` lines, so compare the digest after every line.
            if truncated(self.hash.clone().finish()) == digest {
                let group = mem::take(&mut self.body);
                complete_groups.push(ListRecord::new(position.into(), group, b""));
                self.hash = Context::new(&SHA256);
                self.lines = 0;
                self.expected.pop_front();
            } else if self.lines >= self.size {
                return Err(self.mismatch());
            }
        }

        body.drain(..matched_bytes);
        Ok(complete_groups)
    }

    fn mismatch(&self) -> Mismatch {
        Mismatch(
            self.expected
                .front()
                .map_or(0, |(position, _)| (*position).into()),
        )
    }
}

pub fn digest_of(body: &[u8]) -> Digest {
    truncated(digest(&SHA256, body))
}

fn truncated(digest: ring::digest::Digest) -> Digest {
    digest.as_ref().first_chunk().copied().unwrap_or(LOST)
}

/// Converts `digest` to a sort key, because numbers compare faster than bytes.
fn key(digest: &Digest) -> u128 {
    u128::from_le_bytes(*digest)
}

#[cfg(test)]
mod tests;
