//! Lets any thread signal the command that runs in a slot, without the risk of hitting a later task or a reused process
//! ID.

use super::session;
use super::spawn::wait_for;
use super::suspension::Suspension;
use super::watchdog::{Registration, WatchdogEntry};
use crate::ExitStatus;
use crate::guards::GUARD_SIGNAL;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use wq_base::lock;
use wq_queue::task::Task;

/// A handle for signalling a slot's command from any thread. It tracks the slot's current task and process.
pub(crate) struct Control {
    state: Mutex<State>,
    registration: Option<Registration>,
    pub suspension: Arc<Suspension>,
    /// The total time for which the slot's commands have waited for a slow reader of their output.
    pub blocked: Mutex<Duration>,
}

#[derive(Default)]
struct State {
    task: Weak<Task>,
    /// The ID of the command's first process, which leads a Unix session of its own. The field is cleared and the
    /// process is reaped under the same lock, so that no signal can go to another process that reuses the ID.
    leader: Option<Pid>,
    /// The last signal that was requested for the current task. It is stored because the command may not have started
    /// yet.
    task_signal: Option<Signal>,
    /// The last signal with which the worker stopped all commands.
    stop_signal: Option<Signal>,
    /// Whether the command was signalled to terminate. If so, its remaining processes are killed when `leader` is reaped.
    is_terminating: bool,
}

impl State {
    fn signal(&mut self, signal: Signal) {
        self.is_terminating = self.leader.is_some();
        session::signal(&self.leader.into_iter().collect(), signal);
    }

    fn pending_signal(&self) -> Option<Signal> {
        self.stop_signal.or(self.task_signal)
    }
}

impl Control {
    pub(crate) fn new(registration: Option<Registration>, suspension: Arc<Suspension>) -> Self {
        Self {
            state: Mutex::default(),
            registration,
            suspension,
            blocked: Mutex::default(),
        }
    }

    /// Makes `task` the slot's current task.
    pub(crate) fn assign(&self, task: &Arc<Task>) {
        let mut state = lock(&self.state);
        state.task = Arc::downgrade(task);
        state.task_signal = None;
    }

    /// Forgets the slot's last task, and any signal for it.
    pub(crate) fn unassign(&self) {
        let mut state = lock(&self.state);
        state.task = Weak::new();
        state.task_signal = None;
    }

    /// Marks the current task as finished, so that a late cancellation does not kill the persistent command. Returns
    /// false, and changes nothing, if the task was already interrupted.
    pub(crate) fn try_finish_task(&self) -> bool {
        let mut state = lock(&self.state);
        if state.pending_signal().is_some() {
            return false;
        }
        state.task = Weak::new();
        true
    }

    /// Whether the current task was cancelled, or the worker has stopped all commands.
    pub(crate) fn is_interrupted(&self) -> bool {
        lock(&self.state).pending_signal().is_some()
    }

    /// Whether the worker is stopping, and has signalled all commands to terminate.
    pub(crate) fn is_stopping(&self) -> bool {
        lock(&self.state).stop_signal.is_some()
    }

    /// Whether the running command has been signalled to terminate.
    pub(crate) fn is_terminating(&self) -> bool {
        lock(&self.state).is_terminating
    }

    /// Sends `signal` to all processes of the running command.
    pub(crate) fn signal(&self, signal: Signal) {
        lock(&self.state).signal(signal);
    }

    /// Signals the command, now or when it starts, if `task` is still the current task.
    pub(crate) fn signal_task(&self, task: &Arc<Task>, signal: Signal) {
        let mut state = lock(&self.state);
        if state.task.as_ptr() == Arc::as_ptr(task) {
            state.task_signal = Some(signal);
            state.signal(signal);
        }
    }

    /// Signals the current and future commands of all slots, with one scan of the process list.
    pub(crate) fn stop_all(controls: &[Arc<Self>], signal: Signal) {
        let mut states: Vec<_> = controls
            .iter()
            .map(|control| lock(&control.state))
            .collect();
        for state in &mut states {
            state.stop_signal = Some(signal);
            state.is_terminating = state.leader.is_some();
        }

        let leaders = states.iter().filter_map(|state| state.leader).collect();
        session::signal(&leaders, signal);
    }

    /// Records the state of the slot's command for the watchdog, the helper process that kills the commands if the
    /// worker dies.
    pub(crate) fn register(&self, entry: WatchdogEntry) {
        if let Some(registration) = &self.registration {
            registration.set(entry);
        }
    }

    /// Records `leader` as the process of the slot's new command, and delivers any signal that was requested while it
    /// was starting.
    pub(crate) fn attach(&self, leader: Pid) {
        self.register(WatchdogEntry::Running(leader));
        let mut state = lock(&self.state);
        state.leader = Some(leader);

        if self.suspension.is_active() {
            session::signal(&[leader].into(), Signal::STOP);
        }
        if let Some(signal) = state.pending_signal() {
            state.signal(signal);
        }
    }

    /// Reaps a command that has exited. Also kills its background processes if the worker has signalled the command, or
    /// if the command has crashed.
    pub(crate) fn reap(&self, leader: Pid) -> ExitStatus {
        let mut state = lock(&self.state);
        if state.is_terminating || has_crashed(leader) {
            state.signal(Signal::KILL);
        }

        state.is_terminating = false;
        state.leader = None;
        self.register(WatchdogEntry::Empty);

        match wait_for(leader) {
            Ok(status) => match status.exit_status() {
                Some(code) => ExitStatus::Exit(code),
                None => ExitStatus::Signal(status.terminating_signal().unwrap_or_default()),
            },
            Err(error) => ExitStatus::NotStarted(format!("it could not be waited for: {error}")),
        }
    }
}

/// Whether the exited but unreaped process `leader` died of a signal such as KILL or SEGV. The caller must then kill
/// its children, or they would still run during the task's next attempt. A stop signal such as TERM is not a crash,
/// because the children may have received it too and be saving their work. Nor is the signal of a guard, after which the
/// slot has dealt with the children already.
fn has_crashed(leader: Pid) -> bool {
    terminating_signal(leader).is_some_and(|signal| {
        !ExitStatus::Signal(signal).is_stop() && signal != GUARD_SIGNAL.as_raw()
    })
}

/// Returns the signal of which the exited but unreaped process `leader` has died, if any.
pub(crate) fn terminating_signal(leader: Pid) -> Option<i32> {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    let status = waitid(WaitId::Pid(leader), options).ok().flatten();
    status.and_then(|status| status.terminating_signal())
}

/// The handles for signalling the commands of all slots.
#[derive(Default)]
pub(crate) struct Controls(Mutex<Vec<Weak<Control>>>);

impl Controls {
    pub(crate) fn add(&self, control: &Arc<Control>) {
        lock(&self.0).push(Arc::downgrade(control));
    }

    /// Sends `signal` to the commands of all slots without marking them as terminating. It is meant for STOP and
    /// CONT.
    pub(crate) fn signal(&self, signal: Signal) {
        let controls: Vec<_> = lock(&self.0).iter().filter_map(Weak::upgrade).collect();
        let states: Vec<_> = controls
            .iter()
            .map(|control| lock(&control.state))
            .collect();
        let leaders = states.iter().filter_map(|state| state.leader).collect();
        session::signal(&leaders, signal);
    }
}
