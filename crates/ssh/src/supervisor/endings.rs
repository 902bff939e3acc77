//! What follows when a host's worker exits, is lost, or does not start.

use super::{
    Change, EXIT_TIMEOUT, Exit, Failure, GivenUp, MIN_BACKOFF, Phase, REQUEUE_TIME, Reason,
    Supervisor, SupervisorAction, TICK, Trouble,
};
use crate::protocol::{AgentRequest, PING_INTERVAL};
use std::mem;
use std::time::Duration;
use wq_base::terms::TASK;
use wq_base::{ExitCode, rounded};

impl Supervisor {
    /// Handles the exit of the worker on host `index`, and updates the job's result if the exit was normal.
    pub(super) fn on_exit(&mut self, index: usize, exit: Exit, reason: Reason) {
        self.disconnect(index);

        if !exit.is_normal(reason) {
            return self.on_abnormal_exit(index, exit);
        }
        self.announce_return(index);

        // The queue may be empty only because the tasks of a lost worker are not requeued yet.
        if reason == Reason::NoTasks
            && let Some(requeued_at) = self.held_until(index)
        {
            return self.restart_at(index, requeued_at);
        }

        self.record_departure(index, reason);
        self.resolve_troubles(index, reason);
        self.update_result(exit);
    }

    /// Records why the worker on host `index` has left. Only a worker that has run out of tasks may be restarted later.
    /// Any other worker has retired.
    fn record_departure(&mut self, index: usize, reason: Reason) {
        let was_idle = reason == Reason::NoTasks;
        self.hosts[index].has_left_idle = was_idle;
        if !was_idle {
            self.retired_at = self.now;
        }

        if reason == Reason::Requested {
            self.was_asked_to_stop = true;
        }
    }

    /// Forgets the earlier failures that the normal exit of the worker on host `index` resolves.
    fn resolve_troubles(&mut self, index: usize, reason: Reason) {
        self.hosts[index].trouble = None;

        // This worker could have taken the requeued tasks of other hosts, unless it has merely reached `--max-tasks`.
        if reason != Reason::MaxTasks {
            self.forget_requeued_troubles();
        }
    }

    /// Warns that the worker on host `index` has exited with an error, and records that error as unresolved.
    fn on_abnormal_exit(&mut self, index: usize, exit: Exit) {
        let unexplained = || format!("the worker exited with {}", exit.code.0);
        let text = exit.error.unwrap_or_else(unexplained);
        self.act(index, SupervisorAction::Warn(text));

        self.hosts[index].trouble = Some(Trouble {
            code: Some(exit.code),
            requeued_at: self.now,
            awaits_restart: false,
        });
    }

    /// Forgets each loss or error of a worker whose tasks are back in the queue by now.
    fn forget_requeued_troubles(&mut self) {
        let is_requeued = |trouble: Trouble| trouble.requeued_at <= self.now;
        for host in &mut self.hosts {
            if host.trouble.is_some_and(is_requeued) {
                host.trouble = None;
            }
        }
    }

    /// Takes the normal `exit` of a worker into the job's result. With `--until-done`, this may finish the job.
    fn update_result(&mut self, exit: Exit) {
        // With `--until-done`, success or failure is a verdict on the whole job, which replaces earlier results.
        let is_verdict = self.settings.until_done && exit.code.0 <= ExitCode::FAILURE.0;
        if is_verdict && self.finished_at.is_none() {
            self.finished_at = Some(self.now);
            self.result = None;
            self.skip_idle_hosts();
        }

        // Keep the worst exit. Once the job has finished, only verdicts count.
        let is_worse = self
            .result
            .as_ref()
            .is_none_or(|result| exit.code.0 > result.code.0);
        if is_worse && (is_verdict || self.finished_at.is_none()) {
            self.result = Some(exit);
        }
    }

    /// Returns when the tasks of lost workers will be back in the queue, if host `index`, whose worker has found the
    /// queue empty, should start a new worker at that time to run them. Otherwise returns `None`.
    fn held_until(&self, index: usize) -> Option<Duration> {
        let troubles = self.hosts.iter().enumerate().filter_map(|(other, host)| {
            host.trouble
                .filter(|trouble| other == index || !trouble.awaits_restart)
        });

        let until = troubles.map(|trouble| trouble.requeued_at).max()?;
        let may_wait = !self.settings.until_done && !self.was_signalled();
        (may_wait && until > self.now).then_some(until)
    }

    /// Schedules a new worker on host `index`, whose previous worker has exited for lack of tasks. The new worker
    /// starts at `requeued_at`, when the tasks of a lost host are back in the queue.
    pub(super) fn restart_at(&mut self, index: usize, requeued_at: Duration) {
        let host = &mut self.hosts[index];
        host.phase = Phase::Waiting { until: requeued_at };
        host.has_left_idle = false;
        host.trouble = Some(Trouble {
            code: None,
            requeued_at,
            awaits_restart: true,
        });
    }

    pub(super) fn on_broken_session(&mut self, index: usize, failure: &Failure) {
        let was_running = self.hosts[index].phase == Phase::Running;
        if was_running {
            self.given_up = self.given_up.max(GivenUp::Unknown);
            self.act(index, SupervisorAction::Abandon);
        }

        // Decide how long to wait before starting the host's next worker. Normally that is until the lost worker's
        // tasks are requeued, but with `--until-done` the next worker waits for those tasks itself.
        let requeue_time = if self.settings.until_done {
            MIN_BACKOFF
        } else {
            REQUEUE_TIME
        };
        self.on_failure(index, failure, requeue_time);

        if was_running && !self.is_finished() {
            self.await_lease(index);
        }
    }

    /// Records when the tasks of the lost host `index` will return to the queue, and tells the user about the wait.
    /// The tasks return only after the host's time-limited permission to run commands has expired, because the host may
    /// not know that it is disconnected, and may keep running them until then.
    fn await_lease(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        // Assume the latest time at which the host's permission to run commands can have been renewed. That is a
        // `PING_INTERVAL` after the host's last message, plus a `TICK` because `heard_at` is rounded down.
        let renewed_at = host.heard_at + PING_INTERVAL + TICK;
        let requeued_at = self.now.max(renewed_at + self.link.lease) + REQUEUE_TIME;

        host.absence.on_lost(requeued_at);
        if !self.settings.until_done
            && let Some(trouble) = &mut host.trouble
        {
            trouble.requeued_at = requeued_at;
        }

        if host.absence.is_suspended() {
            let text = "its suspended commands keep their locks until the host is reachable again, for an hour at most";
            self.act(index, SupervisorAction::Warn(text.to_owned()));
        } else if self.link.is_tunnelled {
            let text = format!(
                "its commands may still run, so its {TASK}s wait for up to {}",
                rounded(requeued_at.saturating_sub(self.now))
            );
            self.act(index, SupervisorAction::Note(text));
        }
    }

    /// Handles a `failure` of host `index`: disconnects, schedules another try if appropriate, and tells the user
    /// once. If the host had a worker, its tasks are back in the queue after `requeue_time`.
    pub(super) fn on_failure(&mut self, index: usize, failure: &Failure, requeue_time: Duration) {
        let was_running = self.hosts[index].phase == Phase::Running;
        self.disconnect(index);
        self.hosts[index].is_silent = false;
        self.hosts[index].silence = None;

        if was_running {
            self.on_lost_worker(index, failure, requeue_time);
        } else {
            self.on_failed_start(index, failure);
        }
    }

    fn on_lost_worker(&mut self, index: usize, failure: &Failure, requeue_time: Duration) {
        let host = &mut self.hosts[index];
        host.was_lost = true;
        host.trouble = Some(Trouble {
            code: None,
            requeued_at: self.now + requeue_time,
            awaits_restart: true,
        });

        if self.is_ending() {
            return self.announce_failure_once(index, Change::Lost, format!("lost: {failure}"));
        }

        // A worker that started before the lost worker's tasks are requeued might find the queue empty, and exit.
        self.schedule_reconnect(index, requeue_time);
        let text = format!("lost: {failure}; its {TASK}s are requeued; trying again");
        self.announce_failure_once(index, Change::Lost, text);
    }

    fn on_failed_start(&mut self, index: usize, failure: &Failure) {
        let host = &mut self.hosts[index];
        // The job waits for only one attempt to restart a lost worker, and this was that attempt.
        if let Some(trouble) = &mut host.trouble {
            trouble.awaits_restart = false;
        }

        let may_succeed_later = host.was_lost || failure.may_be_temporary;
        if may_succeed_later && !self.is_ending() {
            self.schedule_reconnect(index, Duration::ZERO);
        }

        self.announce_failure_once(index, Change::Refused, format!("not started: {failure}"));
    }

    /// Schedules the next connection to host `index` after its backoff, or after `min_delay` if that is longer.
    fn schedule_reconnect(&mut self, index: usize, min_delay: Duration) {
        let host = &mut self.hosts[index];
        let until = self.now + min_delay.max(host.backoff.step());
        host.phase = Phase::Waiting { until };
    }

    fn announce_failure_once(&mut self, index: usize, change: Change, text: String) {
        let host = &mut self.hosts[index];
        if !host.is_failure_announced {
            host.is_failure_announced = true;
            self.act(index, SupervisorAction::Announce(change, text));
        }
    }

    /// Stops the worker on host `index` if it is still running well after the job has finished. Such a worker either
    /// hangs, or started too late to learn that the job has finished.
    pub(super) fn dismiss_if_late(&mut self, index: usize) {
        let Some(finished_at) = self.finished_at else {
            return;
        };

        let host = &mut self.hosts[index];
        let due = finished_at.max(host.printed_at) + EXIT_TIMEOUT + self.settings.closing_time;
        if self.now > due && !mem::replace(&mut host.is_dismissed, true) {
            self.act(index, SupervisorAction::Send(AgentRequest::Stop));
        } else if self.now > due + EXIT_TIMEOUT {
            let reason = "its worker does not exit".to_owned();
            self.on_broken_session(index, &Failure::transient(reason));
        }
    }
}
