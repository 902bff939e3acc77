//! Checks that the `--output` files that hosts have made are visible on this machine.

use super::full_disk::Room;
use super::store::Store;
use std::io;
use wq_base::output::{Report, Verbosity};
use wq_job::progress::arrivals::{Arrival, Arrivals};
use wq_job::progress::other_workers::Others;
use wq_ledger::Ledger;
use wq_slots::sink::TaskOutcome;

pub(super) struct RemoteFiles {
    pub arrivals: Arrivals,
    report: Report,
}

impl RemoteFiles {
    pub fn new(store: &Store, report: &Report) -> Self {
        Self {
            arrivals: Arrivals::resume(&store.job, &store.ledger, report),
            report: report.for_thread(Verbosity::Verbose),
        }
    }

    /// Looks for the output file of `outcome`, if a remote host has made it and its input is not finished yet.
    pub fn check(&mut self, outcome: &TaskOutcome, ledger: &Ledger) -> Option<Arrival> {
        let file = outcome.file.as_deref()?;
        let position = outcome.position?;
        if ledger.is_finished(position) {
            return None;
        }

        let arrival = self.arrivals.check(position, file, &self.report);
        if arrival == Arrival::Missing {
            self.arrivals.remember(position, file);
        }
        Some(arrival)
    }

    /// Warns about the files that the hosts of other calls have failed to deliver.
    pub fn on_missing_elsewhere(&mut self, others: &Others) {
        self.arrivals.missing.extend(&others.missing);
        self.arrivals.missing.warn(&self.report);
    }

    /// Revokes the successes of the inputs whose output files have turned out to be on a disk that is not shared.
    pub fn revoke_misplaced(&mut self, store: &mut Store, room: &Room) -> io::Result<()> {
        for position in self.arrivals.take_misplaced() {
            store.revoke(position, room)?;
        }
        self.arrivals.forget_settled();
        Ok(())
    }
}
