//! Decides whether tasks must wait for the stream of cancellations and pauses.

use std::time::{Duration, Instant};

/// How long tasks wait for the broker to say whether the stream of cancellations and pauses exists.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long tasks wait if the stream of cancellations and pauses exists but cannot be read.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// What the worker knows about the stream of cancellations and pauses, and whether tasks must wait for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum StreamState {
    /// Tasks wait until the broker says whether the stream of cancellations and pauses exists, at most until
    /// `deadline`.
    Probing {
        deadline: Instant,
    },
    /// No stream of cancellations and pauses is known to exist, so tasks may start.
    #[default]
    Absent,
    /// Tasks wait until the stream of cancellations and pauses has been read, at most until `deadline`.
    Reading {
        deadline: Instant,
    },
    UpToDate,
    /// The stream of cancellations and pauses cannot be read, and tasks run regardless.
    Unavailable,
}

impl StreamState {
    pub(super) fn probing(now: Instant) -> Self {
        Self::Probing {
            deadline: now + PROBE_TIMEOUT,
        }
    }

    pub(super) fn reading(now: Instant) -> Self {
        Self::Reading {
            deadline: now + READ_TIMEOUT,
        }
    }

    /// Returns until when tasks must wait for the stream of cancellations and pauses, or `None` if they may start.
    pub(super) fn deadline(self) -> Option<Instant> {
        match self {
            Self::Probing { deadline } | Self::Reading { deadline } => Some(deadline),
            Self::Absent | Self::UpToDate | Self::Unavailable => None,
        }
    }

    pub(super) fn is_known_to_exist(self) -> bool {
        !matches!(self, Self::Probing { .. } | Self::Absent)
    }

    /// Returns the state after a temporary failure to read the stream. Repeated failures do not make tasks wait longer.
    /// A failure does not end a wait either, because it does not show that nothing is cancelled.
    pub(super) fn after_failure(self, now: Instant) -> Self {
        match self {
            Self::UpToDate => Self::reading(now),
            Self::Probing { .. } | Self::Absent | Self::Reading { .. } | Self::Unavailable => self,
        }
    }

    /// If the deadline for reading the stream has passed, returns the next state, in which tasks run without waiting
    /// for it.
    pub(super) fn expired(self, now: Instant) -> Option<Self> {
        match self {
            Self::Probing { deadline } if now >= deadline => Some(Self::Absent),
            Self::Reading { deadline } if now >= deadline => Some(Self::Unavailable),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_stream_holds_tasks_for_one_minute_in_total() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let state = StreamState::UpToDate
            .after_failure(at(0))
            .after_failure(at(50));
        assert_eq!(state.expired(at(59)), None);
        let state = state.expired(at(60)).unwrap();
        assert_eq!(state.after_failure(at(70)).deadline(), None);
    }
}
