//! Executes the commands of the `Fleet` state machine on its three threads, and starts each thread when it is first
//! needed.

use super::core::{Access, Command, Notice, Outbound};
use super::listener::{self, ListenerRequest};
use super::{Notify, follower, responder};
use crossbeam_channel::Sender;
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::{Fault, InterruptHandle};
use wq_queue::queues::{QueueName, QueueType};

pub(crate) struct Threads {
    connector: Connector,
    queue: QueueName,
    notify: Notify,
    /// A handle to the worker's latest consuming connection, and the queue's type as declared there.
    connection: Option<(Connection, Option<QueueType>)>,
    listener: Option<Sender<ListenerRequest>>,
    responder: Option<Sender<Outbound>>,
    follower: Option<InterruptHandle>,
}

impl Threads {
    /// Creates the handle without starting any thread. The threads call `notify`, which must deliver each notice to the
    /// `Fleet` state machine.
    pub(crate) fn new(connector: &Connector, queue: QueueName, notify: Notify) -> Self {
        Self {
            // The connector must not retry by itself, because each thread has its own backoff and must see every
            // failure.
            connector: connector.without_retries(),
            queue,
            notify,
            connection: None,
            listener: None,
            responder: None,
            follower: None,
        }
    }

    /// Stores a handle to the worker's new connection. Call this before [`Notice::Connected`].
    pub(crate) fn set_connection(
        &mut self,
        connection: &Connection,
        queue_type: Option<QueueType>,
    ) {
        self.connection = Some((connection.share(), queue_type));
    }

    /// Passes `command` to the thread that carries it out, without blocking. If that fails, returns a notice for the
    /// `Fleet` state machine.
    pub(crate) fn execute(&mut self, command: Command) -> Option<Notice> {
        match command {
            Command::Listen => return self.listen().err().map(Notice::NoThread),
            Command::Follow { access, generation } => {
                return self.follow(access, generation).err().map(Notice::NoThread);
            }
            Command::Send(message) => return self.send(message),
            Command::StopFollowing => self.follower = None,
            Command::Assign { duties, generation } => {
                self.order(ListenerRequest::Duties { duties, generation });
            }
            Command::DeleteQueues => self.order(ListenerRequest::DeleteQueues),
        }
        None
    }

    fn listen(&mut self) -> Result<(), Fault> {
        if self.listener.is_none() {
            self.listener = Some(listener::start(
                self.connector.clone(),
                self.queue.clone(),
                self.notify.clone(),
            )?);
        }

        if let Some((connection, queue_type)) = &self.connection {
            self.order(ListenerRequest::Connection {
                connection: Box::new(connection.share()),
                queue_type: *queue_type,
            });
        }
        Ok(())
    }

    fn order(&self, order: ListenerRequest) {
        if let Some(listener) = &self.listener {
            // Sending cannot fail, because the listener thread runs as long as this sender exists.
            let _ = listener.send(order);
        }
    }

    fn follow(&mut self, access: Access, generation: u64) -> Result<(), Fault> {
        if let Some((connection, _)) = &self.connection {
            self.follower = Some(follower::start(
                self.connector.clone(),
                self.queue.clone(),
                access,
                connection.share(),
                generation,
                self.notify.clone(),
            )?);
        }
        Ok(())
    }

    /// Passes `message` to the thread that publishes replies. Returns a notice only if `message` is `AcknowledgeStop`
    /// and could not be passed on. The worker waits for that notice before it obeys `worker stop`.
    fn send(&mut self, message: Outbound) -> Option<Notice> {
        if self.responder.is_none() {
            self.responder =
                responder::start(self.connector.clone(), &self.queue, self.notify.clone()).ok();
        }

        let is_stop = matches!(message, Outbound::AcknowledgeStop);
        let is_queued = match &self.responder {
            Some(responder) => responder.try_send(message).is_ok(),
            None => false,
        };
        if is_stop && !is_queued {
            return Some(Notice::StopAcknowledged);
        }
        None
    }
}
