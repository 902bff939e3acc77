//! Drives `Fleet`, the state machine that handles control requests (such as `worker stop`), cancellations and pauses.

use super::EventLoop;
use crate::fleet::core::{FleetAction, Notice};
use crate::inbox::Incoming;
use std::time::Instant;

impl EventLoop<'_> {
    /// Passes a notice to the state machine for control requests, cancellations and pauses, and executes the resulting
    /// actions.
    pub(super) fn notify_fleet(&mut self, notice: Notice) {
        self.fleet.handle(Instant::now(), notice);
        self.execute_fleet_actions();
    }

    pub(super) fn execute_fleet_actions(&mut self) {
        while let Some(action) = self.fleet.poll() {
            match action {
                FleetAction::Input(input) => self.receive(Incoming::Input(input)),
                FleetAction::Warn(text) => self.reporter.warn(&text),
                FleetAction::QueryStatus(pending) => {
                    let notice = Notice::Status(pending, Box::new(self.status()));
                    self.fleet.handle(Instant::now(), notice);
                }
                FleetAction::Command(command) => {
                    if let Some(notice) = self.fleet_threads.execute(command) {
                        self.fleet.handle(Instant::now(), notice);
                    }
                }
            }
        }
    }

    /// Tells `Fleet` (the state machine for control requests) whether this worker holds tasks without appearing in the
    /// broker's consumer count, if that has changed.
    pub(super) fn tell_fleet_if_uncounted(&mut self) {
        let is_uncounted = self.core.is_uncounted(self.is_quorum());
        if is_uncounted != self.fleet.is_uncounted() {
            self.fleet
                .handle(Instant::now(), Notice::Uncounted(is_uncounted));
        }
    }

    /// Lets `Fleet` (the state machine for control requests) handle its timers. Usually no timer is set, and the clock
    /// is then not even read.
    pub(super) fn handle_control_timers(&mut self) {
        if self.fleet.wakes_at().is_some() {
            self.notify_fleet(Notice::Time);
        }
    }
}
