//! The thread that reads the stream of cancellations and pauses.

use super::Notify;
use super::core::{Access, Notice, StreamEvent, is_permanent};
use crossbeam_channel::RecvTimeoutError;
use std::time::Duration;
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::{
    Backoff, Fault, InterruptHandle, WhenInterrupted, interrupt_handle, jittered, spawn,
};
use wq_queue::control::stream;
use wq_queue::control::stream::{Pause, Reader, StreamRecord};
use wq_queue::queues::QueueName;

const MIN_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// How long to wait before reading the stream again, after a failure that only an administrator can fix.
const PERMANENT_FAILURE_WAIT: Duration = Duration::from_secs(60);

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Starts the thread that reads cancellations and pauses. The thread ends when the returned handle is dropped. `shared`
/// is a handle to the connection on which the worker consumes tasks.
pub(super) fn start(
    connector: Connector,
    queue: QueueName,
    access: Access,
    shared: Connection,
    generation: u64,
    notify: Notify,
) -> Result<InterruptHandle, Fault> {
    let (handle, stop) = interrupt_handle();
    let follower = Follower {
        connector,
        queue,
        generation,
        notify,
        stop,
        backoff: Backoff::new(MIN_BACKOFF, MAX_BACKOFF),
        last_node: None,
    };

    spawn("stream", move || follower.run(access, shared))?;
    Ok(handle)
}

struct Follower {
    connector: Connector,
    queue: QueueName,
    generation: u64,
    notify: Notify,
    stop: WhenInterrupted,
    backoff: Backoff,
    /// The broker node of the last connection attempt. The next attempt prefers another node, which may have a replica
    /// of the stream.
    last_node: Option<String>,
}

impl Follower {
    fn run(mut self, access: Access, mut shared: Connection) {
        loop {
            let result = match access {
                Access::Dedicated => self.with_own_connection(Self::follow),
                Access::Shared => self.follow(&mut shared),
                Access::Polling => self.with_own_connection(Self::poll),
            };

            let wait = match &result {
                Ok(()) => POLL_INTERVAL,
                Err(fault) if is_permanent(fault) => PERMANENT_FAILURE_WAIT,
                Err(_) => self.backoff.step(),
            };
            if let Err(fault) = result {
                self.report(StreamEvent::Unreadable(fault));
            }

            if self.stop.recv_timeout(jittered(wait)) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        }
    }

    fn with_own_connection(
        &mut self,
        read: fn(&mut Self, &mut Connection) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let mut connection = self
            .connector
            .connect_with(self.last_node.as_deref(), Ok, |_| {})?;
        self.last_node = Some(connection.address().to_owned());

        let result = read(self, &mut connection).map_err(|fault| connection.diagnose(fault));
        // An error in closing is ignored, because nothing depends on a clean close.
        let _ = connection.close();
        result
    }

    /// Reports the stream's stored cancellations and pauses to the event loop, and then new ones until the thread is
    /// stopped.
    fn follow(&mut self, connection: &mut Connection) -> Result<(), Fault> {
        let channel = connection.channel()?;
        let mut pause = None;
        let mut reader = Reader::replay(connection, &channel, &self.queue, |record| {
            self.forward(record, &mut pause);
        })?;
        self.backoff.reset();

        loop {
            self.report(StreamEvent::UpToDate(pause.clone()));
            match reader.next(&self.stop)? {
                Some(record) => self.forward(record, &mut pause),
                None => return Ok(()),
            }
        }
    }

    /// Reads the stream's stored cancellations and pauses once, and reports them to the event loop.
    fn poll(&mut self, connection: &mut Connection) -> Result<(), Fault> {
        if !stream::exists(&connection.channel()?, &self.queue)? {
            self.report(StreamEvent::Absent);
            return Ok(());
        }

        self.report(StreamEvent::Exists);
        let channel = connection.channel()?;
        let mut pause = None;
        Reader::replay(connection, &channel, &self.queue, |record| {
            self.forward(record, &mut pause);
        })?;

        self.backoff.reset();
        self.report(StreamEvent::UpToDate(pause));
        Ok(())
    }

    fn forward(&self, record: StreamRecord, pause: &mut Option<Pause>) {
        record.update(pause);
        self.report(StreamEvent::StreamRecord(record));
    }

    fn report(&self, event: StreamEvent) {
        let generation = self.generation;
        (self.notify)(Notice::Stream { generation, event });
    }
}
