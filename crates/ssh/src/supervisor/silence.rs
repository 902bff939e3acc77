//! Decides when a host that has stopped responding counts as lost, so that its tasks are requeued. Such a host only
//! suspends its commands, and can continue them when it returns. Giving it up discards that work, and so is worthwhile
//! only when another worker would otherwise be idle.

use super::{Change, Failure, Phase, REQUEUE_TIME, Supervisor, SupervisorAction, TICK};
use crate::protocol::MAX_SUSPENSION;
use std::time::Duration;
use wq_amqp::connector::RetryFor;
use wq_base::rounded;
use wq_base::terms::{TASK, WORKER};

/// How long a host may be silent before the user is told.
const NOTICE_TIME: Duration = Duration::from_secs(6);

/// The safety margin that a silent host gets for responding after a network outage has ended. It is added to the time
/// that TCP may take to retransmit.
const RETURN_TIME: Duration = Duration::from_secs(5);

/// How often to check whether some worker has a free slot, and so could take over the tasks of a host that has been
/// silent for too long.
const SURVEY_INTERVAL: Duration = Duration::from_secs(3);

/// The longest interval between TCP retransmissions on Linux. The interval doubles up to this limit, so after an outage
/// a connection may stay silent for as long as the outage lasted, but no longer than this.
const MAX_RETRANSMISSION_TIME: Duration = Duration::from_secs(120);

/// The progress of moving the tasks of silent hosts to free workers. All silent hosts share this state.
#[derive(Default)]
pub(super) struct Takeover {
    /// The earliest time at which a silent host's tasks may be moved to a free worker.
    not_before: Duration,
    is_counting: bool,
}

impl Supervisor {
    /// Checks how long host `index` has been silent, and warns about it or gives it up as needed. Call this only for a
    /// host with a running worker, while the job is not ending.
    pub(super) fn check_silence(&mut self, index: usize) {
        let silence = self.silence(index);
        let was_announced = self.hosts[index].is_silent;
        if silence > NOTICE_TIME && !was_announced {
            self.hosts[index].is_silent = true;
            let text = format!("silent for {}; {}", rounded(NOTICE_TIME), self.outlook());
            self.act(index, SupervisorAction::Announce(Change::Silent, text));
        }

        // A host suspends its commands when its permission to run them (the lease) expires. If the lease is very short,
        // record the suspension only once the silence is worth a notice.
        let notice_time = NOTICE_TIME.min(self.link.silence_timeout);
        let is_suspended = silence > self.link.lease.max(notice_time);
        if is_suspended {
            self.on_suspension(index);
        }

        if silence > self.max_silence(index) {
            self.give_up(index);
        } else if self.is_overdue(index) {
            self.seek_takeover(index);
        }
    }

    /// Returns how long host `index` may be silent before it is given up even if no worker is free to take over.
    fn max_silence(&self, index: usize) -> Duration {
        if self.hears_any_host() {
            return MAX_SUSPENSION;
        }

        // If the other workers have exited while this host was silent, waiting longer for the host is pointless: no
        // worker will become free to take over, and the arrival of their exit messages shows that the fault is not in
        // this machine's network.
        let have_others_exited = self.retired_at > self.hosts[index].heard_at;
        if have_others_exited {
            return self.link.silence_timeout.min(MAX_SUSPENSION);
        }

        match self.settings.retry_for {
            RetryFor::AtMost(limit) => limit.max(self.link.silence_timeout).min(MAX_SUSPENSION),
            RetryFor::Forever => MAX_SUSPENSION,
        }
    }

    /// Lets an idle host take over the tasks of the silent host `index`. If there is none, asks how many other workers
    /// are free. Does nothing while such a count is under way.
    fn seek_takeover(&mut self, index: usize) {
        if self.takeover.is_counting {
            return;
        }

        if let Some(idle) = self.hosts.iter().position(|host| host.has_left_idle) {
            self.hand_over(index, idle);
        } else {
            self.takeover.is_counting = true;
            self.act(index, SupervisorAction::CountFree);
        }
    }

    /// Gives up hosts that have been silent for too long, so that other workers take over their tasks. `free` is the
    /// number of workers with a free slot, and at most that many hosts are given up. If `free` is `None` (unknown), all
    /// such hosts are given up, provided that some other host still responds.
    pub(crate) fn on_free_workers(&mut self, free: Option<usize>) {
        let free = free.unwrap_or(if self.hears_any_host() { usize::MAX } else { 0 });
        let overdue = (0..self.hosts.len()).filter(|index| self.is_overdue(*index));
        let lost: Vec<usize> = overdue.take(free).collect();

        // After giving up a host, let the free workers receive its requeued tasks before they are counted again.
        let pause = if lost.is_empty() {
            SURVEY_INTERVAL
        } else {
            REQUEUE_TIME + SURVEY_INTERVAL
        };
        for index in lost {
            self.give_up(index);
        }

        self.takeover.is_counting = false;
        self.takeover.not_before = self.takeover.not_before.max(self.now + pause);
    }

    /// Postpones giving up silent hosts, after one host has returned from an `outage` of this length. The others may
    /// have had the same outage, and need time to return too.
    pub(super) fn postpone_takeovers(&mut self, outage: Duration) {
        let until = self.now + outage.min(MAX_RETRANSMISSION_TIME) + RETURN_TIME;
        self.takeover.not_before = self.takeover.not_before.max(until);
    }

    /// Records that a message has arrived from host `index`.
    pub(super) fn on_heard(&mut self, index: usize) {
        let silence = self.silence(index);
        let host = &mut self.hosts[index];
        host.heard_at = self.now;
        if host.phase == Phase::Running {
            host.absence.end();
        }

        if std::mem::take(&mut host.is_silent) {
            self.postpone_takeovers(silence);
            self.hosts[index].silence = Some(self.now.saturating_sub(silence)..self.now);
        }
    }

    /// Tells the user if host `index` is back. That waits for a tick, because the last words of a host that is shutting
    /// down end its silence too.
    pub(super) fn check_return(&mut self, index: usize) {
        let silence = self.hosts[index].silence.as_ref();
        if silence.is_some_and(|silence| self.now > silence.end + TICK) {
            self.announce_return(index);
        }
    }

    pub(super) fn announce_return(&mut self, index: usize) {
        if let Some(silence) = self.hosts[index].silence.take() {
            let text = format!(
                "back after {}",
                rounded(silence.end.saturating_sub(silence.start))
            );
            self.act(index, SupervisorAction::Announce(Change::Returned, text));
        }
    }

    /// Gives up the host `silent`, and restarts the worker on the host `idle`, which had exited for lack of tasks.
    fn hand_over(&mut self, silent: usize, idle: usize) {
        self.give_up(silent);
        self.restart_at(idle, self.now + REQUEUE_TIME);
    }

    fn give_up(&mut self, index: usize) {
        let reason = format!("no response for {}", rounded(self.silence(index)));
        self.on_broken_session(index, &Failure::transient(reason));
    }

    fn silence(&self, index: usize) -> Duration {
        self.now.saturating_sub(self.hosts[index].heard_at)
    }

    fn is_overdue(&self, index: usize) -> bool {
        self.hosts[index].phase == Phase::Running
            && self.silence(index) > self.link.silence_timeout
            && self.now >= self.takeover.not_before
    }

    fn hears_any_host(&self) -> bool {
        self.hosts
            .iter()
            .any(|host| host.phase == Phase::Running && !host.is_silent)
    }

    /// Returns the text that tells the user what will happen to a silent host's tasks.
    fn outlook(&self) -> String {
        let lease = rounded(self.link.lease);
        let timeout = rounded(self.link.silence_timeout);
        let takeover = if self.link.is_tunnelled {
            format!("go to a free {WORKER} after {timeout}")
        } else {
            "are requeued if it cannot reach the broker either".to_owned()
        };
        format!("its {TASK}s are suspended after {lease}, and {takeover}")
    }
}
