//! Queued messages and the headers that the broker adds.

use crate::declaration::Kind;
use crate::method::ConnectionId;
use crate::{Series, Time};
use std::rc::Rc;
use wq_queue::task::Task;

/// A message in a queue, or delivered and not settled.
#[derive(Clone, Debug)]
pub struct Message {
    /// The body and properties as published.
    pub task: Rc<Task>,
    /// The publisher's connection, or `None` if the broker dead-lettered the message.
    pub from: Option<ConnectionId>,
    /// Identifies the message while it is in this queue.
    pub serial: u64,
    /// The position in the queue; lower positions are delivered first.
    pub position: u64,
    /// Whether the message was delivered before.
    pub redelivered: bool,
    /// The number of requeues that a quorum queue counts in `x-delivery-count`.
    pub delivery_count: u64,
    /// The number of earlier deliveries, reported in `x-acquired-count` since 4.3.
    pub acquired: u64,
    /// How often the message expired, by queue.
    pub deaths: Vec<(String, u64)>,
    /// When the message expires.
    pub expires: Option<Time>,
    /// Whether the message is on disk, as its confirm guarantees.
    pub is_persisted: bool,
    pub expiry: Expiry,
}

/// A message's progress through dead-lettering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    Live,
    /// The message has expired and waits for room in the target queue.
    Expired,
    /// The message was copied to the target queue, which has not confirmed it yet.
    Transferring,
}

impl Message {
    pub fn new(task: Rc<Task>, from: Option<ConnectionId>) -> Self {
        Self {
            task,
            from,
            serial: 0,
            position: 0,
            redelivered: false,
            delivery_count: 0,
            acquired: 0,
            deaths: Vec::new(),
            expires: None,
            is_persisted: false,
            expiry: Expiry::Live,
        }
    }

    /// Forgets an unconfirmed transfer, so that it is repeated.
    pub fn abort_transfer(&mut self) {
        if self.expiry == Expiry::Transferring {
            self.expiry = Expiry::Expired;
        }
    }

    /// The copy that is dead-lettered when this message expires in `queue`.
    pub fn dead_lettered_from(&self, queue: &str) -> Self {
        let mut copy = Self::new(Rc::clone(&self.task), None);
        copy.deaths.clone_from(&self.deaths);
        match copy.deaths.iter_mut().find(|(name, _)| name == queue) {
            Some((_, count)) => *count += 1,
            None => copy.deaths.insert(0, (queue.to_owned(), 1)),
        }
        copy
    }

    /// The message as a client receives it, with the broker's headers.
    pub fn delivered(&self, series: Series, kind: Kind, by: DeliveryMethod) -> Rc<Task> {
        let counts = kind == Kind::Quorum;
        // For `basic.get`, 3.10 sets `x-delivery-count` even if it is 0.
        let reports_zero = by == DeliveryMethod::Get && series == Series::V3_10;
        let counted = counts && (self.delivery_count > 0 || reports_zero);
        let acquired = counts && self.acquired > 0 && series >= Series::V4_3;
        if !counted && !acquired && self.deaths.is_empty() {
            return Rc::clone(&self.task);
        }
        let mut properties = self.task.properties.clone();
        if counted {
            properties =
                properties.with_header("x-delivery-count", self.delivery_count.to_string());
        }
        if acquired {
            properties = properties.with_header("x-acquired-count", self.acquired.to_string());
        }
        for (name, value) in self.death_headers(series) {
            properties = properties.with_header(name, value);
        }
        let body = self.task.body.clone();
        Rc::new(Task { body, properties })
    }

    /// The headers of an expired message. Only their size is modelled, not their structure: the
    /// broker adds them without checking the frame size limit.
    fn death_headers(&self, series: Series) -> Vec<(&'static str, String)> {
        const ENTRY: usize = 130;
        let Some((first, _)) = self.deaths.last() else {
            return Vec::new();
        };
        let entries = self.deaths.iter().map(|(queue, count)| {
            let text = format!("{queue} expired {count}");
            format!("{text:ENTRY$}{queue}")
        });
        let mut headers = vec![
            ("x-death", entries.collect()),
            ("x-first-death-exchange", String::new()),
            ("x-first-death-queue", first.clone()),
            ("x-first-death-reason", "expired".to_owned()),
        ];
        if series >= Series::V4_0 {
            headers.extend([
                ("x-last-death-exchange", String::new()),
                ("x-last-death-queue", self.deaths[0].0.clone()),
                ("x-last-death-reason", "expired".to_owned()),
            ]);
        }
        headers
    }
}

/// How a client receives a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryMethod {
    /// `basic.deliver`
    Delivery,
    /// `basic.get`
    Get,
}
