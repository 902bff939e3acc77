//! One channel: what is published on it, and what comes back.

use super::results::{Listening, await_leaving};
use super::{Driver, Left, NextStep, interrupted};
use crate::amqp::{Channel, Confirms, Connection, Delivery, PublishNews, Waited};
use crate::base::{Fault, Kind};
use crate::publisher::PublisherHooks;
use crate::publisher::core::Input;
use crossbeam_channel::never;
use std::time::Instant;

/// How many of the broker's notices are taken before the clock is looked at again, so that notices
/// without end keep no time-out from being noticed.
const AT_ONCE: usize = 1024;

impl<U: PublisherHooks> Driver<'_, U> {
    /// Publishes on `channel` until all is done or it is of no more use.
    pub(super) fn over_channel(
        &mut self,
        connection: &mut Connection,
        channel: &Channel,
    ) -> Result<Left, Fault> {
        self.newest_result = 0;
        let mut listening = match self.listen(connection, channel)? {
            Ok(listening) => listening,
            Err(left) => return Ok(left),
        };
        let mut confirms = match channel.confirms(connection) {
            Ok(confirms) => confirms,
            Err(fault) => return Ok(Left::Ended(fault)),
        };
        if let Some(listening) = &listening {
            confirms.listen_to(&listening.consuming);
        }
        self.core.handle(Input::ChannelOpened, Instant::now());
        let mut left = self.pump(connection, channel, &mut confirms, &mut listening);
        // What came before the end still counts.
        let taken = self.take_notices(&mut confirms);
        let before = connection.written();
        let is_usable = !matches!(left, Ok(Left::Ended(_) | Left::GivenUp));
        let has_acked = is_usable && matches!(self.ack_written(channel, None), Ok(true));
        if has_acked && (left.is_err() || taken.is_err()) {
            // The connection is not closed, but ended.
            await_leaving(connection, before);
        }
        taken?;
        if listening.is_some() {
            if let Ok(Left::Ended(fault)) = &mut left {
                let cause = confirms.take_cause();
                if let (None, Some(cause)) = (fault.reply(), cause) {
                    *fault = cause;
                }
            }
            let is_told = matches!(&left, Ok(Left::Ended(fault)) if fault.reply().is_some());
            if !is_told && !matches!(left, Ok(Left::Done | Left::Replaced)) {
                // Otherwise the end of the consumer would wait for a broker that says nothing.
                connection.give_up();
            }
        }
        if matches!(left, Ok(Left::Done)) {
            self.delete_results(channel);
        }
        left
    }

    fn pump<'c>(
        &mut self,
        connection: &mut Connection,
        channel: &'c Channel,
        confirms: &mut Confirms<'_>,
        listening: &mut Option<Listening<'c>>,
    ) -> Result<Left, Fault> {
        loop {
            self.take_notices(confirms)?;
            if let Err(fault) = self.ack_written(channel, listening.as_mut()) {
                return Ok(Left::Ended(fault));
            }
            let now = Instant::now();
            let (newest, held) = (self.newest_result, self.user.held_results());
            if let Some(before) = listening.take_if(|before| before.is_stuck(newest, held)) {
                match self.listen_for_more(connection, before)? {
                    Some(more) => confirms.listen_to(&listening.insert(more).consuming),
                    // Another channel finds out why.
                    None => return Ok(Left::Replaced),
                }
            }
            if self.is_cancelled() {
                return Err(interrupted("interrupted"));
            }
            self.core.handle(Input::Written(connection.written()), now);
            let until = match self.next(Some(&mut *connection), Some(channel), now)? {
                NextStep::Again | NextStep::Connect { .. } => continue,
                NextStep::Failed(fault) => return Ok(Left::Ended(fault)),
                NextStep::Disconnect => return Ok(Left::GivenUp),
                NextStep::OpenChannel => return Ok(Left::Replaced),
                NextStep::Wait(until) => until,
            };
            // It may have had some printed.
            if let Err(fault) = self.ack_written(channel, listening.as_mut()) {
                return Ok(Left::Ended(fault));
            }
            if self.user.is_done(&mut self.core) {
                return Ok(Left::Done);
            }
            let look = self.user.next_look(&mut self.core);
            let look = look.filter(|_| self.questions.may_look(now));
            if look.is_some_and(|at| at <= now) {
                self.look_at_work_queue(connection)?;
                continue;
            }
            let until = until.into_iter().chain(look).min();
            if let Some(left) = self.wait_on_channel(confirms, until, now)? {
                return Ok(left);
            }
        }
    }

    /// Waits for whatever comes first. `None`: the channel goes on.
    fn wait_on_channel(
        &mut self,
        confirms: &mut Confirms<'_>,
        until: Option<Instant>,
        now: Instant,
    ) -> Result<Option<Left>, Fault> {
        let limit = self.limit(until, now)?;
        let nothing = never();
        let inbox = self.user.inbox().unwrap_or(&nothing);
        match confirms.wait(inbox, self.when_cancelled(), now + limit) {
            Waited::News(news) => self.take_notice(news),
            Waited::Answer(delivery) => self.take_result(delivery)?,
            // Another channel finds out what is the matter.
            Waited::ConsumerCancelled => return Ok(Some(Left::Replaced)),
            Waited::Inbox(came) => self.user.accept(came, &mut self.core, Instant::now()),
            Waited::Closed => {
                let text = "the connection broke before the broker had confirmed";
                return Ok(Some(Left::Ended(Fault::new(Kind::Lost, text))));
            }
            Waited::Cancelled => {
                // Confirms that are here already still count.
                self.take_notices(confirms)?;
                return Err(interrupted("interrupted"));
            }
            Waited::Timeout => {}
        }
        Ok(None)
    }

    fn take_notices(&mut self, confirms: &mut Confirms<'_>) -> Result<(), Fault> {
        for _ in 0..AT_ONCE {
            let Some(news) = confirms.try_news() else {
                break;
            };
            self.take_notice(news);
        }
        for _ in 0..AT_ONCE {
            let Some(delivery) = confirms.try_answer() else {
                break;
            };
            self.take_result(delivery)?;
        }
        Ok(())
    }

    fn take_notice(&mut self, notice: PublishNews) {
        self.core.handle(Input::News(notice), Instant::now());
    }

    pub(super) fn take_result(&mut self, delivery: Delivery) -> Result<(), Fault> {
        self.newest_result = delivery.token.tag;
        let answered = self.user.answered(delivery);
        if let Some(number) = answered.number {
            self.core.handle(Input::Answered(number), Instant::now());
        }
        answered.taken
    }
}
