//! `worker pause`, `resume`, `concurrency` and `stop`.

use super::config::Config;
use crate::base::{Fault, Kind};
use crate::output::Report;
use std::num::NonZeroU16;

/// A request to the workers of a queue. `workers` are `HOST[:PID]`; none means all.
#[derive(Clone, Debug)]
pub enum Steering {
    Pause,
    Resume,
    Concurrency {
        slots: NonZeroU16,
        workers: Vec<String>,
    },
    Stop {
        workers: Vec<String>,
    },
}

/// Sends the request and reports the replies.
pub(super) fn run(_: &Config, steering: &Steering, _: &mut Report) -> Result<(), Fault> {
    Err(Fault::new(
        Kind::Other,
        format!("{steering:?} is not supported yet"),
    ))
}
