//! The end of a run: determines the job's state, records it, and chooses the exit code.

use super::halting::Halted;
use super::sink::LedgerSink;
use crate::admin::{self, Action, Consent};
use crate::observe::Leftovers;
use crate::run::job::broker::{Broker, with_connection};
use crate::run::job::ledger::Totals;
use crate::run::job::progress::figures::{Figures, Progress, State};
use crate::run::job::progress::other_workers::Others;
use crate::run::job::record::End;
use crate::run::job::record::transition::{Outcome, Transition};
use crate::run::job::record::word::Word;
use crate::run::job::store::{Job, Lock};
use crate::run::line::advice::WORDS_TIP;
use crate::run::output::summary::Summary;
use std::time::Instant;
use work_queue::base::{ExitCode, Fault, Kind};
use work_queue::output::{Report, Verbosity};

/// The evidence that a job is finished.
#[derive(Clone, Copy, Default)]
pub struct Verdict {
    /// The counts of the job's queue, if `worker run` fetched them to confirm that no task is left. `None` if it relied
    /// on the workers to detect the end of the job.
    pub leftovers: Option<Leftovers>,
    /// Whether a persistent command may have given wrong replies, so that the job's successes cannot be trusted.
    pub is_doubtful: bool,
}

/// The results of one run of a job, from which the summary and the exit code follow.
pub struct Conclusion<'a> {
    pub job: Job,
    pub lock: Lock,
    pub broker: &'a Broker,
    pub started: Instant,
    pub sink: LedgerSink,
    /// The evidence that the job is finished, or `None` if the workers stopped before the end of the job.
    pub verdict: Option<Verdict>,
    pub halted: Option<Halted>,
    pub signal_reason: Option<&'static str>,
    /// Whether this run created the job and sent no task.
    pub is_empty: bool,
    /// Whether this run created the job, and no worker could start with its command line.
    pub is_mistyped: bool,
    /// The job's previous options, which are restored because no worker could start with the options given to
    /// `--resume`.
    pub earlier_options: Option<Vec<Word>>,
    /// The errors from running the tasks and from sending the input list. The first error decides the exit code.
    pub errors: Vec<anyhow::Error>,
}

impl<'a> Conclusion<'a> {
    /// Builds the result of a run that found every input of its list already done, and so did not contact the broker.
    pub fn without_work(
        job: Job,
        lock: Lock,
        broker: &'a Broker,
        sink: LedgerSink,
        started: Instant,
    ) -> Self {
        Self {
            job,
            lock,
            broker,
            started,
            sink,
            verdict: Some(Verdict::default()),
            halted: None,
            signal_reason: None,
            is_empty: false,
            is_mistyped: false,
            earlier_options: None,
            errors: Vec::new(),
        }
    }

    /// Records the run's result, prints the summary, and returns the exit code. `config` gives access to the broker,
    /// and is `None` if the input list had nothing left to run.
    pub fn finish(
        mut self,
        config: Option<&admin::Config>,
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        // Print all task output that is still held back if the job is finished. Do the same if `--halt` has stopped the
        // job with a success, because nobody will resume that job to get the output.
        let halted = self.halted.take();
        if self.verdict.is_some() || halted.as_ref().is_some_and(|it| it.code == ExitCode::DONE) {
            self.sink.finish();
        }
        if config.is_some_and(|config| self.delete_if_empty(config, report)) {
            return self.discard(report);
        }
        let own = self.sink.totals();
        let mut figures = self.figures(config, report);
        let by_others = |it: &Figures| it.done.saturating_sub(own.inputs.done + own.added.done);
        let by_others = figures.as_ref().map_or(0, by_others);
        let is_untouched = |it: &Figures| it.done + it.dead + it.discarded == 0;
        let is_useless = self.is_mistyped
            && figures.as_ref().is_ok_and(is_untouched)
            && self.sink.failures().suspects() == 0;
        if let Some(config) = config.filter(|_| is_useless) {
            let mut silent = report.for_thread(Verbosity::Quiet);
            if admin::run(Action::Delete(Consent::Given), config, &mut silent).is_ok() {
                return self.discard(report);
            }
        }
        // Sync the inputs' outcomes first, because the job's record must not claim results that are not on disk.
        let failure = self.sink.close();
        let mut end = None;
        if let (Ok(figures), Some(verdict), None) = (&mut figures, self.verdict, &failure) {
            if figures.state == State::Done && verdict.is_doubtful {
                figures.state = State::Failed;
                end = Some(End::Failed);
            } else if figures.state == State::Done {
                end = Some(End::Succeeded);
            }
        }
        let counted = self.verdict.filter(|_| config.is_some());
        let outcome = Outcome {
            end,
            successes: failure.is_none().then(|| self.sink.totals().inputs.done),
            stale_tasks: counted.map(|it| it.leftovers.unwrap_or_default().tasks),
            earlier_options: self.earlier_options.take(),
            stop_reason: self.stop_reason(failure.as_ref(), halted.as_ref()),
        };
        let saved = self.job.advance(Transition::Concluded(outcome));
        let failure = failure.or(saved.err());
        if let Some(fault) = failure {
            self.errors.insert(0, fault.into());
        }
        if let Some(watch) = &self.broker.watch {
            watch.explain(&mut self.errors);
        }
        let code = match &halted {
            Some(halted) if self.errors.is_empty() => halted.code,
            _ => self.exit_code(figures.as_ref()),
        };
        for error in &self.errors {
            report.error(error);
        }
        let summary = Summary {
            job: &self.job,
            broker: self.broker,
            figures,
            totals: self.sink.totals(),
            earlier: self.sink.earlier(),
            failures: self.sink.failures(),
            observed: self.sink.observed(),
            by_others,
            halt_reason: halted.map(|it| it.reason),
            elapsed: self.started.elapsed(),
        };
        let kind = self
            .errors
            .first()
            .and_then(|it| Some(it.downcast_ref::<Fault>()?.kind));
        if kind == Some(Kind::StdoutClosed) && !report.is_json() {
            summary.print_for_closed_pipe(report);
        } else {
            summary.print(code, config, report);
        }
        Ok(code)
    }

    /// Deletes the queues of a job that has got no task, and returns whether they are gone.
    fn delete_if_empty(&self, config: &admin::Config, report: &Report) -> bool {
        let mut silent = report.for_thread(Verbosity::Quiet);
        self.is_empty && admin::delete_if_empty(config, &mut silent).unwrap_or(false)
    }

    /// Returns the reason to record if the run stopped early. The text of an error is not recorded, because it may
    /// contain an input or an address.
    fn stop_reason(&self, failure: Option<&Fault>, halted: Option<&Halted>) -> Option<String> {
        let kind = |error: &anyhow::Error| {
            error
                .downcast_ref()
                .map_or(Kind::Other, |it: &Fault| it.kind)
        };
        let kind = failure.map(|it| it.kind).or(self.errors.first().map(kind));
        let error = kind.map(|kind| match kind {
            Kind::StdoutClosed => "its stdout was closed",
            Kind::InputOutput => "a file could not be read or written",
            Kind::Lost | Kind::Unreachable | Kind::Unavailable => "its broker was lost",
            _ => "of an error",
        });
        let halt = halted.map(|it| format!("{} (--halt)", it.reason));
        let signal = self.signal_reason.filter(|_| self.verdict.is_none());
        let other = self
            .verdict
            .is_none()
            .then(|| "it was told to stop early".to_owned());
        signal.or(error).map(str::to_owned).or(halt).or(other)
    }

    /// Removes a job in which nothing has run and whose queue is already deleted, and returns the run's result.
    fn discard(self, report: &Report) -> anyhow::Result<ExitCode> {
        self.job.remove(self.lock);
        match self.errors.into_iter().next() {
            Some(error) => Err(error),
            None if self.verdict.is_none() => {
                let text = "the run was stopped before it had read any input";
                Err(Fault::new(Kind::NotAccepted, text).into())
            }
            None => {
                report.note(&format!("the list is empty; {WORDS_TIP}"));
                Ok(ExitCode::DONE)
            }
        }
    }

    fn figures(&self, config: Option<&admin::Config>, report: &Report) -> Result<Figures, Fault> {
        let record = &self.job.record;
        // Reuse the queue counts in `self.verdict` only if they include all dead letters of this run. If some are
        // missing, a user may have replayed them and another worker may have run them, so count the queues again.
        let has_all_letters = |it: &Leftovers| it.dead >= self.sink.totals().inputs.dead;
        let confirmed = self
            .verdict
            .and_then(|it| it.leftovers.filter(has_all_letters));
        let Some(config) = config.filter(|_| confirmed.is_none()) else {
            let (totals, leftovers) = (self.sink.totals(), confirmed.unwrap_or_default());
            return Ok(Figures::new(record, totals, leftovers, Progress::Exhausted));
        };
        let count = |connection: &mut _| Leftovers::count(connection, &self.job.name);
        let leftovers = match with_connection(&config.connector, report, count) {
            Err(_) if self.verdict.is_none() => {
                let totals = self.sink.totals();
                let dead = totals.inputs.dead;
                let leftovers = Leftovers {
                    dead,
                    ..Leftovers::default()
                };
                return Ok(Figures::new(record, totals, leftovers, Progress::Stopped));
            }
            counted => counted?.ok_or_else(|| Fault::new(Kind::Queue, "its queue is gone"))?,
        };
        let is_exhausted = self.verdict.is_some() && leftovers.tasks == 0;
        if is_exhausted {
            self.store_other_outcomes(config, report)?;
            return Ok(Figures::new(
                record,
                self.sink.totals(),
                leftovers,
                Progress::Exhausted,
            ));
        }
        let mut totals = self.sink.totals();
        if Figures::lacks_outcomes(record, totals, leftovers) {
            let mut ledger = self.job.read_ledger()?;
            let others = Others::read(record, config, report).unwrap_or_default();
            others.enter(&mut ledger, &mut |_| {});
            totals = Totals {
                held: totals.held,
                ..ledger.totals()
            };
        }
        Ok(Figures::new(record, totals, leftovers, Progress::Stopped))
    }

    /// Records the outcomes of workers that this `worker run` did not start. Call this only when the broker has no task
    /// left: those workers' output is not available here, and a remaining task could still produce it in this run.
    fn store_other_outcomes(&self, config: &admin::Config, report: &Report) -> Result<(), Fault> {
        let others = Others::read(&self.job.record, config, report)?;
        let before = self.sink.totals().inputs.done;
        self.sink.enter(&others);
        others.warn_about_output(self.sink.totals().inputs.done - before, report);
        Ok(())
    }

    fn exit_code(&self, figures: Result<&Figures, &Fault>) -> ExitCode {
        match (self.errors.first(), self.verdict, figures) {
            (Some(error), ..) => error
                .downcast_ref()
                .map_or(ExitCode::FAILURE, Fault::exit_code),
            (None, None, _) => ExitCode::NOT_ACCEPTED,
            (None, Some(_), Err(fault)) => fault.exit_code(),
            (None, Some(_), Ok(figures)) => figures.state.exit_code(),
        }
    }
}
