//! An operator's commands: `worker pause`, `resume`, `cancel`, `stop` and `concurrency`.

use super::Run;
use super::plan::Plan;
use crate::sabotage::Sabotage;
use crate::steering::Steering;
use crate::world::{ActorId, CONTROL_LATENCY, ControlEvent};
use std::time::Duration;
use wq_observer::requests::{Target, WorkerRequest};
use wq_queue::control::stream::{Change, StreamRecord};
use wq_queue::queues::Cancelled;

/// How often a listener asks whether the stream exists.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

impl Run {
    pub(super) fn plan_resizes(&mut self) {
        for worker in 0..self.workers.len() {
            for (at, slots) in self.scenario.workers[worker].fleet.resizes.clone() {
                let targets = target(self.senders.len() + worker);
                self.plan(
                    at,
                    Plan::Request(WorkerRequest::Concurrency { slots, targets }),
                );
            }
        }
    }

    pub(super) fn steer(&mut self, steering: &Steering) {
        match *steering {
            Steering::Pause => {
                let host = "operator".to_owned();
                self.append(Change::Pause { host });
            }
            Steering::Resume => self.append(Change::Resume),
            Steering::Cancel(share) => self.cancel(share),
            Steering::Stop(worker) => {
                let targets = target(worker);
                self.world
                    .broadcast(None, &WorkerRequest::Stop { targets }, "");
            }
            Steering::StreamOutage(length) => {
                self.world.control.unreadable_until = self.world.now + length;
                self.wake_workers(CONTROL_LATENCY, &ControlEvent::Read);
            }
        }
    }

    /// Cancels about `share` percent of the tasks that have generated IDs.
    fn cancel(&mut self, share: u64) {
        let mut ids = Vec::new();
        let senders = self.scenario.senders.iter();
        for planned in senders.flat_map(|sender| &sender.planned_tasks) {
            if planned.task.has_generated_id() && self.world.random.chance(share) {
                let is_target = self.world.sabotage != Some(Sabotage::CancelsOthers);
                if is_target || self.world.random.chance(90) {
                    self.audit.cancel(planned.key);
                }
                ids.push(planned.task.id().to_owned());
            }
        }
        self.append(Change::Cancel(Cancelled::Ids(ids)));
    }

    /// Appends a record to the stream, and asks the workers to confirm it.
    fn append(&mut self, change: Change) {
        let id = self.world.control.records.len().to_string();
        self.world.control.records.push(StreamRecord {
            id: id.clone(),
            at: self.world.now.as_secs(),
            change,
        });
        self.wake_workers(CONTROL_LATENCY, &ControlEvent::Read);
        self.wake_workers(PROBE_INTERVAL, &ControlEvent::Probe);
        let record = id.clone();
        self.world
            .broadcast(None, &WorkerRequest::Refresh { record }, &id);
    }

    fn wake_workers(&mut self, within: Duration, event: &ControlEvent) {
        for worker in &self.workers {
            self.world
                .notify_control(within, worker.port(), event.clone());
        }
    }
}

fn target(worker: ActorId) -> Vec<Target> {
    vec![format!("host:{worker}").parse().unwrap()]
}
