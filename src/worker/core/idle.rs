//! A worker without anything to do: whether nothing is left (`--exit-when-empty`, `--idle-timeout`), and what
//! the broker is asked for that.
//!
//! When the broker says that the queue is empty, a task may be on its way here. So the consumer is cancelled, and the
//! broker is asked once more.

use super::consumer::Phase;
use super::stop::Reason;
use super::tasks::{BUSY, SETTLING, STARTABLE};
use super::{Action, ConsumeOn, Worker};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How often an idle worker asks. One question costs the broker about 0.1 ms.
const POLL: Duration = Duration::from_millis(100);

/// A task that has left its delay queue is in the work queue after some milliseconds.
const ON_ITS_WAY: Duration = Duration::from_millis(200);

/// After this, tasks that are still in the delay queue are another worker's.
const OVERDUE: Duration = Duration::from_secs(5);

/// What the queues hold, as the broker says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counts {
    /// Tasks that are ready in the work queue.
    pub ready: u32,
    /// Tasks in the delay queues that were named.
    pub delayed: u32,
    /// Consumers of the work queue, this worker's among them.
    pub consumers: u32,
    /// Whether cancelled consumers are among them until their deliveries are settled, as with quorum queues.
    pub cancelled_count: bool,
}

/// The steps of making sure that the queue is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Check {
    /// Nothing is known.
    #[default]
    Unknown,
    /// Asked, while tasks may come.
    First,
    /// It is: the consumer is being cancelled.
    Cancelling,
    /// Asked while none can come.
    Last,
}

/// What is known of the queues.
#[derive(Debug, Default)]
pub(super) struct Idle {
    /// When the last task ended, or consuming began.
    pub(super) since: Option<Instant>,
    /// The delay queues in which this worker put tasks, and until when these lie there.
    pub(super) delayed: BTreeMap<String, Instant>,
    check: Check,
    /// An answer is under way.
    is_asked: bool,
    /// When it may be asked again whether the queue is empty.
    next_poll: Option<Instant>,
    /// Whether there were other workers, and when that was said.
    pub(super) others: Option<(Instant, bool)>,
}

impl Idle {
    /// The connection is gone, and the answer with it.
    pub(super) fn disconnected(&mut self) {
        (self.check, self.is_asked, self.others) = (Check::Unknown, false, None);
    }

    /// Something came in between: the next question is the first one again.
    pub(super) fn start_over(&mut self) {
        self.check = Check::Unknown;
    }

    /// Whether the consumer was cancelled to make sure that the queue is empty.
    pub(super) fn is_looking(&self) -> bool {
        matches!(self.check, Check::Cancelling | Check::Last)
    }

    /// Whether a task of this worker's is certainly still to come. Forgets those that are not.
    fn is_one_to_come(&mut self, now: Instant) -> bool {
        self.delayed.retain(|_, until| now < *until + OVERDUE);
        let mut still = self.delayed.values();
        still.any(|until| now < *until + ON_ITS_WAY)
    }
}

impl Worker {
    /// Whether nothing runs, waits to run, or is to be settled. What is held back does not count.
    pub(super) fn has_nothing_to_do(&self) -> bool {
        !(self.tasks.has(BUSY) || self.tasks.has(STARTABLE) || self.tasks.has(SETTLING))
    }

    /// There is nothing to do: stops if that was so for long, or makes sure that nothing is left.
    pub(super) fn look_for_end(&mut self) {
        let is_due = |at: Option<Instant>| at.is_some_and(|at| at <= self.now);
        match (self.consumer.phase, self.idle.check) {
            (Phase::Consuming, _) if is_due(self.idle_ends()) => self.stop(Reason::Idle),
            (Phase::Consuming, Check::Unknown) if is_due(self.polls_at()) => {
                self.idle.next_poll = Some(self.now + POLL);
                if !self.idle.is_one_to_come(self.now) {
                    self.ask_as(Check::First);
                }
            }
            (Phase::Stopped, Check::Cancelling) if self.idle.is_one_to_come(self.now) => {
                self.consume(ConsumeOn::Same);
            }
            (Phase::Stopped, Check::Cancelling) if self.may_ask() => self.ask_as(Check::Last),
            _ => {}
        }
    }

    fn ask_as(&mut self, check: Check) {
        self.idle.check = check;
        self.ask(self.idle.delayed.keys().cloned().collect());
    }

    pub(super) fn ask(&mut self, queues: Vec<String>) {
        self.idle.is_asked = true;
        self.act(Action::Count(queues));
    }

    /// What the queues hold.
    pub(super) fn counted(&mut self, counts: Counts) {
        let own = self.consumer.own(counts.cancelled_count);
        self.idle.others = Some((self.now, counts.consumers as usize > own));
        self.idle.is_asked = false;
        let check = self.idle.check;
        if self.is_stopping() || matches!(check, Check::Unknown | Check::Cancelling) {
            return;
        }
        if counts.delayed == 0 {
            let delayed = &mut self.idle.delayed;
            delayed.retain(|_, until| self.now < *until + ON_ITS_WAY);
        }
        let is_empty =
            (counts.ready, counts.delayed) == (0, 0) && self.has_nothing_to_do() && self.may_ask();
        match check {
            Check::First if is_empty => {
                self.idle.check = Check::Cancelling;
                self.cancel_consumer();
            }
            Check::Last if is_empty => self.stop(Reason::Empty),
            _ => self.idle.start_over(),
        }
    }

    /// Whether no answer is under way, and it is known if this worker's consumer is among those that are counted.
    pub(super) fn may_ask(&self) -> bool {
        matches!(self.consumer.phase, Phase::Consuming | Phase::Stopped) && !self.idle.is_asked
    }

    /// When something is due of itself, if there is nothing to do.
    pub(super) fn idle_wakes_at(&self) -> Option<Instant> {
        let is_idle = self.consumer.phase == Phase::Consuming && self.has_nothing_to_do();
        let due = self.polls_at().into_iter().chain(self.idle_ends());
        due.min().filter(|_| is_idle)
    }

    fn polls_at(&self) -> Option<Instant> {
        let may_poll = self.settings.ending.exit_when_empty && self.idle.check == Check::Unknown;
        (may_poll && self.may_ask()).then(|| self.idle.next_poll.unwrap_or(self.now))
    }

    fn idle_ends(&self) -> Option<Instant> {
        Some(self.idle.since? + self.settings.ending.idle_timeout?)
    }
}
