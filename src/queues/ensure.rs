//! Makes sure that a queue is there, that it can be used, and that it is safe: one procedure for all
//! who ask the broker.
//!
//! It asks by a function that it is given. Where there is no answer yet that function returns
//! [`Stop::Unanswered`], which ends the procedure; it is begun anew with one answer more.

use super::work_queue::mismatch;
use super::{Declare, Destination, KnownQueue, QueueType, WorkQueue};
use crate::amqp::{BrokerVersion, Channel, Connection, Declared, QueueArguments};
use crate::base::refusal::is_missing;
use crate::base::{Fault, Kind};
use crate::task::SHORT_STRING_MAX;
use std::thread;
use std::time::Duration;

/// Mnesia is gone from here on. (Before, a broker may have Khepri already; then it costs one round
/// trip.)
const FIRST_WITHOUT_MNESIA: BrokerVersion = (4, 3);

/// After this time the record is written in any case: two seconds, and some more.
const WRITTEN: Duration = Duration::from_millis(2500);

/// What is asked about a queue. A refusal closes the channel on which it is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ask {
    /// The queue's name.
    pub queue: String,
    /// What.
    pub what: What,
}

/// What is asked about a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// Whether it is there.
    Look,
    /// Whether it can be declared like this.
    Declare(QueueArguments),
    /// The same of one that is missing. The answer comes once the broker will not forget the queue.
    Make(QueueArguments),
}

/// Why the procedure has ended without success.
#[derive(Clone, Debug)]
pub enum Stop {
    /// The queue cannot be used.
    Refused(Fault),
    /// There is no answer to this yet.
    Unanswered(Ask),
}

/// Asks the broker.
pub type Asker<'a> = dyn FnMut(Ask) -> Result<(), Stop> + 'a;

/// How much is made sure of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Care {
    /// The queue is there. Its declaration may still be refused.
    Quick,
    /// It can be declared, and its type is known.
    Thorough,
}

impl From<Stop> for Fault {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Refused(fault) => fault,
            Stop::Unanswered(Ask { queue, .. }) => {
                let text = format!("the broker says nothing about queue `{queue}`");
                Self::new(Kind::Lost, text)
            }
        }
    }
}

impl Ask {
    pub(super) fn new(queue: &str, what: What) -> Self {
        let queue = queue.to_owned();
        Self { queue, what }
    }

    /// Asks it on `channel`, which comes back unless the broker has closed it.
    pub fn put(
        &self,
        channel: Channel,
        version: BrokerVersion,
    ) -> (Result<(), Fault>, Option<Channel>) {
        let asked = match &self.what {
            What::Look => channel.inspect(&self.queue),
            What::Declare(arguments) | What::Make(arguments) => {
                channel.declare(&self.queue, arguments)
            }
        };
        match (asked, &self.what) {
            (Err(fault), _) => (Err(fault), None),
            (Ok(_), What::Make(_)) if may_forget(version) => {
                match make_durable(channel, &self.queue) {
                    Ok(channel) => (Ok(()), channel),
                    Err(fault) => (Err(fault), None),
                }
            }
            (Ok(_), _) => (Ok(()), Some(channel)),
        }
    }
}

/// Why the broker refuses this, if it does.
pub(super) fn refusal(ask: &mut Asker<'_>, queue: &str, what: What) -> Result<Option<Fault>, Stop> {
    match ask(Ask::new(queue, what)) {
        Ok(()) => Ok(None),
        Err(Stop::Refused(fault)) => Ok(Some(fault)),
        Err(stop) => Err(stop),
    }
}

/// Whether the queue is missing.
pub(super) fn is_new(ask: &mut Asker<'_>, queue: &str) -> Result<bool, Stop> {
    match refusal(ask, queue, What::Look)? {
        None => Ok(false),
        Some(fault) if says_missing(&fault, queue) => Ok(true),
        Some(fault) => Err(Stop::Refused(fault)),
    }
}

fn says_missing(fault: &Fault, queue: &str) -> bool {
    fault.reply().is_some_and(|reply| is_missing(reply, queue))
}

/// The counts of a queue, where it exists. A queue that does not closes the channel.
pub fn inspect(connection: &mut Connection, queue: &str) -> Result<Option<Declared>, Fault> {
    if queue.len() > SHORT_STRING_MAX {
        return Ok(None);
    }
    match connection.channel()?.inspect(queue) {
        Ok(declared) => Ok(Some(declared)),
        Err(fault) if says_missing(&fault, queue) => Ok(None),
        Err(fault) => Err(fault),
    }
}

impl Destination {
    /// Makes sure of this queue next to `work`, or of `work` itself. Dead letters are to lie in a queue of
    /// type `queue_type`, and are put into whatever durable queue there is.
    pub fn ensure(
        &self,
        work: &WorkQueue,
        queue_type: QueueType,
        care: Care,
        ask: &mut Asker<'_>,
    ) -> Result<KnownQueue, Stop> {
        let name = self.queue(&work.name);
        match (self, work.declare) {
            (Self::Work, Declare::Yes) => work.ensure(care, ask),
            (Self::Delay(_), Declare::Yes) => {
                let is_young = is_new(ask, &name)?;
                let is_declared = is_young || care == Care::Thorough;
                if is_declared {
                    let arguments = self.arguments(work, queue_type);
                    ask(Ask::new(&name, What::Declare(arguments)))?;
                }
                Ok(KnownQueue {
                    is_young,
                    is_declared,
                    ..KnownQueue::default()
                })
            }
            (Self::Dead(_), Declare::Yes) => {
                let is_new = is_new(ask, &name)?;
                let other_type = match queue_type {
                    QueueType::Classic => QueueType::Quorum,
                    QueueType::Quorum => QueueType::Classic,
                };
                for of_type in [queue_type, other_type] {
                    let arguments = self.arguments(work, of_type);
                    let what = match of_type {
                        QueueType::Classic if is_new => What::Make(arguments),
                        _ => What::Declare(arguments),
                    };
                    let Some(refused) = refusal(ask, &name, what)? else {
                        return Ok(KnownQueue {
                            is_young: is_new && of_type == QueueType::Quorum,
                            ..KnownQueue::as_it_stands()
                        });
                    };
                    match mismatch(&refused).map(|found| found.argument) {
                        Some(argument) if argument == "x-queue-type" => {}
                        Some(argument) if argument.starts_with("x-") => break,
                        _ => return Err(Stop::Refused(refused)),
                    }
                }
                // It has arguments of its own.
                ask(Ask::new(&name, What::Look))?;
                Ok(KnownQueue::as_it_stands())
            }
            (Self::Results(_) | Self::Reply(_), _) | (_, Declare::No) => {
                ask(Ask::new(&name, What::Look))?;
                Ok(KnownQueue::as_it_stands())
            }
        }
    }
}

/// Whether a queue that was just declared may be forgotten, on a broker of this `version`.
pub fn may_forget(version: BrokerVersion) -> bool {
    version < FIRST_WITHOUT_MNESIA
}

/// Returns when the broker remembers the queue of this name, with the channel; or without it, where
/// the user may not declare the exchange, which closes the channel, and is waited for instead.
///
/// A broker with Mnesia writes a declaration to its log, flushes it, and answers. That the declaration was
/// committed stands in a second record, which in about one case of ten comes behind the flush. It is
/// written with the next one, or two seconds later (Erlang's `disk_log`). If the broker is killed
/// before, the queue is gone when it is back, and all that it had confirmed with it. (Measured on
/// 3.10.8: a queue gone in 6 of 44 kills.) So the next flush is brought about, by an exchange that is
/// declared and deleted.
///
/// # Errors
/// The connection is gone.
pub fn make_durable(channel: Channel, queue: &str) -> Result<Option<Channel>, Fault> {
    let exchange = format!("{queue}.sync");
    if exchange.len() > SHORT_STRING_MAX {
        thread::sleep(WRITTEN);
        return Ok(Some(channel));
    }
    match channel.declare_and_delete_exchange(&exchange) {
        Ok(()) => Ok(Some(channel)),
        Err(fault) if fault.reply().is_none() => Err(fault),
        Err(_) => {
            drop(channel);
            thread::sleep(WRITTEN);
            Ok(None)
        }
    }
}

#[cfg(test)]
mod tests;
