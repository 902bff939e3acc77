//! The end of a run: gathers the facts for the `ending`, and carries it out.

use super::ending::{self, Deletion, Disposal, Errors, Facts, Plan, Stop};
use super::group_inputs::GroupInputs;
use super::older_jobs;
use super::sink::LedgerSink;
use super::{Origin, kind_of};
use crate::run::line::advice::WORDS_TIP;
use crate::run::line::job_args::takes_input_as_argument;
use crate::run::reporting::summary::{Observed, Summary};
use std::time::Instant;
use wq_admin as admin;
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::{ExitCode, Fault, Kind};
use wq_job::broker::{Broker, with_connection};
use wq_job::progress::figures::{Figures, Progress};
use wq_job::progress::other_workers::Others;
use wq_job::record::transition::Transition;
use wq_job::store::{Job, Lock};
use wq_ledger::Totals;
use wq_observer::observe::Leftovers;
use wq_private_broker::Watch;

/// A run whose workers and sender have stopped.
pub struct Conclusion<'a> {
    pub job: Job,
    pub lock: Lock,
    pub broker: &'a Broker,
    /// The monitor of the private broker, if the run has used that broker.
    pub watch: Option<&'a Watch>,
    /// Gives access to the broker. `None` if the input list had nothing left to run.
    pub config: Option<admin::Config>,
    /// Starts the broker if `config` is `None`, and older jobs turn out to need it.
    pub connect_late: Option<&'a dyn Fn() -> anyhow::Result<Connector>>,
    pub started: Instant,
    pub sink: LedgerSink,
    /// The errors from running the tasks and from sending the input list.
    pub errors: Vec<anyhow::Error>,
}

impl Conclusion<'_> {
    /// Records the run's result, prints the summary, and returns the exit code.
    pub fn finish(mut self, origin: Origin, stop: Stop, report: &mut Report) -> ExitCode {
        // A job that is finished or has halted on success is not resumed, so no output may be held back.
        if stop.verdict.is_some() || stop.has_halted_on_success() {
            self.sink.finish();
        }

        // A success does not count if its output file was written to a disk that this machine does not share.
        self.sink.revoke_misplaced();
        if let Some(count) = self.sink.changed_inputs() {
            // This changes the record only in memory. `carry_out` saves it.
            self.job.record.apply(Transition::ChangesFound(count));
        }

        // Take these totals before `figures` adds the outcomes of other workers.
        let own_totals = self.sink.totals();
        let group_inputs = GroupInputs::of(&self.job, &self.sink);
        let mut figures = self.figures(&stop, report);

        let of_sink = self.sink.close();
        let observed = self.sink.observed();
        if let Ok(figures) = &mut figures {
            figures.revoke(observed.unsynced);
        }
        if observed.has_spoiled_stdout() {
            // This changes the record only in memory. `carry_out` saves it.
            self.job.record.apply(Transition::StdoutAbandoned);
        }
        let facts = self.gather_facts(origin, stop, figures, of_sink);

        let disposal = self.carry_out(ending::plan(&facts), report);
        let ending = ending::decide(&facts, &disposal);

        if matches!(disposal, Disposal::Deleted) {
            self.discard(&facts.stop, report);
            return ending.code;
        }

        if matches!(facts.origin, Origin::Replacement)
            && facts.stop.has_sent_nothing
            && self.job.record.has_succeeded()
        {
            note_empty_list(report);
        }

        if let Some(fault) = ending.write_error {
            self.errors.insert(0, fault.into());
        }
        let has_sound_results = facts
            .stop
            .verdict
            .is_some_and(|verdict| !verdict.is_doubtful)
            && self.errors.is_empty();
        let mut summary = self.summary(ending.figures, own_totals, observed, facts);
        summary.of_inputs = group_inputs.and_then(|inputs| inputs.count(&summary, &self.sink));
        self.print(&summary, ending.code, report);

        let has_files_here = summary.observed.missing.remarks().next().is_none();
        if has_sound_results && has_files_here {
            self.complete_older_jobs(report);
        }
        ending.code
    }

    /// An error is ignored, because it only leaves the older jobs as they were.
    fn complete_older_jobs(&self, report: &Report) {
        let connect = || match (&self.config, self.connect_late) {
            (Some(config), _) => Some(config.connector.without_retries()),
            (None, connect) => connect?().ok(),
        };

        if let Some(files) = self.sink.take_made_files() {
            let _ = older_jobs::complete(&self.job, &files, connect, report);
        }
    }

    /// Deletes the queues of a new job in which nothing has run. Saves the record of any other job, and of one whose
    /// queues cannot be deleted.
    fn carry_out(&mut self, plan: Plan, report: &Report) -> Disposal {
        if let Some(deletion) = plan.deletion
            && self.delete_queues(deletion, report).unwrap_or(false)
        {
            return Disposal::Deleted;
        }

        match self.job.advance(Transition::Concluded(plan.outcome)) {
            Ok(()) => Disposal::Saved,
            Err(fault) => Disposal::NotSaved(fault),
        }
    }

    fn gather_facts(
        &mut self,
        origin: Origin,
        stop: Stop,
        figures: Result<Figures, Fault>,
        of_sink: Option<Fault>,
    ) -> Facts {
        let first = self.errors.first().map(kind_of);
        if let Some(watch) = self.watch {
            watch.explain(&mut self.errors);
        }

        Facts {
            origin,
            stop,
            errors: Errors {
                first,
                code: self.errors.first().map(exit_code_of),
                of_sink,
            },
            has_used_broker: self.config.is_some(),
            figures,
            successes: self.sink.totals().inputs.done,
            suspects: self.sink.failures().suspects(),
        }
    }

    /// Returns the job's state and counts at the end of this run, counting its queues if necessary. If the job is
    /// finished, this may also store the outcomes of other workers in the ledger.
    fn figures(&self, stop: &Stop, report: &Report) -> Result<Figures, Fault> {
        // Without `config`, the run has not used the broker, because every input had already succeeded.
        let Some(config) = &self.config else {
            return Ok(self.figures_with(Leftovers::default(), Progress::Exhausted));
        };

        // Reuse the verdict's counts only if they include all dead letters of this run. If some are missing, a user may
        // have replayed them and another worker may have run them, so count the queues again.
        let dead_in_ledger = self.sink.totals().inputs.dead;
        let verdict_counts = stop.verdict.and_then(|verdict| verdict.leftovers);
        if let Some(leftovers) = verdict_counts.filter(|leftovers| leftovers.dead >= dead_in_ledger)
        {
            return Ok(self.figures_with(leftovers, Progress::Exhausted));
        }

        let has_stopped_early = stop.verdict.is_none();
        let count = |connection: &mut _| Leftovers::count(connection, &self.job.name);
        let leftovers = match with_connection(&config.connector, report, count) {
            Ok(Some(leftovers)) => leftovers,
            Ok(None) => return Err(Fault::new(Kind::Queue, "its queue is gone")),
            Err(_) if has_stopped_early => {
                // The queues cannot be counted, so use the ledger's count of dead letters.
                let estimate = Leftovers {
                    dead: dead_in_ledger,
                    ..Leftovers::default()
                };
                return Ok(self.figures_with(estimate, Progress::Stopped));
            }
            Err(fault) => return Err(fault),
        };

        let is_finished = !has_stopped_early && leftovers.tasks == 0;
        if is_finished {
            self.store_other_outcomes(config, report)?;
            Ok(self.figures_with(leftovers, Progress::Exhausted))
        } else {
            self.figures_with_tasks_left(leftovers, config, report)
        }
    }

    fn figures_with(&self, leftovers: Leftovers, progress: Progress) -> Figures {
        Figures::new(&self.job.record, self.sink.totals(), leftovers, progress)
    }

    /// Records the outcomes of workers that this `worker run` did not start. Call this only when the broker has no task
    /// left: those workers' output is not available here, and a remaining task could still produce it in this run.
    fn store_other_outcomes(&self, config: &admin::Config, report: &Report) -> Result<(), Fault> {
        let others = Others::read_to_store(&self.job, takes_input_as_argument, config, report)?;
        let successes = self.sink.record_other_outcomes(&others);
        others.warn_about_output(successes, report);
        Ok(())
    }

    /// Returns figures that include the outcomes of other workers, without storing those outcomes.
    fn figures_with_tasks_left(
        &self,
        leftovers: Leftovers,
        config: &admin::Config,
        report: &Report,
    ) -> Result<Figures, Fault> {
        let record = &self.job.record;
        let mut totals = self.sink.totals();

        if Figures::lacks_outcomes(record, totals, leftovers) {
            let mut ledger = self.job.read_ledger()?;
            let others = Others::read(&self.job, config, report).unwrap_or_default();
            others.add_to_ledger(&mut ledger, &mut |_| {});
            totals = Totals {
                held: totals.held,
                ..ledger.totals()
            };
        }

        Ok(Figures::new(record, totals, leftovers, Progress::Stopped))
    }

    /// Deletes the job's queues, and returns whether they are gone.
    fn delete_queues(&self, deletion: Deletion, report: &Report) -> Result<bool, Fault> {
        let Some(config) = &self.config else {
            return Ok(false);
        };

        match deletion {
            Deletion::Empty => admin::delete_if_empty(config, report),
            Deletion::Mistyped => admin::delete(config, report).map(|()| true),
        }
    }

    /// Removes a job in which nothing has run and whose queue is already deleted, and says why nothing has run.
    fn discard(self, stop: &Stop, report: &Report) {
        self.job.remove(self.lock);

        match self.errors.first() {
            Some(error) => report.error(error),
            None if stop.verdict.is_none() => {
                report.error(&anyhow::anyhow!(
                    "the run was stopped before it had read any input"
                ));
            }
            None => note_empty_list(report),
        }
    }

    /// Builds the summary. `own` has the totals without the outcomes of other workers.
    fn summary(
        &self,
        figures: Result<Figures, Fault>,
        own: Totals,
        observed: Observed,
        facts: Facts,
    ) -> Summary<'_> {
        let done = figures.as_ref().map_or(0, |figures| figures.done);

        Summary {
            job: &self.job,
            broker: self.broker,
            figures,
            totals: self.sink.totals(),
            earlier: self.sink.earlier(),
            is_continued: !matches!(facts.origin, Origin::New | Origin::Replacement),
            failures: self.sink.failures(),
            observed,
            by_others: done.saturating_sub(own.inputs.done + own.added.done),
            halt_reason: facts.stop.halted.map(|halted| halted.reason),
            has_errors: !self.errors.is_empty(),
            of_inputs: None,
            elapsed: self.started.elapsed(),
        }
    }

    /// Prints the errors, and then the summary.
    fn print(&self, summary: &Summary, code: ExitCode, report: &mut Report) {
        for error in &self.errors {
            report.error(error);
        }

        let is_stdout_closed = self.errors.first().map(kind_of) == Some(Kind::StdoutClosed);
        if is_stdout_closed && !report.is_json() {
            summary.print_for_closed_pipe(report);
        } else {
            summary.print(code, self.config.as_ref(), report);
        }
    }
}

fn note_empty_list(report: &Report) {
    report.note(&format!("the list is empty; {WORDS_TIP}"));
}

fn exit_code_of(error: &anyhow::Error) -> ExitCode {
    let fault = error.downcast_ref();
    fault.map_or(ExitCode::FAILURE, Fault::exit_code)
}
