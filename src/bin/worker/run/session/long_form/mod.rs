//! `--resume COMMAND`: finds the job that has this command line, and runs the inputs that have not succeeded.
//!
//! `gather` collects the facts about the stored jobs, and `decision` chooses the action without I/O. This module starts
//! a new job, and `continuation` continues an existing job, with the `earlier_work` that still holds. `messages` has
//! the text for each decision, and `line` completes a command line that names its job. `first_word` detects a job name
//! that was read as the command.

mod continuation;
mod decision;
mod earlier_work;
mod first_word;
mod gather;
mod line;
mod messages;

use super::dry_run::print_commands;
use super::feed::Content;
use super::output_check::OutputCheck;
use super::review::Review;
use super::selector::Memory;
use super::{resume, start};
use crate::run::client::BrokerClient;
use crate::run::line::plan::Plan;
use crate::run::line::refusals::missing_list;
use crate::run::line::request::RunRequest;
use decision::Action;
use gather::Gathered;
use work_queue::cli::Common;
use wq_base::output::Report;
use wq_base::{ExitCode, Fault, Kind, working_directory};
use wq_job::broker::Broker;
use wq_job::lookup;
use wq_job::record::Record;
use wq_job::store::Job;
use wq_job::store::lock::LineLock;
use wq_ledger::{Ledger, Order};
use wq_queue::queues::QueueName;
use wq_sender::ListConfig;

/// One invocation of `worker run --resume COMMAND`.
struct Call<'a> {
    request: &'a RunRequest,
    name: Option<&'a QueueName>,
    common: &'a Common,
    /// The chosen broker, which has been neither started nor contacted.
    broker: &'a Broker,
    plan: Plan,
    list: ListConfig,
    /// The record that a new job would get from this invocation's command line.
    line: Record,
    /// The lock that keeps other processes with the same command line from starting a job too. `None` in a dry run.
    line_lock: Option<LineLock>,
}

/// Runs `worker run --resume COMMAND`. Completes the command line from the job that it names, if any. Then continues a
/// job that has this command line, starts a new job, or refuses the line. `plan` is that of the line as it was typed.
pub fn run(
    request: &RunRequest,
    plan: Option<Plan>,
    common: &Common,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    let (name, common) = &line::select(request, common, report)?;
    let name = name.as_ref();
    let broker = &BrokerClient::offline(common, request.call(), report)?.broker;

    let directory = working_directory()?;
    let named_job = match name {
        Some(name) => lookup::named_job(name, &directory, &broker.store)?,
        None => None,
    };

    // Without a new list, the job is resumed as it is recorded.
    let lacks_list = |job: &Job| {
        let has_had_inputs = job.record.sent != Some(0);
        request.list.is_missing || (has_had_inputs && missing_list::has_no_list(request))
    };
    if named_job.as_ref().is_some_and(lacks_list) && !request.is_dry_run {
        return resume::resume(request, common, report);
    }

    let completed = named_job.and_then(|job| completed_from(&job.record, request));
    let (request, plan) = match &completed {
        Some(completed) => (completed, None),
        None => (request, plan),
    };
    if name.is_none() {
        first_word::reject_job_name(request)?;
    }

    // Check the command line, and build the record that a new job would get from it.
    let mut plan = match plan {
        Some(plan) => plan,
        None => Plan::new(request).map_err(|text| Fault::new(Kind::Config, text))?,
    };
    let prepared = start::prepare(request, &plan, report);
    let mut line = prepared.map_err(|fault| first_word::with_advice(fault, request))?;
    line.keeps_ledger = true;
    let Some(list) = plan.list.take() else {
        report.note(start::NO_INPUT);
        return Ok(ExitCode::DONE);
    };

    let line_lock = if request.is_dry_run {
        None
    } else {
        Some(LineLock::take(name, &line)?)
    };
    let call = Call {
        request,
        name,
        common,
        broker,
        plan,
        list,
        line,
        line_lock,
    };

    carry_out(call, report)
}

/// Returns `request` with what it leaves out taken from `record`, the record of the job that it names. Returns `None`
/// if it leaves out nothing.
fn completed_from(record: &Record, request: &RunRequest) -> Option<RunRequest> {
    if request.has_command() {
        line::with_output_of(request, record)
    } else {
        Some(line::with_recorded_command(request, record))
    }
}

/// Compares `call` with the stored jobs, and then refuses it, starts a new job or continues a job.
fn carry_out(call: Call<'_>, report: &mut Report) -> anyhow::Result<ExitCode> {
    let gathered = Gathered::new(&call, report)?;
    match decision::decide(&gathered.facts) {
        Action::Refuse(refusal) => Err(messages::refusal(refusal, &gathered.jobs, &call).into()),
        Action::Start { obsolete } => call.start(gathered, obsolete, report),
        Action::Continue { job, consulted } => call.continue_job(gathered, job, &consulted, report),
    }
}

impl Call<'_> {
    /// Starts a new job. `obsolete` is the index of a job of this line that cannot be continued.
    fn start(
        self,
        mut gathered: Gathered,
        obsolete: Option<usize>,
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        gathered.unlock();
        let review = Review::new(&self.line, &self.plan.args.worker.command);
        let memory = Memory::of_new_job(&self.plan)?;
        let list = gathered.take_or_open_list(&self, report)?;
        let ledger = Ledger::new(Order::AsFinished);
        if self.request.is_dry_run {
            return print_commands(&self.plan, list, memory, &review, &ledger, report);
        }

        let outputs = OutputCheck::of_run(&self.plan.work, &self.plan.args);
        let mut feed = list.into_feed(memory, review, outputs);
        if feed.read_ahead(&ledger, report)? == Content::Empty {
            report.note("the list is empty");
            return Ok(ExitCode::DONE);
        }

        report.note(&messages::new_job(self.name));
        if let Some(index) = obsolete {
            report.warn_always(&messages::earlier_release(&gathered.jobs[index]));
        }
        if let Some(path) = gathered.damaged.first() {
            report.warn_always(&messages::damaged_record(path));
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
}
