//! The steps by which a stopping worker ends its commands: TERM, then KILL, and then no more waiting.

use super::super::tasks::IN_SLOT;
use super::super::{Action, Event, StopSignal, Worker};
use crate::terms::{TASK, Term};
use std::time::Duration;
use work_queue::base::counted;

/// How long to wait for commands after KILL. A killed process exits within milliseconds, unless it hangs in the
/// kernel.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// How far the worker has escalated against running commands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Escalation {
    #[default]
    None,
    /// `--grace` expired while no command was running. Nothing is terminated, but the wait for the broker is limited.
    Idle,
    Term,
    Kill,
    /// The worker no longer waits for commands that have survived KILL, nor for the broker.
    Abandoned,
}

impl Worker {
    /// Handles the expiry of `--grace`, or of the time that the latest escalation has allowed.
    pub(super) fn on_escalation_due(&mut self) {
        match self.stop.escalation {
            Escalation::None if self.running() == 0 => {
                // The broker gets as much time as it would get while commands are terminated and killed.
                let kill_after = self.settings.exit.kill_after.unwrap_or_default();
                self.stop.forbid_starts();
                self.stop.escalation = Escalation::Idle;
                self.stop.escalates_at = Some(self.now + kill_after + KILL_TIMEOUT);
            }
            Escalation::None => {
                self.warn("the grace period has expired (--grace)".to_owned());
                self.escalate();
            }
            Escalation::Idle => self.abandon(),
            Escalation::Term | Escalation::Kill | Escalation::Abandoned => self.escalate(),
        }
    }

    /// Takes the next step against running commands. A task is requeued only after its command has
    /// exited, so that it does not run twice at once.
    pub(super) fn escalate(&mut self) {
        self.stop.forbid_starts();
        match self.stop.escalation {
            Escalation::None | Escalation::Idle => {
                if self.running() > 0 {
                    self.announce_interruption(self.settings.exit.kill_after);
                }
                self.terminate_commands();
            }
            Escalation::Term => {
                self.stop.escalation = Escalation::Kill;
                self.stop.escalates_at = Some(self.now + KILL_TIMEOUT);
                self.act(Action::Signal(StopSignal::Kill));
            }
            Escalation::Kill | Escalation::Abandoned => self.abandon(),
        }
    }

    /// Stops waiting for running commands and for the broker.
    fn abandon(&mut self) {
        self.stop.escalation = Escalation::Abandoned;
        self.stop.escalates_at = None;
        if self.running() > 0 {
            self.announce_interruption(None);
            self.interrupt_all(IN_SLOT);
        }
    }

    pub(in crate::consumer::core) fn terminate_commands(&mut self) {
        let kill_after = self.settings.exit.kill_after.unwrap_or_default();
        self.stop.escalation = Escalation::Term;
        self.stop.escalates_at = Some(self.now + kill_after);
        if self.running() > 0 {
            self.act(Action::Signal(StopSignal::Term));
        }
    }

    fn announce_interruption(&mut self, kill_after: Option<Duration>) {
        let tasks = counted(self.running() as u64, &format!("unfinished {TASK}"));
        self.report(Event::Note(
            match kill_after.map(humantime::format_duration) {
                Some(time) => format!(
                    "terminating the commands; Ctrl+C again kills them at once, otherwise in {time}"
                ),
                None => format!("returning {tasks} to the {}", Term("queue", "job")),
            },
        ));
    }
}
