//! Sends a request to the workers and collects their replies, with the real timeouts.

use crate::fault::WORK;
use crate::world::{ActorEvent, ControlEvent, Port, World};
use std::time::Duration;
use wq_broker_model::Time;
use wq_observer::requests::{Awaited, Distance, Reply, Survey, WorkerRequest};

/// How often the client counts again near the broker, while replies are missing.
const RECOUNT_INTERVAL: Duration = Duration::from_millis(200);

pub struct Surveying {
    port: Port,
    /// The correlation ID.
    id: String,
    state: State,
    /// The timeout near the broker; `None` if no reply is expected.
    timeout: Option<Duration>,
    is_one_enough: bool,
    consumers: u64,
    listeners: u64,
    request: WorkerRequest,
    /// The consumers of each worker that has replied in this round.
    replied: Vec<u64>,
    survey: Option<Survey>,
}

enum State {
    Idle,
    Preparing {
        until: Time,
    },
    Collecting {
        last_reply: Time,
    },
    /// Waiting for the confirm, or for the reading of the senders, which takes longer than the survey.
    Closing {
        until: Time,
    },
}

impl Surveying {
    pub fn new(port: Port) -> Self {
        Self {
            port,
            id: String::new(),
            state: State::Idle,
            timeout: None,
            is_one_enough: false,
            consumers: 0,
            listeners: 0,
            request: WorkerRequest::STATUS,
            replied: Vec::new(),
            survey: None,
        }
    }

    pub fn is_pending(&self) -> bool {
        !matches!(self.state, State::Idle)
    }

    pub fn take(&mut self) -> Option<Survey> {
        self.survey.take()
    }

    pub fn abandon(&mut self, world: &mut World) {
        world.control.observers.remove(&self.id);
        (self.state, self.survey) = (State::Idle, None);
    }

    pub fn start(&mut self, world: &mut World, request: WorkerRequest, timeout: Option<Duration>) {
        // The client first counts the consumers or, for an announcement, polls for the stream.
        let until = world.now + world.round_trip(self.port.actor);
        self.timeout = timeout;
        self.is_one_enough = request != WorkerRequest::STATUS;
        self.survey = Some(Survey::default());
        self.request = request;
        self.state = State::Preparing { until };
        world.notify(until, self.port, ActorEvent::Wake);
    }

    pub fn on_time(&mut self, world: &mut World) {
        match &self.state {
            State::Preparing { until } if *until <= world.now => self.start_round(world),
            &State::Collecting { last_reply } => self.recount(world, last_reply),
            State::Closing { until } if *until <= world.now => self.state = State::Idle,
            _ => {}
        }
    }

    fn start_round(&mut self, world: &mut World) {
        world.control.observers.remove(&self.id);
        self.id = match self.timeout {
            Some(_) => format!("request of {} at {:?}", self.port.actor, world.now),
            None => String::new(),
        };
        self.replied.clear();
        self.listeners = world.roster();
        self.consumers = world.broker.reported_consumers(WORK);
        let is_blocked = !world.broker.accepts_messages();
        let survey = self.survey.as_mut().unwrap();
        survey.alarm = is_blocked.then(String::new);
        survey.saw_movement |= world.broker.stored(WORK) > 0 && !world.broker.has_false_zeros();
        world.broadcast(Some(self.port), &self.request, &self.id);
        if self.timeout.is_none() {
            return self.close(world);
        }
        world.control.observers.insert(self.id.clone(), self.port);
        // The time for replies starts with the broker's confirm.
        let last_reply = world.now + world.round_trip(self.port.actor);
        self.state = State::Collecting { last_reply };
        self.check(world, last_reply);
    }

    /// Counts again. If workers have left, all must reply again.
    fn recount(&mut self, world: &mut World, last_reply: Time) {
        let (missing_before, listeners_before) = (self.missing(), self.listeners);
        self.listeners = world.roster();
        self.consumers = world.broker.reported_consumers(WORK);
        if self.missing() < missing_before {
            self.survey.as_mut().unwrap().saw_movement = true;
            self.start_round(world);
        } else if self.listeners > listeners_before {
            // The client repeats its request, which then reaches those who have joined.
            self.start_round(world);
        } else {
            self.check(world, last_reply);
        }
    }

    fn missing(&self) -> u64 {
        let workers = self.listeners.saturating_sub(self.replied.len() as u64);
        workers.max(self.consumers.saturating_sub(self.replied.iter().sum()))
    }

    pub fn on_reply(&mut self, world: &mut World, event: ControlEvent) {
        let (ControlEvent::Reply(id, status), State::Collecting { .. }) = (event, &self.state)
        else {
            return;
        };
        if id == self.id {
            self.replied.push(status.consumers);
            let replies = &mut self.survey.as_mut().unwrap().replies;
            if replies.iter().all(|reply| reply.status.id != status.id) {
                replies.push(Reply {
                    status: *status,
                    ..Reply::default()
                });
            }
            let last_reply = world.now;
            self.state = State::Collecting { last_reply };
            self.check(world, last_reply);
        }
    }

    /// Ends the collection if it is complete or overdue.
    fn check(&mut self, world: &mut World, last_reply: Time) {
        let silent = self.missing();
        let survey = self.survey.as_mut().unwrap();
        survey.silent = silent;
        let workers = self.listeners.saturating_sub(self.replied.len() as u64);
        let awaited = match workers {
            1.. if !self.is_one_enough => Awaited::Worker,
            _ => Awaited::Consumer,
        };
        let distance = Distance {
            round_trip: world.round_trip(self.port.actor),
            connect_time: world.handshake_time(self.port.actor),
        };
        let deadline = last_reply + distance.reply_timeout(self.timeout.unwrap(), awaited);
        let has_enough = self.is_one_enough && !survey.replies.is_empty();
        if survey.silent == 0 || has_enough || deadline <= world.now {
            self.close(world);
        } else {
            let recount_at = world.now + RECOUNT_INTERVAL + 8 * distance.round_trip;
            world.notify(deadline.min(recount_at), self.port, ActorEvent::Wake);
        }
    }

    fn close(&mut self, world: &mut World) {
        world.control.observers.remove(&self.id);
        let until = world.now + world.round_trip(self.port.actor);
        self.state = State::Closing { until };
        world.notify(until, self.port, ActorEvent::Wake);
    }
}
