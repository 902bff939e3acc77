//! What a worker that `-S` has started on an SSH host does while its commands are suspended, which happens when the SSH
//! session stalls.

use super::EventLoop;
use crate::config::Config;
use crate::core::{Ack, PeerSurvey};
use crate::executor::Executor;
use crate::fleet::core::Notice;
use rustix::process::{Signal, getpid, kill_process};
use signal_hook::consts::SIGURG;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use std::{process, thread};
use wq_base::output::marked::Tag;
use wq_base::{Fault, Kind, spawn};
use wq_observer::requests::{WorkerRequest, WorkerState, WorkerStatus};
use wq_slots::{Slots, Suspension};

/// How often a worker on an SSH host checks whether its commands are suspended, after `worker -S` has told it to leave.
/// Once they are, the worker kills itself.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns a callback that handles a dismissal: a request from `worker -S`, which started this worker over SSH, that
/// the worker leave. The callback runs outside the event loop, which may be blocked in a write to a dead SSH session.
///
/// A dismissed worker kills itself as soon as its commands are suspended, so that its tasks are requeued. The process
/// that supervises the worker on its host suspends them if it loses contact with `worker -S`. If that process
/// terminates the commands in an orderly way instead, the callback has nothing to do.
pub(super) fn obey_dismissal(config: &Config, executor: &Executor) -> impl Fn(&Notice) + use<> {
    let host = config.core.host.clone();
    let alias = config.role.alias().unwrap_or_default().to_owned();
    let suspension = suspension(config, executor);

    move |notice| {
        let Notice::Request {
            request: WorkerRequest::Dismiss { target },
            ..
        } = notice
        else {
            return;
        };
        if !target.matches(&host, &alias, process::id()) {
            return;
        }

        if let Some(suspension) = suspension.clone() {
            let _ = spawn("dismissal", move || {
                while !suspension.is_active() {
                    thread::sleep(POLL_INTERVAL);
                }
                kill_worker();
            });
        }
    }
}

/// Returns a flag that shows that the SSH session of a `-S` worker has stalled. The flag is set by the signal URG,
/// which the worker's supervising process sends. It is a flag because a message to the event loop could be handled too
/// late: after a reply that the stall has delayed.
pub(super) fn stall_flag(config: &Config) -> Arc<AtomicBool> {
    let flag = Arc::default();
    if config.role.is_on_host() {
        // The result is ignored, because registering a handler fails only for an invalid signal.
        let _ = signal_hook::flag::register(SIGURG, Arc::clone(&flag));
    }
    flag
}

fn suspension(config: &Config, executor: &Executor) -> Option<Arc<Suspension>> {
    config
        .role
        .hosted()
        .and(executor.slots())
        .map(Slots::suspension)
}

/// Kills this process with KILL. The worker's watchdog process then kills the suspended commands without resuming them.
fn kill_worker() {
    let _ = kill_process(getpid(), Signal::KILL);
}

impl EventLoop<'_> {
    /// Marks `status` as busy while the commands are suspended. A worker that cannot start tasks must not appear
    /// free to take over the tasks of another worker.
    pub(super) fn mark_busy_if_suspended(&self, status: &mut WorkerStatus) {
        if self
            .suspension()
            .is_some_and(|suspension| suspension.is_active())
        {
            status.state = WorkerState::HostBusy;
            "suspended, as it hears nothing from `worker -S`".clone_into(&mut status.reason);
        }
    }

    pub(super) fn warn_of_silent_consumer(&self, text: &str) {
        match self.config.role.hosted() {
            Some(_) => self.reporter.tell_launcher(Tag::SilentConsumer, text),
            None => self.reporter.warn(text),
        }
    }

    /// Keeps suspended commands suspended after the connection is lost. The broker requeues the tasks of a lost
    /// connection, so those tasks may already run elsewhere.
    pub(super) fn hold_lost_tasks(&self) {
        let has_lost_tasks = self.core.started() > 0 && self.config.core.ack != Ack::Auto;
        if !has_lost_tasks {
            return;
        }

        if let Some(suspension) = self.suspension() {
            suspension.hold();
        }
    }

    /// Terminates this worker if it lost the broker connection while its commands were suspended, and cannot expect to
    /// get their tasks again. That is so if other hosts can take the tasks, or if this worker is stopping.
    pub(super) fn check_lost_tasks(&self) {
        let has_peers = self
            .config
            .role
            .hosted()
            .is_some_and(|hosted| hosted.has_peers);
        if (has_peers || self.core.is_stopping()) && self.held_suspension().is_some() {
            self.give_up();
        }
    }

    /// If the broker connection was lost while the commands were suspended, checks whether the queue has other workers,
    /// which may have taken over the suspended tasks. Such workers can exist even if `-S` names only this host, because
    /// they may have been started separately.
    pub(super) fn check_for_takeover(&self) {
        if self.held_suspension().is_some() {
            self.peers.check();
        }
    }

    pub(super) fn resolve_held_suspension(&self, survey: &PeerSurvey) {
        match self.held_suspension() {
            Some(_) if !survey.peers.is_empty() => self.give_up(),
            Some(suspension) if self.core.is_connected() => suspension.release(),
            _ => {}
        }
    }

    fn suspension(&self) -> Option<Arc<Suspension>> {
        suspension(self.config, &self.executor)
    }

    fn held_suspension(&self) -> Option<Arc<Suspension>> {
        self.suspension().filter(|suspension| suspension.is_held())
    }

    fn give_up(&self) {
        let reason = "it lost the broker while its tasks were suspended";
        self.reporter.tell_launcher(Tag::Error, reason);

        // A worker that is stopping exits instead of killing itself, because `worker -S` would restart a killed worker.
        if self.core.is_stopping() {
            process::exit(Fault::new(Kind::Lost, reason).exit_code().0.into());
        }
        kill_worker();
    }
}
