//! Lets one command at a time read a dead-letter queue, so that the command sees all of its letters.

use super::cursor::Cursor;
use super::letter::Selection;
use super::letters::{Letters, Purpose, Scope};
use super::renewal;
use super::room_watch::RoomWatch;
use crate::config::Config;
use std::time::{Duration, Instant, SystemTime};
use wq_amqp::connector::{Connector, RetryFor};
use wq_amqp::{BrokerVersion, Channel, Connection, Declared, Properties};
use wq_base::output::Report;
use wq_base::{Fault, Kind, jittered};
use wq_observer::observe::readers;
use wq_queue::queues::{Declare, Destination, QueueName, QueueType, inspect};

/// How long the connection stays open after a signal, so that the broker can confirm replayed tasks
/// and the dead letters can be acknowledged or requeued.
const SIGNAL_GRACE: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long to wait before counting an empty dead-letter queue a second time. The queue may only seem
/// empty, because another reader cancels its consumer one round trip before it requeues its last letter.
const RECOUNT_DELAY: Duration = Duration::from_millis(200);

/// The first RabbitMQ version in which a nack does not count towards a quorum queue's delivery limit.
const FIRST_WITH_FREE_REQUEUES: BrokerVersion = (4, 3);

/// The result of waiting until no other client reads the dead-letter queue.
#[derive(Default)]
struct Turn<'a> {
    /// The reader of the dead-letter queue. `None` if that queue is empty.
    cursor: Option<Cursor<'a>>,
    /// Whether this command had to wait for another client that was reading the dead letters.
    has_waited: bool,
}

/// Whether a command can start to read the dead-letter queue.
#[derive(PartialEq, Eq)]
enum Availability {
    /// Another client is reading the queue.
    Busy,
    Empty,
    /// The queue has messages, and none of its `consumers` is a reader.
    Free {
        consumers: u32,
    },
}

/// A connection to a dead-letter queue.
pub(super) struct Session<'a> {
    config: &'a Config,
    queue: &'a QueueName,
    /// The connector, whose connections stay usable for [`SIGNAL_GRACE`] after a signal.
    connector: Connector,
    connection: Connection,
    /// The channel for reading the dead-letter queue. `None` if that queue does not exist.
    channel: Option<Channel>,
    began: SystemTime,
}

impl<'a> Session<'a> {
    /// Connects to the broker, and opens a channel for reading the dead-letter `queue` if that queue exists.
    ///
    /// # Errors
    /// [`Kind::Queue`] if neither the dead-letter queue nor the work queue exists.
    pub(super) fn open(
        config: &'a Config,
        queue: &'a QueueName,
        report: &Report,
    ) -> Result<Self, Fault> {
        let began = SystemTime::now();
        let work = &config.queue.name;
        let connector = config.connector_with_grace(SIGNAL_GRACE)?;

        let open_channel = |mut connection: Connection| {
            connection.hide_latency();
            let has_dead_letter_queue = inspect(&mut connection, queue.as_str())?.is_some();
            if has_dead_letter_queue {
                let channel = connection.channel()?;
                return Ok((Some(channel), connection));
            }

            // A missing dead-letter queue only means that there are no dead letters, provided the work queue exists.
            let has_work_queue = inspect(&mut connection, work.as_str())?.is_some();
            if !has_work_queue {
                let text = format!("there is neither a queue `{work}` nor a queue `{queue}`");
                return Err(Fault::new(Kind::Queue, text));
            }
            Ok((None, connection))
        };

        let warn_of_retry = |fault: &Fault| report.warn(&format!("{fault}; retrying"));
        let (channel, connection) = connector.connect_with(None, open_channel, warn_of_retry)?;

        Ok(Self {
            config,
            queue,
            connector,
            connection,
            channel,
            began,
        })
    }

    pub(super) fn connector(&self) -> &Connector {
        &self.connector
    }

    /// Waits until no other client is reading the dead-letter queue, and returns a reader of the
    /// letters that are in it at that moment.
    ///
    /// # Errors
    /// [`Kind::NotAccepted`] if that takes longer than `--retry-for`.
    pub(super) fn letters(
        &self,
        selection: &'a Selection,
        purpose: Purpose,
        report: &Report,
    ) -> Result<Letters<'_>, Fault> {
        let Turn { cursor, has_waited } = match &self.channel {
            Some(channel) if purpose == Purpose::Identify => self.wait_for_turn(channel, report)?,
            Some(channel) => self.wait_for_turn_and_renew(channel, report)?,
            None => Turn::default(),
        };

        // Do not remove tasks that failed while this command waited for another reader. The cutoff time relies on the
        // workers' clocks, so it is set only after such a wait. Otherwise new failures are beyond the cursor's end.
        let failed_before = match purpose {
            Purpose::Remove | Purpose::Replay if has_waited => Some(self.began),
            Purpose::Remove | Purpose::Replay | Purpose::Read | Purpose::Identify => None,
        };

        let scope = Scope {
            queue: self.queue,
            work: &self.config.queue.name,
            selection,
            purpose,
            failed_before,
        };
        Ok(Letters::new(scope, cursor, self.config.interrupt(), report))
    }

    /// Returns the properties of the first ready message, without waiting for other commands.
    pub(super) fn peek(&self) -> Result<Option<Properties>, Fault> {
        let Some(channel) = &self.channel else {
            return Ok(None);
        };
        if channel.count(self.queue.as_str())?.ready == 0 {
            return Ok(None);
        }

        Ok(self
            .open_cursor(channel)?
            .and_then(|cursor| cursor.peek().cloned()))
    }

    /// Whether the dead letters can be read without the risk of losing them, which is so for a classic queue or from
    /// RabbitMQ 4.3 on. In earlier versions, a quorum queue counts each read as a delivery and may drop a message under
    /// a `delivery-limit` policy, which clients cannot see.
    pub(super) fn can_read_without_loss(&self) -> bool {
        self.connection.version() >= FIRST_WITH_FREE_REQUEUES
            || self.is_declared_as(QueueType::Classic)
    }

    /// Whether the queue is known to be just as a worker creates it with `queue_type`.
    fn is_declared_as(&self, queue_type: QueueType) -> bool {
        if self.channel.is_none() || self.config.queue.declare == Declare::No {
            return false;
        }

        let destination = Destination::Dead(self.queue.clone());
        let arguments =
            destination.arguments(&self.config.queue, queue_type, self.connection.version());
        let declare = |channel: Channel| channel.declare(self.queue.as_str(), &arguments).is_ok();
        self.connection.share().channel().is_ok_and(declare)
    }

    pub(super) fn watch_room(&self, report: &Report) -> Option<RoomWatch<'a>> {
        RoomWatch::open(
            self.config,
            self.connection.share(),
            &self.connector,
            report,
        )
    }

    pub(super) fn has_readers(&self) -> Result<bool, Fault> {
        let queue = self.queue.as_str();
        let counts = match &self.channel {
            Some(channel) => channel.count(queue)?,
            None => Declared::default(),
        };
        Ok(readers(&self.connection, queue, counts) > 0)
    }

    /// Like [`Self::wait_for_turn`], but first replaces the letters with copies if they may be near a delivery limit.
    fn wait_for_turn_and_renew<'s>(
        &'s self,
        channel: &'s Channel,
        report: &Report,
    ) -> Result<Turn<'s>, Fault> {
        let mut first_turn = self.wait_for_turn(channel, report)?;
        let readings = first_turn.cursor.as_ref().map_or(0, renewal::readings);

        // Our own quorum queues have in effect no limit.
        if readings < renewal::MAX_READINGS || self.is_declared_as(QueueType::Quorum) {
            return Ok(first_turn);
        }

        let renewed = renewal::connect(&self.connector).and_then(|connection| {
            let cursor = first_turn.cursor.take();
            cursor.map_or(Ok(()), |cursor| {
                renewal::renew(cursor, self.queue, connection)
            })
        });
        match renewed {
            Err(fault) if fault.kind == Kind::Interrupted => return Err(fault),
            Err(fault) if renewal::is_urgent(readings) => {
                report.warn_always(&renewal::describe_failure(self.queue, &fault));
            }
            Ok(()) | Err(_) => {}
        }
        if first_turn.cursor.is_some() {
            return Ok(first_turn);
        }

        let mut turn = self.wait_for_turn(channel, report)?;
        turn.has_waited |= first_turn.has_waited;
        Ok(turn)
    }

    /// Waits until no other client reads the queue, and opens a cursor. The turn has no cursor if the queue is empty.
    fn wait_for_turn<'s>(
        &'s self,
        channel: &'s Channel,
        report: &Report,
    ) -> Result<Turn<'s>, Fault> {
        let started = Instant::now();
        let mut has_waited = false;

        loop {
            let cursor = match self.confirmed_availability(channel)? {
                Availability::Empty => return Ok(Turn::default()),
                Availability::Free { consumers } => {
                    self.open_cursor_if_only_reader(channel, consumers)?
                }
                Availability::Busy => None,
            };
            if cursor.is_some() {
                return Ok(Turn { cursor, has_waited });
            }

            // Another client is reading, or has just taken the letters, so wait and try again.
            self.ensure_may_keep_waiting(started)?;
            if !has_waited {
                has_waited = true;
                report.note(&format!(
                    "waiting for another client that is reading queue `{}`",
                    self.queue
                ));
            }
            self.config
                .sleep_until(Instant::now() + jittered(POLL_INTERVAL))?;
        }
    }

    /// Like [`Self::availability`], but reports an empty queue only if two counts in a row say so.
    fn confirmed_availability(&self, channel: &Channel) -> Result<Availability, Fault> {
        let availability = self.availability(channel)?;
        if availability != Availability::Empty {
            return Ok(availability);
        }

        self.config.sleep_until(Instant::now() + RECOUNT_DELAY)?;
        self.availability(channel)
    }

    fn availability(&self, channel: &Channel) -> Result<Availability, Fault> {
        let queue = self.queue.as_str();
        let counts = channel.count(queue)?;

        if readers(&self.connection, queue, counts) > 0 {
            Ok(Availability::Busy)
        } else if counts.ready == 0 {
            Ok(Availability::Empty)
        } else {
            Ok(Availability::Free {
                consumers: counts.consumers,
            })
        }
    }

    /// Opens a cursor. Returns `None` if the queue is empty, or if another command has started to read at the same
    /// moment, so that the queue has more than `earlier_consumers` other consumers.
    fn open_cursor_if_only_reader<'s>(
        &'s self,
        channel: &'s Channel,
        earlier_consumers: u32,
    ) -> Result<Option<Cursor<'s>>, Fault> {
        let Some(cursor) = self.open_cursor(channel)? else {
            return Ok(None);
        };
        if cursor.other_consumers() > earlier_consumers {
            // Dropping the cursor requeues the letter that it has received.
            return Ok(None);
        }
        Ok(Some(cursor))
    }

    /// Fails if the wait for another reader, which began at `started`, has lasted for `--retry-for`.
    fn ensure_may_keep_waiting(&self, started: Instant) -> Result<(), Fault> {
        let has_timed_out = matches!(
            self.connector.retry_for,
            RetryFor::AtMost(limit) if started.elapsed() >= limit
        );
        if has_timed_out {
            let text = format!(
                "another client is reading queue `{}`, so not all dead letters are visible; try \
                 again, or wait longer with --retry-for",
                self.queue
            );
            return Err(Fault::new(Kind::NotAccepted, text));
        }
        Ok(())
    }

    fn open_cursor<'s>(&'s self, channel: &'s Channel) -> Result<Option<Cursor<'s>>, Fault> {
        Cursor::open(&self.connection, channel, self.queue)
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        // An error on closing is ignored, because the broker has already replied to every request that matters.
        let _ = self.connection.close();
    }
}
