//! Faults of the whole broker: killed, restarted, frozen, out of memory.

use crate::declaration::Kind;
use crate::method::ConnectionId;
use crate::queue::State;
use crate::random::Random;
use crate::timers::Due;
use crate::{Alarm, Broker, Power};
use std::time::Duration;

impl Broker {
    /// Simulates `kill -9`. Returns the lost connections.
    pub fn kill(&mut self) -> Vec<ConnectionId> {
        let gone = self.connections.keys().copied().collect();
        self.power = Power::Off;
        self.timers.clear();
        self.outbox.clear();
        self.is_timeout_check_scheduled = false;
        let connections = std::mem::take(&mut self.connections);
        let channels = connections
            .into_values()
            .flat_map(|connection| connection.channels.into_values());
        for held in channels.flat_map(|channel| channel.unsettled.into_values()) {
            self.requeue(held, None);
        }
        let now = self.now;
        let series = self.settings.series;
        let mut random = Random::new(self.random.next_u64());
        for queue in self.queues.values_mut() {
            self.lost.extend(queue.crash(now, series, &mut random));
        }
        gone
    }

    /// Shuts down cleanly: closes all connections and persists all messages.
    pub fn stop(&mut self) {
        self.close_all(
            "CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'",
        );
        self.power = Power::Off;
        self.timers.clear();
        self.is_timeout_check_scheduled = false;
        for queue in self.queues.values_mut() {
            if queue.state == State::Electing {
                queue.state = State::Running;
                queue.elected = None;
            }
            for message in queue.ready.values_mut() {
                message.is_persisted = true;
                message.abort_transfer();
            }
        }
    }

    /// Starts a broker that was killed or stopped.
    pub fn start(&mut self) {
        if self.power == Power::Off {
            self.power = Power::On;
            // A restart clears the memory alarm.
            self.alarm = Alarm::Off;
            self.marker = None;
            self.schedule_expiries();
        }
    }

    /// Suspends the broker, like SIGSTOP.
    pub fn freeze(&mut self) {
        if self.power == Power::On {
            self.power = Power::Frozen;
        }
    }

    /// Resumes a frozen broker.
    pub fn thaw(&mut self) {
        if self.power == Power::Frozen {
            self.power = Power::On;
            self.read_all();
        }
    }

    pub fn power(&self) -> Power {
        self.power
    }

    /// Whether the broker runs and has no alarm.
    pub fn accepts_messages(&self) -> bool {
        self.power == Power::On && self.alarm == Alarm::Off
    }

    /// Makes quorum queues report zero counts for a while.
    pub fn report_false_zeros(&mut self, cause: crate::FalseZeros, duration: Duration) {
        self.false_zeros = (self.now + duration, cause);
    }

    pub fn has_false_zeros(&self) -> bool {
        self.now < self.false_zeros.0
    }

    /// Raises a memory alarm.
    pub fn raise_alarm(&mut self) {
        if self.power == Power::On {
            self.alarm = Alarm::On;
        }
    }

    /// Clears the memory alarm and unblocks publishers.
    pub fn clear_alarm(&mut self) {
        self.alarm = Alarm::Off;
        if self.power == Power::On {
            self.unblock_all();
        }
    }

    /// Temporarily removes a quorum queue's leader.
    pub fn lose_leader(&mut self, name: &str, duration: Duration) {
        let until = self.now + duration;
        if let Some(queue) = self.queues.get_mut(name)
            && queue.kind == Kind::Quorum
            && queue.state == State::Running
        {
            queue.state = State::Electing;
            queue.elected = Some(until);
            self.timers.schedule(until, Due::Elected(name.to_owned()));
        }
    }

    pub(super) fn elected(&mut self, name: &str) {
        if let Some(queue) = self.queues.get_mut(name)
            && queue.state == State::Electing
        {
            queue.state = State::Running;
            queue.elected = None;
            self.dispatch(name);
        }
    }

    /// Stops a classic queue's node, cancelling its consumers and requeueing their deliveries.
    pub fn take_node_down(&mut self, name: &str) {
        let Some(queue) = self.queues.get_mut(name) else {
            return;
        };
        if queue.kind != Kind::Classic {
            return;
        }
        queue.state = State::NodeDown;
        let consumers = queue.take_consumers();
        for subscriber in consumers {
            self.cancel_by_broker(subscriber);
        }
        let mut held = Vec::new();
        for connection in self.connections.values_mut() {
            for channel in connection.channels.values_mut() {
                held.extend(channel.take_all_of(name));
            }
        }
        for held in held {
            self.requeue(held, None);
        }
    }

    /// Restarts a classic queue's node.
    pub fn bring_node_up(&mut self, name: &str) {
        if let Some(queue) = self.queues.get_mut(name)
            && queue.state == State::NodeDown
        {
            queue.state = State::Running;
            self.dispatch(name);
        }
    }
}
