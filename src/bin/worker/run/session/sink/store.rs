//! Keeps the job's ledger and its file, the journal, in step.

use super::full_disk::Room;
use std::io;
use wq_base::Fault;
use wq_base::disk::note_if_slow;
use wq_base::output::{Report, Verbosity};
use wq_job::store::Job;
use wq_ledger::{Entry, Journal, Ledger, Totals};
use wq_slots::sink::{Ending, Output};

pub(super) struct Store {
    pub job: Job,
    pub ledger: Ledger,
    pub journal: Journal,
    /// Whether a write to `journal` has failed. The file may then end in an incomplete entry, so nothing may be
    /// appended.
    pub is_closed: bool,
    report: Report,
}

impl Store {
    /// Loads the stored outcomes of `job`, and opens their file for this run.
    pub fn open(job: &Job, report: &Report) -> Result<Self, Fault> {
        let (ledger, journal) = job.open_ledger()?;
        Ok(Self {
            job: job.clone(),
            ledger,
            journal,
            is_closed: false,
            report: report.for_thread(Verbosity::Verbose),
        })
    }

    /// Writes `entry` to the journal, and then applies it to the ledger.
    pub fn add(&mut self, entry: &Entry, output: &Output, room: &Room) -> io::Result<()> {
        room.retry(self.job.path(), || self.journal.append(entry, output))?;
        self.ledger.apply(entry);
        Ok(())
    }

    /// Turns the success of the input at `position` into a failure.
    pub fn revoke(&mut self, position: u64, room: &Room) -> io::Result<()> {
        let entry = Entry::settled(position, Ending::Dead);
        self.add(&entry, &Output::default(), room)
    }

    /// Compacts the journal and reserves space for it, as needed.
    pub fn maintain(&mut self, room: &Room) -> io::Result<()> {
        room.retry(self.job.path(), || self.journal.maintain(&self.ledger))
    }

    pub fn sync(&self) -> Result<(), Fault> {
        self.journal
            .sync()
            .map_err(|error| self.job.cannot_write(&error))
    }

    /// Syncs the results and the stored outcomes to disk.
    pub fn close(&mut self) -> io::Result<()> {
        note_if_slow(&self.report, || self.journal.close(&self.ledger))
    }

    /// Reads the ledger again after a failed sync, and returns how many successes it has lost.
    pub fn forget_unsynced(&mut self) -> u64 {
        let Ok(stored) = self.job.read_ledger() else {
            return 0;
        };

        let successes = |totals: Totals| totals.inputs.done + totals.added.done;
        let lost = successes(self.ledger.totals()).saturating_sub(successes(stored.totals()));
        self.ledger = stored;
        lost
    }
}
