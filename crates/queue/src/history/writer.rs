//! Sends the history records of one process to the broker. The writer has a thread and a connection of its own, so that
//! neither a resource alarm of the broker nor an outage holds up a task.

use super::buffer::Buffer;
use super::record::{Attempt, Batch, Header, VERSION};
use crate::queues::{Auxiliary, Declare, WorkQueue, declare_stream, declare_stream_nowait};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded, never};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_amqp::{OptionalConnection, Properties, Route, check_name};
use wq_base::{Fault, Kind, lock, spawn};

const INTERVAL: Duration = Duration::from_secs(1);

/// The longer of the two intervals between writes of history records to the broker. It is used if the writer keeps no
/// connection open and must connect for each write, or if the broker refused the last write.
const SLOW_INTERVAL: Duration = Duration::from_secs(5);

/// How long to wait for the broker to confirm a message before sending it again. The time is long in order to avoid
/// duplicates: a broker that is blocked by a memory or disk alarm confirms nothing, but stores every copy once the
/// alarm clears.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(60);

/// How many times the final history records are sent before giving up, with `FINAL_RETRY_DELAY` between the tries.
const FINAL_TRIES: u32 = 3;
const FINAL_RETRY_DELAY: Duration = Duration::from_millis(150);

/// The number of round trips to the broker that are added to the timeout when a process waits for its history records
/// to be written. The number also allows for an earlier write that may still be in progress.
const FINAL_ROUND_TRIPS: u32 = 24;

/// Identifies the process that writes the records.
pub struct Origin {
    /// The ID of the process, which is unique.
    pub id: String,
    pub host: String,
    /// The name of the host as the user has written it after `-S`.
    pub alias: Option<String>,
    /// Whether the process is a worker that `worker run` started. Stored as [`Header::run`].
    pub is_run: bool,
    /// Whether the process is a worker that was added with `worker --job`. Stored as [`Header::added`].
    pub is_added: bool,
    /// Whether the process is a worker that passes each task's body on stdin by default: the user did not ask for
    /// stdin, but the command has no placeholder such as `{}`. Stored as [`Header::stdin`].
    pub defaults_to_stdin: bool,
}

struct Shared {
    buffer: Buffer,
    is_suspended: bool,
    /// Dropped after the next write, which wakes the caller of `resume_and_wait`.
    awaited_by: Option<Sender<()>>,
    keeps_connection: bool,
}

impl Shared {
    fn take_request(&mut self) -> WriteRequest {
        WriteRequest {
            is_last: self.buffer.is_finished(),
            is_suspended: self.is_suspended,
            awaited_by: self.awaited_by.take(),
            keeps_connection: self.keeps_connection,
        }
    }
}

/// What [`Shared`] asks of the next write. This is a copy, so that the lock is not held during the write.
struct WriteRequest {
    is_last: bool,
    is_suspended: bool,
    awaited_by: Option<Sender<()>>,
    keeps_connection: bool,
}

/// The handle through which a process adds records to the history. A background thread sends them, so adding a record
/// never waits for the broker.
pub struct Writer {
    shared: Arc<Mutex<Shared>>,
    wake: Sender<()>,
    final_result: Receiver<Result<(), Fault>>,
    route: Route,
}

impl Writer {
    /// Starts the thread that sends history records to the broker. The thread sends nothing until `resume` or `finish`
    /// is called. `on_refusal` is called the first time that the broker refuses a write.
    pub fn start(
        origin: Origin,
        queue: &WorkQueue,
        connector: &Connector,
        on_refusal: impl FnOnce(&Fault) + Send + 'static,
    ) -> Result<Self, Fault> {
        let shared = Arc::new(Mutex::new(Shared {
            buffer: Buffer::new(Header {
                version: VERSION,
                writer: origin.id,
                host: origin.host,
                alias: origin.alias,
                run: origin.is_run,
                added: origin.is_added,
                stdin: origin.defaults_to_stdin,
                pid: std::process::id(),
                ..Header::default()
            }),
            is_suspended: true,
            awaited_by: None,
            keeps_connection: true,
        }));

        let mut connector = connector.without_retries();
        // Ignore the user's interrupt, because the last records must be written even after a signal.
        connector.options.when_interrupted = never();
        connector.options.connection_name += " history";
        let route = connector.options.route.clone();

        let (wake, woken) = bounded(1);
        let (report_result, final_result) = bounded(1);
        let thread_shared = Arc::clone(&shared);
        let queue = queue.clone();
        spawn("history", move || {
            let mut sink = Sink {
                shared: thread_shared,
                queue,
                connector,
                connection: OptionalConnection::default(),
                messages: VecDeque::new(),
            };
            let result = sink.run(&woken, on_refusal);
            drop(sink);
            let _ = report_result.send(result);
        })?;

        Ok(Self {
            shared,
            wake,
            final_result,
            route,
        })
    }

    pub fn record(&self, attempt: &Attempt<'_>) {
        let buffer = &mut lock(&self.shared).buffer;
        let was_filling = buffer.is_filling();
        buffer.push(attempt);
        if buffer.is_filling() && !was_filling {
            self.wake();
        }
    }

    /// Returns how many task attempts were recorded, whether or not they have reached the broker.
    pub fn count(&self) -> u64 {
        lock(&self.shared).buffer.count()
    }

    pub fn set_batch(&self, batch: Batch) {
        lock(&self.shared).buffer.set_batch(batch);
    }

    /// Stops sending history records, and closes the connection used for them, until [`Self::resume`] is called. If the
    /// broker limits the number of connections, this frees one for sending or receiving tasks.
    pub fn suspend(&self) {
        lock(&self.shared).is_suspended = true;
        self.wake();
    }

    pub fn resume(&self) {
        if std::mem::take(&mut lock(&self.shared).is_suspended) {
            self.wake();
        }
    }

    /// Resumes like [`Self::resume`], then waits until a write has succeeded or failed. The wait is
    /// limited to `timeout` plus an allowance for the round trips to the broker.
    pub fn resume_and_wait(&self, timeout: Duration) {
        let (sender, written) = bounded(0);
        let mut shared = lock(&self.shared);
        shared.awaited_by = Some(sender);
        shared.is_suspended = false;
        drop(shared);
        self.wake();

        // Wait up to `timeout` for the write, and if it is still not done, for some round trips to the broker more. The
        // extra time is computed only after the first wait, because the round-trip time is unknown before connecting.
        if written.recv_timeout(timeout) == Err(RecvTimeoutError::Timeout) {
            let _ = written.recv_timeout(self.route.time_for(FINAL_ROUND_TRIPS));
        }
    }

    pub fn is_suspended(&self) -> bool {
        lock(&self.shared).is_suspended
    }

    /// Makes the writer hold a connection only while it is writing, and write less often.
    pub fn release_connection(&self) {
        if std::mem::take(&mut lock(&self.shared).keeps_connection) {
            self.wake();
        }
    }

    /// Marks the history of this process as complete, and makes the background thread write the final message. Does not
    /// wait for the write.
    pub fn finish(&self) {
        lock(&self.shared).buffer.finish();
        self.wake();
    }

    /// Writes the remaining history records and waits until the broker confirms them. The wait is limited to `timeout`
    /// plus an allowance for the round trips to the broker.
    pub fn close(self, timeout: Duration) -> Result<(), Fault> {
        self.finish();
        let timeout = timeout + self.route.time_for(FINAL_ROUND_TRIPS);
        let result = self.final_result.recv_timeout(timeout).unwrap_or_else(|_| {
            let text = "the broker did not confirm the last records in time";
            Err(Fault::new(Kind::NotAccepted, text))
        });
        result
            .map_err(|fault| Fault::new(fault.kind, format!("the history is incomplete: {fault}")))
    }

    /// Makes the background thread write now, without waiting for the write.
    fn wake(&self) {
        let _ = self.wake.try_send(());
    }
}

/// The state of the thread that sends history records to the broker.
struct Sink {
    shared: Arc<Mutex<Shared>>,
    queue: WorkQueue,
    connector: Connector,
    connection: OptionalConnection,
    /// The messages that were taken from the buffer and are not confirmed yet.
    messages: VecDeque<Vec<u8>>,
}

impl Sink {
    /// Periodically sends the buffered records to the broker, until the final message is written or the `Writer` is
    /// dropped.
    fn run(&mut self, woken: &Receiver<()>, on_refusal: impl FnOnce(&Fault)) -> Result<(), Fault> {
        let mut on_refusal = Some(on_refusal);
        let mut interval = INTERVAL;
        loop {
            // Sleep until the next write is due or requested. `woken` disconnects when the `Writer` is dropped.
            if woken.recv_timeout(interval) == Err(RecvTimeoutError::Disconnected) {
                return Ok(());
            }

            let request = lock(&self.shared).take_request();
            if request.is_last {
                return self.write_last();
            }

            let fault = self.write_unless_suspended(&request);
            drop(request.awaited_by);

            // Write less often if each write needs a new connection, or if the broker refuses the writes.
            let refusal = fault.filter(|fault| !is_outage(fault));
            let slows_down = !request.keeps_connection || refusal.is_some();
            interval = if slows_down { SLOW_INTERVAL } else { INTERVAL };

            if let Some(fault) = refusal
                && let Some(on_refusal) = on_refusal.take()
            {
                on_refusal(&fault);
            }
        }
    }

    /// Makes one periodic write. Returns the fault if the write fails.
    fn write_unless_suspended(&mut self, request: &WriteRequest) -> Option<Fault> {
        if request.is_suspended {
            self.disconnect();
            return None;
        }

        let fault = self.write().err();
        if !request.keeps_connection {
            self.disconnect();
        }
        fault
    }

    fn disconnect(&mut self) {
        self.connection = OptionalConnection::default();
    }

    fn write_last(&mut self) -> Result<(), Fault> {
        for _ in 1..FINAL_TRIES {
            match self.write() {
                Err(fault) if fault.is_transient() => thread::sleep(FINAL_RETRY_DELAY),
                result => return result,
            }
        }
        self.write()
    }

    /// Writes the messages that are left from a failed write, and then the contents of the buffer.
    fn write(&mut self) -> Result<(), Fault> {
        let result = self.publish_all().and_then(|()| {
            self.messages = lock(&self.shared).buffer.take();
            self.publish_all()
        });

        if result.is_err() {
            // Drop the connection, so that the next write reconnects and declares the stream again.
            self.disconnect();
        }
        result
    }

    /// Publishes the queued messages in order, and removes each once the broker has confirmed it.
    fn publish_all(&mut self) -> Result<(), Fault> {
        let name = Auxiliary::History.name(&self.queue.name);
        check_name(&name)?;

        while let Some(message) = self.messages.front() {
            let is_new_connection = !is_connected(&mut self.connection);
            let connection = self.connection.get(&self.connector)?;

            // `hide_latency` turns on pipelining if the broker is distant.
            let is_pipelined = connection.hide_latency();
            if is_new_connection && self.queue.declare == Declare::Yes {
                if is_pipelined {
                    declare_stream_nowait(connection, Auxiliary::History, &self.queue.name)?;
                } else {
                    declare_stream(connection, Auxiliary::History, &self.queue.name)?;
                }
            }

            let is_routed =
                connection.publish(&name, Properties::persistent(), message, CONFIRM_TIMEOUT)?;
            if !is_routed {
                // On an older connection, the fault is transient: the next connection may declare the stream again.
                let kind = if is_new_connection {
                    Kind::Queue
                } else {
                    Kind::Lost
                };
                return Err(Fault::new(kind, format!("there is no stream `{name}`")));
            }

            self.messages.pop_front();
        }
        Ok(())
    }
}

fn is_outage(fault: &Fault) -> bool {
    fault.is_transient() && !fault.is_limit()
}

fn is_connected(connection: &mut OptionalConnection) -> bool {
    connection
        .current()
        .is_some_and(|current| current.is_alive())
}
