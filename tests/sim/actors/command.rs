//! Simulated commands.

use std::time::Duration;
use wq_broker_model::random::Random;
use wq_slots::{ExitStatus, Outcome};

/// How a task's command behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Succeeds,
    /// Always fails.
    Fails,
    /// Fails this many times, then succeeds.
    Flaky(u64),
    /// Fails with a fatal exit code, which rules out retries.
    Fatal,
    /// Crashes its worker this many times, then succeeds.
    Crashes(u64),
    /// Succeeds after 20 to 150 seconds.
    Slow,
    /// Succeeds after exactly this duration.
    Takes(Duration),
}

/// The exit code of [`Kind::Fatal`].
pub const FATAL: u8 = 65;

impl Kind {
    pub fn pick(random: &mut Random) -> Self {
        match random.below(60) {
            0..=31 => Self::Succeeds,
            32..=40 => Self::Fails,
            41..=50 => Self::Flaky(1 + random.below(3)),
            51..=53 => Self::Fatal,
            54..=56 => Self::Crashes(1 + random.below(3)),
            57..=58 => Self::Slow,
            _ => Self::Crashes(u64::MAX),
        }
    }

    /// Returns the duration and outcome of one run; no outcome means that the worker crashes.
    /// `before` is the number of earlier runs.
    pub fn run(self, before: u64, random: &mut Random) -> (Duration, Option<Outcome>) {
        let (min, max) = match self {
            Self::Slow => (Duration::from_secs(20), Duration::from_secs(150)),
            _ => (Duration::from_micros(100), Duration::from_secs(2)),
        };
        let took = random.between(min, max);
        let status = match self {
            Self::Takes(took) => return (took, Some(ExitStatus::Exit(0).into())),
            Self::Fails => ExitStatus::Exit(1),
            Self::Flaky(times) if before < times => {
                if random.chance(30) {
                    ExitStatus::Signal(11)
                } else {
                    ExitStatus::Exit(1)
                }
            }
            Self::Fatal => ExitStatus::Exit(i32::from(FATAL)),
            Self::Crashes(times) if before < times => return (took, None),
            Self::Succeeds | Self::Flaky(_) | Self::Crashes(_) | Self::Slow => ExitStatus::Exit(0),
        };
        let outcome = Outcome {
            stderr: b"said on stderr".to_vec(),
            ..Outcome::from(status)
        };
        (took, Some(outcome))
    }
}
