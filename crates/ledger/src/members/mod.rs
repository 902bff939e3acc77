//! The inputs in a job's groups of arguments (`-n`, `-X`), called *members*. The ledger has an outcome only for each group.
//!
//! The `file` says which group each input was sent in. [`Memberships`] tells from that which inputs of a new list have
//! succeeded, in whatever order the list has them. `sizes` counts them.

mod file;
mod sizes;

pub use file::{Member, MemberFile};
pub use sizes::{GroupSizes, SizesByOutcome};

use crate::Ledger;
use crate::matching::Digest;
use std::collections::HashMap;
use std::mem;

/// What the earlier groups say about an input of a new list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    New,
    /// The input has succeeded in this group of the job.
    Done(Seat),
    /// Another job with the same command line has done the input.
    Inherited,
    /// The input is in a group of the job that has not succeeded.
    Unfinished(Seat),
}

/// Where an input is in one of the job's groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seat {
    pub group: u32,
    /// The input's index in the job's file.
    pub entry: u32,
    pub is_first: bool,
    pub is_last: bool,
    pub has_failed: bool,
    /// Whether the job's latest list has omitted the group. The input may have succeeded in another group since.
    is_unlisted: bool,
}

/// The claims to earlier outcomes. If the list repeats an input, each occurrence needs a claim of its own.
#[derive(Default)]
pub struct Memberships {
    /// The claims, sorted by digest. Among equal digests, successes come first.
    offers: Vec<Offer>,
    /// The index in `offers` for each entry of the job's file that may be claimed in its order.
    by_entry: Vec<Option<u32>>,
    /// The entry after the one that was claimed last.
    next_entry: usize,
    overruled: Vec<u32>,
}

struct Offer {
    digest: Digest,
    claim: Claim,
    is_taken: bool,
    /// In the first offer for a digest, how many of its offers are known to be taken.
    passed: u32,
}

/// Collects the members of the jobs with the same command line, from the latest job to the oldest.
#[derive(Default)]
pub struct MembershipsBuilder {
    sightings: Vec<Sighting>,
    jobs: u32,
    own_entries: usize,
}

/// An input as one job knows it. Another job's input is `Inherited` if it is done, and otherwise `New`.
struct Sighting {
    digest: Digest,
    job: u32,
    claim: Claim,
}

impl MembershipsBuilder {
    /// Adds the job that is being resumed.
    pub fn add_own(&mut self, members: &[Member], ledger: &Ledger) {
        self.own_entries = members.len();

        // The first and the last entry of each group. Entries between them may have left the group.
        let mut ends = HashMap::new();
        for (index, member) in members.iter().enumerate() {
            ends.entry(member.group).or_insert((index, index)).1 = index;
        }

        self.add(members, |index, group| {
            let (first, last) = ends[&group];
            let seat = Seat {
                group,
                entry: u32::try_from(index).unwrap_or(u32::MAX),
                is_first: index == first,
                is_last: index == last,
                has_failed: ledger.has_failed(group.into()),
                is_unlisted: ledger.is_unlisted(group.into()),
            };
            if ledger.has_succeeded(group.into()) {
                Claim::Done(seat)
            } else {
                Claim::Unfinished(seat)
            }
        });
    }

    pub fn add_other(&mut self, members: &[Member], ledger: &Ledger) {
        // This run cannot print output that is stored with another job, so the output must be printed too.
        self.add(members, |_, group| {
            if ledger.is_delivered(group.into()) {
                Claim::Inherited
            } else {
                Claim::New
            }
        });
    }

    fn add(&mut self, members: &[Member], claim_of: impl Fn(usize, u32) -> Claim) {
        for (index, member) in members.iter().enumerate() {
            let claim = match member.group {
                Member::REVOKED => Claim::New,
                group => claim_of(index, group),
            };
            self.sightings.push(Sighting {
                digest: member.digest,
                job: self.jobs,
                claim,
            });
        }
        self.jobs += 1;
    }

    pub fn finish(mut self) -> Memberships {
        // The sort is stable, so the latest job comes first.
        self.sightings.sort_by_key(|sighting| sighting.digest);

        let mut memberships = Memberships::default();
        for equal in self
            .sightings
            .chunk_by(|one, other| one.digest == other.digest)
        {
            memberships.add(equal);
        }

        memberships.by_entry = vec![None; self.own_entries];
        for (index, offer) in (0..).zip(&memberships.offers) {
            if let Some(seat) = offer.claim.seat().filter(|seat| !seat.is_unlisted) {
                memberships.by_entry[seat.entry as usize] = Some(index);
            }
        }
        memberships
    }
}

impl Memberships {
    /// Adds the claims for one input, given all its `sightings`. The latest job that has the input decides how often it is done.
    fn add(&mut self, sightings: &[Sighting]) {
        let Some(&Sighting {
            digest,
            job: latest,
            ..
        }) = sightings.first()
        else {
            return;
        };
        let mut offer = |claim| {
            self.offers.push(Offer {
                digest,
                claim,
                is_taken: false,
                passed: 0,
            });
        };

        let of_latest = sightings.iter().filter(|sighting| sighting.job == latest);
        let mut successes = of_latest
            .filter(|sighting| sighting.claim.is_success())
            .count();
        for sighting in sightings {
            match sighting.claim {
                Claim::Done(seat) if successes == 0 => self.overruled.push(seat.entry),
                Claim::Done(_) => {
                    offer(sighting.claim);
                    successes -= 1;
                }
                Claim::New | Claim::Inherited | Claim::Unfinished(_) => {}
            }
        }
        (0..successes).for_each(|_| offer(Claim::Inherited));

        // Each inherited success replaces an unfinished occurrence.
        for sighting in sightings {
            match sighting.claim {
                Claim::Unfinished(seat) if successes > 0 => {
                    self.overruled.push(seat.entry);
                    successes -= 1;
                }
                Claim::Unfinished(_) => offer(sighting.claim),
                Claim::New | Claim::Inherited | Claim::Done(_) => {}
            }
        }
    }

    /// Takes the next claim for the input with this `digest`.
    pub fn claim(&mut self, digest: &Digest) -> Claim {
        let Some(index) = self.next_in_order(digest).or_else(|| self.search(digest)) else {
            return Claim::New;
        };

        let offer = &mut self.offers[index];
        offer.is_taken = true;
        if let Some(seat) = offer.claim.seat() {
            self.next_entry = seat.entry as usize + 1;
        }
        offer.claim
    }

    /// Returns the offer for the job's next entry, if it has this `digest`. An unchanged list thus gets its old groups, even if
    /// several of them have the same input.
    fn next_in_order(&self, digest: &Digest) -> Option<usize> {
        let index = (*self.by_entry.get(self.next_entry)?)? as usize;
        let offer = &self.offers[index];
        (offer.digest == *digest && !offer.is_taken).then_some(index)
    }

    /// Returns the first offer for `digest` that is not taken.
    fn search(&mut self, digest: &Digest) -> Option<usize> {
        let first = self.offers.partition_point(|offer| offer.digest < *digest);
        loop {
            let index = first + self.offers.get(first)?.passed as usize;
            let offer = self
                .offers
                .get(index)
                .filter(|offer| offer.digest == *digest)?;
            if !offer.is_taken {
                return Some(index);
            }
            self.offers[first].passed += 1;
        }
    }

    /// Returns the job's entries that no longer count, because a newer job has another outcome for their inputs.
    pub fn take_overruled(&mut self) -> Vec<u32> {
        mem::take(&mut self.overruled)
    }
}

impl Claim {
    pub fn seat(self) -> Option<Seat> {
        match self {
            Self::Done(seat) | Self::Unfinished(seat) => Some(seat),
            Self::New | Self::Inherited => None,
        }
    }

    pub fn is_success(self) -> bool {
        matches!(self, Self::Done(_) | Self::Inherited)
    }
}

#[cfg(test)]
mod tests;
