//! Validates the simulation's broker model. Each script runs against the model and a real RabbitMQ,
//! and the observations must match after every step.

/// Fixed scripts, one for each modelled behaviour.
mod claims;
/// Delay queues.
mod delays;
/// Broker crashes, restarts and memory alarms.
mod faults;
/// Randomly generated scripts.
mod generated;
/// Size limits, permissions and the consumer timeout.
mod limits;
/// A client of the model.
mod modelled;
/// A client of a real broker.
mod real;
/// Direct reply-to.
mod replies;

use crate::env::{Broker, Version, report_skipped};
use modelled::Modelled;
use real::Real;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use wq_broker_model::DIRECT_REPLY_PREFIX;
use wq_broker_model::method::{ChannelId, Request};
use wq_broker_model::{Series, Settings};

/// The body of every direct reply.
const REPLY_BODY: &str = "answer";

/// One step of a script. Each client has a connection with one channel.
#[derive(Clone, Debug)]
enum Step {
    /// A client sends a request.
    Send(ChannelId, Request),
    /// A client sends a direct reply to the delivery with this tag.
    Reply(ChannelId, u64),
    /// A client disconnects without settling its deliveries.
    Disconnect(ChannelId),
    /// A fault is injected into the broker.
    Fault(Fault),
}

/// A broker fault, or its end.
#[derive(Clone, Copy, Debug)]
enum Fault {
    /// `kill -9`, followed by a restart.
    Killed,
    /// A clean shutdown, followed by a restart.
    Restarted,
    /// A memory alarm is raised.
    Alarm,
    /// The memory alarm is cleared.
    AlarmOver,
}

/// A model and a real broker that run the same steps.
struct Comparison<'b> {
    /// `None` if the model does not support the broker's version.
    real: Option<Real<'b>>,
    model: Modelled,
    transcript: String,
}

impl<'b> Comparison<'b> {
    fn new(broker: &'b Broker) -> Self {
        Self::with(broker, &broker.url, |_| {})
    }

    /// Connects clients to `url`. `set_up` configures the model to match the real broker.
    fn with(broker: &'b Broker, url: &str, set_up: impl FnOnce(&mut Settings)) -> Self {
        let series = series(broker);
        if series.is_none() {
            report_skipped(broker.version(), "the model knows 3.10, 4.0 and 4.3");
        }
        let real = series.map(|_| Real::new(broker, url));
        let mut settings = Settings::new(series.unwrap_or(Series::V4_3));
        set_up(&mut settings);
        let transcript = format!("on {:?}:\n", settings.series);
        let model = Modelled::new(settings);
        Self {
            real,
            model,
            transcript,
        }
    }

    /// Runs a step on both brokers and returns the observations. Panics if they differ.
    fn step(&mut self, step: &Step) -> Vec<String> {
        let Some(real) = &mut self.real else {
            return Vec::new();
        };
        writeln!(self.transcript, "{step:?}").unwrap();
        let expected = self.model.run(step);
        let seen = real.run(step, &expected);
        assert!(
            seen == expected,
            "the model differs from RabbitMQ in the last step of this script, {}\n\nRabbitMQ: \
             {seen:#?}\n\nmodel: {expected:#?}",
            self.transcript
        );
        writeln!(self.transcript, "    {seen:?}").unwrap();
        seen
    }

    /// Adds a queue to the model that already exists on the real broker.
    fn add_existing_queue(&mut self, queue: &str) {
        self.model.add_existing_queue(queue);
    }

    /// Runs a script of `(client, request)` steps.
    fn run(&mut self, steps: impl IntoIterator<Item = (ChannelId, Request)>) {
        for (client, request) in steps {
            self.step(&Step::Send(client, request));
        }
    }
}

/// Formats a delivery's tag, redelivered flag, body and headers.
fn delivery(
    tag: u64,
    redelivered: bool,
    body: &[u8],
    headers: &BTreeMap<String, String>,
) -> String {
    let mark = if redelivered { " again" } else { "" };
    let body = String::from_utf8_lossy(body);
    let headers = headers.iter().map(|(name, value)| match name.as_str() {
        "x-death" => name.clone(),
        _ => format!("{name}={value}"),
    });
    let headers: Vec<String> = headers.filter(|header| header.len() < 100).collect();
    format!("delivered {tag}{mark}: {body} {headers:?}")
}

/// Tracks publishes in order to expand `multiple` confirms into single ones.
#[derive(Default)]
struct Published {
    count: u64,
    open: BTreeSet<u64>,
}

impl Published {
    fn publish(&mut self) {
        self.count += 1;
        self.open.insert(self.count);
    }

    fn settle(&mut self, tag: u64, multiple: bool, what: &str) -> Vec<String> {
        let first = if multiple { 0 } else { tag };
        let settled: Vec<u64> = self.open.range(first..=tag).copied().collect();
        for tag in &settled {
            self.open.remove(tag);
        }
        let lines = settled.iter().map(|tag| format!("{what} {tag}"));
        lines.collect()
    }
}

/// Normalises a routing key, because direct reply-to addresses differ between brokers.
fn address(to: &str) -> &str {
    let direct = to.starts_with(DIRECT_REPLY_PREFIX);
    if direct { "the channel that asked" } else { to }
}

/// The series of a broker, if the model knows it.
fn series(broker: &Broker) -> Option<Series> {
    match broker.version() {
        Version(3, 10, _) => Some(Series::V3_10),
        Version(4, 0, _) => Some(Series::V4_0),
        Version(4, 3, _) => Some(Series::V4_3),
        Version(..) => None,
    }
}
