//! Deletes the queues and exchanges of a work queue, in an order that lets an interrupted deletion be repeated.

use super::find::{Contents, ExchangeOwnership, Found, exchange_ownership, find_queues};
use super::guard::{Deletion, Guard};
use crate::config::{Config, Consent};
use std::thread;
use std::time::{Duration, Instant};
use wq_amqp::Connection;
use wq_base::output::Report;
use wq_base::{Fault, Kind, counted, escape, terms};
use wq_queue::queues::{Auxiliary, Bounds, ObjectType};

/// A queue or exchange that was deleted, or would be with consent.
#[derive(Clone, Copy)]
pub(super) enum Object<'a> {
    Queue {
        name: &'a str,
        /// The number of the user's messages in it, and their noun.
        contents: Option<(u32, &'a str)>,
    },
    Exchange(&'a str),
}

/// One deletion of a work queue. Without consent, it only passes on what it would delete, and then fails.
pub(super) struct Removal<'a> {
    config: &'a Config,
    consent: Consent,
    report: &'a Report,
    on_object: &'a mut dyn FnMut(Object<'_>),
}

impl<'a> Removal<'a> {
    pub(super) fn new(
        config: &'a Config,
        consent: Consent,
        report: &'a Report,
        on_object: &'a mut dyn FnMut(Object<'_>),
    ) -> Self {
        Self {
            config,
            consent,
            report,
            on_object,
        }
    }

    pub(super) fn delete(&mut self) -> Result<(), Fault> {
        let (config, report) = (self.config, self.report);

        // If `delete_stream` can remove an unresponsive history stream by force, do not retry when that stream fails to
        // respond, but yield `None` at once.
        let found = match config.delete_stream {
            Some(_) => config.connect(report, |connection| {
                match find_queues(config, &connection, None, report) {
                    Err(fault) if config.is_history_lost(&fault) => Ok(None),
                    queues => Ok(Some((queues?, connection))),
                }
            }),
            None => self.find(None).map(Some),
        };

        match found {
            Ok(Some((queues, connection))) => {
                if queues.is_empty() {
                    config.existing_queue(&connection)?;
                }
                self.delete_all(&queues, connection)
            }
            Err(fault) if !config.is_history_lost(&fault) => Err(fault),
            Ok(None) | Err(_) => self.delete_with_lost_history(),
        }
    }

    /// Returns whether the queues were deleted, which they are only if none holds a task, a dead letter or a result.
    pub(super) fn delete_if_empty(&mut self) -> Result<bool, Fault> {
        let (queues, connection) = self.find(None)?;
        let is_empty =
            |queue: &Found| queue.contents == Contents::Bookkeeping || queue.counts.ready == 0;
        if !queues.iter().all(is_empty) {
            return Ok(false);
        }

        self.delete_all(&queues, connection).map(|()| true)
    }

    /// Deletes the queues and exchanges although the history stream does not respond. Then deletes that stream by
    /// force, if the settings provide a way to do so.
    fn delete_with_lost_history(&mut self) -> Result<(), Fault> {
        let history = Auxiliary::History.name(&self.config.queue.name);
        let Some(delete_stream) = self.config.delete_stream else {
            return self.delete_all_but_history(&history);
        };

        let (queues, connection) = self.find(Some(&history))?;
        match self.consent {
            Consent::Given => {
                self.delete_all(&queues, connection)?;
                delete_stream(&history, self.report).map_err(|error| {
                    let text = format!("cannot delete stream `{history}`: {error:#}");
                    Fault::new(Kind::Other, text)
                })?;
                self.on_queue(&history, None);
                Ok(())
            }
            Consent::Missing => {
                // List the stream first, because without consent `delete_all` lists the rest and then fails.
                self.on_queue(&history, None);
                self.delete_all(&queues, connection)
            }
        }
    }

    /// Deletes the queues and exchanges, but keeps the stream `history` and warns of it.
    fn delete_all_but_history(&mut self, history: &str) -> Result<(), Fault> {
        let (queues, connection) = self.find(Some(history))?;
        self.report.warn_always(&format!(
            "keeping stream `{history}`, which does not respond"
        ));

        // Fail if nothing was found because the work queue does not exist.
        if queues.is_empty() {
            self.config.existing_queue(&connection)?;
        }
        self.delete_all(&queues, connection)
    }

    fn find(&self, without: Option<&str>) -> Result<(Vec<Found>, Connection), Fault> {
        self.config.connect(self.report, |connection| {
            let queues = find_queues(self.config, &connection, without, self.report)?;
            Ok((queues, connection))
        })
    }

    /// Deletes `queues` and the work queue's exchanges, unless they are in use, and closes `connection`.
    fn delete_all(&mut self, queues: &[Found], mut connection: Connection) -> Result<(), Fault> {
        let config = self.config;
        let has_custom_dead_letter_queue = config.dead_letters != config.queue.name.dead_letters();
        if has_custom_dead_letter_queue {
            self.report.note(&format!(
                "keeping queue `{}`, which other work queues may share",
                config.dead_letters
            ));
        }
        self.warn_of_hidden_tasks(queues, &mut connection);

        let mut guard = Guard::new(config, queues);
        let unused_check = guard.ensure_unused(&connection, queues);

        match self.consent {
            Consent::Given => {
                unused_check?;
                self.delete_queues_and_exchanges(connection, &mut guard, queues)
            }
            Consent::Missing => {
                // List everything, even if the queues are in use.
                self.delete_queues_and_exchanges(connection, &mut guard, queues)?;
                unused_check?;
                let text = "nothing was deleted; to delete, add --yes";
                Err(Fault::new(Kind::Other, text))
            }
        }
    }

    /// Warns if the delay queues may hold retries that a full queue has refused. The queue of a `worker run` has no
    /// bounds.
    fn warn_of_hidden_tasks(&self, queues: &[Found], connection: &mut Connection) {
        let work = &self.config.queue.name;
        let is_delay_queue = |queue: &Found| Auxiliary::delay_of(&queue.name, work).is_some();
        if !queues.iter().any(is_delay_queue) || terms::is_job() {
            return;
        }

        let bounds = Bounds::read(connection, &self.config.queue);
        if let Some(text) = bounds.and_then(|bounds| bounds.hidden_tasks(work)) {
            self.report
                .warn_always(&format!("{text}; deleting discards it too"));
        }
    }

    fn delete_queues_and_exchanges(
        &mut self,
        mut connection: Connection,
        guard: &mut Guard,
        queues: &[Found],
    ) -> Result<(), Fault> {
        let (leading, bookkeeping) = split_off_trailing_bookkeeping(queues);
        self.delete_queues(&mut connection, guard, leading)?;

        // The stream's own binding would keep its exchange in use. The stream is passed on with the bookkeeping.
        let stream_name = Auxiliary::Stream.name(&self.config.queue.name);
        let stream = bookkeeping.iter().find(|queue| queue.name == stream_name);
        if let (Some(stream), Consent::Given) = (stream, self.consent) {
            guard.delete(&mut connection, stream)?;
        }

        self.delete_exchanges(&connection)?;
        self.delete_queues(&mut connection, guard, bookkeeping)?;

        let _ = connection.close();
        Ok(())
    }

    /// Deletes `queues` in order.
    fn delete_queues(
        &mut self,
        connection: &mut Connection,
        guard: &mut Guard,
        queues: &[Found],
    ) -> Result<(), Fault> {
        for queue in queues {
            let Deletion { expected, deleted } = match self.consent {
                Consent::Given => guard.delete(connection, queue)?,
                Consent::Missing => Deletion {
                    expected: queue.counts.ready,
                    deleted: queue.counts.ready,
                },
            };

            // A queue that holds only bookkeeping has no noun for its messages, whose number does not concern the user.
            let Some(noun) = queue.contents.noun() else {
                self.on_queue(&queue.name, None);
                continue;
            };

            self.on_queue(&queue.name, Some((deleted, noun)));
            // RabbitMQ confirms the messages that reach a queue while it is being deleted, but does not count them.
            if deleted > expected {
                let late = counted((deleted - expected).into(), noun);
                self.report.warn_always(&format!(
                    "also deleted at least {late} that arrived during the deletion"
                ));
            }
        }
        Ok(())
    }

    fn on_queue(&mut self, name: &str, contents: Option<(u32, &str)>) {
        (self.on_object)(Object::Queue { name, contents });
    }

    /// Deletes the exchanges of the work queue, and warns of any unrelated exchange that merely has such a name.
    fn delete_exchanges(&mut self, connection: &Connection) -> Result<(), Fault> {
        let (work, consent) = (&self.config.queue.name, self.consent);
        let objects = Auxiliary::SINGLETONS.into_iter();
        let exchanges = objects.filter(|object| object.object_type() == ObjectType::Exchange);
        let results = connection.batch(exchanges, |connection, exchange| {
            let name = exchange.name(work);
            let mut ownership = exchange_ownership(connection, work, &name)?;
            if ownership == ExchangeOwnership::Own && consent == Consent::Given {
                ownership = delete_unless_bound(connection, &name)?;
            }
            Ok::<_, Fault>((name, ownership))
        });

        for result in results {
            let (name, ownership) = result?;
            if ownership == ExchangeOwnership::Foreign {
                self.report.warn(&format!(
                    "keeping exchange `{}`, which does not appear to belong to `{work}`",
                    escape(name.as_bytes())
                ));
            } else if ownership == ExchangeOwnership::Own {
                (self.on_object)(Object::Exchange(&name));
            }
        }
        Ok(())
    }
}

/// Splits `queues` after the last queue that holds the user's messages.
fn split_off_trailing_bookkeeping(queues: &[Found]) -> (&[Found], &[Found]) {
    let last_with_user_messages = queues
        .iter()
        .rposition(|queue| queue.contents != Contents::Bookkeeping);
    queues.split_at(last_with_user_messages.map_or(0, |last| last + 1))
}

/// Deletes the exchange `name`, unless a lasting binding shows that it is another program's.
fn delete_unless_bound(
    connection: &mut Connection,
    name: &str,
) -> Result<ExchangeOwnership, Fault> {
    /// The broker removes a worker's binding shortly after that worker has disconnected.
    const UNBIND_TIME: Duration = Duration::from_secs(2);
    const POLL_INTERVAL: Duration = Duration::from_millis(50);

    let deadline = Instant::now() + UNBIND_TIME + connection.round_trip() * 4;
    while !connection.channel()?.delete_unbound_exchange(name)? {
        if Instant::now() >= deadline {
            return Ok(ExchangeOwnership::Foreign);
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(ExchangeOwnership::Own)
}
