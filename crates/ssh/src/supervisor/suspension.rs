//! Warns the user about the side effects of a host that has stopped responding. Its suspended commands keep their
//! locks, and its worker still counts as a consumer of the queue but does not reply to the other workers.

use super::{Phase, Supervisor, SupervisorAction, TICK};
use crate::protocol::{MAX_SUSPENSION, PING_INTERVAL};
use std::mem;
use std::time::Duration;
use wq_base::counted;

/// The minimum time between two reminders that a suspended command may hold a lock.
const REMINDER_INTERVAL: Duration = Duration::from_secs(5);

/// The number of heartbeats that a host must have missed to count as the cause when other workers warn that a consumer
/// of the queue does not reply to their status requests.
const MISSED_HEARTBEATS: u32 = 3;

/// How long to delay a worker's warning that a consumer of the queue does not reply. If a host turns out to be silent
/// within this time, a note that names the host replaces the warning.
const ATTRIBUTION_TIME: Duration = Duration::from_secs(3);

/// Workers warn when a consumer of the queue does not reply, and their warnings may arrive late. A lost host is assumed
/// to be that consumer for this long after its tasks were requeued.
const REPORT_DELAY: Duration = Duration::from_secs(15);

/// A worker's warning about a consumer that does not reply.
pub(super) struct ConsumerReport {
    host: usize,
    text: String,
    received_at: Duration,
}

/// Tracks how a silent or lost host may affect the other hosts, so that warnings can name it as the cause.
#[derive(Default)]
pub(super) struct Absence {
    suspended_at: Option<Duration>,
    without_commands_at: Option<Duration>,
    reminded_at: Option<Duration>,
    /// The number of attempts that failed on other hosts while this host's commands were suspended.
    failures: u64,
    /// The time until which the broker still counts this host's lost worker as a consumer.
    consumes_until: Option<Duration>,
    /// When the user was last told that this host's worker does not reply. The user is told once per period of silence.
    named_at: Option<Duration>,
}

impl Absence {
    pub(super) fn is_suspended(&self) -> bool {
        self.suspended_at.is_some()
    }

    pub(super) fn on_lost(&mut self, requeued_at: Duration) {
        self.consumes_until = Some(requeued_at);
    }

    /// Records that the host's commands are running again, or have ended.
    pub(super) fn end(&mut self) {
        self.suspended_at = None;
    }
}

impl Supervisor {
    /// Records that host `index` runs no command, as far as is known at this tick.
    pub(crate) fn on_no_commands(&mut self, index: usize) {
        self.hosts[index].absence.without_commands_at = Some(self.now);
    }

    pub(super) fn on_suspension(&mut self, index: usize) {
        let absence = &self.hosts[index].absence;
        let has_no_commands = absence
            .without_commands_at
            .is_some_and(|at| self.now <= at + TICK);

        if !absence.is_suspended() && !has_no_commands {
            self.hosts[index].absence.suspended_at = Some(self.now);
            let text = "its commands are suspended now, and keep any locks that they hold";
            self.act(index, SupervisorAction::Warn(text.to_owned()));
        }
    }

    /// Records that a task's attempt has failed on some host, and warns that the suspended commands of silent hosts may
    /// hold a lock that the task needs.
    pub(crate) fn on_task_failed(&mut self) {
        let now = self.now;
        for index in 0..self.hosts.len() {
            let absence = &mut self.hosts[index].absence;
            if absence
                .suspended_at
                .is_none_or(|at| now > at + MAX_SUSPENSION)
            {
                continue;
            }

            absence.failures += 1;
            if absence
                .reminded_at
                .is_none_or(|at| now >= at + REMINDER_INTERVAL)
            {
                absence.reminded_at = Some(now);
                let text = "its suspended commands may hold a lock that the failed task needs";
                self.act(index, SupervisorAction::Warn(text.to_owned()));
            }
        }
    }

    /// Stores the warning `text`, in which the worker on host `index` says that a consumer of the queue does not reply.
    /// `check_consumer_reports` later decides whether to print the warning.
    pub(crate) fn on_silent_consumer(&mut self, index: usize, text: String) {
        self.consumer_reports.push(ConsumerReport {
            host: index,
            text,
            received_at: self.now,
        });
    }

    /// Handles the workers' stored warnings that a consumer of the queue does not reply. If a silent or lost host is
    /// the likely cause, replaces the warnings with a note that names the host. Otherwise prints each warning once it
    /// is `ATTRIBUTION_TIME` old.
    pub(super) fn check_consumer_reports(&mut self) {
        if self.consumer_reports.is_empty() || self.name_silent_consumers() {
            return self.consumer_reports.clear();
        }

        for report in mem::take(&mut self.consumer_reports) {
            if self.now < report.received_at + ATTRIBUTION_TIME {
                self.consumer_reports.push(report);
            } else {
                self.act(report.host, SupervisorAction::Relay(report.text));
            }
        }
    }

    /// Prints a note for each silent or recently lost host, whose worker still counts as a consumer but does not reply.
    /// Returns whether there is such a host.
    fn name_silent_consumers(&mut self) -> bool {
        let mut is_explained = false;
        for index in 0..self.hosts.len() {
            let host = &mut self.hosts[index];
            let is_silent = host.phase == Phase::Running
                && self.now > host.heard_at + PING_INTERVAL * MISSED_HEARTBEATS;
            let consumes_until = host.absence.consumes_until;
            if !is_silent && consumes_until.is_none_or(|until| self.now > until + REPORT_DELAY) {
                continue;
            }

            is_explained = true;
            let named_at = host.absence.named_at;
            if named_at.is_none_or(|at| is_silent && at < host.heard_at) {
                host.absence.named_at = Some(self.now);
                let text = "its worker does not reply, so the job waits for its tasks";
                self.act(index, SupervisorAction::Note(text.to_owned()));
            }
        }
        is_explained
    }

    /// Warns, for each host whose commands were suspended, how many task attempts failed elsewhere meanwhile, since
    /// those commands may have held locks. Call this when the job ends, so that the warning is near the list of
    /// failures.
    pub(super) fn recall_suspensions(&mut self) {
        for index in 0..self.hosts.len() {
            if let failures @ 1.. = mem::take(&mut self.hosts[index].absence.failures) {
                let text = format!(
                    "{} failed while its commands were suspended; those commands may have held locks",
                    counted(failures, "attempt")
                );
                self.act(index, SupervisorAction::Warn(text));
            }
        }
    }
}
