//! What is asked about queues, each on a channel and a thread of its own: a refusal closes the channel, and where a queue's
//! node is frozen nothing is answered. What goes elsewhere does not wait for that.

use super::Driver;
use crate::amqp::{Channel, Connection, Declared};
use crate::base::{Fault, Kind, spawn};
use crate::publisher::PublisherHooks;
use crate::publisher::core::Input;
use crate::queues::Ask;
use crossbeam_channel::{Receiver, Sender, unbounded};
use std::time::{Duration, Instant};

/// When the work queue is looked at once more though no answer has come: its leader may have died meanwhile.
const LOOKS_AGAIN: Duration = Duration::from_secs(5);

/// An answer that comes within this time is waited for: hardly anything can be published before.
const SOON: Duration = Duration::from_millis(500);

impl<U: PublisherHooks> Driver<'_, U> {
    /// Asks about a queue.
    pub(super) fn ask(
        &mut self,
        connection: &mut Connection,
        number: u64,
        ask: Ask,
    ) -> Result<(), Fault> {
        let version = connection.version();
        let asked = self.on_thread(connection, move |channel| {
            let (answer, channel) = ask.put(channel, version);
            (Answer::Queue(number, answer), channel)
        });
        match asked {
            Ok(()) => self.await_answer(connection),
            Err(fault) => self.answered(connection, (Answer::Queue(number, Err(fault)), None)),
        }
    }

    /// Looks at the work queue. Whether the connection holds is found out elsewhere.
    pub(super) fn look_at_work_queue(&mut self, connection: &mut Connection) -> Result<(), Fault> {
        let queue = self.core.config().work.name.as_str().to_owned();
        self.questions.looks = Some(Instant::now());
        let asked = self.on_thread(connection, move |channel| {
            let channel = channel.aside();
            let found = channel.inspect(&queue);
            let is_open = found.is_ok();
            (Answer::Look(found), is_open.then_some(channel))
        });
        match asked {
            Ok(()) => self.await_answer(connection),
            Err(fault) => self.answered(connection, (Answer::Look(Err(fault)), None)),
        }
    }

    fn on_thread(
        &mut self,
        connection: &mut Connection,
        question: impl FnOnce(Channel) -> Answered + Send + 'static,
    ) -> Result<(), Fault> {
        let (channel, sender) = (connection.channel()?, self.questions.sender.clone());
        spawn("question", move || {
            let _ = sender.send(question(channel));
        })?;
        self.questions.open += 1;
        Ok(())
    }

    fn await_answer(&mut self, connection: &mut Connection) -> Result<(), Fault> {
        if let Ok(answered) = self.questions.answers.recv_timeout(SOON) {
            self.questions.open -= 1;
            self.answered(connection, answered)?;
        }
        Ok(())
    }

    /// Takes in the answers that took long.
    pub(super) fn take_answers(&mut self, connection: &mut Connection) -> Result<(), Fault> {
        while let Ok(answered) = self.questions.answers.try_recv() {
            self.questions.open -= 1;
            self.answered(connection, answered)?;
        }
        Ok(())
    }

    fn answered(
        &mut self,
        connection: &mut Connection,
        (answer, channel): Answered,
    ) -> Result<(), Fault> {
        connection.spare = channel.or(connection.spare.take());
        let now = Instant::now();
        match answer {
            Answer::Look(found) => {
                self.questions.looks = None;
                self.user.looked(found, now)?;
            }
            // The end of the connection is told by itself.
            Answer::Queue(_, Err(fault)) if fault.kind == Kind::Lost && !connection.is_alive() => {}
            Answer::Queue(number, answer) => {
                self.core.handle(Input::Answer { number, answer }, now);
            }
        }
        Ok(())
    }
}

/// What the broker says.
pub(super) enum Answer {
    /// To the core's question of this number.
    Queue(u64, Result<(), Fault>),
    /// Of the work queue.
    Look(Result<Declared, Fault>),
}

/// With the channel, if it is still open.
type Answered = (Answer, Option<Channel>);

/// What is asked about queues on one connection.
pub(super) struct Questions {
    /// How many are not answered.
    pub(super) open: usize,
    /// Since when the work queue is being looked at.
    pub(super) looks: Option<Instant>,
    sender: Sender<Answered>,
    answers: Receiver<Answered>,
}

impl Questions {
    /// Whether the work queue may be looked at.
    pub(super) fn may_look(&self, now: Instant) -> bool {
        self.looks.is_none_or(|since| now >= since + LOOKS_AGAIN)
    }
}

impl Default for Questions {
    fn default() -> Self {
        let (sender, answers) = unbounded();
        Self {
            open: 0,
            looks: None,
            sender,
            answers,
        }
    }
}
