//! Runs `worker wait` and the watchers of `--until-done`, and checks their decisions.

use super::Run;
use crate::actors::{ProcessState, Sender, Waiter};
use crate::fault::{Fault, WORK};
use crate::held_delays;
use crate::scenario::ScheduleKind;
use crate::world::{ActorEvent, Port};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wq_broker_model::Time;
use wq_consumer::core::{Input, Occupation};
use wq_observer::completion::core::{OnUnknown, Role, SMALL_FLEET};
use wq_observer::observe::HOLD_TIME;

/// Without faults, `worker wait` and `--until-done` end this long after the last task, plus
/// [`ROUND_TRIPS`] of the most distant process.
const ORDINARY_DEADLINE: Duration = Duration::from_secs(3);
const ROUND_TRIPS: u32 = 25;

/// Added to that once workers have exited: their counters are gone, so whoever else is settling does so
/// again. A large fleet gets it too, since its watcher looks only every two seconds.
const EXTRA_TIME: Duration = Duration::from_millis(1500);

/// The model adds up to this much to every round trip.
const JITTER: Duration = Duration::from_millis(40);

/// Replaces [`ORDINARY_DEADLINE`] after faults, to cover a reconnect and the broker's recovery.
const DEADLINE_AFTER_FAULTS: Duration = Duration::from_secs(30);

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
    /// Some user has been told that the broker may hold back delayed tasks.
    has_warned_of_hold: bool,
    /// The latest verdict has missed such tasks, which may be released before a worker acts on it.
    has_missed_held_tasks: bool,
}

impl Run {
    /// Starts `worker wait` once there is a queue, and starts, informs or stops each worker's watcher as
    /// its core has decided. All senders record a history.
    pub(super) fn update_waiters(&mut self) {
        let (waiting, world) = (&mut self.waiting, &mut self.world);
        let has_queue = waiting.wait.is_some() || world.broker.state_of(WORK).is_some();
        if self.scenario.lost_reply_percent.is_none() || !has_queue {
            return;
        }
        world.control.has_active_senders = !self.senders.iter().all(Sender::is_done);
        let (port, role) = (
            (self.scenario.waiter(), 0),
            Role::Wait(OnUnknown::KeepWaiting),
        );
        waiting
            .wait
            .get_or_insert_with(|| Waiter::start(port, role, world));
        for (index, worker) in self.workers.iter().enumerate() {
            let running = waiting.watchers.get(&index).and_then(|it| it.watcher);
            if running != worker.watching().map(|(id, _)| id)
                && let Some(mut stopped) = waiting.watchers.remove(&index)
            {
                stopped.disconnect(world);
            }
            let Some((id, occupation)) = worker.watching() else {
                continue;
            };
            let watcher = waiting.watchers.entry(index).or_insert_with(|| {
                waiting.watchers_started += 1;
                let port = (self.scenario.watcher(index), waiting.watchers_started);
                let worker = worker.status(world).id;
                Waiter::start(port, Role::Watcher { id, worker }, world)
            });
            watcher.set_worker_busy(world, occupation == Occupation::Busy);
        }
    }

    pub(super) fn waiter_turn(&mut self, port: Port, event: ActorEvent) {
        let waiting = &mut self.waiting;
        let mut all = waiting.wait.iter_mut().chain(waiting.watchers.values_mut());
        let Some(waiter) = all.find(|it| it.port == port && it.verdict.is_none()) else {
            return;
        };
        waiter.handle(&mut self.world, event);
        waiting.has_warned_of_hold |= waiter.has_warned_of_hold;
        if waiter.verdict.is_some() {
            waiting.has_missed_held_tasks = waiter.has_missed_held_tasks;
        }
        let input = match (waiter.verdict.clone(), waiter.watcher) {
            (None, _) => return,
            (Some(Ok(())), None) => return self.declare_finished(),
            (Some(Err(fault)), None) => {
                return self.audit.violation(format!("`wait` fails: {fault}"));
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
        if self.world.control.has_active_senders {
            let text = "a sender is still sending after the job was declared finished";
            self.audit.violation(text.to_owned());
        }
        // The manual says that `wait` cannot see retries that the work queue refuses. Those that a
        // restart holds back are awaited while the workers that saw it are there.
        let mut workers = self.workers.iter();
        let are_known = held_delays::is_drawn(&self.scenario)
            && workers.all(|it| it.generation() == 0 && it.state != ProcessState::Crashed);
        let are_held =
            self.waiting.has_missed_held_tasks || self.world.broker.has_refused_transfers();
        if are_known || !are_held {
            let dead = self.world.broker.messages(&format!("{WORK}.dead"));
            self.audit.declare_finished(&dead);
        }
    }

    /// Whether the run is over: nothing is left to do, and all who wait have returned or are overdue.
    pub(super) fn is_over(&mut self) -> bool {
        if !(self.is_repaired && self.is_quiet()) || self.world.broker.awaits_leader() {
            self.waiting.quiet_since = None;
            return false;
        }
        let Some(who) = self.still_waiting() else {
            return true;
        };
        let quiet_since = *self.waiting.quiet_since.get_or_insert(self.world.now);
        let deadline = self.deadline();
        let is_overdue = self.world.now > quiet_since + deadline;
        if is_overdue {
            let text = format!("`{who}` has not returned {deadline:?} after the last task");
            self.audit.violation(text);
        }
        is_overdue
    }

    /// A longer wait needs a cause that was real, and that the user has been told.
    fn deadline(&self) -> Duration {
        let farthest = self.world.round_trips.values().max().copied();
        let distance = (farthest.unwrap_or_default() + JITTER) * ROUND_TRIPS;
        if self.scenario.schedule_kind == ScheduleKind::Ordinary && self.scenario.faults.is_empty()
        {
            let is_large = self.scenario.workers.len() > SMALL_FLEET.into();
            let has_extra = is_large || !self.waiting.finished.is_empty();
            ORDINARY_DEADLINE + EXTRA_TIME * has_extra.into() + distance
        } else if self.waiting.has_warned_of_hold
            && (self.world.has_had_outage || self.has_lost_link_before_marker(distance))
        {
            DEADLINE_AFTER_FAULTS + distance + HOLD_TIME
        } else {
            DEADLINE_AFTER_FAULTS + distance
        }
    }

    /// Whether a worker was cut off before it could learn the marker. If its peers have exited by its
    /// return, nothing tells that from a restart.
    fn has_lost_link_before_marker(&self, distance: Duration) -> bool {
        let Some(marked_at) = self.world.broker.marker.map(Duration::from_millis) else {
            return false;
        };
        let known_at = marked_at + distance / 2;
        let mut faults = self.scenario.faults.iter();
        !self.waiting.finished.is_empty()
            && faults.any(|(at, fault)| matches!(fault, Fault::LinkDown(..)) && *at < known_at)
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
