//! Reports the state of `worker -S` to a service manager.

use super::Launcher;
use std::time::Instant;
use wq_base::systemd::{Notifier, Readiness, Status};

impl Launcher<'_> {
    pub(super) fn notify(&mut self, notifier: &mut Notifier) {
        if let Err(error) = notifier.update(&self.status(), Instant::now()) {
            self.output.report().warn(&format!("{error:#}"));
        }
    }

    /// One consuming worker makes the service ready, because the other hosts may be down for good.
    fn status(&self) -> Status {
        let connections = self.connections.iter().flatten();
        let ready = connections
            .filter(|connection| connection.transcript.is_ready)
            .count();
        let hosts = format!("{ready} of {} hosts started", self.hosts.len());

        let (readiness, line) = if self.supervisor.was_signalled() {
            (Readiness::Stopping, format!("draining, {hosts}"))
        } else if ready == 0 {
            (Readiness::NotReady, hosts)
        } else {
            (Readiness::Ready, hosts)
        };
        Status {
            readiness,
            label: None,
            line,
        }
    }
}
