//! The settings that all administrative commands share.

use crate::management::{Address, Management};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};
use wq_amqp::connector::{Connector, RetryFor};
use wq_amqp::{Connection, Declared};
use wq_base::output::Report;
use wq_base::{
    Fault, Kind, WhenInterrupted, interrupt_handle, is_interrupted, refusal, sleep_until, spawn,
};
use wq_observer::observe::JobQueues;
use wq_queue::queues::{Auxiliary, QueueName, WorkQueue, inspect_briefly};
use wq_queue::task::Batches;

/// The default of `--retry-for` in administrative commands. It is short because a person is usually waiting.
pub const RETRY_FOR: RetryFor = RetryFor::AtMost(Duration::from_secs(10));

/// The queue to administer, and how to reach its broker.
pub struct Config {
    pub queue: WorkQueue,
    pub dead_letters: QueueName,
    /// The delays before retries, as computed from `--retries`, `--backoff` and `--backoff-max`.
    pub retry_delays: Vec<Duration>,
    pub connector: Connector,
    pub management: Option<Management>,
    /// For a job of `worker run`: the advice that `worker logs` prints when a task has no log file.
    pub instead_of_log: Option<String>,
    /// For a job whose list has been replaced: the batch IDs of its lists.
    pub lists: Option<Batches>,
    /// For a job: whether its commands run on the hosts of `-S`.
    pub has_hosts: bool,
    /// For a job: whether its tasks are groups of inputs.
    pub has_groups: bool,
    /// A function that deletes an unresponsive stream, which AMQP cannot do. It is available only
    /// for the private broker that `worker run` starts itself.
    pub delete_stream: Option<fn(&str, &Report) -> anyhow::Result<()>>,
}

impl Config {
    /// Builds the settings for `queue`. `management` is the address of the management API, or `None` if the API is not
    /// used.
    pub fn new(
        queue: WorkQueue,
        queues: JobQueues,
        connector: Connector,
        management: Option<&Address>,
    ) -> Result<Self, Fault> {
        let management = management.zip(connector.endpoints.first());
        let management =
            management.map(|(address, node)| Management::new(address, node, &connector.options));

        Ok(Self {
            queue,
            dead_letters: queues.dead_letters,
            retry_delays: queues.retry_delays,
            management: management.transpose()?,
            connector,
            instead_of_log: None,
            lists: None,
            has_hosts: false,
            has_groups: false,
            delete_stream: None,
        })
    }

    pub(super) fn job_queues(&self) -> JobQueues {
        JobQueues {
            work: self.queue.name.clone(),
            dead_letters: self.dead_letters.clone(),
            retry_delays: self.retry_delays.clone(),
        }
    }

    /// Connects to the broker and passes the connection to `first_step`. If either fails with a
    /// transient error, both are retried for as long as `--retry-for` allows.
    pub fn connect<T>(
        &self,
        report: &Report,
        mut first_step: impl FnMut(Connection) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let retrying = |fault: &Fault| report.warn(&format!("{fault}; retrying"));
        let first_step = |connection: Connection| {
            connection.hide_latency();
            first_step(connection)
        };
        self.connector.connect_with(None, first_step, retrying)
    }

    /// Returns a connector whose connections stay usable for `grace` after a signal. A signal that arrives before the
    /// first successful login takes effect at once.
    pub(super) fn connector_with_grace(&self, grace: Duration) -> Result<Connector, Fault> {
        let signal = self.interrupt().clone();
        let (handle, when_interrupted) = interrupt_handle();
        let has_connected = Arc::clone(&self.connector.has_connected);

        spawn("grace", move || {
            let _ = signal.recv();
            if has_connected.load(Ordering::Relaxed) {
                thread::sleep(grace);
            }
            drop(handle);
        })?;

        let mut connector = self.connector.clone();
        connector.options.when_interrupted = when_interrupted;
        Ok(connector)
    }

    /// Returns the message and consumer counts of the work queue.
    ///
    /// # Errors
    /// [`Kind::Queue`] if the queue does not exist, which usually means a mistyped name.
    pub(super) fn existing_queue(&self, connection: &Connection) -> Result<Declared, Fault> {
        let name = &self.queue.name;
        let found = inspect_briefly(connection, name.as_str())?;
        found.ok_or_else(|| Fault::new(Kind::Queue, format!("there is no queue `{name}`")))
    }

    /// Whether `fault` shows that the job's history stream does not respond: it is a transient error, and the broker's
    /// message names that stream.
    pub fn is_history_lost(&self, fault: &Fault) -> bool {
        let history = Auxiliary::History.name(&self.queue.name);
        let names_history = |reply| refusal::names_queue(reply, &history);
        fault.is_transient() && fault.reply().is_some_and(names_history)
    }

    /// Returns a channel that disconnects at the first INT, TERM or HUP signal.
    pub(super) fn interrupt(&self) -> &WhenInterrupted {
        &self.connector.options.when_interrupted
    }

    /// Returns `fault`, or an interruption if a signal has caused it. A signal closes the connection, so a pending request
    /// fails as if the broker were lost.
    pub(super) fn blame_signal(&self, fault: Fault) -> Fault {
        match fault.kind {
            Kind::Lost if is_interrupted(self.interrupt()) => Fault::interrupted(),
            _ => fault,
        }
    }

    /// Sleeps until `deadline`, or fails with [`Kind::Interrupted`] at a signal.
    pub(super) fn sleep_until(&self, deadline: Instant) -> Result<(), Fault> {
        sleep_until(deadline, self.interrupt())
    }
}

/// Whether the user has confirmed a destructive command with `--yes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    Given,
    Missing,
}

impl Consent {
    /// Fails if `count` messages would be discarded from `queue` without `--yes`. `what` describes
    /// those messages in the error. A `count` of 0 needs no consent.
    pub(super) fn require(self, count: u32, what: &str, queue: &QueueName) -> Result<(), Fault> {
        if self == Self::Given || count == 0 {
            return Ok(());
        }
        let text = format!("{what} in queue `{queue}` would be discarded; to confirm, add --yes");
        Err(Fault::new(Kind::Other, text))
    }
}

/// Whether a status is printed once or until a signal arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refresh {
    Once,
    Watch,
}

impl Refresh {
    /// Calls `show` once or, for `Watch`, every second. After the first call, a signal ends the loop without error.
    pub(super) fn repeat(
        self,
        config: &Config,
        mut show: impl FnMut() -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        const INTERVAL: Duration = Duration::from_secs(1);

        let mut started = Instant::now();
        show()?;

        while self == Self::Watch && config.sleep_until(started + INTERVAL).is_ok() {
            started = Instant::now();
            match show() {
                Err(_) if is_interrupted(config.interrupt()) => break,
                result => result?,
            }
        }
        Ok(())
    }
}
