//! One observation of a queue and its workers, and the totals that follow from it.

use super::count::Count;
use super::delay_queues::DelayQueues;
use super::history_reader::SENDER_TIMEOUT;
use super::hold::describe_hold;
use super::observation::Observation;
use super::remark::{Remark, Topic};
use crate::requests::{LostNode, Survey, WorkerState, WorkerStatus};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use wq_amqp::Declared;
use wq_base::{Fault, Kind, counted, terms};
use wq_queue::control::stream::Pause;
use wq_queue::queues::{Auxiliary, QueueName};

/// Whether `worker pause` is in force.
#[derive(Clone, Debug, Default)]
pub enum PauseState {
    #[default]
    Unknown,
    NotPaused,
    Paused(Pause),
}

/// The task counts that RabbitMQ's management API reports for a work queue.
#[derive(Clone, Copy, Debug)]
pub struct QueueStats {
    /// The number of tasks that were delivered to workers but are not yet acknowledged.
    pub unacknowledged: u64,
    /// The number of tasks in delay queues, or `None` if the management API does not list queues.
    pub delayed: Option<u64>,
}

/// The senders, such as `new_task`, that have not reached the end of their input. Only senders that write to the job's
/// history are seen.
#[derive(Clone, Debug)]
pub enum Senders {
    /// The senders that are still sending, each as `HOST:PID`. Empty if the job's history is missing, or was not read.
    Active(Vec<String>),
    Unknown(Fault),
}

impl Default for Senders {
    fn default() -> Self {
        Self::Active(Vec::new())
    }
}

impl Senders {
    /// Whether a sender is still sending tasks, or that cannot be ruled out.
    pub fn may_send(&self) -> bool {
        !matches!(self, Self::Active(names) if names.is_empty())
    }

    /// Returns a sentence for the user about the senders that may still be sending, or `None` if there are none.
    pub fn describe(&self) -> Option<String> {
        Some(match self {
            Self::Unknown(fault) if terms::is_job() => format!(
                "cannot read the job's history, so the job's end may be noticed {}s late: {fault}",
                SENDER_TIMEOUT.as_secs()
            ),
            Self::Unknown(fault) => {
                format!("cannot see whether new_task is still sending: {fault}")
            }
            Self::Active(names) => match &names[..] {
                [] => return None,
                [name] => format!("new_task {name} is still sending"),
                [first, others @ ..] => {
                    format!(
                        "new_task {first} and {} more are still sending",
                        others.len()
                    )
                }
            },
        })
    }
}

/// The state of a queue and its workers. The counts are read one after another, so a task that moves may be missed or
/// counted twice. The texts in it are not escaped for printing.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// The message and consumer counts of the work queue, or zeros if it could not be counted.
    pub work: Declared,
    /// Why the work queue could not be counted.
    pub work_fault: Option<Fault>,
    /// Whether the work queue is deleted, and a worker waits for its owner to declare it again.
    pub is_work_awaited: bool,
    /// Whether the work queue may be electing a leader node: it reported no tasks and no consumers, although a worker
    /// reported that it consumes. If true, `work_fault` describes this suspicion, not an error from the broker.
    pub may_lack_leader: bool,
    pub delays: DelayQueues,
    /// Whether the broker may have restarted recently, and may therefore be holding back delayed tasks.
    pub may_hold_delays: bool,
    pub dead: Count,
    /// Why a dead-letter queue could not be counted.
    pub dead_fault: Option<Fault>,
    /// Whether another client is consuming dead letters. The messages that it holds are missing from `dead`.
    pub has_dead_reader: bool,
    /// The workers that replied to the status request, ordered by host and process ID.
    pub workers: Vec<WorkerStatus>,
    /// The number of workers that have registered on the broker to reply to requests, or `None` if they were not
    /// counted.
    pub roster: Option<u32>,
    /// The number of workers that have registered on the broker as paused.
    pub paused: u64,
    /// The number of workers that lack the permission to reply to requests and are not consuming tasks at present, so
    /// that no other count includes them.
    pub unlisted: u64,
    /// The number of consumers that did not reply to the status request.
    pub silent: u64,
    /// A cluster node that is down, with the number of consumers that probably did not reply for that reason. They are
    /// not included in `silent`.
    pub lost_node: Option<LostNode>,
    /// Whether the number of consumers was unknown during the status request, so that missing replies cannot be
    /// noticed.
    pub has_uncounted_consumers: bool,
    /// Whether a task was waiting, or a worker or consumer left, during the status request. A task may then be missing
    /// from both the replies and the counts.
    pub saw_movement: bool,
    /// Why the status request could not be sent to the workers.
    pub survey_fault: Option<Fault>,
    /// The broker's memory or disk alarm.
    pub alarm: Option<String>,
    pub pause: PauseState,
    pub senders: Senders,
    /// A sender that has stopped writing to the job's history since the previous snapshot, without having finished its
    /// input.
    pub lost_sender: Option<String>,
    /// The counts of the management API, which lag by seconds.
    pub stats: Option<QueueStats>,
}

impl Snapshot {
    /// Adds `survey`, the workers' replies to a status request, to this snapshot of `queue`.
    pub fn add_survey(&mut self, survey: Result<Survey, Fault>, queue: &QueueName) {
        match survey {
            Ok(survey) => {
                self.workers = survey
                    .replies
                    .into_iter()
                    .map(|reply| reply.status)
                    .collect();
                self.silent = survey.silent + self.unlisted;
                self.lost_node = survey.lost_node;
                self.has_uncounted_consumers = survey.is_uncounted;
                self.saw_movement = survey.saw_movement;
                self.alarm = survey.alarm;
            }
            Err(fault) => self.survey_fault = Some(fault),
        }

        self.count_other_silent_workers();
        self.detect_missing_leader(queue);
    }

    /// Adds the silent workers that show only in the queues' consumer counts.
    fn count_other_silent_workers(&mut self) {
        // Workers that are registered as paused but did not reply are silent too. A paused worker that is frozen
        // would otherwise be missed: it shows only as a consumer of `QUEUE.paused`.
        let inactive = self.total(|worker| u64::from(worker.state != WorkerState::Active));
        let paused_without_reply = self.paused.saturating_sub(inactive);
        self.silent = self.silent.max(paused_without_reply);

        // If the request could not be sent, none of the work queue's consumers has replied.
        if self.survey_fault.is_some() {
            self.silent += u64::from(self.work.consumers);
        }
    }

    /// Marks the counts of `queue` as unavailable if the workers' replies contradict them.
    fn detect_missing_leader(&mut self, queue: &QueueName) {
        // A quorum queue that has no leader node reports zero tasks and zero consumers instead of an error. A worker
        // that says it is consuming exposes those zeros as false.
        self.may_lack_leader = self.work_fault.is_none()
            && self.work.is_blank()
            && self.total(|worker| worker.consumers) > 0;
        if self.may_lack_leader {
            let text = format!("queue `{queue}` cannot be counted: it may be electing a leader");
            self.work_fault = Some(Fault::new(Kind::Unavailable, text));
        }
    }

    /// Returns the sum of `counter` over the workers that replied.
    pub fn total(&self, counter: impl Fn(&WorkerStatus) -> u64) -> u64 {
        self.workers
            .iter()
            .map(counter)
            .fold(0, u64::saturating_add)
    }

    /// Whether every worker is known to have replied to the status request.
    pub fn is_complete(&self) -> bool {
        !self.misses_workers() && self.lost_node.is_none() && !self.has_uncounted_consumers
    }

    /// Whether some connected worker has not replied to the status request, or the request could not be sent.
    fn misses_workers(&self) -> bool {
        self.silent > 0 || self.survey_fault.is_some()
    }

    /// Returns the number of tasks that wait in the work queue, or that a worker has prefetched but not started.
    pub fn waiting(&self) -> Count {
        let prefetched = self.total(|worker| worker.prefetched);
        let waiting = prefetched.saturating_add(self.work.ready.into());
        match self.work_fault {
            None => Count::Exactly(waiting),
            Some(_) => Count::AtLeast(waiting),
        }
    }

    pub fn running(&self) -> Count {
        // A task whose output is still returning has no outcome yet.
        let running = self.total(|worker| worker.running.saturating_add(worker.returning));
        if self.is_complete() {
            Count::Exactly(running)
        } else {
            Count::AtLeast(running)
        }
    }

    pub fn delayed(&self) -> Count {
        match self.in_delay_queues() {
            count if self.hides_held_delays() => Count::AtLeast(count.minimum()),
            count => count,
        }
    }

    /// Whether a restarted broker may be holding back delayed tasks, which are then missing from all counts for a
    /// while.
    pub fn hides_held_delays(&self) -> bool {
        self.may_hold_delays && !self.delays.found.is_empty() && self.stats.is_none()
    }

    /// Returns the number of delayed tasks that the broker counts.
    fn in_delay_queues(&self) -> Count {
        let found = self.delays.tasks();
        // If the broker has no list of delay queues, the count is exact only if all consumers have replied. A consumer
        // that has not replied may be a worker that creates delay queues without listing them.
        let all_found =
            self.delays.fault().is_none() && (self.delays.has_index || !self.misses_workers());
        match self.stats.and_then(|stats| stats.delayed) {
            Some(listed) => Count::Exactly(listed.max(found)),
            None if all_found => Count::Exactly(found),
            None => Count::AtLeast(found),
        }
    }

    /// Returns the number of tasks that are known to be waiting, running or delayed.
    pub fn remaining(&self) -> u64 {
        self.waiting()
            .minimum()
            .saturating_add(self.running().minimum())
            .saturating_add(self.delayed().minimum())
    }

    /// Returns the facts in this snapshot that decide whether the job is finished.
    pub fn observation(&self) -> Observation<'_> {
        let delayed = self.in_delay_queues();
        Observation {
            workers: &self.workers,
            misses_workers: self.misses_workers(),
            lost_node: self.lost_node.or(self.node_of_lost_queue()),
            delayed: delayed.minimum(),
            delay_queues: self.delays.found.len(),
            misses_delay_queues: delayed.exact().is_none() && !self.has_lost_delays(),
            ready: self.work.ready.into(),
            has_no_consumers: self.work.consumers == 0,
            may_lack_leader: self.may_lack_leader,
            has_unsurveyed_consumers: self.has_unsurveyed_consumers(),
            has_unknown_count: self.has_unknown_count(),
            dead: self.dead.exact(),
            has_dead_reader: self.has_dead_reader,
            unacknowledged: self.stats.map(|stats| stats.unacknowledged),
            has_senders: matches!(&self.senders, Senders::Active(names) if !names.is_empty()),
            misses_senders: matches!(self.senders, Senders::Unknown(_)),
            held_until: None,
            reconnected_at: None,
        }
    }

    /// Whether delayed tasks may be uncounted because a delay queue, or the list of these queues, is unreachable.
    fn has_lost_delays(&self) -> bool {
        let is_inexact = self.in_delay_queues().exact().is_none();
        is_inexact && self.delays.fault().is_some_and(Fault::is_unavailable)
    }

    /// Describes unreachable delay queues or dead-letter queues as a lost cluster node. The wait for a lost node has a
    /// time limit, which is needed because such a queue may never return.
    fn node_of_lost_queue(&self) -> Option<LostNode> {
        let has_lost_dead = self.dead_fault.as_ref().is_some_and(Fault::is_unavailable);
        if self.has_lost_delays() || has_lost_dead {
            Some(LostNode {
                consumers: 0,
                is_certain: true,
            })
        } else {
            None
        }
    }

    /// Whether there may be consumers that the status request did not cover. They may hold tasks.
    fn has_unsurveyed_consumers(&self) -> bool {
        let lost = self.lost_node.map_or(0, |node| node.consumers);
        let connected = u64::from(self.work.consumers).saturating_sub(lost);
        let replied = self.total(|worker| worker.consumers);
        let surveyed = replied.saturating_add(self.silent);
        self.saw_movement || connected > surveyed
    }

    /// Whether the work queue, a delay queue or the consumers could not be counted.
    fn has_unknown_count(&self) -> bool {
        // A suspected leader election also sets `work_fault`, but is reported separately.
        let is_work_queue_uncounted = self.work_fault.is_some() && !self.may_lack_leader;
        let delay_fault = self.delays.count_fault.as_ref();
        let is_delay_queue_uncounted = delay_fault.is_some_and(Fault::is_unavailable);
        is_work_queue_uncounted || is_delay_queue_uncounted || self.has_uncounted_consumers
    }

    pub fn is_paused(&self) -> Option<bool> {
        match self.pause {
            PauseState::Unknown => None,
            PauseState::NotPaused => Some(false),
            PauseState::Paused(_) => Some(true),
        }
    }

    /// Returns the maximum number of tasks per second that `--rate` allows. A throughput that is measured over a short
    /// time can exceed this limit, since a worker starts its first task without waiting.
    pub fn max_throughput(&self) -> f64 {
        let intervals = self.workers.iter().map(|worker| worker.start_interval);
        // A worker without `--rate` has `None`, which sorts first and so removes the limit.
        let shortest = intervals.min().flatten();
        shortest.map_or(f64::INFINITY, |interval| interval.as_secs_f64().recip())
    }

    /// Returns why the workers cannot coordinate their task starts for `--rate`, if any worker reports such a problem.
    pub fn rate_outage(&self) -> Option<&str> {
        let mut outages = self.workers.iter().map(|worker| &*worker.rate_outage);
        outages.find(|outage| !outage.is_empty())
    }

    /// Returns a sentence for each condition that keeps tasks from running.
    pub fn obstacles(&self, queue: &QueueName) -> Vec<Remark> {
        let mut obstacles = Vec::new();
        if let Some(alarm) = &self.alarm {
            obstacles.push(Remark::other(format!(
                "broker alarm ({alarm}): nothing can be sent, and workers cannot reply"
            )));
        }

        if let PauseState::Paused(Pause { at, host }) = &self.pause {
            // The time comes from another host, and is left out if it is out of range or in the future.
            let since = match UNIX_EPOCH.checked_add(Duration::from_secs(*at)) {
                Some(time) if time <= SystemTime::now() => {
                    format!(" at {}", humantime::format_rfc3339_seconds(time))
                }
                _ => String::new(),
            };
            let resume = queue.hint("worker", "resume");
            let text = format!("paused from {host}{since}, until `{resume}`");
            obstacles.push(Remark::other(text));
        }

        if let Some(outage) = self.rate_outage() {
            obstacles.push(Remark::other(format!(
                "--rate is blocked; if the cluster node of queue `{}` is down, start it, or run the \
                 workers without --rate: {outage}",
                Auxiliary::Rate.name(queue)
            )));
        }

        if let Some(text) = self.senders.describe() {
            obstacles.push(Remark::about(Topic::Senders, text));
        }

        let surely_has_no_workers = self.workers.is_empty() && self.is_complete();
        if surely_has_no_workers && self.remaining() > 0 {
            obstacles.push(Remark::other("no worker is connected".to_owned()));
        }
        obstacles
    }

    /// Whether tasks are left, and all workers are pausing after repeated failures (`--circuit-breaker`).
    pub fn is_backing_off(&self) -> bool {
        let mut states = self.workers.iter().map(|worker| worker.state);
        self.remaining() > 0
            && !self.workers.is_empty()
            && states.all(|state| state == WorkerState::BackingOff)
    }

    /// If all workers are pausing after repeated failures, returns a message that says so. It includes the last error
    /// and, if known, the time from which failures use up the tasks' retries again.
    pub fn describe_backoff(&self) -> Option<String> {
        if !self.is_backing_off() {
            return None;
        }

        let worker = self
            .workers
            .iter()
            .max_by_key(|worker| (worker.outage_left_ms, &worker.id))?;

        let left = worker.outage_left_ms.map(Duration::from_millis);
        let outlook = match left.and_then(|left| SystemTime::now().checked_add(left)) {
            Some(at) => format!(
                "; failures count again at {}; if the inputs are simply bad, restart the workers \
                 without --circuit-breaker",
                humantime::format_rfc3339_seconds(at)
            ),
            None => String::new(),
        };
        Some(format!(
            "all workers are backing off{outlook}; last error: {}",
            worker.reason
        ))
    }

    /// Returns a sentence for each part of the job that could not be observed.
    pub fn blind_spots(&self) -> Vec<String> {
        let silent = self.describe_silent_consumers().into_iter();
        let others = self.other_blind_spots().into_iter();
        silent.chain(others.map(|spot| spot.text)).collect()
    }

    /// Returns a sentence about the consumers that were asked and did not reply, if there are any.
    pub(crate) fn describe_silent_consumers(&self) -> Option<String> {
        if self.silent == 0 || self.survey_fault.is_some() {
            return None;
        }

        let consumers = counted(self.silent, "consumer");
        let causes = match self.alarm {
            Some(_) => "",
            None => ": frozen, foreign or restricted",
        };
        Some(format!("no reply from {consumers}{causes}"))
    }

    /// Returns a sentence for each part of the job that could not be observed, except for consumers that did not reply.
    pub(crate) fn other_blind_spots(&self) -> Vec<Remark> {
        let of_fault = |fault: &Fault| Remark::other(fault.to_string());

        let mut spots: Vec<_> = self.work_fault.iter().map(of_fault).collect();
        if let Some(fault) = &self.survey_fault {
            let consumers = counted(self.silent, "consumer");
            let text = format!("cannot query the workers ({consumers}): {fault}");
            spots.push(Remark::other(text));
        }
        spots.extend(self.lost_node.map(|node| Remark::other(node.to_string())));

        if let (Some(fault), None) = (self.delays.fault(), self.in_delay_queues().exact()) {
            let text = format!("cannot find all delayed tasks: {fault}");
            spots.push(Remark::other(text));
        }
        if self.hides_held_delays() {
            let text = describe_hold(self.delays.hold_time());
            spots.push(Remark::about(Topic::HeldDelays, text));
        }

        let dead_fault = self
            .dead_fault
            .iter()
            .filter(|fault| fault.is_unavailable());
        spots.extend(dead_fault.map(of_fault));
        spots
    }

    /// Returns a warning if another client is reading the dead letters, which makes their number a lower bound.
    pub fn hidden_dead_letters(&self) -> Option<String> {
        if !self.has_dead_reader {
            return None;
        }
        Some("another client is reading the dead letters, and may hide some".to_owned())
    }
}
