//! The steps by which a stopping worker ends its commands: TERM, then KILL, and then no more waiting.

use super::super::tasks::STARTED;
use super::super::{Event, Worker, WorkerAction};
use std::time::Duration;
use wq_base::counted;
use wq_base::terms::{TASK, Term};
use wq_slots::StopSignal;

/// How long to wait for commands after KILL. A killed process exits within milliseconds, unless it hangs in the
/// kernel.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// How far a stopping worker has gone in forcing its running commands to end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Escalation {
    #[default]
    None,
    /// `--grace` expired while no command was running, so there is nothing to terminate. A timer limits how much longer
    /// the worker waits for the broker to confirm that the consumer is cancelled.
    Idle,
    Term,
    Kill,
    /// The worker has given up waiting for commands that survived KILL, and for the broker to cancel its consumer.
    Abandoned,
}

impl Worker {
    /// Takes the next step of a shutdown when its timer expires. The timer is `--grace` at first, and afterwards the
    /// time that the previous step allowed, such as the wait between TERM and KILL.
    pub(super) fn on_escalation_due(&mut self) {
        match self.stop.escalation {
            Escalation::None if self.started() == 0 => {
                // No command is running, so the stopping worker is only waiting for the broker to cancel its consumer.
                // The worker waits as long as sending TERM and then KILL to running commands could have taken.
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

    /// Takes the next step to end the running commands: TERM, then KILL, then giving up on them. Their tasks are not
    /// requeued when a signal is sent but when the command exits, so that no task runs twice at once.
    pub(super) fn escalate(&mut self) {
        self.stop.forbid_starts();

        match self.stop.escalation {
            Escalation::None | Escalation::Idle => {
                if self.started() > 0 {
                    self.announce_interruption(self.settings.exit.kill_after);
                }
                self.terminate_commands();
            }
            Escalation::Term => {
                self.stop.escalation = Escalation::Kill;
                self.stop.escalates_at = Some(self.now + KILL_TIMEOUT);
                self.act(WorkerAction::Signal(StopSignal::Kill));
            }
            Escalation::Kill | Escalation::Abandoned => self.abandon(),
        }
    }

    /// Stops waiting for running commands to exit, and for the broker to cancel the worker's consumer.
    fn abandon(&mut self) {
        self.stop.escalation = Escalation::Abandoned;
        self.stop.escalates_at = None;
        if self.started() > 0 {
            self.announce_interruption(None);
            self.interrupt_all(STARTED);
        }
    }

    pub(in crate::core) fn terminate_commands(&mut self) {
        let kill_after = self.settings.exit.kill_after.unwrap_or_default();
        self.stop.escalation = Escalation::Term;
        self.stop.escalates_at = Some(self.now + kill_after);
        if self.started() > 0 {
            self.act(WorkerAction::Signal(StopSignal::Term));
        }
    }

    fn announce_interruption(&mut self, kill_after: Option<Duration>) {
        let tasks = counted(self.started() as u64, &format!("unfinished {TASK}"));
        self.report(Event::Note(
            match kill_after.map(humantime::format_duration) {
                Some(time) => format!(
                    "terminating the commands; {} again kills them at once, otherwise in {time}",
                    wq_base::stop_signal_name()
                ),
                None => format!("returning {tasks} to the {}", Term("queue", "job")),
            },
        ));
    }
}
