//! Message expiry and at-least-once dead-lettering.

use crate::message::Expiry;
use crate::method::Reply;
use crate::queue::Queue;
use crate::timers::Due;
use crate::{Broker, Time};
use std::time::Duration;

impl Broker {
    /// Handles a timer that is due.
    pub(super) fn on_timer(&mut self, at: Time, due: Due) {
        match due {
            Due::Decided {
                connection,
                channel,
                tag,
                confirm,
                stored,
            } => self.decided((connection, channel), (tag, confirm), stored),
            Due::Transferred { from, to } => self.transferred(&from, &to),
            Due::Expires(queue) => self.expire(&queue, at),
            Due::FlushDeliveries(id, channel) => self.flush_deliveries(id, channel),
            Due::ResumeChannel(id, channel) => self.resume_channel(id, channel),
            Due::CountTimedOut(id, channel) => {
                if self.channel(id, channel).is_some() {
                    let (ready, consumers) = (0, 0);
                    self.send(
                        id,
                        channel,
                        crate::method::Reply::Declared { ready, consumers },
                    );
                }
                self.resume_channel(id, channel);
            }
            Due::Fails(id) => {
                if self.has(id) {
                    self.close_with_error(id, 541, "INTERNAL_ERROR");
                }
            }
            Due::CheckConsumerTimeout => self.check_consumer_timeout(),
            Due::Elected(queue) => self.elected(&queue),
        }
    }

    /// Dead-letters the expired messages at the head of a queue.
    fn expire(&mut self, name: &str, now: Time) {
        let Some(queue) = self.queues.get_mut(name) else {
            return;
        };
        let Some(target) = queue.arguments.dead_letters_to() else {
            return self.discard(name, now);
        };
        let target = target.to_owned();
        let mut expired = Vec::new();
        for message in queue.ready.values_mut() {
            if message.expires.is_none_or(|at| at > now) {
                break;
            }
            if message.expiry != Expiry::Transferring {
                message.expiry = Expiry::Expired;
                expired.push(message.position);
            }
        }
        for position in expired {
            if !self.accepts(&target) {
                let again = now + self.settings.dead_letter_retry;
                self.timers.schedule(again, Due::Expires(name.to_owned()));
                return;
            }
            let Some(queue) = self.queues.get_mut(name) else {
                return;
            };
            let Some(message) = queue.ready.get_mut(&position) else {
                continue;
            };
            message.expiry = Expiry::Transferring;
            let copy = message.dead_lettered_from(name);
            let to = (target.clone(), self.put(&target, copy));
            let from = (name.to_owned(), position);
            let confirmed = Duration::from_micros(500 * (1 + self.random.below(20)));
            self.timers
                .schedule(now + confirmed, Due::Transferred { from, to });
            self.dispatch(&target);
        }
    }

    fn discard(&mut self, name: &str, now: Time) {
        if let Some(queue) = self.queues.get_mut(name) {
            let expired = |message: &crate::message::Message| {
                message.expires.is_some_and(|expires| expires <= now)
            };
            queue.ready.retain(|_, message| !expired(message));
        }
    }

    fn transferred(&mut self, from: &(String, u64), to: &(String, u64)) {
        self.persist(&to.0, to.1);
        let Some(queue) = self.queues.get_mut(&from.0) else {
            return;
        };
        queue.ready.remove(&from.1);
    }

    /// Reschedules the expiry timers after a broker restart.
    pub(super) fn schedule_expiries(&mut self) {
        let queues: Vec<(String, Vec<Time>)> = self
            .queues
            .iter()
            .map(|(name, queue)| (name.clone(), expiries(queue)))
            .collect();
        for (name, times) in queues {
            for at in times {
                self.timers
                    .schedule(at.max(self.now), Due::Expires(name.clone()));
            }
        }
    }

    /// Closes every connection with code 320 and the reason `text`.
    pub fn close_all(&mut self, text: &str) {
        let ids: Vec<_> = self.connections.keys().copied().collect();
        for id in ids {
            let code = 320;
            let text = text.to_owned();
            self.send(id, 0, Reply::ConnectionClosed { code, text });
            self.end(id);
        }
    }
}

fn expiries(queue: &Queue) -> Vec<Time> {
    let messages = queue.ready.values();
    messages.filter_map(|message| message.expires).collect()
}
