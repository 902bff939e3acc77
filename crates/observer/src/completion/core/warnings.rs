//! Explains to the user why the job is not finished.

use super::{ActiveSenders, OnUnknown, Role, Step};
use crate::observe::{HOLD_REASON, Observation, Senders, Snapshot};
use std::collections::BTreeSet;
use std::mem::replace;
use wq_queue::queues::QueueName;

const HINT: &str = " (see --management and --ignore-unknown)";

const AWAITS_NODE: &str = "waiting a minute or two for hidden tasks to reappear, \
    and then counting only the visible tasks";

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
        let mut current = Texts::of(queue, snapshot, role);
        self.warn_only_on_second_sighting(snapshot, &mut current.general);
        // Once all problems are gone, a problem that comes back is worth a new warning.
        if current.is_empty() {
            self.printed.clear();
        }
        self.add_events(snapshot, &mut current);

        let mut steps = Vec::new();
        for text in current.general {
            if !self.printed.insert(text.clone()) {
                continue;
            }
            if current.active_senders.as_ref() == Some(&text) {
                steps.push(Step::WarnOfActiveSenders(ActiveSenders {
                    description: text,
                }));
            } else {
                steps.push(warning_step(text, role.on_unknown()));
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
    fn add_events(&mut self, snapshot: &Snapshot, texts: &mut Texts) {
        let has_silent_consumer_left = self.track_silent_consumers(snapshot);
        let has_management_counts = snapshot.stats.is_some();
        if has_silent_consumer_left && !has_management_counts {
            let text = "a consumer that did not reply has stopped consuming; if it still runs \
                        tasks, only `worker wait --management` sees them";
            texts.silent_consumers.push(text.to_owned());
        }

        texts
            .general
            .extend(snapshot.lost_sender.iter().map(|name| {
            format!(
                "new_task {name} has stopped reporting its progress before the end of its input; \
                 it may not have sent all its tasks"
            )
        }));

        // The warning that all workers are backing off has a different text in each snapshot, so `printed` cannot
        // filter the repeats. Add it only when the backoff begins.
        if !self.was_backing_off {
            texts.general.extend(snapshot.describe_backoff());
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
    fn warn_only_on_second_sighting(&mut self, now: &Snapshot, warnings: &mut Vec<String>) {
        // The history stream can be unreadable once while it is being created.
        let misses_senders = matches!(now.senders, Senders::Unknown(_));
        if misses_senders && !self.missed_senders {
            let text = now.senders.describe();
            warnings.retain(|warning| Some(warning) != text.as_ref());
        }
        self.missed_senders = misses_senders;

        // The queue can falsely seem to have no leader node when workers exit while they are being asked for their
        // status.
        if now.may_lack_leader && self.lacked_leader {
            warnings.extend(
                now.work_fault
                    .iter()
                    .map(|fault| format!("{fault}; waiting")),
            );
        }
        self.lacked_leader = now.may_lack_leader;
    }
}

/// Returns the step that prints the warning `text`. A warning that explains a long wait is always printed.
fn warning_step(text: String, on_unknown: OnUnknown) -> Step {
    let explains_long_wait = text.starts_with(HOLD_REASON) || text.ends_with(AWAITS_NODE);
    if explains_long_wait && on_unknown == OnUnknown::KeepWaiting {
        Step::WarnAlways(text)
    } else {
        Step::Warn(text)
    }
}

/// The warnings for one snapshot.
struct Texts {
    general: Vec<String>,
    /// The warning in `general` that describes the senders that are still sending.
    active_senders: Option<String>,
    /// The warnings about consumers that do not reply.
    silent_consumers: Vec<String>,
}

impl Texts {
    /// Returns the reasons why the job is not finished.
    fn of(queue: &QueueName, snapshot: &Snapshot, role: &Role) -> Self {
        let seen = snapshot.observation();
        let mut general = snapshot.obstacles(queue);
        let active_senders = if seen.has_senders {
            snapshot.senders.describe()
        } else {
            None
        };

        let may_miss_tasks = seen.has_blind_spot()
            || seen.has_unknown_count
            || seen.lost_node.is_some()
            || snapshot.hides_held_delays();
        let mut silent_consumers = Vec::new();
        if may_miss_tasks {
            let consequence = consequence_of_unseen_tasks(snapshot, &seen, role);
            let explain = |spot| format!("{spot}; {consequence}");
            general.extend(snapshot.other_blind_spots().into_iter().map(explain));
            silent_consumers.extend(snapshot.describe_silent_consumers().map(explain));
        }

        Self {
            general,
            active_senders,
            silent_consumers,
        }
    }

    fn is_empty(&self) -> bool {
        self.general.is_empty() && self.silent_consumers.is_empty()
    }
}

/// Returns the end of a warning about tasks that may be invisible, which says what this process does about them.
fn consequence_of_unseen_tasks(snapshot: &Snapshot, seen: &Observation, role: &Role) -> String {
    if seen.has_unknown_count {
        return "waiting".to_owned();
    }
    if role.on_unknown() == OnUnknown::Ignore {
        return "ignoring any unseen tasks".to_owned();
    }

    let hint = match role {
        Role::Wait(_) => HINT,
        Role::Watcher { .. } => "",
    };
    if seen.has_blind_spot() {
        format!("waiting, because there may be tasks that cannot be seen{hint}")
    } else if snapshot.hides_held_delays() {
        format!("waiting that long{hint}")
    } else {
        AWAITS_NODE.to_owned()
    }
}
