//! Hides the round trips that open and close channels, on a connection to a distant broker.
//!
//! A request that the broker may refuse needs a channel of its own, and so takes three round trips.
//! Here a thread opens the next channel while the current one is in use, and channels close in the
//! background. That takes up to three channels instead of one, so it ends at a limit on channels.

use super::{Channel, Connection};
use crate::base::{Fault, spawn};
use crossbeam_channel::bounded;
use std::time::Duration;

/// Below this round trip, the further channels would save little.
const MIN_ROUND_TRIP: Duration = Duration::from_millis(10);

impl Connection {
    /// Starts to open channels ahead if the broker is distant. Returns whether that is in force.
    pub fn hide_latency(&mut self) -> bool {
        if self.route.lacks_channels() {
            self.opened_ahead = None;
        } else if self.opened_ahead.is_none() && self.round_trip() >= MIN_ROUND_TRIP {
            let (sender, channels) = bounded(0);
            let mut shared = self.share();
            let started = spawn("channels", move || {
                loop {
                    let opened = shared.channel();
                    let has_failed = opened.is_err();
                    if sender.send(opened).is_err() || has_failed {
                        return;
                    }
                }
            });
            self.opened_ahead = started.is_ok().then_some(channels);
        }
        self.opened_ahead.is_some()
    }

    /// The channel that was opened ahead, or `None` if the caller must open one.
    pub(super) fn take_opened_ahead(&mut self) -> Option<Result<Channel, Fault>> {
        let opened = self.opened_ahead.as_ref()?.recv().ok()?;
        Some(match opened {
            Ok(mut channel) => {
                channel.is_background = !self.is_owner;
                channel.closes_in_background = true;
                Ok(channel)
            }
            Err(fault) => Err(self.diagnose(fault)),
        })
    }
}
