//! Moves a task through the stages of `--transfer`, so that only a running command holds a slot.
//!
//! A task whose files are on their way, or have arrived, is still a prefetched task, with all rules for those. It only
//! cannot start before its files are there. After its command, a task is `Returning` until its output is committed.

use super::admission::Blocker;
use super::consumer::Phase;
use super::lookahead::Lookahead;
use super::recently_finished::is_same_task;
use super::tasks::{Held, STARTABLE, STARTED, Stage};
use super::{Worker, WorkerAction};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use wq_files::transfer::Load;
use wq_queue::task::{Task, headers};
use wq_slots::{CannotRun, ExitStatus, FetchEnd, FilesId, Outcome};

/// For how long a worker that has given up a task takes no other, apart from some round trips. It would otherwise get
/// that very task again.
const YIELD_TIME: Duration = Duration::from_secs(1);

/// For how long after a new connection the files of a task from the lost connection wait for its redelivery.
const REDELIVERY_TIME: Duration = Duration::from_secs(5);

/// For how long those files wait without a connection. No other host may run their task meanwhile.
const MAX_OUTAGE: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Transfers {
    last_id: FilesId,
    /// The files that the slots hold, or are fetching or returning.
    open: BTreeMap<FilesId, Files>,
    lookahead: Lookahead,
    /// Whether the worker has ever had more than one slot.
    may_overtake: bool,
    yields_until: Option<Instant>,
    /// Until when the files of tasks from a lost connection are kept.
    keeps_orphans_until: Option<Instant>,
}

#[derive(Debug)]
struct Files {
    task: Arc<Task>,
    requested_at: Instant,
    /// How the fetch has ended.
    end: Option<FetchEnd>,
    /// Whether the task was lost with its connection before it could start.
    is_orphan: bool,
}

impl Transfers {
    /// Returns how the fetch for `held` has ended.
    pub(super) fn end_of(&self, held: &Held) -> Option<FetchEnd> {
        self.open.get(&held.job.files?)?.end
    }

    pub(super) fn is_fetching(&self, held: &Held) -> bool {
        held.job.files.is_some() && self.end_of(held).is_none()
    }

    /// Whether the worker must not consume, because it has just given up a task.
    pub(super) fn is_yielding(&self) -> bool {
        self.yields_until.is_some()
    }

    pub(super) fn wakes_at(&self) -> Option<Instant> {
        self.yields_until
            .into_iter()
            .chain(self.keeps_orphans_until)
            .min()
    }
}

impl Worker {
    /// Whether `held` cannot start yet, because its files are not there.
    pub(super) fn lacks_files(&self, held: &Held) -> bool {
        self.settings.transfers && self.transfers.end_of(held).is_none()
    }

    /// Whether so many outputs wait for the link that no further command should start.
    pub(super) fn has_too_many_returns(&self) -> bool {
        let limit = self.settings.slots.max(self.transfers.lookahead.target());
        self.tasks.count(&[Stage::Returning]) > limit || self.do_returns_hold_slots()
    }

    /// Whether outputs take up the free slots. They do so on a slow link, if another host could do the work.
    fn do_returns_hold_slots(&self) -> bool {
        self.settings.has_peers
            && self.tasks.has(&[Stage::Returning])
            && self.started() >= self.settings.slots
            && self.transfers.lookahead.may_return_slowly()
    }

    /// Returns what the user's machine needs to know to move a waiting task, if the worker has `--transfer`.
    pub fn load(&self) -> Option<Load> {
        if !self.settings.transfers {
            return None;
        }

        let takes_tasks = self.phase() == Phase::Consuming
            && matches!(self.may_start(), Ok(_) | Err(Blocker::RateLimit));
        let occupying = if self.do_returns_hold_slots() {
            STARTED
        } else {
            &[Stage::Running]
        };

        Some(Load {
            wanted: if takes_tasks {
                self.consumer.credit()
            } else {
                0
            },
            slots: self.settings.slots,
            running_since: self.tasks.iter(occupying).map(|held| held.since).collect(),
            run_time: self.transfers.lookahead.run_time(),
            waiting: self
                .tasks
                .iter(STARTABLE)
                .filter(|held| may_move(&held.job.task))
                .filter_map(|held| held.job.files)
                .collect(),
        })
    }

    /// Lets the broker deliver as many tasks as keep the slots busy.
    pub(super) fn adjust_lookahead(&mut self) {
        let oldest = self
            .tasks
            .first(&[Stage::Running])
            .map(|held| self.now.saturating_duration_since(held.since));
        let may_prefetch = self.allows_auto_prefetch() && !self.long_tasks.blocks_prefetch();

        let lookahead = &mut self.transfers.lookahead;
        lookahead.update(
            self.settings.slots,
            self.estimator.round_trip(),
            oldest.unwrap_or_default(),
        );

        self.estimator
            .set_target(if may_prefetch { lookahead.target() } else { 0 });
    }

    /// Returns from when the commands count as holding up the waiting tasks, if no slot becomes free until then.
    pub(super) fn commands_become_long_at(&self) -> Option<Instant> {
        if !self.is_full() {
            return None;
        }

        let latest_start = self.tasks.iter(&[Stage::Running]).last()?.since;
        let threshold = self.transfers.lookahead.long_run_time();
        Some(latest_start + threshold.max(self.estimator.long_task_threshold()))
    }

    /// Requests the files of the tasks that start next, and discards the files that no task needs any more.
    pub(super) fn reconcile_files(&mut self) {
        let now = self.now;
        self.transfers.yields_until.take_if(|until| *until <= now);

        let may_fetch = !self.is_stopping() && !self.is_suspended();
        let free_slots = self.settings.slots.saturating_sub(self.running());
        let mut allowance = free_slots + self.transfers.lookahead.target();

        let mut waiting = Vec::new();
        for held in self.tasks.iter(STARTABLE) {
            let task = &held.job.task;
            let is_unwanted =
                self.is_stopping() || self.cancelled.has(task) || self.finished_inputs.has(task);
            allowance =
                allowance.saturating_sub(usize::from(held.job.files.is_some() && !is_unwanted));
            waiting.push((is_unwanted, may_fetch && !self.needs_placement(held)));
        }

        // A redelivered task goes in front of tasks that may have used up the allowance, and none can start before it
        // has asked for its files.
        let first = self.tasks.first(STARTABLE).zip(waiting.first());
        let is_first_due = first.is_some_and(|(held, (is_unwanted, may_fetch))| {
            held.job.files.is_none() && *may_fetch && !is_unwanted
        });
        if is_first_due && free_slots > 0 {
            allowance = allowance.max(1);
        }

        for (held, (is_unwanted, may_fetch)) in self.tasks.startable_mut().zip(waiting) {
            if is_unwanted {
                held.job.files = None;
            } else if held.job.files.is_none() && may_fetch && allowance > 0 {
                allowance -= 1;
                self.actions.extend(self.transfers.request(held, now));
            }
        }

        self.discard_unused_files();
    }

    fn discard_unused_files(&mut self) {
        let held = self.tasks.iter(STARTABLE).chain(self.tasks.iter(STARTED));
        let used: BTreeSet<_> = held.filter_map(|held| held.job.files).collect();

        let is_reconnecting =
            !self.is_stopping() && matches!(self.phase(), Phase::Disconnected | Phase::Starting(_));
        let transfers = &mut self.transfers;
        if transfers.open.values().any(|files| files.is_orphan) {
            let latest = self.now
                + if is_reconnecting {
                    MAX_OUTAGE
                } else {
                    REDELIVERY_TIME
                };
            let until = transfers.keeps_orphans_until.unwrap_or(latest);
            transfers.keeps_orphans_until = Some(until.min(latest));
        }
        let are_orphans_due = transfers
            .keeps_orphans_until
            .take_if(|until| *until <= self.now)
            .is_some();

        transfers.open.retain(|id, files| {
            let is_needed = used.contains(id) || (files.is_orphan && !are_orphans_due);
            if !is_needed {
                self.actions.push_back(WorkerAction::DiscardFiles(*id));
            }
            is_needed
        });
    }

    /// Keeps the files of the waiting tasks, which are about to be lost with their connection, for their redelivery.
    pub(super) fn keep_files_for_redelivery(&mut self) {
        self.transfers.keeps_orphans_until = None;
        for id in self.tasks.iter(STARTABLE).filter_map(|held| held.job.files) {
            if let Some(files) = self.transfers.open.get_mut(&id) {
                files.is_orphan = true;
            }
        }
    }

    pub(super) fn on_fetched(&mut self, id: FilesId, end: FetchEnd) {
        let Some(files) = self.transfers.open.get_mut(&id) else {
            return;
        };
        files.end = Some(end);

        match end {
            FetchEnd::Arrived => self
                .transfers
                .lookahead
                .on_fetch(self.now.saturating_duration_since(files.requested_at)),
            FetchEnd::Decided => {}
            FetchEnd::Elsewhere => {
                files.is_orphan = false;
                if let Some(held) = self.tasks.take_with_files(STARTABLE, id) {
                    self.release(held);
                }
            }
        }
    }

    /// Moves the waiting tasks whose files are there in front of the others.
    ///
    /// A single slot keeps the order of the requests instead. They get their room on the host in that order, so the first
    /// task never waits for room that a later one holds.
    pub(super) fn let_fetched_tasks_overtake(&mut self) {
        self.transfers.may_overtake |= self.settings.slots > 1;

        let transfers = &self.transfers;
        self.tasks.sort(STARTABLE, |held| {
            let is_late =
                transfers.may_overtake && !held.runs_alone && transfers.end_of(held).is_none();
            let turn = if transfers.may_overtake {
                0
            } else {
                held.job.files.unwrap_or(FilesId::MAX)
            };
            (is_late, turn)
        });
    }

    /// Requeues the task with these files for another host, unless it has started.
    pub(super) fn on_give_up(&mut self, id: FilesId) {
        if self.tally.cannot_copy || self.phase() == Phase::Disconnected {
            return;
        }

        if let Some(held) = self.tasks.take_with_files(STARTABLE, id) {
            self.transfers.yields_until =
                Some(self.now + YIELD_TIME + self.estimator.round_trip() * 4);
            self.cancel_consumer();
            self.release(held);
        }
    }

    /// Frees the `slot` of a task whose command has ended, and whose output is returning.
    pub(super) fn on_returning(&mut self, slot: usize) {
        if let Some(mut held) = self.tasks.take_from_slot(slot) {
            self.record_run(&mut held);
            self.put(Stage::Returning, held);
        }
    }

    /// Notes for how long the command of `held` has run, if it has had a command under `--transfer`.
    pub(super) fn record_run(&mut self, held: &mut Held) {
        if matches!(self.transfers.end_of(held), Some(FetchEnd::Arrived)) {
            let elapsed = self.now.saturating_duration_since(held.since);
            held.ran_for = Some(elapsed);
            self.transfers.lookahead.on_run(elapsed);
        }
    }

    pub(super) fn on_returned(&mut self, id: FilesId, result: Result<Outcome, CannotRun>) {
        let Some(held) = self.tasks.take_with_files(&[Stage::Returning], id) else {
            return;
        };
        self.transfers
            .lookahead
            .on_return(self.now.saturating_duration_since(held.since));

        match result {
            // The output is committed, so no later attempt would print this attempt's stdout.
            Ok(outcome) if self.stop.is_forced() && outcome.status == ExitStatus::Exit(0) => {
                self.complete_attempt(held, outcome);
            }
            Ok(outcome) => self.end_attempt(held, outcome),
            Err(_) => self.release_uncounted(held),
        }
    }

    /// Ends the returns of the tasks that a user has cancelled.
    pub(super) fn abort_cancelled_returns(&mut self) {
        for held in self.tasks.iter(&[Stage::Returning]) {
            if self.cancelled.has(&held.job.task) {
                self.actions
                    .extend(held.job.files.map(WorkerAction::DiscardFiles));
            }
        }
    }

    /// Returns how many tasks have started and have no outcome yet.
    pub fn started(&self) -> usize {
        self.tasks.count(STARTED)
    }
}

/// Whether `task` may move to a faster host. A last attempt that another worker has left to this one would only come back.
fn may_move(task: &Task) -> bool {
    headers::count(task, headers::DEFERRALS) == 0
}

impl Transfers {
    /// Gives `held` its files. Returns the action that fetches them, unless they are left from its earlier delivery.
    fn request(&mut self, held: &mut Held, now: Instant) -> Option<WorkerAction> {
        let mut orphans = self.open.iter_mut().filter(|(_, files)| files.is_orphan);
        if let Some((id, files)) =
            orphans.find(|(_, files)| is_same_task(&files.task, &held.job.task))
        {
            files.is_orphan = false;
            held.job.files = Some(*id);
            return None;
        }

        self.last_id += 1;
        held.job.files = Some(self.last_id);
        let files = Files {
            task: Arc::clone(&held.job.task),
            requested_at: now,
            end: None,
            is_orphan: false,
        };
        self.open.insert(self.last_id, files);
        Some(WorkerAction::Fetch(self.last_id, held.job.clone()))
    }
}
