//! Explains to the user why the job is not finished.

use super::{ActiveSenders, OnUnknown, Role, Step};
use crate::observe::{Observation, Senders, Snapshot, Topic};
use std::collections::BTreeSet;
use std::mem::replace;
use wq_queue::queues::QueueName;

const HINT: &str = " (see --management and --ignore-unknown)";

/// Remembers which warnings about an unfinished job have been printed, so that each is printed only once. They are
/// forgotten when a check of the job yields no warnings at all. Remembering only the previous check would not suffice,
/// because a frozen broker node causes different warnings at each check.
#[derive(Default)]
pub(super) struct Warnings {
    printed: BTreeSet<String>,
    /// The number of consumers that did not reply in the previous snapshot of the job.
    previous_silent: u64,
    /// The number of workers that replied in the previous snapshot.
    previous_workers: usize,
    /// Whether the work queue seemed to have no leader (no broker node serving it) in the previous snapshot.
    lacked_leader: bool,
    /// Whether the history stream, which lists the active senders, was unreadable in the previous snapshot.
    missed_senders: bool,
    was_backing_off: bool,
}

impl Warnings {
    /// Returns the warnings for `snapshot` that have not been printed yet.
    pub(super) fn update(
        &mut self,
        queue: &QueueName,
        snapshot: &Snapshot,
        role: &Role,
    ) -> Vec<Step> {
        let mut current = Reasons::of(queue, snapshot, role);
        self.warn_only_on_second_sighting(snapshot, &mut current.general);
        // Once all problems are gone, a problem that comes back is worth a new warning.
        if current.is_empty() {
            self.printed.clear();
        }
        self.add_events(snapshot, &mut current);

        let mut steps = Vec::new();
        for warning in current.general {
            if self.printed.insert(warning.text.clone()) {
                steps.push(warning.into_step(role.on_unknown()));
            }
        }
        for text in current.silent_consumers {
            if self.printed.insert(text.clone()) {
                steps.push(Step::WarnOfSilentConsumer(text));
            }
        }
        steps
    }

    /// Adds the warnings about events: a silent consumer has left, a sender was lost, or a backoff has begun.
    fn add_events(&mut self, snapshot: &Snapshot, reasons: &mut Reasons) {
        let has_silent_consumer_left = self.track_silent_consumers(snapshot);
        let has_management_counts = snapshot.stats.is_some();
        if has_silent_consumer_left && !has_management_counts {
            let text = "a consumer that did not reply has stopped consuming; if it still runs \
                        tasks, only `worker wait --management` sees them";
            reasons.silent_consumers.push(text.to_owned());
        }

        if let Some(name) = &snapshot.lost_sender {
            reasons.general.push(Warning::plain(format!(
                "new_task {name} has stopped reporting its progress before the end of its input; \
                 it may not have sent all its tasks"
            )));
        }

        // The warning that all workers are backing off has a different text in each snapshot, so `printed` cannot
        // filter the repeats. Add it only when the backoff begins.
        if !self.was_backing_off {
            let backoff = snapshot.describe_backoff();
            reasons.general.extend(backoff.map(Warning::plain));
        }
        self.was_backing_off = snapshot.is_backing_off();
    }

    /// Records how many consumers replied in `snapshot` and how many did not. Returns whether a consumer that did not
    /// reply in the previous snapshot has left, and has neither begun to reply nor been lost with its cluster node.
    fn track_silent_consumers(&mut self, snapshot: &Snapshot) -> bool {
        let silent_before = replace(&mut self.previous_silent, snapshot.silent);
        let workers_before = replace(&mut self.previous_workers, snapshot.workers.len());

        snapshot.silent < silent_before
            && snapshot.lost_node.is_none()
            && snapshot.workers.len() <= workers_before
    }

    /// Leaves in `warnings` the conditions that are often false alarms only if the previous snapshot had them too.
    fn warn_only_on_second_sighting(&mut self, now: &Snapshot, warnings: &mut Vec<Warning>) {
        // The history stream can be unreadable once while it is being created.
        let misses_senders = matches!(now.senders, Senders::Unknown(_));
        if misses_senders && !self.missed_senders {
            warnings.retain(|warning| warning.kind != WarningKind::UnknownSenders);
        }
        self.missed_senders = misses_senders;

        // The queue can falsely seem to have no leader node when workers exit while they are being asked for their
        // status.
        if now.may_lack_leader
            && self.lacked_leader
            && let Some(fault) = &now.work_fault
        {
            warnings.push(Warning::plain(format!("{fault}; waiting")));
        }
        self.lacked_leader = now.may_lack_leader;
    }
}

struct Warning {
    kind: WarningKind,
    text: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum WarningKind {
    ActiveSenders,
    UnknownSenders,
    /// The warning explains a wait of minutes, so it is always printed if this process does wait.
    LongWait,
    Plain,
}

impl Warning {
    fn plain(text: String) -> Self {
        Self {
            kind: WarningKind::Plain,
            text,
        }
    }

    /// Returns the step that prints this warning.
    fn into_step(self, on_unknown: OnUnknown) -> Step {
        let Self { kind, text } = self;
        match kind {
            WarningKind::ActiveSenders => {
                Step::WarnOfActiveSenders(ActiveSenders { description: text })
            }
            WarningKind::LongWait if on_unknown == OnUnknown::KeepWaiting => Step::WarnAlways(text),
            WarningKind::LongWait | WarningKind::UnknownSenders | WarningKind::Plain => {
                Step::Warn(text)
            }
        }
    }
}

/// The warnings for one snapshot.
#[derive(Default)]
struct Reasons {
    general: Vec<Warning>,
    /// The warnings about consumers that do not reply.
    silent_consumers: Vec<String>,
}

impl Reasons {
    /// Returns the reasons why the job is not finished.
    fn of(queue: &QueueName, snapshot: &Snapshot, role: &Role) -> Self {
        let seen = snapshot.observation();
        let mut reasons = Self::default();

        for obstacle in snapshot.obstacles(queue) {
            let kind = match obstacle.topic {
                Topic::Senders if seen.has_senders => WarningKind::ActiveSenders,
                Topic::Senders => WarningKind::UnknownSenders,
                Topic::HeldDelays | Topic::Other => WarningKind::Plain,
            };
            let text = obstacle.text;
            reasons.general.push(Warning { kind, text });
        }

        let may_miss_tasks = seen.has_blind_spot()
            || seen.has_unknown_count
            || seen.lost_node.is_some()
            || snapshot.hides_held_delays();
        if may_miss_tasks {
            reasons.add_blind_spots(snapshot, Consequence::of(snapshot, &seen, role), role);
        }
        reasons
    }

    /// Adds a warning for each part of the job that could not be observed.
    fn add_blind_spots(&mut self, snapshot: &Snapshot, consequence: Consequence, role: &Role) {
        let explain = |spot| format!("{spot}; {}", consequence.describe(role));

        for spot in snapshot.other_blind_spots() {
            let is_long_wait =
                spot.topic == Topic::HeldDelays || consequence == Consequence::AwaitNode;
            let kind = if is_long_wait {
                WarningKind::LongWait
            } else {
                WarningKind::Plain
            };
            let text = explain(spot.text);
            self.general.push(Warning { kind, text });
        }

        let silent = snapshot.describe_silent_consumers();
        self.silent_consumers.extend(silent.map(explain));
    }

    fn is_empty(&self) -> bool {
        self.general.is_empty() && self.silent_consumers.is_empty()
    }
}

/// What this process does about tasks that may be invisible.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Consequence {
    AwaitCount,
    Ignore,
    AwaitUnseenTasks,
    AwaitHeldDelays,
    AwaitNode,
}

impl Consequence {
    fn of(snapshot: &Snapshot, seen: &Observation, role: &Role) -> Self {
        if seen.has_unknown_count {
            Self::AwaitCount
        } else if role.on_unknown() == OnUnknown::Ignore {
            Self::Ignore
        } else if seen.has_blind_spot() {
            Self::AwaitUnseenTasks
        } else if snapshot.hides_held_delays() {
            Self::AwaitHeldDelays
        } else {
            Self::AwaitNode
        }
    }

    /// Returns the end of a warning about the invisible tasks.
    fn describe(self, role: &Role) -> String {
        let hint = match role {
            Role::Wait(_) => HINT,
            Role::Watcher { .. } => "",
        };

        match self {
            Self::AwaitCount => "waiting".to_owned(),
            Self::Ignore => "ignoring any unseen tasks".to_owned(),
            Self::AwaitUnseenTasks => {
                format!("waiting, because there may be tasks that cannot be seen{hint}")
            }
            Self::AwaitHeldDelays => format!("waiting that long{hint}"),
            Self::AwaitNode => {
                "waiting a minute or two for hidden tasks to reappear, and then counting only the \
                visible tasks"
                    .to_owned()
            }
        }
    }
}
