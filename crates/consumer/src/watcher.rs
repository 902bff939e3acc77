//! The thread that watches for the end of the job (`--until-done`). The workers of a queue elect one of them to run
//! this thread.

use crate::config::Config;
use crate::core::{Input, Occupation};
use crate::inbox::{Incoming, Outbox};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, unbounded};
use std::cell::Cell;
use std::time::Instant;
use wq_base::{Fault, Kind, spawn};
use wq_observer::completion::core::{ActiveSenders, Completion, Role};
use wq_observer::completion::{Caller, await_verdict};
use wq_observer::observe::{JobQueues, QueueStats};

pub(crate) struct Watcher {
    outbox: Outbox,
    /// Tells the thread that watches for the end of the job whether the worker is busy. Dropping this sender stops the
    /// thread.
    thread: Option<Sender<Occupation>>,
}

impl Watcher {
    pub(crate) fn new(outbox: Outbox) -> Self {
        Self {
            outbox,
            thread: None,
        }
    }

    /// Tells the thread that watches for the end of the job whether this worker is busy, and starts the thread if there
    /// is none. Unless it is stopped, the thread ends by sending [`Input::JobFinished`] or [`Input::Failed`].
    pub(crate) fn watch(&mut self, config: &Config, id: Option<u64>, occupation: Occupation) {
        if let Some(thread) = &self.thread {
            // A failure to send is ignored: it means that the thread has ended, and has already reported its result.
            let _ = thread.send(occupation);
        } else if let Some(id) = id {
            let (sender, changes) = unbounded();
            self.thread = Some(sender);
            let thread = Thread {
                outbox: self.outbox.clone(),
                changes,
                occupation: Cell::new(occupation),
                belongs_to_run: config.role.belongs_to_run(),
            };
            if let Err(fault) = thread.start(config, id) {
                self.outbox.input(Input::Failed(fault));
            }
        }
    }

    pub(crate) fn stop(&mut self) {
        self.thread = None;
    }
}

struct Thread {
    outbox: Outbox,
    changes: Receiver<Occupation>,
    occupation: Cell<Occupation>,
    belongs_to_run: bool,
}

impl Thread {
    fn start(self, config: &Config, id: u64) -> Result<(), Fault> {
        let queues = JobQueues {
            work: config.queue.name.clone(),
            dead_letters: config.core.dead_letters.clone(),
            retry_delays: config.core.policy.retry_delays(),
        };
        let worker = config.core.worker_id.clone();
        let connector = config.connector.without_retries();

        spawn("watcher", move || {
            connector.prefer_responsive_node();
            let role = Role::Watcher { id, worker };
            let core = Completion::new(role, queues.work.clone(), Instant::now());
            match await_verdict(core, &queues, &connector, &self) {
                Ok(snapshot) => self.outbox.input(Input::JobFinished {
                    watcher: id,
                    dead: snapshot.dead.exact(),
                }),
                Err(fault) if fault.kind == Kind::Interrupted => {}
                Err(fault) => self.outbox.input(Input::Failed(fault)),
            }
        })
    }
}

impl Caller for Thread {
    fn accepts_deleted_queue(&self) -> bool {
        !self.belongs_to_run
    }

    fn warn(&self, text: &str) {
        self.outbox.warn(text.to_owned());
    }

    fn warn_of_active_senders(&self, senders: &ActiveSenders) {
        // The warning does not apply to `worker run`, which sends the tasks itself.
        if !self.belongs_to_run {
            self.outbox.warn(senders.warning());
        }
    }

    fn warn_always(&self, text: &str) {
        self.outbox.warn_always(text.to_owned());
    }

    fn warn_of_silent_consumer(&self, text: &str) {
        self.outbox.send(Incoming::SilentConsumer(text.to_owned()));
    }

    /// Ignores warnings about the connection, because the worker itself reports an outage.
    fn warn_of_connection(&self, _: &str) {}

    fn stats(&self) -> Result<Option<QueueStats>, Fault> {
        Ok(None)
    }

    fn sleep_until(&self, mut deadline: Instant) -> Result<bool, Fault> {
        loop {
            match self.changes.recv_deadline(deadline) {
                Ok(occupation) => self.occupation.set(occupation),
                Err(RecvTimeoutError::Timeout) => {
                    return Ok(self.occupation.get() == Occupation::Busy);
                }
                Err(RecvTimeoutError::Disconnected) => return Err(Fault::interrupted()),
            }
            if self.occupation.get() == Occupation::Idle {
                deadline = Instant::now();
            }
        }
    }
}
