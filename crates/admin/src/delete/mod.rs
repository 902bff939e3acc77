//! `worker delete`: removes a work queue and everything that belongs to it.

mod find;
mod guard;

use super::config::{Config, Consent};
use find::{Contents, ExchangeOwnership, Found, exchange_ownership, find_queues};
use guard::{Deletion, Guard};
use serde_json::json;
use std::thread;
use std::time::{Duration, Instant};
use wq_amqp::Connection;
use wq_base::output::Report;
use wq_base::{Fault, Kind, counted, escape, terms};
use wq_queue::queues::{Auxiliary, Bounds, ObjectType, QueueName};

/// Deletes the work queue with its auxiliary queues and exchanges. Without `--yes`, only lists them.
pub(super) fn run(config: &Config, consent: Consent, report: &mut Report) -> Result<(), Fault> {
    let history = Auxiliary::History.name(&config.queue.name);
    // If `delete_stream` can remove an unresponsive history stream by force, do not retry when that stream fails to
    // respond, but yield `None` at once.
    let found = match config.delete_stream {
        Some(_) => config.connect(report, |connection| {
            match find_queues(config, &connection, None, report) {
                Err(fault) if config.is_history_lost(&fault) => Ok(None),
                queues => Ok(Some((queues?, connection))),
            }
        }),
        None => find(config, None, report).map(Some),
    };

    match found {
        Ok(Some((queues, connection))) => {
            if queues.is_empty() {
                config.existing_queue(&connection)?;
            }
            delete_all(config, &queues, connection, consent, report)
        }
        Err(fault) if !config.is_history_lost(&fault) => Err(fault),
        Ok(None) | Err(_) => delete_with_lost_history(config, &history, consent, report),
    }
}

/// Deletes the queues and exchanges although the stream `history` does not respond. Then deletes that stream by force,
/// if `config` provides a way to do so. Without consent, only lists what would be deleted.
fn delete_with_lost_history(
    config: &Config,
    history: &str,
    consent: Consent,
    report: &mut Report,
) -> Result<(), Fault> {
    let Some(delete_stream) = config.delete_stream else {
        return delete_all_but_history(config, history, consent, report);
    };

    let (queues, connection) = find(config, Some(history), report)?;
    match consent {
        Consent::Given => {
            delete_all(config, &queues, connection, consent, report)?;
            delete_stream(history, report).map_err(|error| {
                let text = format!("cannot delete stream `{history}`: {error:#}");
                Fault::new(Kind::Other, text)
            })?;
            emit(report, consent, "queue", history, None);
            Ok(())
        }
        Consent::Missing => {
            // List the stream first, because without consent `delete_all` lists the rest and then fails.
            emit(report, consent, "queue", history, None);
            delete_all(config, &queues, connection, consent, report)
        }
    }
}

/// Deletes the queues and exchanges, but keeps the stream `history` and warns of it. Without consent, only lists what
/// would be deleted.
fn delete_all_but_history(
    config: &Config,
    history: &str,
    consent: Consent,
    report: &mut Report,
) -> Result<(), Fault> {
    let (queues, connection) = find(config, Some(history), report)?;
    report.warn_always(&format!(
        "keeping stream `{history}`, which does not respond"
    ));

    // Fail if nothing was found because the work queue does not exist.
    if queues.is_empty() {
        config.existing_queue(&connection)?;
    }
    delete_all(config, &queues, connection, consent, report)
}

/// Deletes the work queue with its auxiliary queues and exchanges, unless a queue holds a task, a
/// dead letter or a result. Returns whether they were deleted. Fails while the history stream does
/// not respond, as just after a broker restart.
pub fn delete_if_empty(config: &Config, report: &mut Report) -> Result<bool, Fault> {
    let (queues, connection) = find(config, None, report)?;
    let is_empty =
        |queue: &Found| queue.contents == Contents::Bookkeeping || queue.counts.ready == 0;
    if !queues.iter().all(is_empty) {
        return Ok(false);
    }
    delete_all(config, &queues, connection, Consent::Given, report).map(|()| true)
}

fn find(
    config: &Config,
    without: Option<&str>,
    report: &Report,
) -> Result<(Vec<Found>, Connection), Fault> {
    config.connect(report, |connection| {
        Ok((
            find_queues(config, &connection, without, report)?,
            connection,
        ))
    })
}

/// Deletes `queues` and the work queue's exchanges, unless they are in use, and closes `connection`. Without consent,
/// only lists them and then fails.
fn delete_all(
    config: &Config,
    queues: &[Found],
    mut connection: Connection,
    consent: Consent,
    report: &mut Report,
) -> Result<(), Fault> {
    let work = &config.queue.name;
    let has_custom_dead_letter_queue = config.dead_letters != work.dead_letters();
    if has_custom_dead_letter_queue {
        report.note(&format!(
            "keeping queue `{}`, which other work queues may share",
            config.dead_letters
        ));
    }
    warn_of_hidden_tasks(config, queues, &mut connection, report);

    let mut guard = Guard::new(config, queues);
    let unused_check = guard.ensure_unused(&connection, queues);

    match consent {
        Consent::Given => {
            unused_check?;
            delete_queues_and_exchanges(connection, &mut guard, work, queues, consent, report)
        }
        Consent::Missing => {
            // List everything, even if the queues are in use.
            delete_queues_and_exchanges(connection, &mut guard, work, queues, consent, report)?;
            unused_check?;
            let text = "nothing was deleted; to delete, add --yes";
            Err(Fault::new(Kind::Other, text))
        }
    }
}

/// Warns if the delay queues may hold retries that a full queue has refused. The queue of a `worker run` has no bounds.
fn warn_of_hidden_tasks(
    config: &Config,
    queues: &[Found],
    connection: &mut Connection,
    report: &Report,
) {
    let work = &config.queue.name;
    let is_delay_queue = |queue: &Found| Auxiliary::delay_of(&queue.name, work).is_some();
    if !queues.iter().any(is_delay_queue) || terms::is_job() {
        return;
    }

    let bounds = Bounds::read(connection, &config.queue);
    if let Some(text) = bounds.and_then(|bounds| bounds.hidden_tasks(work)) {
        report.warn_always(&format!("{text}; deleting discards it too"));
    }
}

/// Deletes `queues` and the exchanges of the queue `work`, and closes `connection`. Without consent, only prints what
/// would be deleted.
fn delete_queues_and_exchanges(
    mut connection: Connection,
    guard: &mut Guard,
    work: &QueueName,
    queues: &[Found],
    consent: Consent,
    report: &mut Report,
) -> Result<(), Fault> {
    let (leading, bookkeeping) = split_off_trailing_bookkeeping(queues);

    delete_queues(&mut connection, guard, leading, consent, report)?;

    // The stream's own binding would keep its exchange in use. The stream's line is printed with the bookkeeping.
    let stream_name = Auxiliary::Stream.name(work);
    let stream = bookkeeping.iter().find(|queue| queue.name == stream_name);
    if let (Some(stream), Consent::Given) = (stream, consent) {
        guard.delete(&mut connection, stream)?;
    }

    delete_exchanges(&connection, work, consent, report)?;
    delete_queues(&mut connection, guard, bookkeeping, consent, report)?;

    let _ = connection.close();
    Ok(())
}

/// Splits `queues` after the last queue that holds the user's messages.
fn split_off_trailing_bookkeeping(queues: &[Found]) -> (&[Found], &[Found]) {
    let last_with_user_messages = queues
        .iter()
        .rposition(|queue| queue.contents != Contents::Bookkeeping);
    queues.split_at(last_with_user_messages.map_or(0, |last| last + 1))
}

/// Deletes `queues` in order, and prints a line for each. Without consent, only prints what would be deleted.
fn delete_queues(
    connection: &mut Connection,
    guard: &mut Guard,
    queues: &[Found],
    consent: Consent,
    report: &mut Report,
) -> Result<(), Fault> {
    for queue in queues {
        let Deletion { expected, deleted } = match consent {
            Consent::Given => guard.delete(connection, queue)?,
            Consent::Missing => Deletion {
                expected: queue.counts.ready,
                deleted: queue.counts.ready,
            },
        };

        // A queue that holds only bookkeeping has no noun for its messages, whose number does not concern the user.
        let Some(noun) = queue.contents.noun() else {
            emit(report, consent, "queue", &queue.name, None);
            continue;
        };

        emit(report, consent, "queue", &queue.name, Some((deleted, noun)));
        // RabbitMQ confirms the messages that reach a queue while it is being deleted, but does not count them.
        if deleted > expected {
            let late = counted((deleted - expected).into(), noun);
            report.warn_always(&format!(
                "also deleted at least {late} that arrived during the deletion"
            ));
        }
    }
    Ok(())
}

fn emit(
    report: &mut Report,
    consent: Consent,
    kind: &str,
    name: &str,
    contents: Option<(u32, &str)>,
) {
    let (event, verb) = match consent {
        Consent::Given => ("deleted", "Deleted"),
        Consent::Missing => ("would_delete", "Would delete"),
    };
    let mut line = format!("{verb} {kind} {}", escape(name.as_bytes()));
    if let Some((count, noun)) = contents {
        line = format!("{line} ({})", counted(count.into(), noun));
    }

    let fields =
        json!({ "kind": kind, "name": name, "messages": contents.map(|(count, _)| count) });
    report.event(event, || Some(line), || fields);
    report.flush();
}

/// Deletes the exchanges of the queue `work`, and warns of any unrelated exchange that merely has such a name. Without
/// consent, only prints what would be deleted.
fn delete_exchanges(
    connection: &Connection,
    work: &QueueName,
    consent: Consent,
    report: &mut Report,
) -> Result<(), Fault> {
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

    // An exchange holds none of the user's data, so a person need not read about it. Scripts get every line.
    let is_listed = !report.is_terminal() || report.is_json() || report.is_verbose();
    for result in results {
        let (name, ownership) = result?;
        if ownership == ExchangeOwnership::Foreign {
            report.warn(&format!(
                "keeping exchange `{}`, which does not appear to belong to `{work}`",
                escape(name.as_bytes())
            ));
        } else if ownership == ExchangeOwnership::Own && is_listed {
            emit(report, consent, "exchange", &name, None);
        }
    }
    Ok(())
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
