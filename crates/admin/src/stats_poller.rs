//! Polls the management API, which is optional and may fail.

use crate::config::Config;
use std::cell::Cell;
use std::time::{Duration, Instant};
use wq_base::output::Report;
use wq_base::{Fault, Kind};
use wq_observer::observe::QueueStats;

/// How long the management API is left alone after a failed request, because each further request
/// may block until its timeout.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct StatsPoller {
    /// When the latest request failed, if it did.
    failed_at: Cell<Option<Instant>>,
    has_failed: Cell<bool>,
}

impl StatsPoller {
    /// Whether any request has failed, so that some calls of [`Self::fetch`] have lacked the counts.
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.get()
    }

    /// Returns the counts from the management API, or `None` if the API is not configured or is failing. Warns once per
    /// outage.
    pub(crate) fn fetch(
        &self,
        config: &Config,
        report: &Report,
    ) -> Result<Option<QueueStats>, Fault> {
        let is_due = self
            .failed_at
            .get()
            .is_none_or(|at| at.elapsed() >= RETRY_INTERVAL);
        let management = match &config.management {
            Some(management) if is_due => management,
            _ => return Ok(None),
        };

        let stats = management.queue_stats(&config.queue.name);
        match (&stats, self.failed_at.get()) {
            (Err(fault), _) if fault.kind == Kind::Interrupted => return Err(fault.clone()),
            (Err(why), None) => report.warn(&format!("unacknowledged tasks are not shown: {why}")),
            _ => {}
        }

        self.has_failed
            .update(|has_failed| has_failed || stats.is_err());
        self.failed_at.set(if stats.is_err() {
            Some(Instant::now())
        } else {
            None
        });
        Ok(stats.ok())
    }
}
