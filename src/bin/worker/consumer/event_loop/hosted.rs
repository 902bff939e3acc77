//! What a worker that `-S` has started on an SSH host does while its commands are suspended, which happens when the SSH
//! session stalls.

use super::EventLoop;
use crate::consumer::config::Config;
use crate::consumer::core::{Ack, PeerSurvey};
use crate::consumer::executor::Executor;
use crate::consumer::fleet::core::Notice;
use crate::consumer::slots::{Slots, Suspension};
use crate::requests::{Request, WorkerState, WorkerStatus};
use rustix::process::{Signal, getpid, kill_process};
use signal_hook::consts::SIGURG;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use std::{process, thread};
use work_queue::base::{Fault, Kind, spawn};
use work_queue::output::marked::Tag;

/// How often a worker that `worker -S` has dismissed (told to leave) checks whether its commands are suspended.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns a function that checks each notice for a dismissal: a request from `worker -S` that this worker leave. The
/// function runs outside the event loop, which may be blocked in a write to a dead SSH session.
///
/// The agent (the process that supervises the worker on its host) either terminates the commands in an orderly way, or
/// suspends them once it has heard nothing from `worker -S` for too long. Only in the second case must the worker kill
/// itself, so that its tasks are requeued.
pub(super) fn obey_dismissal(config: &Config, executor: &Executor) -> impl Fn(&Notice) + use<> {
    let (host, alias) = (
        config.core.host.clone(),
        config.alias().unwrap_or_default().to_owned(),
    );
    let suspension = suspension(config, executor);
    move |notice| {
        let Notice::Request {
            request: Request::Dismiss { target },
            ..
        } = notice
        else {
            return;
        };
        let is_addressed = target.matches(&host, &alias, process::id());
        if let Some(suspension) = suspension.clone().filter(|_| is_addressed) {
            let _ = spawn("dismissal", move || {
                while !suspension.is_active() {
                    thread::sleep(POLL_INTERVAL);
                }
                kill_worker();
            });
        }
    }
}

/// Returns a flag that is set by the signal URG, which the supervising process of a `-S` worker sends while its SSH
/// session stalls. A message to the event loop would not do: it could arrive after the reply that the loop has been
/// waiting for.
pub(super) fn stall_flag(config: &Config) -> Arc<AtomicBool> {
    let flag = Arc::default();
    if config.hosted.is_some() {
        // The result is ignored, because registering a handler fails only for an invalid signal.
        let _ = signal_hook::flag::register(SIGURG, Arc::clone(&flag));
    }
    flag
}

fn suspension(config: &Config, executor: &Executor) -> Option<Arc<Suspension>> {
    config
        .hosted
        .as_ref()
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
    pub(super) fn show_suspension(&self, status: &mut WorkerStatus) {
        if self.suspension().is_some_and(|it| it.is_active()) {
            status.state = WorkerState::HostBusy;
            "suspended, as it hears nothing from `worker -S`".clone_into(&mut status.reason);
        }
    }

    pub(super) fn warn_of_silent_consumer(&self, text: &str) {
        match self.config.hosted {
            Some(_) => self.reporter.tell_launcher(Tag::SilentConsumer, text),
            None => self.reporter.warn(text),
        }
    }

    /// Keeps suspended commands suspended after the connection is lost. The broker requeues the tasks of a lost
    /// connection, so those tasks may already run elsewhere.
    pub(super) fn hold_lost_tasks(&self) {
        let has_lost_tasks = self.core.running() > 0 && self.config.core.ack != Ack::Auto;
        if let Some(suspension) = self.suspension().filter(|_| has_lost_tasks) {
            suspension.hold();
        }
    }

    /// Terminates this worker if the connection was lost while its commands were suspended, and their tasks will not
    /// come back here: other hosts get those tasks, or this worker will not connect again.
    pub(super) fn check_lost_tasks(&self) {
        let has_peers = self.config.hosted.as_ref().is_some_and(|it| it.has_peers);
        if (has_peers || self.core.is_stopping()) && self.held_suspension().is_some() {
            self.give_up();
        }
    }

    /// If the connection was lost while the commands were suspended, checks whether other workers may have taken over
    /// their tasks. Even if `-S` names only this host, the queue may have workers that were started in another way.
    pub(super) fn look_for_takers(&self) {
        if self.held_suspension().is_some() {
            self.peers.check();
        }
    }

    pub(super) fn on_peers(&self, survey: &PeerSurvey) {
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
        self.suspension().filter(|it| it.is_held())
    }

    fn give_up(&self) {
        let reason = "it lost the broker while its tasks were suspended";
        self.reporter.tell_launcher(Tag::Error, reason);
        // `worker -S` restarts a worker that was killed, but not a worker that exits. So a stopping worker exits.
        if self.core.is_stopping() {
            process::exit(Fault::new(Kind::Lost, reason).exit_code().0.into());
        }
        kill_worker();
    }
}
