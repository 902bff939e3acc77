//! The thread that watches for the end of the job while this worker is elected (`--until-done`).

use super::config::Config;
use super::core::Input;
use super::inbox::Outbox;
use crate::admin;
use crate::amqp::connector::RetryFor;
use crate::base::{InterruptHandle, Kind, interrupt_handle, spawn};
use std::time::Duration;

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
        let mut observed = admin::Config {
            queue: config.queue.clone(),
            dead_letters: config.core.dead_letters.clone(),
            retry_delays: config.core.policy.retry_delays(),
            connector: config.connector.clone(),
            management: None,
        };
        observed.connector.retry_for = RetryFor::AtMost(Duration::ZERO);
        let identity = admin::Identity {
            watcher,
            worker: config.core.worker_id.clone(),
            reconnects,
        };
        let (handle, stop) = interrupt_handle();
        self.thread = Some(handle);
        let outbox = self.outbox.clone();
        let started = spawn("watcher", move || {
            observed.connector.prefer_responsive_node();
            match admin::watch(&observed, identity, &stop, &|text| outbox.warn(text)) {
                Ok(Some(finished)) => outbox.input(Input::JobFinished {
                    watcher,
                    dead: finished.dead,
                }),
                Err(fault) if fault.kind != Kind::Interrupted => outbox.input(Input::Failed(fault)),
                Ok(None) | Err(_) => {}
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
