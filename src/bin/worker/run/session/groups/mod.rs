//! Joins the inputs that must run into groups of arguments, which become the job's tasks. The groups of `-n` are `whole`, and
//! those of `-X` have `independent` inputs. The `packer` fills the commands of `-X`, and `numbering` gives each group its
//! position.

mod independent;
mod numbering;
mod packer;
mod whole;

use super::review::Review;
use crate::run::line::group_limits::Limits;
use crate::run::line::plan::Plan;
use independent::IndependentInputs;
use numbering::{Numbering, Unsaved};
use std::collections::VecDeque;
use std::mem;
use std::num::NonZeroU32;
use whole::WholeGroups;
use wq_base::Fault;
use wq_job::progress::other_jobs::{earlier_groups, memberships};
use wq_job::store::Job;
use wq_ledger::Ledger;
use wq_ledger::matching::Matcher;
use wq_ledger::members::MemberFile;
use wq_sender::{ListRecord, Lookahead};

pub struct Grouper {
    rule: Rule,
    max_inputs: NonZeroU32,
    unsaved: Unsaved,
    /// The job's file of members, once `save` has opened it.
    file: Option<MemberFile>,
}

enum Rule {
    Whole(Box<WholeGroups>),
    Independent(Box<IndependentInputs>),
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
        let rule = if command.fills_commands() {
            Rule::Independent(IndependentInputs::new(arguments, limits).into())
        } else {
            Rule::Whole(WholeGroups::new(arguments, limits, command.changed).into())
        };

        Ok(Some(Self {
            rule,
            max_inputs: limits.inputs,
            unsaved: Unsaved::default(),
            file: None,
        }))
    }

    /// Makes the grouper leave out what has succeeded in `jobs`, which must be sorted latest first. `ledger` has the outcomes of
    /// the `continued` one.
    pub fn resume(&mut self, jobs: &[&Job], continued: &Job, ledger: &Ledger) -> Result<(), Fault> {
        match &mut self.rule {
            Rule::Whole(groups) => {
                let mut earlier = earlier_groups(jobs, continued, ledger)?;
                self.unsaved.revoked = earlier.take_overruled();
                groups.resume(earlier, ledger.order());

                for job in jobs {
                    job.load_cuts(&mut groups.cuts, job.path() == continued.path())?;
                }
            }
            Rule::Independent(inputs) => {
                inputs.memberships = memberships(jobs, continued, ledger)?;
                self.unsaved.revoked = inputs.memberships.take_overruled();
            }
        }
        Ok(())
    }

    pub fn max_inputs(&self) -> NonZeroU32 {
        self.max_inputs
    }

    pub fn is_holding(&self) -> bool {
        match &self.rule {
            Rule::Whole(groups) => groups.is_holding(),
            Rule::Independent(inputs) => inputs.is_holding(),
        }
    }

    /// Whether the grouper holds inputs that are known to have no success of their own.
    pub fn is_holding_work(&self) -> bool {
        match &self.rule {
            Rule::Whole(groups) => groups.has_waiting_groups(),
            Rule::Independent(inputs) => inputs.is_holding(),
        }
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

        let listed = mem::take(records);
        match &mut self.rule {
            Rule::Whole(groups) => groups.regroup(listed, lookahead, &mut numbering, review),
            Rule::Independent(inputs) => inputs.regroup(listed, lookahead, &mut numbering, review),
        }
        *records = numbering.records;
    }

    /// Stores with `job` which inputs the new groups have. Call this before their digests are stored. The job had
    /// `groups_before` positions before this list.
    pub fn save(&mut self, job: &Job, groups_before: u64) -> Result<(), Fault> {
        let Unsaved { members, revoked } = mem::take(&mut self.unsaved);

        let mut save = || {
            if let Rule::Whole(groups) = &mut self.rule {
                groups.cuts.save(job.path())?;
            }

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
