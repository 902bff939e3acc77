//! Forms the groups of `-n N`. Their inputs may depend on each other, so a command gets its whole group or does not run.
//!
//! A group has several *parts* only if it begins with a shorter group that has succeeded, or if release 2.0.0 has split it
//! for its length.

use super::numbering::Numbering;
use super::packer::Group;
use crate::run::line::group_limits::{Limits, size_in_command};
use crate::run::session::review::Review;
use std::collections::VecDeque;
use std::mem;
use wq_base::group::join_group;
use wq_base::outdated::{Cause, OnChange, Resolution};
use wq_ledger::Order;
use wq_ledger::groups::{Coverage, Cuts, EarlierGroups, Fit, Found};
use wq_ledger::matching::{Digest, Success, digest_of};
use wq_sender::{ListRecord, Lookahead};
use wq_template::Arguments;

pub struct WholeGroups {
    arguments: Arguments,
    limits: Limits,
    on_change: Option<OnChange>,
    earlier: EarlierGroups,
    pub cuts: Cuts,
    order: Order,
    /// The inputs of the group that is being read. It waits however slow a pipe is, because `mv` may need them all.
    incomplete: Group,
    /// The groups from the first one with a stray success on. The rest of the list may still have the group of that success.
    waiting: VecDeque<ListedGroup>,
}

/// N inputs of the list, or its last inputs.
struct ListedGroup {
    parts: Vec<Part>,
    /// How many of its inputs without a success are known to have no strays either.
    checked: usize,
}

/// The inputs of one command.
struct Part {
    inputs: Group,
    found: Found,
}

impl WholeGroups {
    pub fn new(arguments: Arguments, limits: Limits, on_change: Option<OnChange>) -> Self {
        Self {
            arguments,
            limits,
            on_change,
            earlier: EarlierGroups::default(),
            cuts: Cuts::default(),
            order: Order::AsFinished,
            incomplete: Group::new(),
            waiting: VecDeque::new(),
        }
    }

    pub fn resume(&mut self, earlier: EarlierGroups, order: Order) {
        self.earlier = earlier;
        self.order = order;
    }

    pub fn is_holding(&self) -> bool {
        !self.incomplete.is_empty() || self.has_waiting_groups()
    }

    pub fn has_waiting_groups(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Passes the groups that the inputs in `records` complete to `numbering`, as soon as it is clear what happens to them.
    pub fn regroup(
        &mut self,
        records: VecDeque<ListRecord>,
        lookahead: Lookahead,
        numbering: &mut Numbering,
        review: &Review,
    ) {
        review.find_shared(&records);
        for record in records {
            self.incomplete.push(record.body);
            if self.incomplete.len() == self.limits.inputs.get() as usize {
                self.complete_group();
            }
        }
        if lookahead == Lookahead::Ended && !self.incomplete.is_empty() {
            self.complete_group();
        }

        // A pipe may never end, so groups do not wait for each other for long.
        let may_overtake = lookahead == Lookahead::Overdue && self.order == Order::AsFinished;
        let mut overtaken = Vec::new();
        while let Some(mut group) = self.waiting.pop_front() {
            match self.first_stray(&mut group) {
                None => Self::admit(group, numbering, review),
                Some(input) if lookahead == Lookahead::Ended => {
                    self.resolve(group, &input, numbering, review);
                }
                Some(_) => {
                    overtaken.push(group);
                    if !may_overtake {
                        break;
                    }
                }
            }
        }
        for group in overtaken.into_iter().rev() {
            self.waiting.push_front(group);
        }
    }

    /// Divides the group that has been read into the earlier groups that it consists of, and new parts.
    fn complete_group(&mut self) {
        let inputs = mem::take(&mut self.incomplete);
        let group = ListedGroup::divide(inputs, |inputs, start| {
            let (length, found) = self.next_part(inputs, start);
            if start + length < self.limits.inputs.get() as usize {
                self.cuts.add(self.limits.inputs, &inputs[..start + length]);
            }
            (length, found)
        });
        self.waiting.push_back(group);
    }

    /// Returns the length of the part that begins at the index `start` of a group's `inputs`, and what is known of it.
    fn next_part(&mut self, inputs: &[Vec<u8>], start: usize) -> (usize, Found) {
        let rest = &inputs[start..];
        let is_cut = |length| self.cuts.has(self.limits.inputs, &inputs[..start + length]);
        if let Some(part) = self.earlier.claim(rest, Fit::OneCommand, is_cut) {
            return part;
        }

        // An earlier split must stay, or the parts after it would be new.
        let sizes = rest
            .iter()
            .map(|input| size_in_command(&self.arguments, input));
        if self.limits.count_fitting(sizes) < rest.len()
            && let Some(part) = self.earlier.claim(rest, Fit::SeveralCommands, is_cut)
        {
            return part;
        }
        (rest.len(), Found::New)
    }

    /// Returns the first input that `group` would run, although it has succeeded in a group that the list has not had.
    fn first_stray(&mut self, group: &mut ListedGroup) -> Option<Vec<u8>> {
        let strays = &mut self.earlier.strays;
        let mut unchecked = open_inputs(&group.parts).skip(group.checked).enumerate();
        let (index, input) = unchecked.find(|(_, input)| strays.has(&digest_of(input)))?;
        group.checked += index;
        Some(input.clone())
    }

    /// Runs, accepts or reports a `group` that is outdated, because its input `example` has succeeded in another group.
    fn resolve(
        &mut self,
        group: ListedGroup,
        example: &[u8],
        numbering: &mut Numbering,
        review: &Review,
    ) {
        let open: Vec<Digest> = open_inputs(&group.parts)
            .map(|input| digest_of(input))
            .collect();
        let coverage = self.earlier.strays.coverage(&open);
        let cause = match coverage {
            Coverage::Partial => Cause::PartlyNewGroup,
            Coverage::Complete | Coverage::Torn => Cause::Group,
        };
        let resolution = match coverage {
            Coverage::Torn => Resolution::Accept,
            Coverage::Partial | Coverage::Complete => cause.resolve(self.on_change),
        };

        // The strays go with the decision, so that it is needed only once.
        match resolution {
            Resolution::Run => {
                self.revoke_strays(&open, usize::MAX, numbering);
                Self::run_whole(group, numbering);
            }
            Resolution::Accept => {
                self.revoke_strays(&open, 1, numbering);
                let inputs = group.dissolve(numbering);
                let accepted = ListedGroup::divide(inputs, |all, _| (all.len(), Found::Inherited));
                Self::admit(accepted, numbering, review);
            }
            Resolution::Undecided => {
                let count = group.parts.iter().map(|part| part.inputs.len()).sum();
                review.add_outdated(cause, count, example);
                numbering.matcher.leave_out_members(count);
            }
        }
    }

    /// Revokes up to `limit` strays for each of the `inputs`.
    fn revoke_strays(&mut self, inputs: &[Digest], limit: usize, numbering: &mut Numbering) {
        for input in inputs {
            numbering.revoke(self.earlier.strays.take(input, limit));
        }
    }

    /// Lists the parts of `group` that have not succeeded, or the whole group if it must run again for a changed file.
    fn admit(group: ListedGroup, numbering: &mut Numbering, review: &Review) {
        let done_parts = group.parts.iter().filter(|part| part.found.is_success());
        let done: Vec<&[u8]> = done_parts
            .flat_map(|part| part.inputs.iter().map(Vec::as_slice))
            .collect();
        if review.check_group(&done) == Success::Revoked {
            return Self::run_whole(group, numbering);
        }
        numbering.matcher.leave_out_members(done.len());

        for Part { inputs, found } in group.parts {
            match found {
                Found::New => numbering.add(&inputs),
                Found::Unfinished(own) => numbering.repeat(own.position, &inputs),
                Found::Done(own) => {
                    let with_output = numbering.skip(own.position);
                    numbering.records.extend(with_output);
                }
                Found::Inherited => {
                    let digests: Vec<_> = inputs.iter().map(|input| digest_of(input)).collect();
                    numbering.inherit(&join_group(&inputs), &digests);
                }
            }
        }
    }

    fn run_whole(group: ListedGroup, numbering: &mut Numbering) {
        let inputs = group.dissolve(numbering);
        numbering.add(&inputs);
    }
}

impl ListedGroup {
    /// Divides `inputs` into parts. `next_part` returns the length of the part that begins at an index of them.
    fn divide(
        inputs: Group,
        mut next_part: impl FnMut(&[Vec<u8>], usize) -> (usize, Found),
    ) -> Self {
        let mut lengths = Vec::new();
        let mut start = 0;
        while start < inputs.len() {
            let (length, found) = next_part(&inputs, start);
            lengths.push((length, found));
            start += length;
        }

        let mut rest = inputs.into_iter();
        let parts = lengths.into_iter().map(|(length, found)| Part {
            inputs: rest.by_ref().take(length).collect(),
            found,
        });
        Self {
            parts: parts.collect(),
            checked: 0,
        }
    }

    /// Revokes the earlier parts of the group, and returns all its inputs.
    fn dissolve(self, numbering: &mut Numbering) -> Group {
        let mut inputs = Group::new();
        for part in self.parts {
            numbering.revoke(part.found.entries());
            inputs.extend(part.inputs);
        }
        inputs
    }
}

/// Returns the inputs of those `parts` that have not succeeded.
fn open_inputs(parts: &[Part]) -> impl Iterator<Item = &Vec<u8>> {
    let open = parts.iter().filter(|part| !part.found.is_success());
    open.flat_map(|part| &part.inputs)
}
