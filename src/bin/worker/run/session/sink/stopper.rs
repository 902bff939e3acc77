//! Tells the run's workers when to stop: after an error, at the threshold of `--halt`, or when every input has an outcome.

use super::full_disk::Room;
use crate::run::session::halting::{Halted, Halting};
use crossbeam_channel::Sender;
use wq_base::output::{Report, Verbosity};
use wq_base::{Fault, WhenInterrupted};
use wq_ledger::Ledger;
use wq_sender::{Halt, ResultCounts};
use wq_slots::sink::{HaltAction, Notice, Waker};

pub(super) struct Stopper {
    halting: Halting,
    halt: Option<HaltAction>,
    /// The first error that has halted the job.
    pub fault: Option<Fault>,
    workers: Option<(Sender<Notice>, Waker)>,
    /// Whether the job counts as finished once every input has an outcome. False if the queue may have other tasks too.
    pub may_end_job: bool,
    /// Whether the `workers` have been notified that every input has an outcome.
    pub was_complete: bool,
    /// Lets writes wait for a full disk until the job is halted.
    pub room: Room,
    report: Report,
}

impl Stopper {
    pub fn new(policy: Halt, signal: &WhenInterrupted, report: &Report) -> Self {
        Self {
            halting: Halting::new(policy),
            halt: None,
            fault: None,
            workers: None,
            may_end_job: true,
            was_complete: false,
            room: Room::new(signal, report),
            report: report.for_thread(Verbosity::Verbose),
        }
    }

    /// Sends all further notices to the workers that have just been started.
    pub fn subscribe(&mut self, notices: Sender<Notice>, wake: Waker) {
        self.workers = Some((notices, wake));
        self.was_complete = false;
    }

    pub fn notify(&self, notice: Notice) {
        if let Some((notices, _)) = &self.workers {
            let _ = notices.send(notice);
        }
    }

    /// Makes the workers read their notices. Needed only on a thread that is not theirs.
    pub fn wake(&self) {
        if let Some((_, wake)) = &self.workers {
            wake();
        }
    }

    pub fn fail(&mut self, halt: HaltAction, fault: Fault) {
        // Warn now, because the error itself is printed only after the running tasks have ended.
        if halt == HaltAction::Drain && self.halt.is_none() {
            let text = format!("{fault}; starting no further input");
            self.report.warn_always(&text);
        }

        self.fault.get_or_insert(fault);
        self.halt(halt);
    }

    /// Lets the running tasks finish, and starts no further task. The end of the run prints the `fault`.
    pub fn stop_for_extra_files(&mut self, fault: Fault) {
        if self.halt.is_none() {
            self.report
                .note("starting no further input, because a command has written extra files");
        }

        self.fault.get_or_insert(fault);
        self.halt(HaltAction::Drain);
    }

    /// Halts the job if the `counts` reach the threshold of `--halt` for a list of `length` inputs, unless the job is
    /// already complete.
    pub fn halt_if_due(&mut self, counts: ResultCounts, length: Option<u64>, ledger: &Ledger) {
        if let Some(halt) = self.halting.check(counts, length)
            && !self.is_complete(ledger)
        {
            self.halt(halt);
        }
    }

    fn halt(&mut self, halt: HaltAction) {
        if Some(halt) > self.halt {
            self.halt = Some(halt);
            self.room.on_halt();
            self.notify(Notice::Halt(halt));
        }
    }

    pub fn is_halted(&self) -> bool {
        self.halt.is_some()
    }

    pub fn halted(&self, counts: ResultCounts) -> Option<Halted> {
        self.halting.halted(counts)
    }

    pub fn is_complete(&self, ledger: &Ledger) -> bool {
        self.may_end_job && ledger.is_complete() && !ledger.totals().is_shared
    }

    pub fn announce_if_complete(&mut self, ledger: &Ledger) {
        if self.is_complete(ledger) && !self.was_complete {
            self.was_complete = true;
            self.notify(Notice::Complete);
        }
    }
}
