//! The thread that watches for the end of the job while this worker is elected (`--until-done`).

use super::config::Config;
use super::core::Input;
use super::inbox::Outbox;
use crate::base::{Fault, InterruptHandle, Kind, WhenInterrupted, interrupt_handle, spawn};
use crate::completion::core::{Completion, Role};
use crate::completion::observe::{JobQueues, QueueStats};
use crate::completion::{Caller, await_verdict};
use std::time::Instant;

pub struct Watcher {
    outbox: Outbox,
    thread: Option<InterruptHandle>,
}

impl Watcher {
    pub fn new(outbox: Outbox) -> Self {
        Self {
            outbox,
            thread: None,
        }
    }

    /// Starts a thread that ends with [`Input::JobFinished`] or [`Input::Failed`], unless it is stopped.
    pub fn start(&mut self, config: &Config, reconnects: u64) {
        let Some(watcher) = config.core.exit.until_done else {
            return;
        };
        let queues = JobQueues {
            work: config.queue.name.clone(),
            dead_letters: config.core.dead_letters.clone(),
            retry_delays: config.core.policy.retry_delays(),
        };
        let role = Role::Watcher {
            id: watcher,
            worker: config.core.worker_id.clone(),
            reconnects,
        };
        let connector = config.connector.without_retries();
        let (handle, stop) = interrupt_handle();
        self.thread = Some(handle);
        let outbox = self.outbox.clone();
        let started = spawn("watcher", move || {
            connector.prefer_responsive_node();
            let core = Completion::new(role, queues.work.clone(), Instant::now());
            let thread = Thread { outbox, stop };
            match await_verdict(core, &queues, &connector, &thread) {
                Ok(snapshot) => thread.outbox.input(Input::JobFinished {
                    watcher,
                    dead: snapshot.dead.exact(),
                }),
                Err(fault) if fault.kind == Kind::Interrupted => {}
                Err(fault) => thread.outbox.input(Input::Failed(fault)),
            }
        });
        if let Err(fault) = started {
            self.outbox.input(Input::Failed(fault));
        }
    }

    pub fn stop(&mut self) {
        self.thread = None;
    }
}

struct Thread {
    outbox: Outbox,
    stop: WhenInterrupted,
}

impl Caller for Thread {
    fn warn(&self, text: &str) {
        self.outbox.warn(text.to_owned());
    }

    /// The worker itself reports an outage.
    fn warn_of_connection(&self, _: &str) {}

    fn stats(&self) -> Result<Option<QueueStats>, Fault> {
        Ok(None)
    }

    fn stop(&self) -> &WhenInterrupted {
        &self.stop
    }
}
