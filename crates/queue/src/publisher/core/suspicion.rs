//! Decides whether a message is to blame for a closed channel or connection.

use std::time::{Duration, Instant};
use wq_base::{Fault, Kind};

/// The number of times that the broker must close the connection with an internal error (541), while one message is the
/// only unconfirmed message, before that message is taken to be the cause and is no longer retried.
const MAX_AMBIGUOUS_FAILURES: u32 = 5;

/// The shortest wait before a message that may have closed a channel or connection is published again. The wait doubles
/// up to `MAX_BACKOFF`.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// The evidence that publishing a particular message makes the broker close the channel or connection.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Suspicion {
    /// How often a channel or connection closed while this message was the only unconfirmed message.
    failures: u32,
    /// How many of the channel or connection closes counted in `failures` had reply code 541 (internal error), which
    /// may or may not have been caused by this message.
    ambiguous_failures: u32,
    /// The earliest time at which the message may be published again.
    pub(super) not_before: Option<Instant>,
}

impl Suspicion {
    pub(super) fn is_due(self, now: Instant) -> bool {
        self.not_before.is_none_or(|at| at <= now)
    }

    /// Whether a channel or connection has ever closed while this message was the only unconfirmed message.
    pub(super) fn has_failed_in_isolation(&self) -> bool {
        self.failures > 0
    }

    /// Records that a channel or connection closed while this message was the only unconfirmed message, and sets when
    /// it may be published again. Returns whether the message should be refused permanently instead.
    pub(super) fn record_failure(&mut self, blame: Blame, now: Instant) -> bool {
        self.failures += 1;
        self.ambiguous_failures += u32::from(blame == Blame::Possible);

        let delay = MIN_BACKOFF.saturating_mul(2_u32.saturating_pow(self.failures - 1));
        self.not_before = Some(now + delay.min(MAX_BACKOFF));

        blame == Blame::Certain
            || (blame == Blame::Possible && self.ambiguous_failures >= MAX_AMBIGUOUS_FAILURES)
    }
}

/// Whether an in-flight message caused a channel or connection to close.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blame {
    /// Nothing in the reason for the close suggests that a published message caused it.
    Unrelated,
    /// A published message may have caused the close.
    Possible,
    /// A published message has caused the close.
    Certain,
}

/// Judges from the reply code of `fault` whether a published message caused the channel or connection to close. Three
/// codes are not a message's fault: 320 (a node stopped, or an administrator closed the connection), 404 (missing
/// queue) and 505 (frames out of order). With 541 (a RabbitMQ process crashed), a message may be the cause.
pub(super) fn blame(fault: &Fault) -> Blame {
    if fault.kind == Kind::AcknowledgementTimeout {
        // This timeout is about a task's result that was received and not yet acknowledged, not about a published
        // message.
        return Blame::Unrelated;
    }
    if fault.is_limit() {
        // The broker's limits apply to the number of connections, channels or queues, never to a message.
        return Blame::Unrelated;
    }

    match fault.reply().map(|reply| reply.code) {
        // 505 (unexpected frame) is not the message's fault: it occurs when amiquip sends a reply between the frames of
        // a message.
        None | Some(320 | 404 | 505) => Blame::Unrelated,
        Some(541) => Blame::Possible,
        Some(_) => Blame::Certain,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wq_base::Reply;

    #[test]
    fn blame_follows_the_reply_code() {
        let with_code = |code| {
            let text = String::new();
            Fault::new(Kind::Lost, "").with_reply(Reply { code, text })
        };
        for code in [320, 404] {
            assert_eq!(blame(&with_code(code)), Blame::Unrelated);
        }
        assert_eq!(blame(&Fault::new(Kind::Lost, "")), Blame::Unrelated);
        assert_eq!(blame(&with_code(541)), Blame::Possible);
        assert_eq!(blame(&with_code(505)), Blame::Unrelated);
        for code in [311, 403, 406, 501, 502] {
            assert_eq!(blame(&with_code(code)), Blame::Certain);
        }
    }

    #[test]
    fn refuses_after_certain_or_repeated_blame() {
        let now = Instant::now();
        assert!(Suspicion::default().record_failure(Blame::Certain, now));
        let failures = |blame| {
            let mut suspicion = Suspicion::default();
            let mut failures = 1..=100;
            failures.find(|_| suspicion.record_failure(blame, now))
        };
        assert_eq!(failures(Blame::Possible), Some(MAX_AMBIGUOUS_FAILURES));
        assert_eq!(failures(Blame::Unrelated), None);
    }
}
