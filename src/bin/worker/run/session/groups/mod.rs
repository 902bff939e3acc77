//! Joins the inputs that must run into groups of arguments (`-n`, `-X`), which become the job's tasks. The `packer` decides on
//! their sizes.

mod packer;

use super::review::Review;
use crate::run::line::plan::Plan;
use packer::{Group, Limits, Packer, size_in_command};
use std::collections::{HashSet, VecDeque};
use std::mem;
use std::num::NonZeroU32;
use wq_base::Fault;
use wq_base::group::join_group;
use wq_job::store::Job;
use wq_ledger::matching::{Digest, Match, Matcher, Success, digest_of};
use wq_ledger::members::{Claim, Member, MemberFile, Memberships};
use wq_sender::{ListRecord, Lookahead};
use wq_template::Arguments;

pub struct Grouper {
    arguments: Arguments,
    packer: Packer,
    /// The claim of each input that the packer holds.
    claims: VecDeque<Claim>,
    memberships: Memberships,
    /// The positions of the groups that have succeeded, and that the list has had an input of.
    skipped: HashSet<u32>,
    /// How many inputs the list has had, including those that are done.
    listed: u64,
    unsaved: Unsaved,
    /// The job's file of members, once `save` has opened it.
    file: Option<MemberFile>,
}

/// What the job's file of members lacks.
#[derive(Default)]
struct Unsaved {
    members: Vec<Member>,
    revoked: Vec<u32>,
}

/// The records that one call of [`Grouper::regroup`] returns, and the matcher that numbers them.
struct Numbered<'a> {
    matcher: &'a mut Matcher,
    records: VecDeque<ListRecord>,
}

impl Grouper {
    /// Returns the grouper for a new job with this `plan`, if its command takes groups.
    pub fn of(plan: &Plan) -> Result<Option<Self>, Fault> {
        let command = &plan.args.worker.command;
        if !command.takes_groups() {
            return Ok(None);
        }

        Ok(Some(Self {
            arguments: command.display()?.arguments,
            packer: Packer::new(Limits::of(plan)?),
            claims: VecDeque::new(),
            memberships: Memberships::default(),
            skipped: HashSet::new(),
            listed: 0,
            unsaved: Unsaved::default(),
            file: None,
        }))
    }

    /// Makes the grouper leave out the inputs that have succeeded according to `memberships`.
    pub fn resume(&mut self, mut memberships: Memberships) {
        self.unsaved.revoked = memberships.take_overruled();
        self.memberships = memberships;
    }

    pub fn max_inputs(&self) -> NonZeroU32 {
        self.packer.limits().inputs
    }

    fn fills_commands(&self) -> bool {
        self.packer.limits().slots.is_some()
    }

    pub fn is_holding(&self) -> bool {
        !self.packer.is_empty()
    }

    /// Replaces the single inputs in `records` with the numbered groups that are complete, or that have output left to print.
    pub fn regroup(
        &mut self,
        records: &mut VecDeque<ListRecord>,
        lookahead: Lookahead,
        matcher: &mut Matcher,
        review: &Review,
    ) {
        let mut observe = review.observer(records);
        let mut numbered = Numbered {
            matcher,
            records: VecDeque::new(),
        };
        let mut inherited = Vec::new();

        for record in mem::take(records) {
            let digest = digest_of(&record.body);
            let claim = self.memberships.claim(&digest);
            let stays_done = claim.is_success() && observe(&record, Match::Done) == Success::Stands;

            match claim {
                Claim::Done(seat) if stays_done => self.skip(seat.group, &mut numbered),
                Claim::Inherited if stays_done => inherited.push(digest),
                _ => self.add(record.body, claim, &mut numbered),
            }

            // Whatever is skipped, `-n 2 cp` must never get the inputs of two different pairs.
            self.listed += 1;
            if !self.fills_commands() && self.listed.is_multiple_of(self.max_inputs().get().into())
            {
                self.flush(Packer::close, &mut numbered);
            }
        }

        // `-n` waits for its inputs however slow a pipe is, because a command such as `mv` may need them all.
        let has_waited_enough = match lookahead {
            Lookahead::Allowed => false,
            Lookahead::Overdue => self.fills_commands(),
            Lookahead::Ended => true,
        };
        if has_waited_enough {
            self.flush(Packer::spread, &mut numbered);
        }

        if !inherited.is_empty() {
            let position = numbered.matcher.inherit_group(&inherited);
            self.unsaved.add_members(inherited, position);
        }
        *records = numbered.records;
    }

    /// Leaves out an input of `group`, which has succeeded. Any stored output of that group keeps its place in the list.
    fn skip(&mut self, group: u32, numbered: &mut Numbered) {
        if !self.skipped.insert(group) {
            return;
        }

        let record = ListRecord::new(group.into(), Vec::new(), b"");
        if let Some(with_output) = numbered.matcher.repeat_group(record) {
            self.flush(Packer::spread, numbered);
            numbered.records.push_back(with_output);
        }
    }

    /// Adds an input that must run. Under `-X`, a group without an outcome is formed again if the list allows, because an added
    /// worker may have run it. The inputs of a failed group are spread anew.
    fn add(&mut self, body: Vec<u8>, claim: Claim, numbered: &mut Numbered) {
        let seat_to_keep = match claim {
            Claim::Unfinished(seat) if self.fills_commands() && !seat.has_failed => Some(seat),
            _ => None,
        };
        if seat_to_keep.is_some_and(|seat| seat.is_first) {
            self.flush(Packer::spread, numbered);
        }

        let size = size_in_command(&self.arguments, &body);
        self.claims.push_back(claim);
        for group in self.packer.push(body, size) {
            self.number(&group, numbered);
        }

        let ends_group = seat_to_keep.is_some_and(|seat| seat.is_last);
        if ends_group && earlier_position(self.claims.make_contiguous()).is_some() {
            self.flush(Packer::close, numbered);
        }
    }

    fn flush(&mut self, take_groups: fn(&mut Packer) -> Vec<Group>, numbered: &mut Numbered) {
        for group in take_groups(&mut self.packer) {
            self.number(&group, numbered);
        }
    }

    /// Gives the packer's next `group` its old position if it has one. Otherwise its inputs move to a new position.
    fn number(&mut self, group: &Group, numbered: &mut Numbered) {
        let claims: Vec<_> = self.claims.drain(..group.len()).collect();
        let body = join_group(group);

        if let Some(position) = earlier_position(&claims) {
            let record = ListRecord::new(position.into(), body, b"");
            numbered
                .records
                .extend(numbered.matcher.repeat_group(record));
            return;
        }

        let position = numbered.matcher.add_group(&body);
        numbered
            .records
            .push_back(ListRecord::new(position, body, b""));

        let seats = claims.into_iter().filter_map(Claim::seat);
        self.unsaved.revoked.extend(seats.map(|seat| seat.entry));
        self.unsaved
            .add_members(group.iter().map(|input| digest_of(input)), position);
    }

    /// Stores with `job` which inputs the new groups have. Call this before their digests are stored. The job had
    /// `groups_before` positions before this list.
    pub fn save(&mut self, job: &Job, groups_before: u64) -> Result<(), Fault> {
        let Unsaved { members, revoked } = mem::take(&mut self.unsaved);

        let mut save = || {
            let file = match self.file.take() {
                Some(file) => file,
                None => MemberFile::open(job.path(), groups_before)?,
            };
            let file = self.file.insert(file);
            file.revoke(&revoked)?;
            file.append(&members)
        };
        save().map_err(|error| job.cannot_write(&error))
    }

    /// Forgets what [`Self::save`] would store.
    pub fn discard_unsaved(&mut self) {
        self.unsaved = Unsaved::default();
    }
}

/// Returns the position of the unfinished group whose members are exactly those with these `claims`.
fn earlier_position(claims: &[Claim]) -> Option<u32> {
    let (Claim::Unfinished(first), Claim::Unfinished(last)) = (claims.first()?, claims.last()?)
    else {
        return None;
    };

    let mut in_order = (first.entry..).zip(claims);
    let is_whole = first.is_first
        && last.is_last
        && first.group == last.group
        && in_order.all(|(entry, claim)| claim.seat().is_some_and(|seat| seat.entry == entry));
    is_whole.then_some(first.group)
}

impl Unsaved {
    fn add_members(&mut self, inputs: impl IntoIterator<Item = Digest>, position: u64) {
        let group = u32::try_from(position).unwrap_or(u32::MAX);
        self.members
            .extend(inputs.into_iter().map(|digest| Member { digest, group }));
    }
}
