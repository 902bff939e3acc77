//! The sink of a worker that has joined a job. It prints each output, and keeps nothing.

use crate::run::job::store::Job;
use crate::run::line::options::RunOptions;
use crate::run::output::stdout;
use crate::sink::{
    Ending, Halt, HostFates, JobSettings, Notice, OutcomeSink, Output, Progress, Receipt,
    TaskOutcome, Waker,
};
use crossbeam_channel::{Receiver, Sender, unbounded};
use std::cell::RefCell;
use std::ops::Range;
use std::thread;
use std::time::Duration;
use work_queue::base::{Fault, spawn};
use work_queue::output::{Report, Verbosity, stdout_fault};

/// How often the job's record is read again.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub struct PrintingSink {
    job: Job,
    settings: JobSettings,
    may_halt: bool,
    finished: Vec<Range<u64>>,
    report: Report,
    notices: (Sender<Notice>, Receiver<Notice>),
    tally: RefCell<Tally>,
}

#[derive(Default)]
struct Tally {
    done: u64,
    up_to_date: u64,
    failed: u64,
    hosts: HostFates,
    /// Why stdout cannot be written.
    fault: Option<Fault>,
}

impl PrintingSink {
    pub fn new(job: &Job, options: &RunOptions, report: &Report) -> Result<Self, Fault> {
        let has_terminal = report.is_terminal() && !report.is_json();
        Ok(Self {
            job: job.clone(),
            settings: JobSettings {
                is_joined: true,
                halts_on_success: false,
                halts_on_failure: false,
                ..options.settings(job.record.batches(), has_terminal)
            },
            may_halt: options.may_halt(),
            finished: job.read_ledger()?.finished(),
            report: report.for_thread(Verbosity::Verbose),
            notices: unbounded(),
            tally: RefCell::default(),
        })
    }

    /// Prints the totals, and returns whether an input has failed here. Fails if output is lost.
    pub fn finish(self, report: &Report) -> Result<bool, Fault> {
        let tally = self.tally.into_inner();
        if !report.is_quiet() && !report.is_json() {
            let mut parts = vec![format!("{} done", tally.done)];
            let others = [(tally.up_to_date, "up to date"), (tally.failed, "failed")];
            let others = others.into_iter().filter(|(count, _)| *count > 0);
            parts.extend(others.map(|(count, label)| format!("{count} {label}")));
            let totals = format!("this part of job {}: {}", self.job.name, parts.join(", "));
            for line in [vec![totals], tally.hosts.remarks()].concat() {
                report.line_on_stderr(&line);
            }
        }
        tally.fault.map_or(Ok(tally.failed > 0), Err)
    }

    /// Returns whether the output is written. After an error, the tasks stay for other workers.
    fn print(&self, output: &Output) -> bool {
        let fault = &mut self.tally.borrow_mut().fault;
        if fault.is_none() && !output.stdout.is_empty() {
            let is_meter = output.stdout.ends_with_return();
            let printed = stdout::print(&self.report, is_meter, |to| output.stdout.copy_to(to));
            if let Err(error) = printed {
                *fault = Some(stdout_fault(&error));
                let _ = self.notices.0.send(Notice::Closed);
            }
        }
        stdout::print_stderr(&self.report, &output.stderr);
        fault.is_none()
    }
}

impl OutcomeSink for PrintingSink {
    fn settings(&self) -> &JobSettings {
        &self.settings
    }

    fn finished(&self) -> Vec<Range<u64>> {
        self.finished.clone()
    }

    fn subscribe(&self, wake: Waker) -> Receiver<Notice> {
        let (job, may_halt) = (self.job.clone(), self.may_halt);
        let (sender, notices) = self.notices.clone();
        let report = self.report.for_thread(Verbosity::Normal);
        let watching = spawn("record", move || {
            let (halt, reason) = loop {
                thread::sleep(POLL_INTERVAL);
                if let Some(found) = reason_to_leave(&job, may_halt) {
                    break found;
                }
            };
            report.warn_always(&format!("leaving job {}, because {reason}", job.name));
            let _ = sender.send(Notice::Halt(halt));
            wake();
        });
        if let Err(fault) = watching {
            self.report.warn_always(&fault.to_string());
        }
        notices
    }

    fn record(&self, outcome: &TaskOutcome, output: &Output) -> Receipt {
        if !self.print(output) {
            return Receipt::Pending;
        }
        let tally = &mut *self.tally.borrow_mut();
        match outcome.ending {
            _ if outcome.is_up_to_date => tally.up_to_date += 1,
            Ending::Done | Ending::Retried => tally.done += 1,
            Ending::Dead | Ending::Discarded => {
                tally.failed += u64::from(outcome.failure.is_some());
            }
        }
        Receipt::Recorded
    }

    fn report(&self, progress: &Progress, output: &Output) {
        match progress {
            Progress::Lines(_) | Progress::Retry(..) => drop(self.print(output)),
            Progress::Hosts(fates) => self.tally.borrow_mut().hosts.extend(fates),
            Progress::Added | Progress::Started(..) => {}
        }
    }
}

/// Why this worker must not go on with what it has taken from the record of `job`.
fn reason_to_leave(job: &Job, may_halt: bool) -> Option<(Halt, &'static str)> {
    let current = job.reload().ok()??;
    if !current.record.has_line_of(&job.record) {
        return Some((Halt::Terminate, "it was resumed with another command"));
    }
    // Only the run counts the outcomes for `--halt`.
    let has_stopped = may_halt && current.record.end.is_none() && !current.is_running();
    has_stopped.then_some((Halt::Drain, "it has --halt, and its run has stopped"))
}
