//! The fleet's decisions: requests and stream records in, holds and replies out.
//!
//! [`Fleet`] is a state machine without I/O, threads or clock, like the worker's core. The event loop
//! passes it each [`Notice`] with the current time, and executes the resulting [`Action`]s.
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

pub use interface::{
    Access, Action, Command, Duty, Notice, Outbound, PendingReply, ReplyAddress, StreamEvent,
};
pub(super) use stream::is_permanent;

use crate::consumer::core::Input;
use crate::requests::Request;
use receipts::Receipts;
use scarcity::Scarcity;
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use stream::Stream;
use visibility::Visibility;
use work_queue::base::{Fault, Limit};
use work_queue::queues::Declare;

/// The shortest time between two announcements, by any workers of a queue, that a circuit breaker has closed.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(5);

pub struct Settings {
    /// With [`Declare::No`] the fleet does nothing.
    pub declare: Declare,
    pub host: String,
    /// The name by which `-S` refers to the host; empty without `-S`.
    pub alias: String,
    pub pid: u32,
    /// False for workers that simulate work, or that do not acknowledge after the task.
    pub obeys_cancellations: bool,
}

/// The worker's membership in the fleet of its queue.
pub struct Fleet {
    settings: Settings,
    /// The time of the notice that is being handled.
    now: Instant,
    is_connected: bool,
    visibility: Visibility,
    stream: Stream,
    scarcity: Scarcity,
    receipts: Receipts,
    /// When some worker has last announced that its breaker has closed.
    recovered_at: Option<Instant>,
    actions: VecDeque<Action>,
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

    /// Removes the next pending action.
    pub fn poll(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// Returns when the fleet needs a [`Notice::Time`].
    pub fn wakes_at(&self) -> Option<Instant> {
        let timers = [self.stream.state.deadline(), self.scarcity.next_expiry()];
        timers.into_iter().flatten().min()
    }

    /// Applies a notice and queues the actions that follow from it.
    pub fn handle(&mut self, now: Instant, notice: Notice) {
        self.now = now;
        if self.settings.declare == Declare::No && !matches!(notice, Notice::Uncounted(_)) {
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
            Notice::Stream { .. } => {}
            Notice::Failed(fault) => self.check_limit(&fault),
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

    /// Announces to all workers that this worker's breaker has closed, unless some worker has announced that
    /// recently. Workers that recover because of an announcement therefore do not repeat it.
    fn announce_recovery(&mut self) {
        if self
            .recovered_at
            .is_none_or(|at| self.now >= at + RECOVERY_INTERVAL)
        {
            self.recovered_at = Some(self.now);
            self.send(Outbound::Broadcast(Request::Recovered));
        }
    }

    /// If `fault` is a broker limit, makes all workers release their optional resources of that kind.
    fn check_limit(&mut self, fault: &Fault) {
        if let Some(resource) = fault.limit().filter(|resource| self.free(*resource)) {
            self.send(Outbound::Broadcast(Request::FreeResources { resource }));
        }
    }

    /// Releases this worker's optional resources of one kind. Returns false if it already has.
    fn free(&mut self, resource: Limit) -> bool {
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

    /// Rearranges the threads after `resource` has become scarce, or available again.
    fn adapt_to(&mut self, resource: Limit) {
        match resource {
            Limit::Queues => self.assign_duties(),
            Limit::Connections | Limit::Channels => self.restart_stream(self.stream.state),
        }
    }

    fn assign_duties(&mut self) {
        let has_channel = self.is_connected && !self.scarcity.contains(Limit::Channels);
        let has_queues = has_channel && !self.scarcity.contains(Limit::Queues);
        let duties = [
            (has_channel && !self.stream.has_follower).then_some(Duty::Probe),
            has_queues.then_some(Duty::Requests),
            has_queues.then_some(Duty::Roster),
            (has_queues && self.visibility.is_paused).then_some(Duty::PausedMark),
            (has_queues && self.visibility.needs_mark()).then_some(Duty::UnlistedMark),
        ];
        self.command(Command::Assign {
            duties: duties.into_iter().flatten().collect(),
            generation: self.stream.generation,
        });
    }

    fn input(&mut self, input: Input) {
        self.actions.push_back(Action::Input(input));
    }

    fn warn(&mut self, text: String) {
        self.actions.push_back(Action::Warn(text));
    }

    fn command(&mut self, command: Command) {
        self.actions.push_back(Action::Command(command));
    }

    fn send(&mut self, message: Outbound) {
        self.command(Command::Send(message));
    }
}

#[cfg(test)]
mod tests;
