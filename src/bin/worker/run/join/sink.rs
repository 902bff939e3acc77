//! Handles the task outcomes of a worker that has joined a job with `--job`. It prints each output, and records
//! each success for the job's run.

use super::watch;
use crate::run::line::options::RunOptions;
use crate::run::reporting::stdout;
use crate::run::reporting::tally::Tally;
use crossbeam_channel::{Receiver, Sender, unbounded};
use std::cell::RefCell;
use std::ops::Range;
use wq_base::disk::note_if_slow;
use wq_base::output::{Report, Verbosity, stdout_fault};
use wq_base::{Fault, InterruptHandle, Kind, WhenInterrupted, interrupt_handle};
use wq_files::transfer::InputCheck;
use wq_job::input_check::input_check;
use wq_job::progress::added_workers::{AddedWorkers, Membership, Success};
use wq_job::progress::arrivals::{Arrival, Arrivals};
use wq_job::store::Job;
use wq_slots::sink::{
    HaltAction, JobSettings, Notice, OutcomeSink, Output, Progress, Receipt, TaskOutcome, Waker,
    WantedFiles,
};

pub struct PrintingSink<'a> {
    job: Job,
    settings: JobSettings,
    may_halt: bool,
    /// How to resume the job with its input list, for use in a warning.
    resume_advice: String,
    finished: Vec<Range<u64>>,
    report: Report,
    notices: (Sender<Notice>, Receiver<Notice>),
    /// Dropping this pair stops the thread that watches the job's record.
    lifetime: (InterruptHandle, WhenInterrupted),
    results: &'a RefCell<Results>,
}

/// What has come of all rounds of this worker.
pub struct Results {
    membership: Membership,
    arrivals: Arrivals,
    tally: Tally,
    /// Whether outputs can still be printed, and their successes recorded.
    can_record: bool,
    /// The error of the first failed write, whether to stdout, an output's disk or the job's state directory.
    fault: Option<Fault>,
}

impl Results {
    /// Enrolls this process as an added worker of `job`.
    pub fn new(job: &Job) -> Result<Self, Fault> {
        let is_remote = job.lock_file().other_machine().is_some();
        let membership = AddedWorkers::of(job).enroll(is_remote, job.result_files());

        Ok(Self {
            membership: membership.map_err(|error| job.cannot_write(&error))?,
            arrivals: Arrivals::new(job),
            tally: Tally::default(),
            can_record: true,
            fault: None,
        })
    }

    /// Prints this worker's totals, and returns whether any input has failed on it. Fails if a write has failed.
    pub fn finish(mut self, job: &Job, report: &Report) -> Result<bool, Fault> {
        if let Err(error) = note_if_slow(report, || self.membership.finish()) {
            self.fault.get_or_insert(job.cannot_write(&error));
        }

        if !report.is_quiet() && !report.is_json() {
            report.line_on_stderr(&self.totals());
            let hosts = self.tally.hosts.remarks().into_iter();
            for line in hosts.chain(self.arrivals.missing.remarks()) {
                report.line_on_stderr(&line);
            }
        }
        self.fault.map_or(Ok(self.tally.failed > 0), Err)
    }

    fn totals(&self) -> String {
        let tally = &self.tally;
        let mut parts = vec![format!("{} done", tally.done)];
        for (count, label) in [(tally.up_to_date, "up to date"), (tally.failed, "failed")] {
            if count > 0 {
                parts.push(format!("{count} {label}"));
            }
        }
        parts.extend(tally.transfer_remark());
        format!("this worker: {}", parts.join(", "))
    }
}

impl<'a> PrintingSink<'a> {
    /// Creates the sink for one round of an added worker of `job`. `resume_advice` is printed if the job's
    /// run stops before its list is sent, and `results` collects the outcomes of all rounds.
    pub fn new(
        job: &Job,
        options: &RunOptions,
        resume_advice: String,
        results: &'a RefCell<Results>,
        report: &Report,
    ) -> Result<Self, Fault> {
        let has_terminal = report.is_terminal() && !report.is_json();
        let wanted_files = match job.record.output() {
            None => WantedFiles::None,
            Some(_) if results.borrow().membership.is_remote() => WantedFiles::All,
            Some(_) if job.record.work().transfers() => WantedFiles::None,
            Some(_) => WantedFiles::OfHosts,
        };

        Ok(Self {
            job: job.clone(),
            settings: JobSettings {
                is_joined: true,
                wanted_files,
                halts_on_success: false,
                halts_on_failure: false,
                ..options.settings(job.record.batches(), has_terminal)
            },
            may_halt: options.may_halt(),
            resume_advice,
            finished: job.read_ledger()?.finished(),
            report: report.for_thread(Verbosity::Verbose),
            notices: unbounded(),
            lifetime: interrupt_handle(),
            results,
        })
    }

    /// Prints a task's `output`, and returns whether stdout could be written. After a write error, the tasks stay in
    /// the queue for other workers.
    fn print(&self, output: &Output) -> bool {
        let results = &mut *self.results.borrow_mut();
        if results.can_record && !output.stdout.is_empty() {
            let is_meter = output.stdout.ends_with_return();
            let printed = stdout::print(&self.report, is_meter, |to| output.stdout.copy_to(to));
            if let Err(error) = printed {
                results.can_record = false;
                results.fault.get_or_insert(stdout_fault(&error));
                let _ = self.notices.0.send(Notice::Closed);
            }
        }

        stdout::print_stderr(&self.report, &output.stderr);
        results.can_record
    }

    /// Looks for the output file of `outcome`, if a remote host has made it and the job's run is on this machine.
    fn check_file(&self, outcome: &TaskOutcome) -> Option<Arrival> {
        let results = &mut *self.results.borrow_mut();
        if results.membership.is_remote() {
            return None;
        }

        let file = outcome.file.as_deref()?;
        Some(
            results
                .arrivals
                .check(outcome.position?, file, &self.report),
        )
    }

    /// Records `outcome` for the job's run if it is a success, and returns whether its task may be acknowledged. The
    /// run finds failed inputs among the dead letters.
    fn store(&self, outcome: &TaskOutcome, output: &Output, arrival: Option<Arrival>) -> bool {
        let position = match outcome.position {
            Some(position) if outcome.ending.is_success() => position,
            _ => return true,
        };

        let success = Success {
            position,
            has_stdout: !output.stdout.is_empty(),
            file: match arrival {
                Some(Arrival::Here) => None,
                _ => outcome.file.clone(),
            },
        };

        let results = &mut *self.results.borrow_mut();
        let Err(error) = results.membership.record(&success) else {
            return true;
        };

        results.can_record = false;
        results.fault.get_or_insert(self.job.cannot_write(&error));
        let _ = self.notices.0.send(Notice::Closed);
        false
    }
}

impl OutcomeSink for PrintingSink<'_> {
    fn settings(&self) -> &JobSettings {
        &self.settings
    }

    fn finished(&self) -> Vec<Range<u64>> {
        self.finished.clone()
    }

    fn subscribe(&self, wake: Waker) -> Receiver<Notice> {
        let (sender, notices) = self.notices.clone();
        let notify = move |notice| {
            let _ = sender.send(notice);
            wake();
        };

        let until = self.lifetime.1.clone();
        let line = self.resume_advice.clone();
        let watching = watch::start(&self.job, self.may_halt, line, until, &self.report, notify);
        if let Err(fault) = watching {
            self.report.warn_always(&fault.to_string());
        }
        notices
    }

    fn record(&self, outcome: &TaskOutcome, output: &Output) -> Receipt {
        let arrival = self.check_file(outcome);
        if arrival == Some(Arrival::Misplaced) {
            // The host writes the success to the history anyway, so the run must learn that it depends on the file.
            self.store(outcome, output, arrival);
            return Receipt::Rejected;
        }

        if !self.print(output) || !self.store(outcome, output, arrival) {
            return Receipt::Pending;
        }
        self.results.borrow_mut().tally.count(outcome);
        Receipt::Recorded
    }

    fn input_check(&self) -> Option<InputCheck> {
        Some(input_check(&self.job))
    }

    fn report(&self, progress: &Progress, output: &Output) {
        match progress {
            Progress::Lines(_) | Progress::Retry(..) => drop(self.print(output)),
            Progress::Hosts(fates) => self.results.borrow_mut().tally.hosts.extend(fates),
            Progress::Transferred(bytes) => self.results.borrow_mut().tally.transferred.add(*bytes),
            Progress::FullDisk(text) | Progress::ExtraFiles(text) => {
                let fault = Fault::new(Kind::InputOutput, text);
                self.results.borrow_mut().fault.get_or_insert(fault);
                let _ = self.notices.0.send(Notice::Halt(HaltAction::Drain));
            }
            // `Suspect` reports that a persistent command may have given wrong replies. It needs no handling here,
            // because the worker also returns that fact when it ends, and the exit code follows from that.
            Progress::Added | Progress::Started(..) | Progress::Suspect(_) => {}
        }
    }
}
