//! Joins the inputs that must run into groups of arguments (`-n`, `-X`), which become the job's tasks. `independent` chooses
//! those inputs, the `packer` decides on the sizes of the groups, and `numbering` gives them their positions.

mod independent;
mod numbering;
mod packer;

use super::review::Review;
use crate::run::line::plan::Plan;
use independent::IndependentInputs;
use numbering::{Numbering, Unsaved};
use packer::Limits;
use std::collections::VecDeque;
use std::mem;
use std::num::NonZeroU32;
use wq_base::Fault;
use wq_job::store::Job;
use wq_ledger::matching::Matcher;
use wq_ledger::members::{MemberFile, Memberships};
use wq_sender::{ListRecord, Lookahead};

pub struct Grouper {
    inputs: IndependentInputs,
    max_inputs: NonZeroU32,
    unsaved: Unsaved,
    /// The job's file of members, once `save` has opened it.
    file: Option<MemberFile>,
}

impl Grouper {
    /// Returns the grouper for a new job with this `plan`, if its command takes groups.
    pub fn of(plan: &Plan) -> Result<Option<Self>, Fault> {
        let command = &plan.args.worker.command;
        if !command.takes_groups() {
            return Ok(None);
        }

        let arguments = command.display()?.arguments;
        let limits = Limits::of(plan)?;
        Ok(Some(Self {
            inputs: IndependentInputs::new(arguments, limits),
            max_inputs: limits.inputs,
            unsaved: Unsaved::default(),
            file: None,
        }))
    }

    /// Makes the grouper leave out the inputs that have succeeded according to `memberships`.
    pub fn resume(&mut self, mut memberships: Memberships) {
        self.unsaved.revoked = memberships.take_overruled();
        self.inputs.memberships = memberships;
    }

    pub fn max_inputs(&self) -> NonZeroU32 {
        self.max_inputs
    }

    pub fn is_holding(&self) -> bool {
        self.inputs.is_holding()
    }

    /// Replaces the single inputs in `records` with the numbered groups that are complete, or that have output left to print.
    pub fn regroup(
        &mut self,
        records: &mut VecDeque<ListRecord>,
        lookahead: Lookahead,
        matcher: &mut Matcher,
        review: &Review,
    ) {
        let mut numbering = Numbering {
            matcher,
            unsaved: &mut self.unsaved,
            records: VecDeque::new(),
        };

        let inputs = mem::take(records);
        self.inputs
            .regroup(inputs, lookahead, &mut numbering, review);
        *records = numbering.records;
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
