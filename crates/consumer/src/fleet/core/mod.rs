//! Decides how a worker reacts to control requests (such as `worker stop`), cancellations and pauses.
//!
//! [`Fleet`] is a state machine without I/O, threads or clock, like the worker's core. The event loop
//! passes it each [`Notice`] with the current time, and executes the resulting [`FleetAction`]s.
//!
//! - `requests` answers control requests, with the help of `receipts`.
//! - `stream` applies cancellations and pauses, and holds the worker as `stream_state` demands.
//! - `visibility` keeps the worker countable, or warns that it is not.
//! - `scarcity` remembers the broker's limits, at which optional resources are released.

mod interface;
mod receipts;
mod requests;
mod scarcity;
mod stream;
mod stream_state;
mod visibility;

pub(crate) use interface::{Access, PendingReply};
pub use interface::{Command, Duty, FleetAction, Notice, Outbound, ReplyAddress, StreamEvent};
pub(super) use stream::is_permanent;

use crate::core::Input;
use receipts::Receipts;
use scarcity::Scarcity;
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use stream::Stream;
use visibility::Visibility;
use wq_base::{Fault, Limit};
use wq_observer::requests::WorkerRequest;
use wq_queue::queues::Declare;

/// The minimum time between two broadcasts that a circuit breaker has closed, across all workers of a queue.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(5);

pub struct Settings {
    /// Whether the worker may declare queues. With [`Declare::No`] it ignores control requests, cancellations and
    /// pauses.
    pub declare: Declare,
    pub host: String,
    /// This host's name as the user gave it to `-S`; empty if the worker was not started over SSH.
    pub alias: String,
    pub pid: u32,
    /// Whether the worker obeys `worker cancel`. False if it only simulates work, or uses `--ack auto` or
    /// `--ack never`.
    pub obeys_cancellations: bool,
}

/// The state machine through which a worker takes part in the fleet (all workers of its queue): it answers control
/// requests, and applies cancellations and pauses.
pub struct Fleet {
    settings: Settings,
    /// The time of the notice that is being handled.
    now: Instant,
    is_connected: bool,
    visibility: Visibility,
    stream: Stream,
    scarcity: Scarcity,
    receipts: Receipts,
    /// When any worker last announced that its circuit breaker has closed.
    recovered_at: Option<Instant>,
    actions: VecDeque<FleetAction>,
}

impl Fleet {
    pub fn new(settings: Settings, now: Instant) -> Self {
        Self {
            settings,
            now,
            is_connected: false,
            visibility: Visibility::default(),
            stream: Stream::default(),
            scarcity: Scarcity::default(),
            receipts: Receipts::default(),
            recovered_at: None,
            actions: VecDeque::new(),
        }
    }

    /// Removes and returns the next action that the event loop must execute.
    pub fn poll(&mut self) -> Option<FleetAction> {
        self.actions.pop_front()
    }

    /// Returns when the next timer is due, at which the event loop must send a [`Notice::Time`].
    pub fn wakes_at(&self) -> Option<Instant> {
        let timers = [self.stream.state.deadline(), self.scarcity.next_expiry()];
        timers.into_iter().flatten().min()
    }

    /// Applies a notice and queues the actions that follow from it.
    pub fn handle(&mut self, now: Instant, notice: Notice) {
        self.now = now;

        // Under `--no-declare` the worker does not listen for control requests, cancellations or pauses.
        let is_ignored =
            self.settings.declare == Declare::No && !matches!(notice, Notice::Uncounted(_));
        if is_ignored {
            return;
        }

        match notice {
            Notice::Connected => {
                self.is_connected = true;
                self.command(Command::Listen);
                self.probe_stream();
            }
            Notice::Disconnected => {
                self.is_connected = false;
                self.leave_stream();
            }
            Notice::Request { request, reply_to } => self.on_request(request, reply_to),
            Notice::Stream { generation, event } if generation == self.stream.generation => {
                self.on_stream(event);
            }
            // The event belongs to an earlier generation, so it is out of date.
            Notice::Stream { .. } => {}
            Notice::Failed(fault) => self.free_resources_if_limited(&fault),
            Notice::NoThread(fault) => {
                self.leave_stream();
                self.warn_unreadable(&fault);
            }
            Notice::StopAcknowledged => self.input(Input::Drain),
            Notice::Status(pending, status) => self.reply(pending, *status),
            Notice::Paused => self.set_paused(true),
            Notice::NotPaused => self.set_paused(false),
            Notice::Recovered => self.announce_recovery(),
            Notice::Uncounted(is_uncounted) => self.set_uncounted(is_uncounted),
            Notice::RequestsRefused(reason) => self.warn_unreachable(&reason),
            Notice::Terminated(at, task) => self.receipts.add_terminated(at, task),
            Notice::Time => {
                self.expire_stream();
                while let Some(resource) = self.scarcity.pop_expired(now) {
                    self.adapt_to(resource);
                }
            }
        }
    }

    /// Announces to all workers that this worker's circuit breaker has closed, unless some worker has announced the
    /// same recently. The exception keeps the workers that recover in response from each announcing it again.
    fn announce_recovery(&mut self) {
        if self
            .recovered_at
            .is_none_or(|at| self.now >= at + RECOVERY_INTERVAL)
        {
            self.recovered_at = Some(self.now);
            self.send(Outbound::Broadcast(WorkerRequest::Recovered));
        }
    }

    /// If `fault` says that the broker's limit on connections, channels or queues is reached, makes all workers give up
    /// the ones that they can do without.
    fn free_resources_if_limited(&mut self, fault: &Fault) {
        let Some(resource) = fault.limit() else {
            return;
        };

        let is_newly_scarce = self.free_resources(resource);
        if is_newly_scarce {
            self.send(Outbound::Broadcast(WorkerRequest::FreeResources {
                resource,
            }));
        }
    }

    /// Gives up the connections, channels or queues (as `resource` says) that this worker can do without. Returns false
    /// if it has already done so.
    fn free_resources(&mut self, resource: Limit) -> bool {
        if !self.scarcity.insert(resource, self.now) {
            return false;
        }

        self.warn(scarcity::warning(resource));
        self.input(Input::LimitReached);
        self.send(Outbound::Disconnect);
        self.adapt_to(resource);
        if resource != Limit::Connections {
            self.command(Command::DeleteQueues);
        }
        true
    }

    /// Adapts the control threads' use of `resource` (connections, channels or queues). Called when the broker's limit
    /// on it is hit, and again when the worker may try to use more of it.
    fn adapt_to(&mut self, resource: Limit) {
        match resource {
            Limit::Queues => self.assign_duties(),
            Limit::Connections | Limit::Channels => self.restart_stream(self.stream.state),
        }
    }

    fn assign_duties(&mut self) {
        let has_channel = self.is_connected && !self.scarcity.contains(Limit::Channels);
        let has_queues = has_channel && !self.scarcity.contains(Limit::Queues);
        let conditions = [
            (Duty::Probe, has_channel && !self.stream.has_follower),
            (Duty::Requests, has_queues),
            (Duty::Roster, has_queues),
            (Duty::PausedMark, has_queues && self.visibility.is_paused),
            (
                Duty::UnlistedMark,
                has_queues && self.visibility.needs_mark(),
            ),
        ];
        let duties = conditions
            .into_iter()
            .filter(|(_, applies)| *applies)
            .map(|(duty, _)| duty)
            .collect();

        self.command(Command::Assign {
            duties,
            generation: self.stream.generation,
        });
    }

    fn input(&mut self, input: Input) {
        self.actions.push_back(FleetAction::Input(input));
    }

    fn warn(&mut self, text: String) {
        self.actions.push_back(FleetAction::Warn(text));
    }

    fn command(&mut self, command: Command) {
        self.actions.push_back(FleetAction::Command(command));
    }

    fn send(&mut self, message: Outbound) {
        self.command(Command::Send(message));
    }
}

#[cfg(test)]
mod tests;
