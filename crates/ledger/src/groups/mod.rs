//! Recognizes the whole groups of `-n N` in a new list. Their inputs may depend on each other, as in `cp a b`, so a success
//! counts only for the same group.
//!
//! `strays` has the successes that belong to no group of the new list, and `cuts` the places where a short group has ended.

mod cuts;
mod strays;

pub use cuts::Cuts;
pub use strays::{Coverage, Strays};

use crate::Ledger;
use crate::matching::{Digest, LOST, digest_of};
use crate::members::Member;
use std::mem;
use std::ops::Range;
use strays::Sighting;
use wq_base::group::join_group;

/// What one job has stored about its groups.
#[derive(Clone, Copy)]
pub struct StoredGroups<'a> {
    pub members: &'a [Member],
    /// The digest of each group's body, in the order of the positions.
    pub digests: &'a [Digest],
    pub ledger: &'a Ledger,
    /// Whether this is the job that is being resumed.
    pub is_own: bool,
    /// Whether release 2.0.0 may have cut the successes out of the job's groups, which then differ from those of its list.
    pub may_be_torn: bool,
    /// Whether the job has recorded no [`Cuts`], so that any of its groups may have ended at one.
    pub lacks_cuts: bool,
}

/// What the earlier jobs know of a group of the new list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    New,
    Unfinished(OwnGroup),
    Done(OwnGroup),
    /// The group is new to the job, and counts as done.
    Inherited,
}

/// A group of the job that is being resumed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnGroup {
    pub position: u32,
    /// The indexes of its inputs in the job's file of members.
    pub entries: Range<u32>,
}

/// Whether some inputs fit into one command of `-X`. Release 2.0.0 split the groups of `-n` at that length too.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Fit {
    OneCommand,
    SeveralCommands,
}

/// The groups of the jobs with the same command line. Each group can be claimed once.
#[derive(Default)]
pub struct EarlierGroups {
    groups: Vec<Group>,
    /// The groups that count, sorted by their keys. Among equal keys, successes come first.
    offers: Vec<Offer>,
    /// The first input and the length of each offer, sorted and without duplicates.
    shapes: Vec<(Digest, usize)>,
    pub strays: Strays,
    overruled: Vec<u32>,
}

/// Collects the groups of the jobs with the same command line, from the latest job to the oldest.
#[derive(Default)]
pub struct EarlierGroupsBuilder {
    groups: Vec<Group>,
    sightings: Vec<Sighting>,
    jobs: u32,
}

/// The digest of a group's body, and the number of inputs that the group still has. So a group that has lost an input
/// matches nothing.
type Key = (Digest, usize);

struct Group {
    key: Key,
    first_input: Digest,
    found: Found,
    /// The latest job that has such a group.
    job: u32,
    may_be_torn: bool,
    lacks_cuts: bool,
}

struct Offer {
    group: usize,
    /// In the first offer for a key, how many of its offers are taken.
    taken: usize,
}

impl Found {
    pub fn is_success(&self) -> bool {
        matches!(self, Self::Done(_) | Self::Inherited)
    }

    /// Returns the indexes of the group's inputs in the job's file of members.
    pub fn entries(&self) -> Range<u32> {
        match self {
            Self::Unfinished(own) | Self::Done(own) => own.entries.clone(),
            Self::New | Self::Inherited => 0..0,
        }
    }
}

impl StoredGroups<'_> {
    fn found(&self, group: OwnGroup) -> Found {
        let position = group.position.into();
        if group.position == Member::REVOKED {
            return Found::New;
        }

        match self.is_own {
            true if self.ledger.has_succeeded(position) => Found::Done(group),
            true => Found::Unfinished(group),
            // This run cannot print output that is stored with another job, so the output must be printed too.
            false if self.ledger.is_delivered(position) => Found::Inherited,
            false => Found::New,
        }
    }

    fn digest(&self, position: u32) -> Digest {
        let index = (position as usize).checked_sub(1);
        let digest = index.and_then(|index| self.digests.get(index));
        digest.copied().unwrap_or(LOST)
    }
}

impl EarlierGroupsBuilder {
    pub fn add(&mut self, stored: StoredGroups) {
        let mut entries = 0..0;
        for members in stored.members.chunk_by(|one, next| one.group == next.group) {
            let length = u32::try_from(members.len()).unwrap_or(u32::MAX);
            entries = entries.end..length.saturating_add(entries.end);

            let sightings = entries.clone().zip(members);
            self.sightings
                .extend(sightings.map(|(entry, member)| Sighting {
                    input: member.digest,
                    job: self.jobs,
                    group: self.groups.len(),
                    own_entry: stored.is_own.then_some(entry),
                }));

            let Member { digest, group } = members[0];
            self.groups.push(Group {
                key: (stored.digest(group), members.len()),
                first_input: digest,
                found: stored.found(OwnGroup {
                    position: group,
                    entries: entries.clone(),
                }),
                job: self.jobs,
                may_be_torn: stored.may_be_torn,
                lacks_cuts: stored.lacks_cuts,
            });
        }
        self.jobs += 1;
    }

    pub fn finish(self) -> EarlierGroups {
        // The sort is stable, so the latest job comes first.
        let keys = self.groups.iter().map(|group| group.key);
        let mut by_key: Vec<(Key, usize)> = keys.zip(0..).collect();
        by_key.sort_by_key(|(key, _)| *key);

        let mut earlier = EarlierGroups {
            groups: self.groups,
            ..EarlierGroups::default()
        };
        for equal in by_key.chunk_by(|one, next| one.0 == next.0) {
            let indexes: Vec<usize> = equal.iter().map(|(_, index)| *index).collect();
            earlier.offer(&indexes);
        }
        earlier.shapes.sort_unstable();
        earlier.shapes.dedup();

        let offered = earlier.offers.iter().map(|offer| offer.group);
        earlier.strays = Strays::new(self.sightings, &earlier.groups, offered);
        earlier
    }
}

impl EarlierGroups {
    /// Adds the offers for one group, given the `indexes` of all its copies. The latest job that has the group decides how
    /// often it is done.
    fn offer(&mut self, indexes: &[usize]) {
        let latest = self.groups[indexes[0]].job;
        let select = |is_wanted: &dyn Fn(&Group) -> bool| -> Vec<usize> {
            let all = indexes.iter().copied();
            all.filter(|index| is_wanted(&self.groups[*index]))
                .collect()
        };
        let mut successes = select(&|group| group.job == latest && group.found.is_success());
        let mut done = select(&|group| matches!(group.found, Found::Done(_)));
        let mut unfinished = select(&|group| matches!(group.found, Found::Unfinished(_)));

        // The job's own successes stand in for those of the latest job. Each further success replaces an unfinished copy.
        let mut overruled = done.split_off(done.len().min(successes.len()));
        let inherited = successes.split_off(done.len());
        overruled.extend(unfinished.drain(..inherited.len().min(unfinished.len())));

        for index in overruled {
            self.overruled.extend(self.groups[index].found.entries());
        }
        for index in [done, inherited, unfinished].concat() {
            let group = &mut self.groups[index];
            group.job = latest;
            self.shapes.push((group.first_input, group.key.1));
            self.offers.push(Offer {
                group: index,
                taken: 0,
            });
        }
    }

    /// Takes the longest earlier group with which `inputs` begin, and returns its length. A group that is shorter than `inputs`
    /// counts only if its length `is_cut`, and if it has succeeded or they need several commands.
    pub fn claim(
        &mut self,
        inputs: &[Vec<u8>],
        fit: Fit,
        is_cut: impl Fn(usize) -> bool,
    ) -> Option<(usize, Found)> {
        let first = digest_of(inputs.first()?);
        let shapes_up_to = |length| {
            self.shapes
                .partition_point(|shape| *shape <= (first, length))
        };

        for shape in (shapes_up_to(0)..shapes_up_to(inputs.len())).rev() {
            let length = self.shapes[shape].1;
            let key = (digest_of(&join_group(&inputs[..length])), length);
            let Some((first_offer, group)) = self.next_offer(key) else {
                continue;
            };

            let Group {
                found, lacks_cuts, ..
            } = &self.groups[group];
            let may_be_start = found.is_success() || fit == Fit::SeveralCommands;
            if length == inputs.len() || (may_be_start && (*lacks_cuts || is_cut(length))) {
                self.offers[first_offer].taken += 1;
                self.strays.on_claim(group);
                return Some((length, found.clone()));
            }
        }
        None
    }

    /// Returns the index of the first offer for `key`, and the first such group that is not taken.
    fn next_offer(&self, key: Key) -> Option<(usize, usize)> {
        let key_of = |offer: &Offer| self.groups[offer.group].key;
        let first = self.offers.partition_point(|offer| key_of(offer) < key);

        let next = self.offers.get(first + self.offers.get(first)?.taken)?;
        (key_of(next) == key).then_some((first, next.group))
    }

    /// Returns the job's entries that no longer count, because a newer job has another outcome for their groups.
    pub fn take_overruled(&mut self) -> Vec<u32> {
        mem::take(&mut self.overruled)
    }
}

#[cfg(test)]
mod tests;
