//! Matches a new input list against the job that `--resume COMMAND` continues, and sends the inputs that are left to
//! run.

use super::decision::{self, ListFacts, Step};
use super::gather::Gathered;
use super::{Call, line, messages};
use crate::run::client::BrokerClient;
use crate::run::reporting::joblog;
use crate::run::session::dry_run::print_commands;
use crate::run::session::feed::Content;
use crate::run::session::groups::Grouper;
use crate::run::session::later_list::LaterList;
use crate::run::session::output_check::OutputCheck;
use crate::run::session::review::Review;
use crate::run::session::selector::Memory;
use std::path::PathBuf;
use wq_admin as admin;
use wq_base::output::{Report, Verbosity};
use wq_base::{ExitCode, Fault, interrupt_handle, private_broker};
use wq_job::broker::with_connection;
use wq_job::record::End;
use wq_job::store::{Job, Lock};
use wq_job::{destination, power_cut};
use wq_ledger::Totals;
use wq_observer::observe::Leftovers;
use wq_private_broker as private;

impl Call<'_> {
    /// Continues `gathered.jobs[job_index]` with this invocation's input list. `consulted_indexes` selects the jobs
    /// whose outcomes decide which inputs are already done.
    pub(super) fn continue_job(
        mut self,
        mut gathered: Gathered,
        job_index: usize,
        consulted_indexes: &[usize],
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        let lock = self.lock_unless_dry_run(&mut gathered, job_index, report)?;
        self.line.consults_others = consulted_indexes.len() > 1;
        self.release_needless_line_lock();

        let job = gathered.jobs[job_index].clone();
        let mut ledger = job.read_ledger()?;
        let own_totals = ledger.totals();
        let lost_successes = job.lost_successes(&ledger);
        if !self.request.is_dry_run {
            power_cut::recover(&job, report);
            destination::report_losses(&job, own_totals, report);
        }

        // Match the new list against the outcomes of all consulted jobs.
        let mut list = gathered.take_or_open_list(&self, report)?;
        let consulted_jobs: Vec<&Job> = consulted_indexes
            .iter()
            .map(|&index| &gathered.jobs[index])
            .collect();
        let earlier = self.earlier_work(&job, &consulted_jobs, &mut ledger, &mut list, report)?;

        let mut memory = Memory {
            matcher: job.matcher(&ledger)?,
            grouper: Grouper::of(&self.plan)?,
        };
        match &mut memory.grouper {
            Some(grouper) => grouper.resume(&earlier.credited, &job, &ledger)?,
            None => memory.matcher.inherit(earlier.verdicts.inherited),
        }
        let review = Review::since(
            &job,
            &consulted_jobs,
            &self.line,
            &self.plan.args.worker.command,
        );

        // Only a dry run has no lock.
        let Some(lock) = lock else {
            return print_commands(&self.plan, list, memory, &review, &ledger, report);
        };

        let mut outputs = OutputCheck::of_run(&self.plan.work, &self.plan.args);
        if let Some(check) = &mut outputs {
            check.outputs.restore(&job, &ledger)?;
        }
        let mut feed = list.into_feed(memory, review, outputs);

        // Decide from the start of the list whether anything must be sent.
        let content = feed.read_ahead(&ledger, report)?;
        drop(ledger);
        let step = self.next_step(&job, content, own_totals, report);
        if step == Step::Nothing {
            report.note(&messages::empty_list(
                &job,
                feed.inputs_before(),
                own_totals,
            ));
            return Ok(ExitCode::DONE);
        }

        self.check_line_and_choose_joblog(&job, step, report)?;
        if lost_successes > 0 && content == Content::Work {
            report.warn_always(&messages::damaged_ledger(&job, lost_successes));
        }

        let later = LaterList {
            job,
            lock,
            line: self.line,
            args: self.plan.args,
            feed,
            amendments: earlier.verdicts.entries,
            has_lost_stdout: earlier.has_lost_stdout,
            line_lock: self.line_lock,
        };
        if step == Step::Send {
            later.send(self.request, self.common, report)
        } else {
            later.conclude(self.request, self.common, self.broker, report)
        }
    }

    /// The line lock keeps out other calls with this command line. If only one job counts, that job's lock suffices.
    fn release_needless_line_lock(&mut self) {
        if self.line.consults_others {
            return;
        }
        if let Some(line_lock) = self.line_lock.take() {
            line_lock.release();
        }
    }

    /// Decides what to do with `job`, whose new list has this `content`.
    fn next_step(&self, job: &Job, content: Content, totals: Totals, report: &Report) -> Step {
        let has_ended = job.record.end.is_some();
        // Leftovers take a request to the broker, and matter only if an unfinished job has no input left to run.
        let do_leftovers_matter = content == Content::Done && !has_ended;

        decision::next_step(ListFacts {
            content,
            has_ended,
            is_shared: totals.is_shared || self.plan.args.worker.passes_url(),
            has_leftovers: do_leftovers_matter && self.has_leftovers(job, report),
        })
    }

    /// Locks `gathered.jobs[index]` and reads its record again. Returns `None` in a dry run, which takes no locks.
    /// Fails if the job is running.
    fn lock_unless_dry_run(
        &self,
        gathered: &mut Gathered,
        index: usize,
        report: &Report,
    ) -> Result<Option<Lock>, Fault> {
        if self.request.is_dry_run {
            return Ok(None);
        }

        match gathered.lock_and_reload(index, report)? {
            Some(lock) => Ok(Some(lock)),
            None => Err(messages::already_running(&gathered.jobs[index], self)),
        }
    }

    /// Makes the last checks before `job` is continued. If the user has named the job, reports how this command line
    /// differs from the recorded one. Also warns if the job's earlier successes may be wrong, and chooses the
    /// `--joblog` file.
    fn check_line_and_choose_joblog(
        &mut self,
        job: &Job,
        step: Step,
        report: &Report,
    ) -> Result<(), Fault> {
        if self.name.is_some() {
            line::compare_lines(job, &self.line, step == Step::Send, report)?;
        }
        if step == Step::Send && job.record.end == Some(End::Failed) {
            report.warn_always(&messages::earlier_doubt(job));
        }

        self.line.joblog = match (self.request.output.joblog.as_deref(), step) {
            (None, Step::Conclude) => job.record.joblog.clone(),
            (given, _) => joblog::for_session(given, &job.record, report)?,
        };
        Ok(())
    }

    /// Whether the broker still has tasks or dead letters of `job`. This is asked when every input is already done, and
    /// such a run must stay quick. So the result is `false` if the broker is stopped or unreachable, or if the job uses
    /// another broker or remote hosts.
    fn has_leftovers(&self, job: &Job, report: &Report) -> bool {
        let runs = |directory: PathBuf| private_broker::is_running(&directory).unwrap_or(false);
        let is_stopped = self.broker.is_private && !private::directory(report).is_ok_and(runs);
        if is_stopped || job.store() != self.broker.store || self.plan.work.has_hosts() {
            return false;
        }

        let silent = report.for_thread(Verbosity::Quiet);
        let count = || -> anyhow::Result<Option<Leftovers>> {
            let (_handle, never) = interrupt_handle();
            let client = BrokerClient::open(self.common, self.request.call(), &silent)?;
            let connector = client.connector(admin::RETRY_FOR, &never, None)?;
            let count = |connection: &mut _| Leftovers::count(connection, &job.name);
            Ok(with_connection(
                &connector.without_retries(),
                &silent,
                count,
            )?)
        };
        matches!(count(), Ok(Some(leftovers)) if leftovers.tasks + leftovers.dead > 0)
    }
}
