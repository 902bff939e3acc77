//! A simulated TCP connection, with limited bandwidth and in-order delivery.

use super::Port;
use std::collections::VecDeque;
use std::time::Duration;
use wq_broker_model::Time;
use wq_broker_model::method::{Publish, Request};
use wq_broker_model::random::Random;

/// The bytes that the socket buffers of both ends accept while the broker is not reading.
const BUFFERS: u64 = 200_000;

/// How often the progress of a write is checked.
const PROGRESS: Duration = Duration::from_millis(500);

/// How long a request may stay in the buffers of the client's process and kernel.
const TIME_IN_HOST: Duration = Duration::from_millis(2);

/// The network state of one connection.
pub struct Wire {
    pub port: Port,
    /// Whether the broker's replies reach the client.
    pub is_open: bool,
    /// When the client notices that the connection was cut.
    pub noticed: Option<Time>,
    /// When the client learns that the connection is established.
    pub established_at: Time,
    /// The upload bandwidth in bytes per second; `None` is unlimited.
    rate: Option<u64>,
    pub latency: Duration,
    /// The exclusive upper bound of the random extra latency, in microseconds.
    pub jitter: u64,
    last_up: Time,
    last_down: Time,
    /// How many requests were sent.
    sent: u64,
    /// The number of the first lost request. All later requests are lost too.
    lost_from: u64,
    /// The number and arrival time of each request that may still be in flight.
    in_flight: VecDeque<(u64, Time)>,
    writes: Writes,
}

/// The progress of a client's writes.
#[derive(Default)]
struct Writes {
    /// Each pending write's start time, end time and cumulative byte count.
    parts: VecDeque<(Time, Time, u64)>,
    submitted: u64,
    left: u64,
    /// The limit on bytes written while the broker is not reading.
    max: Option<u64>,
}

impl Wire {
    pub fn new(port: Port, rate: Option<u64>, latency: Duration, now: Time) -> Self {
        Self {
            port,
            is_open: true,
            noticed: None,
            established_at: now,
            rate,
            latency,
            jitter: 300,
            last_up: now,
            last_down: now,
            sent: 0,
            lost_from: u64::MAX,
            in_flight: VecDeque::new(),
            writes: Writes::default(),
        }
    }

    /// Queues a request and returns its arrival time and number.
    pub fn next_up(&mut self, now: Time, request: &Request, random: &mut Random) -> (Time, u64) {
        let bytes = size(request);
        let begins = self
            .writes
            .parts
            .back()
            .map_or(now, |(_, ends, _)| now.max(*ends));
        let takes = self.rate.map_or(Duration::ZERO, |rate| {
            Duration::from_micros(bytes.saturating_mul(1_000_000) / rate.max(1))
        });
        let ends = begins + takes;
        self.writes.submitted += bytes;
        let part = (begins, ends, self.writes.submitted);
        self.writes.parts.push_back(part);
        let jitter = Duration::from_micros(random.below(self.jitter));
        self.last_up = self.last_up.max(ends + self.latency + jitter);
        self.sent += 1;
        while self.in_flight.front().is_some_and(|(_, at)| *at <= now) {
            self.in_flight.pop_front();
        }
        self.in_flight.push_back((self.sent, self.last_up));
        (self.last_up, self.sent)
    }

    /// The arrival time of a close that follows all requests, and a number that is never lost.
    pub fn last_up(&mut self, now: Time) -> (Time, u64) {
        (self.last_up.max(now + self.latency), 0)
    }

    /// The arrival time of a reply that the broker sends now.
    pub fn next_down(&mut self, now: Time, random: &mut Random) -> Time {
        let jitter = Duration::from_micros(random.below(self.jitter));
        self.last_down = self.last_down.max(now + self.latency + jitter);
        self.last_down
    }

    /// Whether the request of this number arrives.
    pub fn carries(&self, number: u64) -> bool {
        number < self.lost_from
    }

    /// Drops a random suffix of the requests in flight.
    pub fn lose_some(&mut self, random: &mut Random) {
        self.lose_some_after(Time::ZERO, random);
    }

    /// Like [`Self::lose_some`], for a client that dies. What has left its host still arrives.
    pub fn lose_some_unsent(&mut self, now: Time, random: &mut Random) {
        self.lose_some_after((now + self.latency).saturating_sub(TIME_IN_HOST), random);
    }

    fn lose_some_after(&mut self, arrival: Time, random: &mut Random) {
        let kept = random.index(self.in_flight.len() + 1);
        let mut suffix = self.in_flight.iter().skip(kept);
        if let Some((number, _)) = suffix.find(|(_, at)| *at >= arrival) {
            self.lost_from = self.lost_from.min(*number);
        }
    }

    /// The bytes written so far, and when to check again if more are pending.
    pub fn written(&mut self, now: Time) -> (u64, Option<Time>) {
        let writes = &mut self.writes;
        while let Some((_, ends, total)) = writes.parts.front() {
            if *ends > now {
                break;
            }
            writes.left = *total;
            writes.parts.pop_front();
        }
        let mut left = writes.left;
        if let Some((begins, ends, total)) = writes.parts.front() {
            let all = ends.saturating_sub(*begins).as_micros();
            let gone = now.saturating_sub(*begins);
            let part = u128::from(total - writes.left) * gone.as_micros();
            left += part
                .checked_div(all)
                .map_or(0, |part| u64::try_from(part).unwrap_or(0));
        }
        let next = writes
            .parts
            .front()
            .map(|(_, ends, _)| (*ends).min(now + PROGRESS));
        match writes.max {
            Some(max) if max < left => (max, None),
            Some(_) | None => (left, next),
        }
    }

    /// Applies backpressure because the broker has stopped reading.
    pub fn stall(&mut self, now: Time) {
        let (left, _) = self.written(now);
        self.writes.max.get_or_insert(left + BUFFERS);
    }

    /// Lifts the backpressure because the broker is reading again.
    pub fn flow(&mut self, _: Time) {
        self.writes.max = None;
    }
}

fn size(request: &Request) -> u64 {
    const FRAME: u64 = 40;
    match request {
        Request::Publish(publish) => {
            let Publish { task, to, .. } = publish;
            let headers = task.properties.header_len();
            FRAME + (task.body.len() + headers + to.len()) as u64
        }
        _ => FRAME,
    }
}
