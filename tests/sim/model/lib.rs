//! A model of the RabbitMQ features that `new_task` and `worker` use. The model does no I/O: the
//! caller advances its clock and seeds its randomness.
//!
//! `tests/it/broker/model/` checks the model against a real broker.

mod admin;
mod channel;
mod confirms;
mod connection;
mod consuming;
pub mod declaration;
mod declaring;
mod expiry;
mod message;
pub mod method;
mod power;
mod publishing;
mod queue;
pub mod random;
mod settling;
mod timeouts;
mod timers;

pub use connection::Input;
pub use consuming::DIRECT_REPLY_TO;
pub use publishing::{DIRECT_REPLY_PREFIX, FRAME_MAX};
pub use queue::State as QueueState;

use connection::Connection;
use declaration::Kind;
use method::{ChannelId, ConnectionId, Reply};
use queue::{Lost, Queue};
use random::Random;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use timers::Timers;
use wq_queue::task::Task;

/// Virtual time since the start of the simulation.
pub type Time = Duration;

/// The RabbitMQ release series whose behaviour differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Series {
    V3_10,
    V4_0,
    V4_3,
}

/// The broker's configuration.
#[derive(Clone, Debug)]
pub struct Settings {
    pub series: Series,
    /// The vhost's default queue type.
    pub default_type: Kind,
    /// The largest body, in bytes.
    pub max_message_size: usize,
    /// A simulated broker bug: a body above this many bytes closes the connection with this code.
    pub fatal_body: Option<(usize, u16)>,
    /// How long a delivery may stay unacknowledged.
    pub consumer_timeout: Duration,
    pub permissions: Permissions,
    /// The user name of every client.
    pub user: String,
    /// The retry interval for dead-lettering to a queue that refused the message.
    pub dead_letter_retry: Duration,
    /// The maximum confirm latency of a healthy queue.
    pub confirm_within: Duration,
}

/// The permissions of every client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permissions {
    All,
    /// Clients may not declare queues.
    NoConfigure,
    /// Clients may not publish.
    NoWrite,
}

impl Settings {
    pub fn new(series: Series) -> Self {
        Self {
            series,
            default_type: Kind::Classic,
            max_message_size: match series {
                Series::V3_10 => 128 << 20,
                Series::V4_0 | Series::V4_3 => 16 << 20,
            },
            fatal_body: None,
            consumer_timeout: Duration::from_mins(30),
            permissions: Permissions::All,
            user: "guest".to_owned(),
            dead_letter_retry: Duration::from_secs(180),
            confirm_within: Duration::from_millis(10),
        }
    }
}

/// A single-node broker.
#[derive(Debug)]
pub struct Broker {
    pub settings: Settings,
    now: Time,
    random: Random,
    queues: BTreeMap<String, Queue>,
    /// Length limits by queue, equivalent to `x-max-length` with `reject-publish`.
    policies: BTreeMap<String, u64>,
    connections: BTreeMap<ConnectionId, Connection>,
    connected: u32,
    /// The number of enqueues and requeues so far.
    puts: u64,
    timers: Timers,
    /// Channels that have confirms to send.
    to_confirm: Vec<(ConnectionId, ChannelId)>,
    /// A memory alarm: connections that publish are blocked.
    alarm: Alarm,
    power: Power,
    /// The transient entry in the index of delays.
    pub marker: Option<u64>,
    /// Consumers take turns, as in RabbitMQ. Otherwise chance may starve one.
    pub is_round_robin: bool,
    /// Whether a consumer timeout check is scheduled.
    is_timeout_check_scheduled: bool,
    /// Messages that exceeded a quorum queue's delivery limit.
    dropped: Vec<Rc<Task>>,
    /// Messages lost from newly declared queues when the broker was killed.
    lost: Vec<Lost>,
    /// Quorum queues report neither messages nor consumers before this time, for this reason.
    false_zeros: (Time, FalseZeros),
    outbox: Vec<Sent>,
}

/// Why a quorum queue reports neither messages nor consumers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FalseZeros {
    /// The reply comes when the broker has given up on the leader.
    SlowLeader,
    /// There is no leader, and the reply comes at once.
    Election,
}

/// Whether there is an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Alarm {
    Off,
    On,
}

/// Whether the broker runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Power {
    On,
    /// The process is suspended, as by SIGSTOP.
    Frozen,
    Off,
}

/// A method that the broker sent, with its recipient.
#[derive(Clone, Debug)]
pub struct Sent {
    pub connection: ConnectionId,
    /// Channel 0 addresses the connection itself.
    pub channel: ChannelId,
    pub reply: Reply,
}

impl Broker {
    pub fn new(settings: Settings, random: Random) -> Self {
        Self {
            settings,
            now: Time::ZERO,
            random,
            queues: BTreeMap::new(),
            policies: BTreeMap::new(),
            connections: BTreeMap::new(),
            connected: 0,
            puts: 0,
            timers: Timers::default(),
            to_confirm: Vec::new(),
            alarm: Alarm::Off,
            power: Power::On,
            marker: None,
            is_round_robin: false,
            is_timeout_check_scheduled: false,
            dropped: Vec::new(),
            lost: Vec::new(),
            false_zeros: (Time::ZERO, FalseZeros::Election),
            outbox: Vec::new(),
        }
    }

    /// When the next timer is due.
    pub fn next_due(&self) -> Option<Time> {
        match self.power {
            Power::On => self.timers.next_due(),
            Power::Frozen | Power::Off => None,
        }
    }

    /// Advances the clock to `now` and fires the timers that are due.
    pub fn advance(&mut self, now: Time) {
        self.now = self.now.max(now);
        if self.power != Power::On {
            return;
        }
        while let Some((at, due)) = self.timers.pop_due(self.now) {
            self.on_timer(at, due);
        }
        self.send_confirms();
    }

    /// Takes the methods sent since the last call.
    pub fn take_sent(&mut self) -> Vec<Sent> {
        std::mem::take(&mut self.outbox)
    }

    fn send(&mut self, connection: ConnectionId, channel: ChannelId, reply: Reply) {
        self.outbox.push(Sent {
            connection,
            channel,
            reply,
        });
    }

    /// Whether the broker considers a connection open.
    pub fn has(&self, connection: ConnectionId) -> bool {
        self.connections.contains_key(&connection)
    }
}
