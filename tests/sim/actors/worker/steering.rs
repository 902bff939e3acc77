//! Drives the fleet's core, and checks that the worker obeys pauses and cancellations.

use super::WorkerActor;
use super::settings::policy;
use crate::audit::{Audit, key};
use crate::sabotage::Sabotage;
use crate::world::{ControlEvent, DispatchEvent, World};
use std::time::Duration;
use wq_base::milliseconds;
use wq_broker_model::Time;
use wq_consumer::core::Input;
use wq_consumer::fleet::core::{Command, FleetAction, Notice, Outbound, StreamEvent};
use wq_observer::requests::WorkerStatus;
use wq_queue::task::Task;

/// The manual lets a worker continue without the stream after this time, at the earliest.
const FALLBACK_AFTER: Duration = Duration::from_secs(10);

/// Which records of the stream a worker must obey.
#[derive(Default)]
pub struct Obligations {
    /// The first this many records: those that it has confirmed, or had to read before consuming.
    records: usize,
    /// When the current connection was opened, and the number of records at that time.
    connected: Option<(Time, usize)>,
    /// The worker has learned the state of the stream on this connection.
    is_informed: bool,
}

impl WorkerActor {
    /// Joins the fleet, if this is the first channel of a connection.
    pub(super) fn join_fleet(&mut self, world: &mut World, audit: &mut Audit) {
        if self.obligations.connected.is_none() {
            self.obligations.connected = Some((world.now, world.control.records.len()));
            self.obligations.is_informed = false;
            self.notify_fleet(world, audit, Notice::Connected);
        }
    }

    pub(super) fn leave_fleet(&mut self, world: &mut World, audit: &mut Audit) {
        self.obligations.connected = None;
        self.notify_fleet(world, audit, Notice::Disconnected);
    }

    pub(super) fn on_control(&mut self, world: &mut World, audit: &mut Audit, event: ControlEvent) {
        let Some(notice) = self.threads.handle(world, event) else {
            return;
        };
        if let Notice::Stream { generation, event } = &notice {
            self.obligations.is_informed |= *generation == self.threads.generation
                && matches!(event, StreamEvent::Absent | StreamEvent::UpToDate(_));
        }
        self.notify_fleet(world, audit, notice);
    }

    pub(super) fn notify_fleet(&mut self, world: &mut World, audit: &mut Audit, notice: Notice) {
        if !matches!(notice, Notice::Time) {
            let text = || format!("{:?} notices {notice:.100?}", self.port);
            world.trace.note(world.now, text);
        }
        self.fleet.handle(world.instant(), notice);
        self.execute_fleet_actions(world, audit);
    }

    pub(super) fn execute_fleet_actions(&mut self, world: &mut World, audit: &mut Audit) {
        while let Some(action) = self.fleet.poll() {
            match action {
                FleetAction::Input(input) => self.feed(world, input),
                FleetAction::Warn(text) => world.trace.note(world.now, || text),
                FleetAction::QueryStatus(pending) => {
                    for event in self.core.take_events() {
                        self.report(world, audit, event);
                    }
                    let notice = Notice::Status(pending, Box::new(self.status(world)));
                    self.fleet.handle(world.instant(), notice);
                }
                FleetAction::Command(command) => {
                    self.check_confirmation(world, audit, &command);
                    self.threads.execute(world, self.consuming.wire(), command);
                }
            }
        }
    }

    pub fn status(&self, world: &World) -> WorkerStatus {
        let uptime_ms = milliseconds(world.now.saturating_sub(self.started_at));
        let mut status = self.core.status(world.instant());
        if let (Some(Sabotage::DeniesOutage), Some(connection)) =
            (world.sabotage, &mut status.connection)
        {
            connection.age_ms = uptime_ms;
        }
        let delays = policy(&self.plan).retry_delays().into_iter();
        WorkerStatus {
            uptime_ms,
            delays_ms: delays.map(milliseconds).collect(),
            consumers: self.core.own_consumers(false) as u64,
            deliveries: self.deliveries,
            ..status
        }
    }

    /// A request to read a record has the record's index as its correlation ID.
    fn check_confirmation(&mut self, world: &mut World, audit: &mut Audit, command: &Command) {
        let Command::Send(Outbound::Reply { to, reply, .. }) = command else {
            return;
        };
        if let (Ok(index), true) = (to.correlation_id.parse::<usize>(), reply.applied) {
            let text = || format!("{:?} confirms record {index}", self.port);
            world.trace.note(world.now, text);
            self.obligations.records = self.obligations.records.max(index + 1);
            // A task seldom starts at just this moment, so the mere possibility is reported.
            if world.control.is_still_paused(index + 1) && self.core.may_consume() {
                let worker = self.port.actor;
                audit.violation(format!(
                    "worker {worker} confirms a pause before it obeys it"
                ));
            }
        }
    }

    /// Starts a consumer on the open channel, if the core allows it.
    pub(super) fn consume(&mut self, world: &mut World, audit: &mut Audit) {
        let is_hasty = world.sabotage == Some(Sabotage::ConsumesBeforeReadingPause);
        if !self.core.may_consume() && !is_hasty {
            return self.feed(world, Input::ConsumerWithheld);
        }
        let Some((connected_at, records)) = self.obligations.connected else {
            return;
        };
        if self.obligations.is_informed || world.now < connected_at + FALLBACK_AFTER {
            self.obligations.records = self.obligations.records.max(records);
            if world.control.is_still_paused(records) {
                let worker = self.port.actor;
                audit.violation(format!(
                    "worker {worker} consumes from a queue that was paused before it connected"
                ));
            }
        }
        world.mark(self.port, Some(DispatchEvent::Consumes));
        self.consuming.consume(world, self.core.prefetch());
    }

    /// Checks that no record that the worker must obey forbids starting `task`.
    pub(super) fn check_start(&self, world: &World, audit: &mut Audit, task: &Task) {
        let records = self.obligations.records;
        let obstacle = if world.control.is_still_paused(records) {
            "the queue is paused"
        } else if world.control.is_cancelled(records, task.id()) {
            "it is cancelled"
        } else {
            return;
        };
        let worker = self.port.actor;
        let task = key(task);
        audit.violation(format!(
            "worker {worker} starts task {task:?}, although it has confirmed or must have read that {obstacle}"
        ));
    }
}
