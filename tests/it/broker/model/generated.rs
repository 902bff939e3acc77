//! Random scripts that cover what the fixed scripts miss. They use one consumer at a time, because
//! the model does not predict the dispatch order among several.

use super::claims::{consume, durable, passive, publish, quorum, settle};
use super::{Comparison, Step};
use crate::env::{shared, unique};
use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};
use wq_broker_model::declaration::{Arguments, ReplyMode};
use wq_broker_model::method::{ChannelId, Request, Settle};
use wq_broker_model::random::Random;

const PUBLISHER: ChannelId = 1;
const CONSUMER: ChannelId = 2;
const FETCHER: ChannelId = 5;

/// A script that is generated as it runs.
struct Script {
    random: Random,
    queue: String,
    comparison: Comparison<'static>,
    /// The unsettled delivery tags of each client.
    held: BTreeMap<ChannelId, Vec<u64>>,
    published: u32,
}

impl Script {
    fn run(&mut self, client: ChannelId, request: Request) {
        self.step(&Step::Send(client, request));
    }

    fn step(&mut self, step: &Step) {
        for seen in self.comparison.step(step) {
            let (client, what) = seen.split_once(": ").unwrap();
            let client: ChannelId = client.parse().unwrap();
            if let Some(delivered) = what.strip_prefix("delivered ") {
                let tag = delivered.split([' ', ':']).next().unwrap();
                let held = self.held.entry(client).or_default();
                held.push(tag.parse().unwrap());
            }
            if what.starts_with("closed") {
                self.held.remove(&client);
            }
        }
    }

    fn random_step(&mut self) {
        let consumer = CONSUMER;
        match self.random.below(10) {
            0..=3 => {
                self.published += 1;
                let request = publish(&self.queue, &self.published.to_string());
                self.run(PUBLISHER, request);
            }
            4 if !self.held.contains_key(&consumer) => {
                self.held.insert(consumer, Vec::new());
                let prefetch = u16::try_from(self.random.below(4)).unwrap();
                self.run(consumer, Request::Prefetch(prefetch));
                self.run(consumer, consume(&self.queue, 1));
            }
            5 if self.held.contains_key(&consumer) && self.random.chance(40) => {
                self.held.remove(&consumer);
                self.step(&Step::Disconnect(consumer));
                // Waits until the broker has requeued the consumer's deliveries.
                self.run(PUBLISHER, passive(&self.queue));
            }
            6 if self.random.chance(20) => {
                self.run(FETCHER, Request::Get(self.queue.clone()));
            }
            6 if self.random.chance(30) => self.run(PUBLISHER, passive(&self.queue)),
            7 if self.random.chance(20) => self.settle(FETCHER),
            _ => self.settle(consumer),
        }
    }

    fn settle(&mut self, consumer: ChannelId) {
        let Some(held) = self.held.get_mut(&consumer).filter(|held| !held.is_empty()) else {
            return;
        };
        held.sort_unstable();
        let place = self.random.index(held.len());
        let tag = held[place];
        let how = *self
            .random
            .pick(&[Settle::Ack, Settle::Ack, Settle::Nack, Settle::Reject]);
        let multiple = how != Settle::Reject && self.random.chance(30);
        if multiple {
            held.drain(..=place);
        } else {
            held.remove(place);
        }
        self.run(consumer, settle(tag, multiple, how));
    }
}

fn scripts(arguments: &Arguments) {
    // A failure prints the whole script, so it can be reproduced without the seed.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let seed = u64::from(now.subsec_nanos());
    for seed in seed..seed + 8 {
        let mut script = Script {
            random: Random::new(seed),
            queue: unique("chance"),
            comparison: Comparison::new(shared()),
            held: BTreeMap::new(),
            published: 0,
        };
        let queue = script.queue.clone();
        script.run(PUBLISHER, durable(&queue, arguments));
        script.run(PUBLISHER, Request::Confirms(ReplyMode::Wanted));
        for _ in 0..40 {
            script.random_step();
        }
        script.run(90, Request::Delete(queue));
    }
}

#[test]
#[ignore = "slow"]
fn classic_queues() {
    scripts(&Arguments::default());
}

#[test]
#[ignore = "slow"]
fn quorum_queues() {
    scripts(&quorum());
}

#[test]
#[ignore = "slow"]
fn quorum_queues_with_a_delivery_limit() {
    scripts(&quorum().with_number("x-delivery-limit", 2));
}
