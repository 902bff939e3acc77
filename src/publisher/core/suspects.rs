//! What the end of a channel or connection means for the messages that were in flight.
//!
//! One of them may be the cause. Those that may be are sent one at a time, so that the cause is found and nothing
//! else suffers for it.

use super::in_flight::Entry;
use super::io::{Action, Content, Notice, Scope, Sent};
use super::route::{QueueState, Route};
use super::{Core, refusals};
use crate::base::{Fault, Kind};
use crate::queues::Destination;
use std::time::{Duration, Instant};

impl<P: Content> Core<P> {
    /// The broker has closed the channel, and the connection stands.
    pub(super) fn channel_closed(&mut self, fault: &Fault, now: Instant) {
        self.connection.channel_closed(now);
        let alone = self.in_flight.len() == 1;
        let is_body = self.limits.learn_body(fault);
        // Whether a declaration on that channel may be the cause.
        let is_unproven = |route: &Route<P>| route.state == QueueState::Found;
        let is_declaration = !is_body && self.routes.list.iter().any(is_unproven);
        // What came after a declaration that failed was discarded, as was the cause; those before it
        // may have been taken.
        let is_discarded = is_declaration || (alone && blame(fault) != Blame::Nobody);
        let entries = self.take_in_flight(if is_discarded {
            Sent::No
        } else {
            Sent::Perhaps
        });
        let is_too_large = |entry: &Entry<P>| self.limits.refuse(&entry.payload).is_some();
        if is_declaration {
            self.routes.take_back(entries);
            self.doubt_found(fault);
        } else if is_body && entries.iter().any(is_too_large) {
            self.routes.take_back(entries);
            self.refuse_too_large();
            self.acquit();
        } else {
            self.find_cause(entries, alone, fault, now);
        }
    }

    /// Refuses what waits and is known to be too large.
    pub(super) fn refuse_too_large(&mut self) {
        let limits = &self.limits;
        let is_too_large = |entry: &Entry<P>| limits.refuse(&entry.payload).is_some();
        for entry in self.routes.take_if(is_too_large) {
            if let Some(fault) = self.limits.refuse(&entry.payload) {
                self.refused(entry, fault, Scope::Message);
            }
        }
    }

    /// The connection is gone.
    pub(super) fn connection_lost(&mut self, fault: Fault, now: Instant) {
        if !self.connection.is_open() {
            // It was given up before.
            return;
        }
        if blame(&fault) == Blame::Nobody && !self.in_flight.is_empty() {
            self.connection.broke += 1;
        }
        self.leave_connection(fault, now);
    }

    /// What was in flight is sent again over another connection.
    pub(super) fn leave_connection(&mut self, fault: Fault, now: Instant) {
        let useless_for = self.connection.lost(now);
        self.limits.connection_lost();
        self.down_since = Some(now);
        // Whatever else may end a connection: only what was sent alone by order counts.
        let alone =
            self.in_flight.len() == 1 && (self.is_trying() || blame(&fault) == Blame::Nobody);
        let entries = self.take_in_flight(Sent::Perhaps);
        let again = entries.len();
        self.routes.list.iter_mut().for_each(Route::connection_lost);
        self.find_cause(entries, alone, &fault, now);
        self.tell(Notice::Lost {
            fault: fault.clone(),
            again,
        });
        let limit = self.config.retry_for;
        if limit.is_some_and(|limit| useless_for > limit.max(Duration::from_millis(1))) {
            self.outbox.push_back(Action::GiveUp(fault));
        } else if (again > 0 || self.is_refused()) && self.stalled_at().is_some_and(|at| at <= now)
        {
            self.give_up(now);
        }
    }

    /// One of these has ended the channel or connection, perhaps. `alone`: nothing else was in
    /// flight.
    fn find_cause(&mut self, mut entries: Vec<Entry<P>>, alone: bool, fault: &Fault, now: Instant) {
        let blame = blame(fault);
        let is_suspicious = self.connection.is_suspicious()
            || entries.iter().any(|entry| entry.suspicion.is_some());
        if blame == Blame::Nobody && !is_suspicious {
            return self.routes.take_back(entries);
        }
        if !alone || entries.len() != 1 {
            return self.routes.suspect(entries);
        }
        let Some(mut entry) = entries.pop() else {
            return;
        };
        // An address that the broker cannot read, or whose node is gone, is the cause for certain.
        let is_reply = matches!(entry.to, Destination::Reply(_));
        let blame = match blame {
            Blame::Perhaps if is_reply => Blame::Surely,
            blame => blame,
        };
        if entry
            .suspicion
            .get_or_insert_default()
            .is_proven(blame, now)
        {
            self.refuse_cause(entry, fault);
            self.acquit();
        } else {
            entry.sent = Sent::Perhaps;
            self.routes.take_back(vec![entry]);
        }
    }

    /// The cause is found.
    fn acquit(&mut self) {
        self.connection.broke = 0;
        self.routes.acquit();
    }

    /// The broker will never take this one.
    fn refuse_cause(&mut self, entry: Entry<P>, fault: &Fault) {
        if let (Destination::Reply(address), true) = (&entry.to, fault.is_transient()) {
            // It cost the connection, and would again.
            self.limits.dead_end(address.clone());
            return self.confirmed(entry);
        }
        match fault.kind {
            // No other message would be taken.
            Kind::Refused => self.refused(entry, fault.clone(), Scope::Destination),
            _ => self.refused(entry, refusals::never_taken(fault.clone()), Scope::Message),
        }
    }
}

/// How often one that was alone may cost the connection before it is refused, where the broker's
/// words leave room for another cause.
const TRIES: u32 = 5;

/// Waits before it is tried again; they double.
const FIRST_WAIT: Duration = Duration::from_secs(1);
const MAX_WAIT: Duration = Duration::from_secs(60);

/// What a message is suspected by.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Suspicion {
    /// How often it was alone when a channel or connection ended.
    tries: u32,
    /// With words of the broker that may be about it.
    blamed: u32,
    /// It is not tried again before this moment.
    pub(super) not_before: Option<Instant>,
}

impl Suspicion {
    pub(super) fn is_due(self, now: Instant) -> bool {
        self.not_before.is_none_or(|at| at <= now)
    }

    /// Whether it has ever been alone when a channel or connection ended.
    pub(super) fn was_alone(&self) -> bool {
        self.tries > 0
    }

    /// It was alone when a channel or connection ended. Whether the broker will never take it; if not, it
    /// is tried again later.
    pub(super) fn is_proven(&mut self, blame: Blame, now: Instant) -> bool {
        self.tries += 1;
        self.blamed += u32::from(blame == Blame::Perhaps);
        let wait = FIRST_WAIT.saturating_mul(2_u32.saturating_pow(self.tries - 1));
        self.not_before = Some(now + wait.min(MAX_WAIT));
        blame == Blame::Surely || (blame == Blame::Perhaps && self.blamed >= TRIES)
    }
}

/// What the end of a channel or connection says of the messages that were in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blame {
    /// None of them is the cause.
    Nobody,
    /// One of them may be.
    Perhaps,
    /// One of them is.
    Surely,
}

/// What the broker's words on the end of a channel or a connection mean. RabbitMQ's codes: 320 when
/// the node stops or an administrator closes connections; 541 where a process of its own crashed,
/// on whatever cause; 505 where frames come in an order that makes no sense. 404 is about a queue that was
/// asked for.
pub(super) fn blame(fault: &Fault) -> Blame {
    if fault.kind == Kind::AcknowledgementTimeout {
        // It is about a result that waits for its turn.
        return Blame::Nobody;
    }
    if fault.is_limit() {
        // A limit concerns a connection, channel or queue, never a message.
        return Blame::Nobody;
    }
    match fault.reply().map(|reply| reply.code) {
        // 505 where the client library has answered in the middle of a message.
        None | Some(320 | 404 | 505) => Blame::Nobody,
        Some(541) => Blame::Perhaps,
        Some(_) => Blame::Surely,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Reply;

    #[test]
    fn what_the_codes_mean() {
        let with = |code| {
            let text = String::new();
            Fault::new(Kind::Lost, "").with_reply(Reply { code, text })
        };
        for code in [320, 404] {
            assert_eq!(blame(&with(code)), Blame::Nobody);
        }
        assert_eq!(blame(&Fault::new(Kind::Lost, "")), Blame::Nobody);
        assert_eq!(blame(&with(541)), Blame::Perhaps);
        assert_eq!(blame(&with(505)), Blame::Nobody);
        for code in [311, 403, 406, 501, 502] {
            assert_eq!(blame(&with(code)), Blame::Surely);
        }
    }

    #[test]
    fn who_is_refused_and_when() {
        let now = Instant::now();
        assert!(Suspicion::default().is_proven(Blame::Surely, now));
        let tries = |blame| {
            let mut suspicion = Suspicion::default();
            let mut tries = 1..=100;
            tries.find(|_| suspicion.is_proven(blame, now))
        };
        assert_eq!(tries(Blame::Perhaps), Some(TRIES));
        assert_eq!(tries(Blame::Nobody), None);
    }
}
