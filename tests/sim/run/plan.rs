//! Scheduled faults, repairs and worker restarts.

use super::{HEARTBEAT_TIMEOUT, Run};
use crate::actors::{Host, ProcessState, WorkerActor};
use crate::fault::{ActorEffect, Fault, Repair, WORK, repair_all};
use crate::scenario::ScheduleKind;
use crate::world::{ActorId, InFlight};
use std::time::Duration;
use wq_broker_model::Power;
use wq_broker_model::method::ConnectionId;
use wq_consumer::core::Input;
use wq_observer::requests::WorkerRequest;

/// A scheduled step of a run.
pub enum Plan {
    Fault(Fault),
    Repair(Repair),
    /// A client drops its connection if the broker is still frozen.
    HeartbeatMissed(ConnectionId),
    /// An input for the worker with this index, unless it has been restarted since.
    Input {
        worker: usize,
        generation: u32,
        input: Input,
    },
    /// An operator sends this request to all workers.
    Request(WorkerRequest),
    RepairAll,
}

impl Run {
    /// If the worker has just exited, checks its error and schedules a restart.
    pub(super) fn restart_if_exited(&mut self, actor: ActorId, was: &ProcessState) {
        let worker = &self.workers[actor - self.senders.len()];
        if worker.state == *was {
            return;
        }
        match &worker.state {
            // The worker reported its unsettled tasks, which the broker redelivers.
            ProcessState::Ended("failed", Some(fault))
                if fault.contains("could not be acknowledged")
                    || fault.contains("has not accepted the retry") => {}
            // The worker left its tasks in the queue, for a host on which they can succeed.
            ProcessState::Ended("failed", Some(fault))
                if fault.contains("no task has succeeded on this host") => {}
            // An administrator deleted the work queue during a count request.
            ProcessState::Ended("failed", Some(fault))
                if fault.contains("no queue") && self.scenario.deletes_the_work_queue() => {}
            ProcessState::Ended("failed", fault) => {
                let text = format!("worker {actor} ended: {fault:?}");
                self.audit.violation(text);
            }
            ProcessState::Running | ProcessState::Crashed | ProcessState::Ended(..) => {}
        }
        let pause = match worker.state {
            ProcessState::Ended("empty" | "done", _) => Duration::from_secs(20),
            _ => Duration::from_secs(2),
        };
        self.check_finished_worker(actor - self.senders.len());
        let has_drained = matches!(
            self.workers[actor - self.senders.len()].state,
            ProcessState::Ended(..)
        );
        if has_drained && self.scenario.schedule_kind == ScheduleKind::BadInputs {
            return;
        }
        let repair = Repair::StartWorker(actor);
        self.plan(self.world.now + pause, Plan::Repair(repair));
    }

    pub(super) fn handle(&mut self, number: usize) {
        let plan = std::mem::replace(&mut self.plans[number], Plan::RepairAll);
        match plan {
            Plan::Fault(fault) => {
                let (effect, repair) = fault.apply(&mut self.world, &mut self.audit);
                if self.world.broker.power() == Power::Frozen {
                    for id in self.world.connections(None) {
                        let at = self.world.now + HEARTBEAT_TIMEOUT;
                        self.plan(at, Plan::HeartbeatMissed(id));
                    }
                }
                match effect {
                    ActorEffect::Nothing => {}
                    ActorEffect::Kill(worker) => self.kill(worker),
                    ActorEffect::Stop(worker) => self.stop(worker),
                    ActorEffect::Steer(steering) => self.steer(&steering),
                    ActorEffect::Pause(worker) => self.set_host(worker, Host::Busy),
                }
                if let Some((after, repair)) = repair {
                    self.plan(self.world.now + after, Plan::Repair(repair));
                }
            }
            Plan::Repair(Repair::StartWorker(actor)) => self.start(actor),
            Plan::Repair(Repair::FreeHost(actor)) => self.set_host(actor, Host::Free),
            Plan::Repair(repair) => repair.apply(&mut self.world),
            Plan::HeartbeatMissed(id) => {
                if self.world.broker.power() == Power::Frozen {
                    let none = Duration::ZERO;
                    self.world.cut(id, none, none);
                }
            }
            Plan::Input {
                worker,
                generation,
                input,
            } => {
                let actor = &mut self.workers[worker];
                if actor.state == ProcessState::Running && actor.generation() == generation {
                    actor.steer(&mut self.world, &mut self.audit, input);
                    self.restart_if_exited(self.senders.len() + worker, &ProcessState::Running);
                }
            }
            Plan::Request(request) => self.world.broadcast(None, &request, ""),
            Plan::RepairAll => {
                self.check_independence();
                repair_all(&mut self.world);
                self.is_repaired = true;
            }
        }
    }

    fn kill(&mut self, actor: ActorId) {
        let worker = &mut self.workers[actor - self.senders.len()];
        if worker.state == ProcessState::Running {
            self.world
                .trace
                .note(self.world.now, || format!("worker {actor} is killed"));
            worker.kill(&mut self.world, &mut self.audit, InFlight::Some);
            worker.state = ProcessState::Crashed;
        }
    }

    fn stop(&mut self, actor: ActorId) {
        let worker = &mut self.workers[actor - self.senders.len()];
        worker.signal(&mut self.world, &mut self.audit);
    }

    fn set_host(&mut self, actor: ActorId, host: Host) {
        let worker = &mut self.workers[actor - self.senders.len()];
        worker.set_host(&mut self.world, &mut self.audit, host);
    }

    fn start(&mut self, actor: ActorId) {
        let worker = &mut self.workers[actor - self.senders.len()];
        if worker.state != ProcessState::Running {
            let generation = worker.generation() + 1;
            let plan = worker.plan().clone();
            *worker = WorkerActor::new(plan, (actor, generation), WORK, &mut self.world);
        }
    }
}
