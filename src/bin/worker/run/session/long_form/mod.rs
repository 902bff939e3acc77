//! `--resume COMMAND`: finds the job of the line, and runs what is left of the list.
//!
//! `gather` collects the facts about the stored jobs, `decision` chooses the action without I/O, and this module
//! carries it out. `messages` has the words for each decision, and `line` completes a line that names its job.

mod decision;
mod gather;
mod line;
mod messages;

use super::feed::{Content, Feed};
use super::later_list::LaterList;
use super::{resume, start};
use crate::run::job::broker::Broker;
use crate::run::job::destination;
use crate::run::job::ledger::matching::Matcher;
use crate::run::job::ledger::{Ledger, Order};
use crate::run::job::line_lock::LineLock;
use crate::run::job::lookup;
use crate::run::job::record::Record;
use crate::run::job::store::{Job, Lock};
use crate::run::line::dry_run::print_commands;
use crate::run::line::plan::Plan;
use crate::run::line::request::Request;
use crate::run::output::joblog;
use decision::{Action, Step};
use gather::Gathered;
use work_queue::base::{ExitCode, working_directory};
use work_queue::cli::Common;
use work_queue::new_task::NewTaskArgs;
use work_queue::output::Report;
use work_queue::queues::QueueName;

/// One call of a line.
struct Call<'a> {
    request: &'a Request,
    name: Option<&'a QueueName>,
    common: &'a Common,
    /// This broker has not been started or asked.
    broker: &'a Broker,
    plan: Plan,
    /// The record that a new job would get from the line.
    line: Record,
    /// `None` in a dry run.
    line_lock: Option<LineLock>,
}

pub fn run(request: &Request, common: &Common, report: &mut Report) -> anyhow::Result<ExitCode> {
    let (name, common) = &line::select(request, common, report)?;
    let name = name.as_ref();
    let broker = &Broker::offline(common, &request.given, report)?;
    let directory = working_directory()?;
    let named = name.map(|name| lookup::named_job(name, &directory, &broker.store));
    let request = &match named.transpose()?.flatten() {
        Some(_) if request.list.is_missing && !request.is_dry_run => {
            return resume::resume(request, common, report);
        }
        Some(job) if !request.has_command() => line::completed(request, &job.record),
        _ => request.clone(),
    };
    if name.is_none() {
        line::check_first_word(request)?;
    }
    let (mut plan, mut line) = start::prepare(request, report)?;
    line.keeps_ledger = true;
    let Some(list) = plan.list.take() else {
        report.note(start::NO_INPUT);
        return Ok(ExitCode::DONE);
    };
    let line_lock = (!request.is_dry_run).then(|| LineLock::take(name, &line));
    let call = Call {
        request,
        name,
        common,
        broker,
        plan,
        line,
        line_lock: line_lock.transpose()?,
    };
    let mut gathered = Gathered::new(&call, report)?;
    match decision::decide(&gathered.facts) {
        Action::Refuse(refusal) => Err(messages::refusal(refusal, &gathered.jobs, &call).into()),
        Action::Start { unfinished } => {
            let unfinished = unfinished.map(|index| &gathered.jobs[index]);
            call.start(&list, unfinished, report)
        }
        Action::Continue(index) => {
            let job = gathered.jobs.swap_remove(index);
            call.continue_job(job, gathered.lock, &list, report)
        }
    }
}

impl Call<'_> {
    /// Starts a new job. The line may be meant to correct the `unfinished` job.
    fn start(
        self,
        list: &NewTaskArgs,
        unfinished: Option<&Job>,
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        let keeps_order = self.request.output.keeps_order;
        let mut feed = Feed::open(list, keeps_order, Matcher::default(), report)?;
        let ledger = Ledger::new(Order::AsFinished);
        if self.request.is_dry_run {
            return print_commands(&self.plan.worker.command, feed.into_work(&ledger, report));
        }
        if feed.read_ahead(&ledger, report)? == Content::Empty {
            report.note("the list is empty");
            return Ok(ExitCode::DONE);
        }
        if let Some(job) = unfinished {
            report.note(&messages::may_correct(job));
        }
        let new = start::NewJob {
            name: self.name,
            plan: self.plan,
            record: self.line,
            feed,
            line_lock: self.line_lock,
        };
        new.run(self.request, self.common, report)
    }

    /// Gives the list to `job`. A dry run has no `lock`.
    fn continue_job(
        mut self,
        job: Job,
        lock: Option<Lock>,
        list: &NewTaskArgs,
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        self.line_lock.into_iter().for_each(LineLock::release);
        let ledger = job.read_ledger()?;
        let totals = ledger.totals();
        if lock.is_some() {
            destination::report_losses(&job, totals, report);
        }
        let keeps_order = self.request.output.keeps_order;
        let mut feed = Feed::open(list, keeps_order, job.matcher(&ledger)?, report)?;
        let Some(lock) = lock else {
            return print_commands(&self.plan.worker.command, feed.into_work(&ledger, report));
        };
        let content = feed.read_ahead(&ledger, report)?;
        drop(ledger);
        let is_shared = totals.is_shared || self.plan.worker.passes_url();
        let step = decision::next_step(content, job.record.end.is_some(), is_shared);
        if step == Step::Nothing {
            report.note(&messages::empty_list(&job, feed.inputs_before(), totals));
            return Ok(ExitCode::DONE);
        }
        if self.name.is_some() {
            line::compare_lines(&job, &self.line, step == Step::Send, report)?;
        }
        let log = self.request.output.joblog.as_deref();
        self.line.joblog = log.map(joblog::checked).transpose()?;
        let later = LaterList {
            job,
            lock,
            line: self.line,
            feed,
        };
        if step == Step::Send {
            later.send(self.request, self.common, report)
        } else {
            later.conclude(self.broker, report)
        }
    }
}
