//! Decides which inputs of a list need a task: those that have not succeeded, unless their output makes a task needless.

use super::groups::Grouper;
use super::output_check::OutputCheck;
use super::partial_files::PartialFiles;
use super::review::Review;
use super::sink::LedgerSink;
use crate::run::line::plan::Plan;
use crate::run::line::refusals::ListCheck;
use std::collections::VecDeque;
use std::mem;
use wq_base::output::Report;
use wq_base::{Fault, Kind};
use wq_files::output_file::Skip;
use wq_job::store::Job;
use wq_ledger::Ledger;
use wq_ledger::matching::{Matcher, Mismatch};
use wq_sender::{Filtered, ListRecord, Lookahead};

/// Recognizes the inputs that a job has had before.
pub struct Memory {
    pub matcher: Matcher,
    /// `None` unless the command takes groups of arguments. The matcher then sees only these groups.
    pub grouper: Option<Grouper>,
}

impl Memory {
    pub fn of_new_job(plan: &Plan) -> Result<Self, Fault> {
        Ok(Self {
            matcher: Matcher::default(),
            grouper: Grouper::of(plan)?,
        })
    }
}

pub struct Selector {
    check: ListCheck,
    partial_files: PartialFiles,
    pub matcher: Matcher,
    pub grouper: Option<Grouper>,
    pub review: Review,
    pub outputs: Option<OutputCheck>,
    /// The records whose outputs cannot be claimed before more of the list is known.
    held: VecDeque<ListRecord>,
}

impl Selector {
    pub fn new(
        check: ListCheck,
        memory: Memory,
        review: Review,
        outputs: Option<OutputCheck>,
    ) -> Self {
        Self {
            check,
            partial_files: PartialFiles::default(),
            matcher: memory.matcher,
            grouper: memory.grouper,
            review,
            outputs,
            held: VecDeque::new(),
        }
    }

    /// Numbers the `records`, removes those that are done, and checks the outputs of the rest. Records that must be held
    /// return in a later call. Returns how many inputs `records` had.
    pub fn select(
        &mut self,
        records: &mut VecDeque<ListRecord>,
        lookahead: Lookahead,
        report: &Report,
    ) -> Result<usize, Fault> {
        self.partial_files.leave_out(records, report);
        self.check.check_inputs(records)?;
        let count = records.len();

        if let Some(grouper) = &mut self.grouper {
            grouper.regroup(records, lookahead, &mut self.matcher, &self.review);
            self.check.check_groups(records)?;
        } else {
            let mut observer = self.review.observer(records);
            self.matcher
                .assign(records, &mut observer)
                .map_err(refusal)?;
        }

        if let Some(outputs) = &mut self.outputs {
            prepend(&mut self.held, records);
            if outputs.check(records, lookahead, report)? == Filtered::Held {
                self.held = mem::take(records);
            }
        }
        Ok(count)
    }

    pub fn is_holding(&self) -> bool {
        self.awaits_outputs() || self.grouper.as_ref().is_some_and(Grouper::is_holding)
    }

    /// Like [`Self::is_holding`], but ignores an incomplete group that may turn out to be done.
    pub fn is_holding_work(&self) -> bool {
        self.awaits_outputs() || self.grouper.as_ref().is_some_and(Grouper::is_holding_work)
    }

    /// Whether no record may be sent until more outputs are known.
    pub fn awaits_outputs(&self) -> bool {
        !self.held.is_empty()
    }

    /// Whether a selected `record` has no success that stands. The other records only have output left to print.
    pub fn is_open(&self, record: &ListRecord, ledger: &Ledger) -> bool {
        !ledger.has_succeeded(record.number) || self.matcher.is_revoked(record.number)
    }

    /// Returns why the output of a selected `record` makes a task needless, if it does.
    pub fn skip(&self, record: &ListRecord) -> Option<Skip> {
        self.outputs.as_ref()?.skip(record.number)
    }

    pub fn must_run(&self, record: &ListRecord, ledger: &Ledger) -> bool {
        self.is_open(record, ledger) && self.skip(record).is_none()
    }

    /// Stores with `job` which input owns which output, and which inputs each group has. The job had `inputs_before` positions
    /// before this list.
    pub fn save(&mut self, job: &Job, inputs_before: u64) -> Result<(), Fault> {
        if let Some(check) = &mut self.outputs {
            check.outputs.save(job)?;
        }
        if let Some(grouper) = &mut self.grouper {
            grouper.save(job, inputs_before)?;
        }
        Ok(())
    }

    /// Forgets what a run would have to store.
    pub fn discard_unsaved(&mut self) {
        self.matcher.take_new();
        self.matcher.take_removed();
        if let Some(grouper) = &mut self.grouper {
            grouper.discard_unsaved();
        }
    }

    /// Records the selected `records` in `sink`, and leaves only those that need a task.
    pub fn admit(&mut self, records: &mut VecDeque<ListRecord>, sink: &LedgerSink) {
        sink.admit(records, &self.matcher.take_removed());
        if let Some(outputs) = &mut self.outputs {
            sink.settle_skipped(&outputs.take_skipped(records));
        }
        self.review.await_successes(records);
    }
}

/// Moves the `earlier` records in front of `records`.
pub fn prepend(earlier: &mut VecDeque<ListRecord>, records: &mut VecDeque<ListRecord>) {
    if !earlier.is_empty() {
        earlier.append(records);
        *records = mem::take(earlier);
    }
}

#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
pub fn refusal(Mismatch(group): Mismatch) -> Fault {
    let text = format!(
        "group {group} of the list differs from the same group of the job's earlier list, and with -n a list may only \
         grow at its end; nothing has run; give the earlier list, or start a new job with another -q NAME"
    );
    Fault::new(Kind::Config, text)
}
