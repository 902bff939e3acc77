//! Keeps the user's machine informed of this host's load and room, and hears which inputs should run elsewhere.

use super::Client;
use crate::transfer::error::TransferError;
use crate::transfer::link::MustStop;
use crate::transfer::messages::{GiveUp, HostStatus, Request};
use std::sync::Arc;
use std::time::{Duration, Instant};
use wq_base::lock;

/// How often the room is reported if the load stays the same.
const ROOM_INTERVAL: Duration = Duration::from_millis(500);

/// How many commands and waiting inputs a status lists, so that it fits one message.
const MAX_LISTED: usize = 500;

/// What the worker is doing, as far as that decides where an input should run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// How many more inputs the worker would take now.
    pub wanted: usize,
    pub slots: usize,
    /// When each running command has started.
    pub running_since: Vec<Instant>,
    pub run_time: Duration,
    /// The positions of the inputs that have not started, and may move to another host.
    pub waiting: Vec<u64>,
}

impl Client {
    pub fn set_load(&self, load: Load) {
        *lock(&self.load) = load;
    }

    /// Serves the control stream, and calls `give_up` with the position of each input that should run elsewhere. Fails
    /// when the session ends, or the disk is full.
    pub fn serve_control(&self, give_up: impl Fn(u64)) -> Result<(), TransferError> {
        let never: MustStop = Arc::new(|| false);
        let mut stream = self.send_request(&Request::Control, &[], &never)?;
        let mut reported = Load::default();
        let mut due = Instant::now();

        loop {
            let load = lock(&self.load).clone();
            let is_due = Instant::now() >= due;
            if is_due {
                self.check_disk()?;
                due = Instant::now() + ROOM_INTERVAL;
            }

            if is_due || load != reported {
                stream.send(&self.status(&load))?;
                stream.flush()?;
                reported = load;
            }

            if let Some(GiveUp(position)) = stream.poll()? {
                give_up(position);
            }
        }
    }

    fn status(&self, load: &Load) -> HostStatus {
        HostStatus {
            room: self.area.room(),
            wanted: load.wanted,
            slots: load.slots,
            ages: load
                .running_since
                .iter()
                .take(MAX_LISTED)
                .map(Instant::elapsed)
                .collect(),
            run_time: load.run_time,
            waiting: load.waiting.iter().copied().take(MAX_LISTED).collect(),
        }
    }
}
