//! Runs `worker wait` and the watchers of `--until-done` once the senders are done, and checks their
//! decisions.

use super::Run;
use crate::actors::{ProcessState, Sender, Waiter};
use crate::broker::Time;
use crate::fault::WORK;
use crate::held_delays;
use crate::world::{ActorEvent, Port};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use work_queue::completion::core::{OnUnknown, Role};
use work_queue::completion::held_delays::HOLD_TIME;
use work_queue::worker::core::Input;

/// How long after the last task and the last fault `worker wait` and `--until-done` must have
/// returned. This covers a reconnect, the pause between two observations, and the long settle time.
const DECISION_DEADLINE: Duration = Duration::from_secs(30);

/// The `worker wait` and the watchers of `--until-done` in one run.
#[derive(Default)]
pub(super) struct Waiting {
    wait: Option<Waiter>,
    /// The watchers by the index of their worker.
    watchers: BTreeMap<usize, Waiter>,
    watchers_started: u32,
    /// The workers that have exited because the job was finished.
    finished: BTreeSet<usize>,
    /// Since when all faults are repaired and nothing is left to do.
    quiet_since: Option<Time>,
    /// Added to [`DECISION_DEADLINE`] if the broker may have held back retries during that time.
    allowance: Duration,
}

impl Run {
    /// Starts `worker wait`, and starts or stops each worker's watcher as its core has decided.
    pub(super) fn update_waiters(&mut self) {
        if self.scenario.lost_reply_percent.is_none() || !self.senders.iter().all(Sender::is_done) {
            return;
        }
        let (waiting, world) = (&mut self.waiting, &mut self.world);
        let actor = self.scenario.waiter();
        waiting.wait.get_or_insert_with(|| {
            Waiter::start((actor, 0), Role::Wait(OnUnknown::KeepWaiting), world)
        });
        for (index, worker) in self.workers.iter().enumerate() {
            let running = waiting.watchers.get(&index).and_then(|it| it.watcher);
            if running == worker.watching() {
                continue;
            }
            if let Some(mut stopped) = waiting.watchers.remove(&index) {
                stopped.disconnect(world);
            }
            if let Some(id) = worker.watching() {
                waiting.watchers_started += 1;
                let port = (self.scenario.watcher(index), waiting.watchers_started);
                let role = Role::Watcher {
                    id,
                    worker: worker.status(world).id,
                    reconnects: 0,
                };
                waiting
                    .watchers
                    .insert(index, Waiter::start(port, role, world));
            }
        }
    }

    pub(super) fn waiter_turn(&mut self, port: Port, event: ActorEvent) {
        let mut all = self
            .waiting
            .wait
            .iter_mut()
            .chain(self.waiting.watchers.values_mut());
        let Some(waiter) = all.find(|it| it.port == port && it.verdict.is_none()) else {
            return;
        };
        waiter.handle(&mut self.world, event);
        let input = match (waiter.verdict.clone(), waiter.watcher) {
            (None, _) => return,
            (Some(Ok(())), None) => return self.declare_finished(),
            (Some(Err(fault)), None) => {
                return self.ledger.violation(format!("`wait` fails: {fault}"));
            }
            (Some(Ok(())), Some(watcher)) => Input::JobFinished {
                watcher,
                dead: None,
            },
            (Some(Err(fault)), Some(_)) => Input::Failed(fault),
        };
        self.plan_input(self.world.now, port.actor - self.scenario.watcher(0), input);
    }

    /// Checks the exit of the worker with this index, if that was due to `--until-done`.
    pub(super) fn check_finished_worker(&mut self, worker: usize) {
        if self.workers[worker].state == ProcessState::Ended("done", None) {
            self.waiting.finished.insert(worker);
            self.declare_finished();
        }
    }

    fn declare_finished(&mut self) {
        // The manual says that `wait` cannot see retries that the work queue refuses. Those that a
        // restart holds back are awaited while the workers that saw it are there.
        let mut workers = self.workers.iter();
        let are_known = held_delays::is_drawn(&self.scenario)
            && workers.all(|it| it.generation() == 0 && it.state != ProcessState::Crashed);
        if are_known || !self.world.broker.has_refused_transfers() {
            let dead = self.world.broker.messages(&format!("{WORK}.dead"));
            self.ledger.declare_finished(&dead);
        }
    }

    /// Whether the run is over: nothing is left to do, and all who wait have returned or are overdue.
    pub(super) fn is_over(&mut self) -> bool {
        if !(self.is_repaired && self.is_quiet()) {
            self.waiting.quiet_since = None;
            return false;
        }
        let Some(who) = self.still_waiting() else {
            return true;
        };
        let quiet_since = *self.waiting.quiet_since.get_or_insert(self.world.now);
        let waiting = &mut self.waiting;
        let mut all = waiting.wait.iter().chain(waiting.watchers.values());
        if all.any(|waiter| waiter.awaits_held_delays(&self.world)) {
            waiting.allowance = HOLD_TIME;
        }
        let deadline = DECISION_DEADLINE + waiting.allowance;
        let is_overdue = self.world.now > quiet_since + deadline;
        if is_overdue {
            let text = format!("`{who}` has not returned {deadline:?} after the last task");
            self.ledger.violation(text);
        }
        is_overdue
    }

    fn still_waiting(&self) -> Option<&'static str> {
        if self.waiting.wait.as_ref()?.verdict.is_none() {
            return Some("wait");
        }
        let mut workers = self.scenario.workers.iter().enumerate();
        workers
            .any(|(index, plan)| plan.fleet.until_done && !self.waiting.finished.contains(&index))
            .then_some("--until-done")
    }
}
