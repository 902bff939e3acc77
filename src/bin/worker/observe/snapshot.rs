//! One observation of a queue and its workers, and the totals that follow from it.

use super::count::Count;
use super::delay_queues::DelayQueues;
use super::hold::describe_hold;
use super::observation::Observation;
use crate::requests::{LostNode, Survey, WorkerState, WorkerStatus};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use work_queue::amqp::Declared;
use work_queue::base::{Fault, Kind, counted};
use work_queue::control::stream::Pause;
use work_queue::queues::{Auxiliary, QueueName};

/// Whether `worker pause` is in force.
#[derive(Clone, Debug, Default)]
pub enum PauseState {
    #[default]
    Unknown,
    NotPaused,
    Paused(Pause),
}

/// The task counts that the API reports for a work queue.
#[derive(Clone, Copy, Debug)]
pub struct QueueStats {
    /// Tasks delivered to workers but not yet acknowledged.
    pub unacknowledged: u64,
    /// Tasks in delay queues, or `None` if the API does not list queues.
    pub delayed: Option<u64>,
}

/// The senders that record a history, and have not reached the end of their input.
#[derive(Clone, Debug)]
pub enum Senders {
    /// Each as `HOST:PID`. There are none if the history is missing, or was not read.
    Active(Vec<String>),
    Unknown(Fault),
}

impl Default for Senders {
    fn default() -> Self {
        Self::Active(Vec::new())
    }
}

impl Senders {
    /// Whether more tasks may be coming.
    pub fn may_send(&self) -> bool {
        !matches!(self, Self::Active(names) if names.is_empty())
    }

    /// Returns a sentence about the senders that are awaited, or `None` if there are none.
    pub fn describe(&self) -> Option<String> {
        Some(match self {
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

/// The state of a queue and its workers. The counts are read one after another, so a task that moves may be missed
/// or counted twice. No text is escaped.
#[derive(Debug, Default)]
pub struct Snapshot {
    /// The counts of the work queue; zero if they are unknown.
    pub work: Declared,
    /// Why the work queue could not be counted.
    pub work_fault: Option<Fault>,
    /// `work_fault` is set only because the queue reported no tasks and no consumers while a worker reported a
    /// consumer.
    pub may_lack_leader: bool,
    pub delays: DelayQueues,
    /// The broker may have restarted recently, and be holding back delayed tasks.
    pub may_hold_delays: bool,
    pub dead: Count,
    /// Why a dead-letter queue could not be counted.
    pub dead_fault: Option<Fault>,
    /// Whether another client consumes dead letters, and hides those that it holds.
    pub has_dead_reader: bool,
    /// The workers that replied, ordered by host and pid.
    pub workers: Vec<WorkerStatus>,
    /// The workers on the roster, if they were counted.
    pub roster: Option<u32>,
    /// The workers that have registered as paused.
    pub paused: u64,
    /// The workers that neither consume nor listen.
    pub unlisted: u64,
    /// Consumers that did not reply.
    pub silent: u64,
    /// A cluster node that is down, with the further silent consumers that were probably connected to it.
    pub lost_node: Option<LostNode>,
    /// The number of consumers was unknown when the workers were asked.
    pub has_uncounted_consumers: bool,
    /// A task was waiting, or a worker or consumer left, while the workers were asked.
    pub saw_movement: bool,
    /// Why no request could be sent to the workers.
    pub survey_fault: Option<Fault>,
    /// The broker's memory or disk alarm.
    pub alarm: Option<String>,
    pub pause: PauseState,
    pub senders: Senders,
    /// A sender that has fallen silent since the previous snapshot, without its last message.
    pub lost_sender: Option<String>,
    /// The counts of the management API, which lag by seconds.
    pub stats: Option<QueueStats>,
}

impl Snapshot {
    /// Adds the replies of the workers to the counts of `queue`.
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
        // An earlier release that pauses for its host's load consumes only from `Q.paused`.
        let inactive = self.total(|worker| u64::from(worker.state != WorkerState::Active));
        self.silent = self.silent.max(self.paused.saturating_sub(inactive));
        if self.survey_fault.is_some() {
            self.silent += u64::from(self.work.consumers);
        }
        // A quorum queue without a leader reports its zeros promptly.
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

    /// Whether every worker has replied.
    pub fn is_complete(&self) -> bool {
        !self.misses_workers() && self.lost_node.is_none() && !self.has_uncounted_consumers
    }

    /// Whether workers that are connected have not replied.
    fn misses_workers(&self) -> bool {
        self.silent > 0 || self.survey_fault.is_some()
    }

    /// Returns the number of tasks that are ready or prefetched.
    pub fn waiting(&self) -> Count {
        let prefetched = self.total(|worker| worker.prefetched);
        let waiting = prefetched.saturating_add(self.work.ready.into());
        match self.work_fault {
            None => Count::Exactly(waiting),
            Some(_) => Count::AtLeast(waiting),
        }
    }

    pub fn running(&self) -> Count {
        let running = self.total(|worker| worker.running);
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

    /// Whether delayed tasks may be missing from all counts for a while.
    pub fn hides_held_delays(&self) -> bool {
        self.may_hold_delays && !self.delays.found.is_empty() && self.stats.is_none()
    }

    /// Returns the number of delayed tasks that the broker counts.
    fn in_delay_queues(&self) -> Count {
        let found = self.delays.tasks();
        // Silent consumers may be workers that do not maintain the index.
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
        // A queue on a lost node may never return, so it is waited for only as long as that node.
        let delayed = self.in_delay_queues();
        let has_lost_index =
            delayed.exact().is_none() && self.delays.fault().is_some_and(Fault::is_unavailable);
        let has_lost_dead = self.dead_fault.as_ref().is_some_and(Fault::is_unavailable);
        let of_queues = (has_lost_index || has_lost_dead).then_some(LostNode {
            consumers: 0,
            is_certain: true,
        });
        let lost_consumers = self.lost_node.map_or(0, |node| node.consumers);
        let connected = u64::from(self.work.consumers).saturating_sub(lost_consumers);
        let surveyed = self
            .total(|worker| worker.consumers)
            .saturating_add(self.silent);
        let delay_fault = self.delays.count_fault.as_ref();
        Observation {
            workers: &self.workers,
            misses_workers: self.misses_workers(),
            lost_node: self.lost_node.or(of_queues),
            delayed: delayed.minimum(),
            delay_queues: self.delays.found.len(),
            misses_delay_queues: delayed.exact().is_none() && !has_lost_index,
            ready: self.work.ready.into(),
            has_no_consumers: self.work.consumers == 0,
            may_lack_leader: self.may_lack_leader,
            has_unsurveyed_consumers: self.saw_movement || connected > surveyed,
            has_unknown_count: (self.work_fault.is_some() && !self.may_lack_leader)
                || self.has_uncounted_consumers
                || delay_fault.is_some_and(Fault::is_unavailable),
            dead: self.dead.exact(),
            has_dead_reader: self.has_dead_reader,
            unacknowledged: self.stats.map(|stats| stats.unacknowledged),
            has_senders: matches!(&self.senders, Senders::Active(names) if !names.is_empty()),
            misses_senders: matches!(self.senders, Senders::Unknown(_)),
            held_until: None,
            reconnected_at: None,
        }
    }

    pub fn is_paused(&self) -> Option<bool> {
        match self.pause {
            PauseState::Unknown => None,
            PauseState::NotPaused => Some(false),
            PauseState::Paused(_) => Some(true),
        }
    }

    /// Returns the most tasks per second that `--rate` allows. A short measurement can show more, since a worker
    /// starts its first task without waiting.
    pub fn max_throughput(&self) -> f64 {
        let intervals = self.workers.iter().map(|worker| worker.start_interval);
        // A worker without `--rate` has `None`, which sorts first and so removes the limit.
        let shortest = intervals.min().flatten();
        shortest.map_or(f64::INFINITY, |interval| interval.as_secs_f64().recip())
    }

    /// Returns the reason why a worker cannot take turns under `--rate`, if any worker reports such a reason.
    pub fn rate_outage(&self) -> Option<&str> {
        let mut outages = self.workers.iter().map(|worker| &*worker.rate_outage);
        outages.find(|outage| !outage.is_empty())
    }

    /// Returns a sentence for each condition that keeps tasks from running.
    pub fn obstacles(&self, queue: &QueueName) -> Vec<String> {
        let mut obstacles = Vec::new();
        if let Some(alarm) = &self.alarm {
            obstacles.push(format!(
                "broker alarm ({alarm}): nothing can be sent, and workers cannot reply"
            ));
        }
        if let PauseState::Paused(Pause { at, host }) = &self.pause {
            let at = UNIX_EPOCH.checked_add(Duration::from_secs(*at));
            let at = at
                .filter(|at| *at <= SystemTime::now())
                .map(humantime::format_rfc3339_seconds);
            let since = at.map(|at| format!(" at {at}")).unwrap_or_default();
            let resume = queue.hint("worker", "resume");
            obstacles.push(format!("paused from {host}{since}, until `{resume}`"));
        }
        if let Some(outage) = self.rate_outage() {
            obstacles.push(format!(
                "--rate is blocked; if the cluster node of queue `{}` is down, start it, or run the \
                 workers without --rate: {outage}",
                Auxiliary::Rate.name(queue)
            ));
        }
        obstacles.extend(self.senders.describe());
        if self.workers.is_empty() && self.is_complete() && self.remaining() > 0 {
            obstacles.push("no worker is connected".to_owned());
        }
        obstacles
    }

    /// Whether tasks are left, and the circuit breakers of all workers are open.
    pub fn is_backing_off(&self) -> bool {
        let mut states = self.workers.iter().map(|worker| worker.state);
        self.remaining() > 0
            && !self.workers.is_empty()
            && states.all(|state| state == WorkerState::BackingOff)
    }

    /// Returns a message with the cause and the end of the backoff, if all workers are backing off.
    pub fn describe_backoff(&self) -> Option<String> {
        let waiting = self.workers.iter().filter(|_| self.is_backing_off());
        let worker = waiting.max_by_key(|worker| (worker.outage_left_ms, &worker.id))?;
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

    /// Returns a sentence for each blind spot, which is a part of the job that could not be observed.
    pub fn blind_spots(&self) -> Vec<String> {
        let silent = self.describe_silent_consumers().into_iter();
        silent.chain(self.other_blind_spots()).collect()
    }

    /// Returns a sentence about the consumers that were asked and did not reply, if there are any.
    pub fn describe_silent_consumers(&self) -> Option<String> {
        let consumers = counted(self.silent, "consumer");
        let causes = match self.alarm {
            Some(_) => "",
            None => ": frozen, an earlier release, foreign or restricted",
        };
        (self.silent > 0 && self.survey_fault.is_none())
            .then(|| format!("no reply from {consumers}{causes}"))
    }

    /// Returns a sentence for each part of the job that could not be observed, except for silent consumers.
    pub fn other_blind_spots(&self) -> Vec<String> {
        let mut spots: Vec<_> = self.work_fault.iter().map(Fault::to_string).collect();
        if let Some(fault) = &self.survey_fault {
            let consumers = counted(self.silent, "consumer");
            spots.push(format!("cannot query the workers ({consumers}): {fault}"));
        }
        spots.extend(self.lost_node.map(|node| node.to_string()));
        if let (Some(fault), None) = (self.delays.fault(), self.in_delay_queues().exact()) {
            spots.push(format!("cannot find all delayed tasks: {fault}"));
        }
        let hold = self.hides_held_delays().then(|| self.delays.hold_time());
        spots.extend(hold.map(describe_hold));
        let dead_fault = self
            .dead_fault
            .iter()
            .filter(|fault| fault.is_unavailable());
        spots.extend(dead_fault.map(Fault::to_string));
        spots
    }

    /// Returns a warning if another client is reading the dead letters, which makes their number a lower bound.
    pub fn hidden_dead_letters(&self) -> Option<String> {
        self.has_dead_reader
            .then(|| "another client is reading the dead letters, and may hide some".to_owned())
    }
}
