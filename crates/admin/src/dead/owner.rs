//! Lets `worker delete` check that a dead-letter queue holds only letters of the work queue that is being deleted.

use super::letter::Selection;
use super::letters::Purpose;
use super::session::Session;
use crate::config::Config;
use wq_amqp::Properties;
use wq_base::Fault;
use wq_base::output::Report;
use wq_queue::queues::QueueName;
use wq_queue::task::headers;

/// Checks, over its own connection, that a dead-letter queue holds only tasks that failed in the queue `work`.
pub(crate) struct OwnerCheck<'a> {
    work: &'a QueueName,
    session: Session<'a>,
}

impl<'a> OwnerCheck<'a> {
    pub(crate) fn open(
        config: &'a Config,
        queue: &'a QueueName,
        report: &Report,
    ) -> Result<Self, Fault> {
        Ok(Self {
            work: &config.queue.name,
            session: Session::open(config, queue, report)?,
        })
    }

    /// Whether every message in the dead-letter queue is a task that failed in this work queue. If another client is
    /// reading the dead letters, only the first message is examined, because `worker delete` refuses to delete a queue
    /// in use anyway.
    pub(crate) fn has_only_own_letters(self, report: &Report) -> Result<bool, Fault> {
        let is_own = |properties: &Properties| {
            let origin = properties.header(headers::QUEUE);
            let origin = origin.or_else(|| properties.header("x-first-death-queue"));
            origin.as_deref() == Some(self.work.as_str())
        };

        if self.session.has_readers()? {
            let first_message = self.session.peek()?;
            return Ok(first_message.as_ref().is_none_or(is_own));
        }

        let all = Selection::default();
        let mut letters = self.session.letters(&all, Purpose::Identify, report)?;

        // Check the first message before fetching a whole batch. The queue may be somebody's work queue that merely has
        // the name of a dead-letter queue, and fetching would raise the delivery count of its tasks.
        let is_first_foreign = letters.peek().is_some_and(|first| !is_own(first));
        if is_first_foreign {
            return Ok(false);
        }

        while let Some(batch) = letters.next_batch()? {
            if !batch.iter().all(|letter| is_own(&letter.task.properties)) {
                return Ok(false);
            }
        }
        letters.finish(report)?;
        Ok(true)
    }
}
