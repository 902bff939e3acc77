//! Decides, without I/O, which hosts are tried, when the job is over, and with what result.
//!
//! The rules, in the order in which they apply:
//!
//! 1. A host has failed if it is silent for too long while it connects, or for a few seconds once the job is
//!    ending. Any other `silence` counts only when another worker is free to take over, or the other workers have
//!    stopped.
//! 2. A failed host is reported once. It is tried again if it has worked before or the cause may be temporary. A
//!    worker that exits by itself is not restarted.
//! 3. When one worker finds the job finished (`--until-done`), the others get a moment to exit. If no worker
//!    responds, the verdict of another call on the same job counts.
//! 4. The job lasts while any worker runs. If no worker runs, the job lasts while a host is on its first try or may
//!    come back, unless a worker has exited normally or a signal has arrived.
//! 5. A lost host or a worker's error is unresolved until the host's next worker exits normally, or until another
//!    worker that could have taken the tasks exits normally. Meanwhile a lost host gets one more try, unless a
//!    worker was asked to stop.
//! 6. The job succeeds only if no loss or error is unresolved, and no task may have failed under `--fail`.
//!
//! The supervisor's clock advances only through `on_tick`, which the main loop does not call while it has input to
//! handle. A host therefore never seems silent just because our stdout is blocked or this process was suspended.

mod endings;
mod interface;
mod silence;
mod suspension;
mod verdict;

pub use interface::SupervisorSettings;

pub(crate) use interface::{Change, Event, Exit, Failure, Link, Reason, SupervisorAction};

use crate::protocol::AgentRequest;
use silence::Takeover;
use std::collections::VecDeque;
use std::mem;
use std::ops::Range;
use std::time::Duration;
use suspension::{Absence, ConsumerReport};
use wq_amqp::connector::RetryFor;
use wq_base::{Backoff, ExitCode, rounded};

pub(super) const TICK: Duration = Duration::from_millis(250);

const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// How long a host may be silent after the job has finished, before it is no longer waited for.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a host may be silent after a stop signal before it counts as lost. It is longer than the timeout after a
/// finished job (`EXIT_TIMEOUT`), because the host may still be running tasks, which giving it up would terminate.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The minimum timeout for an ssh login. It applies if the timeout derived from `--heartbeat` is shorter.
const MIN_LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a restarted worker must run before its host counts as recovered. If the worker fails sooner, the delay
/// between reconnection attempts keeps growing.
const RECOVERY_TIME: Duration = Duration::from_secs(2);

/// How long a remote worker may take to end its commands and requeue their tasks, once it knows that its ssh session is
/// lost.
pub(super) const REQUEUE_TIME: Duration = Duration::from_secs(7);

pub(super) const LOGIN_HINT: &str =
    "if the host is up, check that its login scripts, such as ~/.bashrc, start no other shell";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Connecting,
    Running,
    Waiting { until: Duration },
    Over,
}

/// The loss or abnormal exit of a worker, which may have left unfinished tasks behind.
#[derive(Clone, Copy)]
struct Trouble {
    /// The worker's exit code, or `None` if it was lost.
    code: Option<ExitCode>,
    /// The time at which the worker's tasks are back in the queue.
    requeued_at: Duration,
    /// Whether `worker -S` should still wait for one attempt to restart the worker on this host. It is set when the
    /// worker is lost, and cleared when that attempt fails.
    awaits_restart: bool,
}

/// Whether a task has failed for good on any worker.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum GivenUp {
    No,
    /// A worker was lost before all its output arrived, so it is unknown whether one of its tasks failed.
    Unknown,
    Yes,
}

struct HostState {
    phase: Phase,
    started_at: Duration,
    heard_at: Duration,
    printed_at: Duration,
    backoff: Backoff,
    /// Whether the user has been told of the current failure of this host.
    is_failure_announced: bool,
    was_lost: bool,
    /// Whether the user has been told that this host is silent.
    is_silent: bool,
    /// A silence that has ended, until the user is told.
    silence: Option<Range<Duration>>,
    /// Whether the worker on this host has exited because the queue was empty, although the job may go on.
    has_left_idle: bool,
    is_dismissed: bool,
    trouble: Option<Trouble>,
    absence: Absence,
}

pub(super) struct Supervisor {
    settings: SupervisorSettings,
    link: Link,
    takeover: Takeover,
    hosts: Vec<HostState>,
    now: Duration,
    /// The last time at which any host had a running worker and was not silent.
    active_at: Duration,
    /// When a worker found the job finished.
    finished_at: Option<Duration>,
    /// The last time that a worker exited for a reason other than a lack of tasks, such as `--max-tasks`. Such a worker
    /// is not restarted, so it cannot take over the tasks of a host that has stopped responding.
    retired_at: Duration,
    signals: u32,
    /// The job's result so far: the worst of the workers' normal exits, or `None` if no worker has exited normally.
    result: Option<Exit>,
    /// Whether any worker has exited because of a signal or `worker stop`.
    was_asked_to_stop: bool,
    given_up: GivenUp,
    has_dead_letter: bool,
    consumer_reports: Vec<ConsumerReport>,
    actions: VecDeque<(usize, SupervisorAction)>,
}

impl Supervisor {
    /// Creates a supervisor for this number of `hosts`. Its first actions connect to each of them.
    pub(crate) fn new(hosts: usize, settings: SupervisorSettings, link: Link) -> Self {
        let connecting_host = |_| HostState {
            phase: Phase::Connecting,
            started_at: Duration::ZERO,
            heard_at: Duration::ZERO,
            printed_at: Duration::ZERO,
            backoff: Backoff::new(MIN_BACKOFF, MAX_BACKOFF),
            is_failure_announced: false,
            was_lost: false,
            is_silent: false,
            silence: None,
            has_left_idle: false,
            is_dismissed: false,
            trouble: None,
            absence: Absence::default(),
        };

        Self {
            settings,
            link,
            takeover: Takeover::default(),
            hosts: (0..hosts).map(connecting_host).collect(),
            now: Duration::ZERO,
            active_at: Duration::ZERO,
            finished_at: None,
            retired_at: Duration::ZERO,
            signals: 0,
            result: None,
            was_asked_to_stop: false,
            given_up: GivenUp::No,
            has_dead_letter: false,
            consumer_reports: Vec::new(),
            actions: (0..hosts)
                .map(|host| (host, SupervisorAction::Connect))
                .collect(),
        }
    }

    pub(crate) fn next_action(&mut self) -> Option<(usize, SupervisorAction)> {
        self.actions.pop_front()
    }

    pub(crate) fn was_signalled(&self) -> bool {
        self.signals > 0
    }

    /// Whether a worker has found the job finished.
    pub(crate) fn is_finished(&self) -> bool {
        self.finished_at.is_some()
    }

    fn is_ending(&self) -> bool {
        self.is_finished() || self.was_signalled()
    }

    /// Updates the state of host `index` after an `event` in its ssh session, and queues any actions that follow.
    pub(crate) fn on_event(&mut self, index: usize, event: Event) {
        // Every event but a failure of the session shows that the host is alive.
        if !matches!(event, Event::Failed(_)) {
            self.on_heard(index);
        }

        let host = &mut self.hosts[index];
        match event {
            Event::Ping => {}
            // Moving `heard_at` into the future lets the host be silent for that much longer.
            Event::Connecting(allowance) => host.heard_at += allowance,
            Event::Suspended(outage) => self.postpone_takeovers(outage),
            Event::PredecessorGone => self.on_predecessor_gone(index),
            Event::Output => host.printed_at = self.now,
            Event::Started => {
                host.phase = Phase::Running;
                host.started_at = self.now;
            }
            Event::NotStarted(failure) => {
                // Leave `Running` first, so that the worker is not treated as lost: it has taken no task.
                host.phase = Phase::Connecting;
                self.on_broken_session(index, &failure);
            }
            Event::Exited(exit, reason) => self.on_exit(index, exit, reason),
            Event::Terminated(failure) => self.on_failure(index, &failure, MIN_BACKOFF),
            Event::Failed(failure) => self.on_broken_session(index, &failure),
        }
    }

    /// Records that the lost worker of host `index` has ended: its commands are no longer suspended, and its tasks are
    /// back in the queue by now.
    fn on_predecessor_gone(&mut self, index: usize) {
        let requeued_at = self.now;
        let host = &mut self.hosts[index];

        host.absence.end();
        // This replaces the estimate that was made when the host was lost.
        host.absence.on_lost(requeued_at);
        if let Some(trouble) = &mut host.trouble {
            trouble.requeued_at = trouble.requeued_at.min(requeued_at);
        }
    }

    /// Records that a task has failed permanently on some worker.
    pub(crate) fn on_given_up(&mut self) {
        self.given_up = GivenUp::Yes;
    }

    /// Records that some worker has made a dead letter.
    pub(crate) fn on_dead_letter(&mut self) {
        self.has_dead_letter = true;
    }

    /// Sends `request` to all running workers. After a stop request, hosts without a worker are no longer tried.
    pub(crate) fn on_request(&mut self, request: &AgentRequest) {
        self.signals += u32::from(*request == AgentRequest::Stop);
        for index in 0..self.hosts.len() {
            match self.hosts[index].phase {
                Phase::Running => self.act(index, SupervisorAction::Send(request.clone())),
                _ if self.was_signalled() => self.disconnect(index),
                _ => {}
            }
        }
    }

    /// Handles `--halt`: ends the job as a stop signal does, but sends nothing to the workers, because `worker run`
    /// tells them about the halt itself.
    pub(crate) fn on_halt(&mut self) {
        self.signals += 1;
        for index in 0..self.hosts.len() {
            if self.hosts[index].phase != Phase::Running {
                self.disconnect(index);
            }
        }
    }

    /// Ends the job with a success after another call has found it finished, unless a worker here can still judge that.
    pub(crate) fn on_finished_elsewhere(&mut self) {
        let can_judge = |host: &HostState| host.phase == Phase::Running && !host.is_silent;
        if self.is_finished() || self.was_signalled() || self.hosts.iter().any(can_judge) {
            return;
        }

        self.finished_at = Some(self.now);
        self.result = Some(Exit {
            code: ExitCode::DONE,
            error: None,
        });
        self.skip_idle_hosts();
    }

    /// Advances the clock by one `TICK`, and applies each host's timeouts: gives up hosts that have been silent for too
    /// long, and reconnects to hosts whose backoff is over.
    pub(crate) fn on_tick(&mut self) {
        self.now += TICK;
        self.check_consumer_reports();

        for index in 0..self.hosts.len() {
            match self.hosts[index].phase {
                Phase::Connecting => self.check_connecting_host(index),
                Phase::Running => self.check_running_host(index),
                Phase::Waiting { until } if self.now >= until => self.reconnect(index),
                _ => {}
            }
        }
    }

    /// Returns how long a host may be silent before it is given up. The time is short once the job is ending.
    fn response_timeout(&self) -> Duration {
        if self.is_finished() {
            EXIT_TIMEOUT
        } else if self.was_signalled() {
            DRAIN_TIMEOUT
        } else {
            self.link.silence_timeout.max(MIN_LOGIN_TIMEOUT)
        }
    }

    fn check_connecting_host(&mut self, index: usize) {
        let timeout = self.response_timeout();
        if self.now > self.hosts[index].heard_at + timeout {
            let reason = format!("no response for {}; {LOGIN_HINT}", rounded(timeout));
            self.on_broken_session(index, &Failure::transient(reason));
        }
    }

    fn check_running_host(&mut self, index: usize) {
        let timeout = self.response_timeout();
        if self.is_ending() && self.now > self.hosts[index].heard_at + timeout {
            let reason = format!("no response for {}", rounded(timeout));
            return self.on_broken_session(index, &Failure::transient(reason));
        }

        self.check_return(index);
        self.check_recovery(index);
        if !self.is_ending() {
            self.check_silence(index);
        }
        self.dismiss_if_late(index);
    }

    fn reconnect(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        host.phase = Phase::Connecting;
        host.heard_at = self.now;
        self.act(index, SupervisorAction::Connect);
    }

    /// Records that host `index`, whose worker is running, is active. Tells the user once a failed host has recovered.
    fn check_recovery(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        if !host.is_silent {
            self.active_at = self.now;
        }

        if host.is_failure_announced && self.now >= host.started_at + RECOVERY_TIME {
            host.is_failure_announced = false;
            host.backoff.reset();
            self.act(
                index,
                SupervisorAction::Announce(Change::Returned, "working again".to_owned()),
            );
        }
    }

    /// Returns the job's result, or `None` while the job is not over.
    pub(crate) fn outcome(&mut self) -> Option<Exit> {
        if self.hosts.iter().any(|host| self.prolongs_job(host)) {
            return None;
        }

        self.skip_idle_hosts();
        self.recall_suspensions();
        Some(self.verdict())
    }

    fn prolongs_job(&self, host: &HostState) -> bool {
        let may_retry = match self.settings.retry_for {
            RetryFor::Forever => true,
            RetryFor::AtMost(limit) => self.now < self.active_at + limit,
        };
        let awaits_restart = host.trouble.is_some_and(|trouble| trouble.awaits_restart);

        match host.phase {
            Phase::Running => true,
            Phase::Over => false,
            _ if awaits_restart && !self.was_asked_to_stop && may_retry => true,
            _ if host.is_failure_announced => host.was_lost && self.result.is_none() && may_retry,
            _ => self.result.is_none() || self.settings.has_max_tasks,
        }
    }

    /// Stops trying to connect to the hosts that have no running worker.
    fn skip_idle_hosts(&mut self) {
        for index in 0..self.hosts.len() {
            let HostState {
                phase,
                is_failure_announced,
                ..
            } = self.hosts[index];
            if phase == Phase::Connecting && !is_failure_announced {
                let text = "not started: the job ended while it was connecting";
                self.act(index, SupervisorAction::Note(text.to_owned()));
            }
            if phase != Phase::Running {
                self.disconnect(index);
            }
        }
    }

    fn act(&mut self, index: usize, action: SupervisorAction) {
        self.actions.push_back((index, action));
    }

    fn disconnect(&mut self, index: usize) {
        let phase = mem::replace(&mut self.hosts[index].phase, Phase::Over);
        if matches!(phase, Phase::Connecting | Phase::Running) {
            self.act(index, SupervisorAction::Disconnect);
        }
    }
}

#[cfg(test)]
mod tests;
