//! Forms the groups of `-X`. Their inputs are independent, so each input that has succeeded is left out.

use super::numbering::Numbering;
use super::packer::{Group, Packer};
use crate::run::line::group_limits::{Limits, size_in_command};
use crate::run::session::review::Review;
use std::collections::{HashSet, VecDeque};
use wq_ledger::matching::{Match, Success, digest_of};
use wq_ledger::members::{Claim, Memberships};
use wq_sender::{ListRecord, Lookahead};
use wq_template::Arguments;

pub struct IndependentInputs {
    arguments: Arguments,
    packer: Packer,
    /// The claim of each input that the packer holds.
    claims: VecDeque<Claim>,
    pub memberships: Memberships,
    /// The positions of the groups that have succeeded, and that the list has had an input of.
    skipped: HashSet<u32>,
}

impl IndependentInputs {
    pub fn new(arguments: Arguments, limits: Limits) -> Self {
        Self {
            arguments,
            packer: Packer::new(limits),
            claims: VecDeque::new(),
            memberships: Memberships::default(),
            skipped: HashSet::new(),
        }
    }

    pub fn is_holding(&self) -> bool {
        !self.packer.is_empty()
    }

    /// Passes the groups that the inputs in `records` complete to `numbering`.
    pub fn regroup(
        &mut self,
        records: VecDeque<ListRecord>,
        lookahead: Lookahead,
        numbering: &mut Numbering,
        review: &Review,
    ) {
        let mut observe = review.observer(&records);
        let mut inherited = Vec::new();

        for record in records {
            let digest = digest_of(&record.body);
            let claim = self.memberships.claim(&digest);
            let stays_done = claim.is_success() && observe(&record, Match::Done) == Success::Stands;

            match claim {
                Claim::Done(seat) if stays_done => self.skip(seat.group, numbering),
                Claim::Inherited if stays_done => inherited.push(digest),
                _ => self.add(record.body, claim, numbering),
            }
            numbering.matcher.leave_out_members(stays_done.into());
        }

        if lookahead != Lookahead::Allowed {
            self.flush(Packer::spread, numbering);
        }

        if !inherited.is_empty() {
            numbering.inherit(inherited.as_flattened(), &inherited);
        }
    }

    /// Leaves out an input of `group`, which has succeeded. Any stored output of that group keeps its place in the list.
    fn skip(&mut self, group: u32, numbering: &mut Numbering) {
        if !self.skipped.insert(group) {
            return;
        }

        if let Some(with_output) = numbering.skip(group) {
            self.flush(Packer::spread, numbering);
            numbering.records.push_back(with_output);
        }
    }

    /// Adds an input that must run. A group without an outcome is formed again if the list allows, because an added
    /// worker may have run it. The inputs of a failed group are spread anew.
    fn add(&mut self, body: Vec<u8>, claim: Claim, numbering: &mut Numbering) {
        let seat_to_keep = match claim {
            Claim::Unfinished(seat) if !seat.has_failed => Some(seat),
            _ => None,
        };
        if seat_to_keep.is_some_and(|seat| seat.is_first) {
            self.flush(Packer::spread, numbering);
        }

        let size = size_in_command(&self.arguments, &body);
        self.claims.push_back(claim);
        for group in self.packer.push(body, size) {
            self.number(&group, numbering);
        }

        let ends_group = seat_to_keep.is_some_and(|seat| seat.is_last);
        if ends_group && earlier_position(self.claims.make_contiguous()).is_some() {
            self.flush(Packer::close, numbering);
        }
    }

    fn flush(&mut self, take_groups: fn(&mut Packer) -> Vec<Group>, numbering: &mut Numbering) {
        for group in take_groups(&mut self.packer) {
            self.number(&group, numbering);
        }
    }

    /// Gives the packer's next `group` its old position if it has one. Otherwise its inputs move to a new position.
    fn number(&mut self, group: &Group, numbering: &mut Numbering) {
        let claims: Vec<_> = self.claims.drain(..group.len()).collect();
        if let Some(position) = earlier_position(&claims) {
            return numbering.repeat(position, group);
        }

        numbering.add(group);
        let seats = claims.into_iter().filter_map(Claim::seat);
        numbering.revoke(seats.map(|seat| seat.entry));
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
