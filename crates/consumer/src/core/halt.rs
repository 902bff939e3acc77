//! Stops a worker at the request of the `worker run` that started it. The worker prints no reason, because `worker run`
//! prints it.

use super::tasks::Stage;
use super::{Event, StopReason, TaskEvent, Worker, WorkerAction};
use wq_slots::sink::HaltAction;

impl Worker {
    pub(super) fn on_halt(&mut self, halt: HaltAction) {
        self.withdraw_starts();
        self.stop(StopReason::Failed);
        self.stop.forbid_starts();

        if halt == HaltAction::Terminate && !self.stop.is_forced() {
            self.terminate_commands();
        }
    }

    /// Takes back the queued actions that would start a task, when `worker run` halts the job. Such an action is
    /// likely: the halt is caused by a task's outcome, and that task's slot has just been given to the next task.
    fn withdraw_starts(&mut self) {
        let starts = self.actions.iter().filter_map(|action| match action {
            WorkerAction::Start(slot, _) => Some(*slot),
            _ => None,
        });
        let slots: Vec<usize> = starts.collect();

        self.actions.retain(|action| match action {
            WorkerAction::Start(..) => false,
            WorkerAction::Report(Event::Task(job, TaskEvent::Received)) => {
                !job.slot.is_some_and(|slot| slots.contains(&slot))
            }
            _ => true,
        });

        for slot in slots {
            if let Some(mut held) = self.tasks.take_from_slot(slot) {
                held.job.slot = None;
                self.budget.refund();
                self.put(Stage::Ready, held);
            }
        }
    }
}
