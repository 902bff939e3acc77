//! Runs script steps against a real broker and collects the observations.

mod client;
mod convert;

use super::{Fault, Step};
use crate::env::{Broker, DEADLINE, wait_for};
use client::Client;
use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};
use wq_broker_model::method::ChannelId;

pub struct Real<'b> {
    broker: &'b Broker,
    url: String,
    clients: BTreeMap<ChannelId, Client>,
}

impl Drop for Real<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            // Closing a blocked connection would hang.
            std::mem::forget(std::mem::take(&mut self.clients));
        }
    }
}

impl<'b> Real<'b> {
    pub fn new(broker: &'b Broker, url: &str) -> Self {
        Self {
            broker,
            url: url.to_owned(),
            clients: BTreeMap::new(),
        }
    }

    /// Runs a step and waits for as many observations as the model produced.
    pub fn run(&mut self, step: &Step, expected: &[String]) -> Vec<String> {
        let deadline = Instant::now() + DEADLINE;
        loop {
            let seen = self.run_once(step, expected.len(), deadline);
            // Queue counts lag, so a differing count is requested again.
            let counts = seen.iter().all(|text| text.ends_with(" ready"));
            if !counts || seen == expected || Instant::now() > deadline {
                return seen;
            }
        }
    }

    fn run_once(&mut self, step: &Step, expected: usize, deadline: Instant) -> Vec<String> {
        let mut seen = Vec::new();
        match step {
            Step::Send(number, request) => {
                let observed = self.client(*number).send(request);
                self.note(*number, observed, &mut seen);
            }
            Step::Reply(number, tag) => {
                let observed = self.client(*number).send_reply(*tag);
                self.note(*number, observed, &mut seen);
            }
            Step::Disconnect(number) => {
                if let Some(client) = self.clients.remove(number) {
                    client.disconnect();
                }
            }
            Step::Fault(fault) => self.fault(*fault, &mut seen),
        }
        loop {
            self.poll(&mut seen);
            if seen.len() >= expected || Instant::now() > deadline {
                seen.sort();
                return seen;
            }
            thread::sleep(Duration::from_millis(1));
        }
    }

    fn client(&mut self, number: ChannelId) -> &mut Client {
        let url = &self.url;
        let client = self.clients.entry(number);
        client.or_insert_with(|| Client::new(url))
    }

    fn fault(&mut self, fault: Fault, seen: &mut Vec<String>) {
        match fault {
            Fault::Killed => {
                self.broker.script("kill");
                // What clients observe of a kill depends on timing.
                self.clients.clear();
                self.broker.script("start");
            }
            Fault::Restarted => {
                self.broker.ctl(&["-q", "stop_app"]);
                while !self.clients.is_empty() {
                    self.poll(seen);
                }
                self.broker.ctl(&["-q", "start_app"]);
                self.broker.ctl(&["-q", "await_startup"]);
            }
            Fault::Alarm => self.set_memory_alarm(true),
            Fault::AlarmOver => self.set_memory_alarm(false),
        }
    }

    /// Raises or clears the memory alarm, and waits until the broker reports the change.
    fn set_memory_alarm(&self, is_short: bool) {
        self.broker.set_memory_alarm(is_short);
        wait_for("the alarm to begin or end", || {
            let alarms = self.broker.ctl(&["eval", "rabbit_alarm:get_alarms()."]);
            ((alarms.trim() != "[]") == is_short).then_some(())
        });
    }

    /// Records the synchronous replies that a client received.
    fn note(&mut self, number: ChannelId, observed: Vec<String>, seen: &mut Vec<String>) {
        if observed.iter().any(|text| text.starts_with("closed")) {
            self.clients.remove(&number);
        }
        seen.extend(observed.into_iter().map(|text| format!("{number}: {text}")));
    }

    fn poll(&mut self, seen: &mut Vec<String>) {
        let mut gone = Vec::new();
        for (number, client) in &mut self.clients {
            for text in client.poll() {
                if text.starts_with("closed") {
                    gone.push(*number);
                }
                seen.push(format!("{number}: {text}"));
            }
        }
        for number in gone {
            self.clients.remove(&number);
        }
    }
}
