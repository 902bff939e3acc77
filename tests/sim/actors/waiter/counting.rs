//! Counts the queues in the order, and with the round trips, of the real counter.

use super::super::may_be_false;
use crate::fault::WORK;
use crate::sabotage::Sabotage;
use crate::world::{Port, World};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use wq_amqp::Declared;
use wq_base::{Fault, Kind, milliseconds};
use wq_broker_model::Time;
use wq_broker_model::declaration::{Declaration, DeclareKind, ReplyMode};
use wq_broker_model::method::{ChannelId, ConnectionId, Reply, Request};
use wq_observer::observe::{Count, Scope, Snapshot};
use wq_queue::queues::{Auxiliary, GUESSED_DELAYS};

pub struct Counting {
    port: Port,
    channel: ChannelId,
    /// The queues still to count. Those of a batch are asked for together.
    batches: VecDeque<Vec<String>>,
    /// The queues that were asked for at `asked_at`, and have not been counted yet.
    asked: BTreeMap<ChannelId, String>,
    asked_at: Time,
    snapshot: Snapshot,
}

impl Counting {
    pub fn new(port: Port) -> Self {
        Self {
            port,
            channel: 0,
            batches: VecDeque::new(),
            asked: BTreeMap::new(),
            asked_at: Time::ZERO,
            snapshot: Snapshot::default(),
        }
    }

    pub fn is_pending(&self) -> bool {
        !self.asked.is_empty()
    }

    pub fn take(&mut self) -> Snapshot {
        std::mem::take(&mut self.snapshot)
    }

    /// The model has no roster, marks or index. Looking for them costs the time of counting them.
    pub fn start(&mut self, world: &mut World, wire: ConnectionId, scope: Scope) {
        let mut delays = world.delay_queues();
        let index = &mut self.snapshot.delays;
        index.has_index = !delays.is_empty();
        index.listed = delays.iter().copied().map(milliseconds).collect();
        index.markers.extend(world.broker.marker);
        self.snapshot.dead = Count::Exactly(0);
        let mut queues = Vec::new();
        if scope == Scope::Known {
            self.snapshot.roster = Some(world.roster().try_into().unwrap());
            queues.push(Auxiliary::Roster);
        } else {
            queues.extend([Auxiliary::Paused, Auxiliary::Unlisted]);
        }
        if scope > Scope::Known || !delays.is_empty() {
            queues.push(Auxiliary::DelayIndex);
        }
        match scope {
            Scope::Known => {}
            // These are the default retry delays, which the workers name.
            Scope::Listed => delays.extend(&GUESSED_DELAYS[..3]),
            Scope::Guessed => delays.extend(GUESSED_DELAYS),
        }
        let lists = queues.into_iter().map(|queue| queue.name(WORK));
        let delays = delays.into_iter().map(|it| Auxiliary::Delay(it).name(WORK));
        let mut last = vec![WORK.to_owned()];
        let dead = Auxiliary::DeadLetters.name(WORK);
        if scope > Scope::Known || world.broker.queue_names().any(|name| name == dead) {
            last.push(dead);
        }
        let batches = [lists.collect(), delays.collect(), last].into_iter();
        self.batches = if world.is_pipelined(wire) {
            batches.filter(|batch| !batch.is_empty()).collect()
        } else {
            batches.flatten().map(|queue| vec![queue]).collect()
        };
        self.ask(world, wire);
    }

    /// Declares the next batch passively. A missing queue closes the channel, so each gets a new one.
    fn ask(&mut self, world: &mut World, wire: ConnectionId) {
        self.asked_at = world.now;
        for queue in self.batches.pop_front().unwrap_or_default() {
            self.channel = self.channel % 1000 + 1;
            self.asked.insert(self.channel, queue.clone());
            let declaration = Declaration {
                queue,
                declare_kind: DeclareKind::Passive,
                reply_mode: ReplyMode::Wanted,
            };
            world.send(wire, self.channel, Request::Open);
            world.send(wire, self.channel, Request::Declare(declaration));
        }
    }

    /// Returns false if the work queue cannot be counted.
    pub fn on_reply(
        &mut self,
        world: &mut World,
        wire: ConnectionId,
        channel: ChannelId,
        reply: &Reply,
    ) -> bool {
        let Some(queue) = self.asked.get(&channel).cloned() else {
            return true;
        };
        match *reply {
            Reply::Declared { ready, consumers } => {
                world.send(wire, channel, Request::Close);
                let round_trip = world.round_trip(self.port.actor);
                if may_be_false(
                    ready,
                    consumers,
                    world.now.saturating_sub(self.asked_at),
                    round_trip,
                ) && world.sabotage != Some(Sabotage::TrustsSlowZeros)
                {
                    self.snapshot.work_fault = Some(Fault::new(Kind::Unavailable, "slow leader"));
                }
                let [ready, consumers] = [ready, consumers].map(|it| it.try_into().unwrap());
                self.record(&queue, Declared { ready, consumers });
            }
            Reply::ChannelClosed { .. } if queue == WORK => return false,
            Reply::ChannelClosed { .. } => {}
            _ => return true,
        }
        self.asked.remove(&channel);
        if self.asked.is_empty() {
            self.ask(world, wire);
        }
        true
    }

    fn record(&mut self, queue: &str, counts: Declared) {
        let delay: Option<Duration> = Auxiliary::delay_of(queue, WORK);
        match delay {
            Some(delay) => drop(self.snapshot.delays.found.insert(delay, counts)),
            None if queue == WORK => self.snapshot.work = counts,
            None => self.snapshot.dead = Count::Exactly(counts.ready.into()),
        }
    }
}
