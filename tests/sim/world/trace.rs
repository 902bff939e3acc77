//! Records of a run, for debugging and for dispatch statistics.

use wq_broker_model::Time;

/// An optional, human-readable log of a run.
#[derive(Debug, Default)]
pub enum Trace {
    #[default]
    Off,
    On(Vec<String>),
}

impl Trace {
    pub fn note(&mut self, now: Time, what: impl FnOnce() -> String) {
        if let Self::On(lines) = self {
            lines.push(format!("{:>10.4} {}", now.as_secs_f64(), what()));
        }
    }

    pub fn take(&mut self) -> Vec<String> {
        match self {
            Self::Off => Vec::new(),
            Self::On(lines) => std::mem::take(lines),
        }
    }
}

/// A worker event for dispatch statistics. Numbers are audit keys.
#[derive(Clone, Copy, Debug)]
pub enum DispatchEvent {
    Consumes,
    Delivered(usize),
    Started(usize),
    Ended,
    Released(usize),
}
