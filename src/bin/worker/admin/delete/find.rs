//! Finds the queues and exchanges that belong to a work queue.

use crate::admin::config::Config;
use crate::admin::dead::OwnerCheck;
use crate::observe::DelayFinder;
use work_queue::amqp::{Connection, Declared, ExchangeKind, QueueArguments, check_name};
use work_queue::base::Fault;
use work_queue::output::Report;
use work_queue::queues::{
    Auxiliary, Index, Lifetime, ObjectType, QueueName, ResultsName, inspect_all, inspect_briefly,
    inspect_work_queue,
};

/// The evidence that a queue belongs to the work queue, and does not merely have a matching name.
enum Evidence {
    /// The queue's name is proof enough that it belongs to the work queue. For a dead-letter queue, the caller also
    /// checks that all its messages failed in this work queue.
    Named,
    /// The queue belongs to the work queue if the broker accepts a redeclaration with these arguments.
    Arguments(QueueArguments),
    /// The queue belongs to the work queue if it has the argument `x-expires`, which results queues have and an
    /// unrelated work queue of the same name does not.
    Expires,
    /// The queue belongs to the work queue if it has the arguments of the queue that lists the results queues.
    /// `Arguments` cannot express this, because those arguments differ between releases.
    ResultsIndex,
}

/// A queue that may belong to the work queue.
struct Candidate {
    name: String,
    evidence: Evidence,
    contents: Contents,
}

/// An existing queue that belongs to the work queue.
pub(super) struct Found {
    pub name: String,
    pub contents: Contents,
    pub counts: Declared,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Contents {
    Tasks,
    Results,
    DeadLetters,
    Bookkeeping,
}

impl Contents {
    /// Returns the noun for the queue's messages, or `None` if they are only bookkeeping.
    pub(super) fn noun(self) -> Option<&'static str> {
        match self {
            Self::Tasks => Some("task"),
            Self::Results => Some("result"),
            Self::DeadLetters => Some("dead letter"),
            Self::Bookkeeping => None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ExchangeOwnership {
    /// The exchange has the properties with which workers declare it.
    Own,
    /// The exchange has other properties.
    Foreign,
    Missing,
}

pub(super) fn exchange_ownership(
    connection: &mut Connection,
    work: &QueueName,
    name: &str,
) -> Result<ExchangeOwnership, Fault> {
    let has_code = |fault: &Fault, code| fault.reply().is_some_and(|reply| reply.code == code);
    if check_name(name).is_err() {
        return Ok(ExchangeOwnership::Missing);
    }
    match connection.channel()?.inspect_exchange(name) {
        Err(fault) if has_code(&fault, 404) => return Ok(ExchangeOwnership::Missing),
        result => result?,
    }

    let kinds: &[ExchangeKind] = if name == Auxiliary::StreamExchange.name(work) {
        &[ExchangeKind::Direct, ExchangeKind::Fanout]
    } else {
        &[ExchangeKind::Fanout]
    };
    // Declaring an existing exchange changes nothing, but fails with 406 (precondition failed) if its properties
    // differ.
    for &kind in kinds {
        match connection.channel()?.declare_exchange(name, kind) {
            Err(fault) if has_code(&fault, 406) => {}
            result => return result.map(|()| ExchangeOwnership::Own),
        }
    }
    Ok(ExchangeOwnership::Foreign)
}

/// Returns the existing queues that belong to the work queue, with their counts. Omits the queue named `without`.
pub(super) fn find_queues(
    config: &Config,
    connection: &Connection,
    without: Option<&str>,
    report: &Report,
) -> Result<Vec<Found>, Fault> {
    let work = &config.queue.name;
    let dead = work.dead_letters();
    let open_check = || OwnerCheck::open(config, &dead, report);

    // Count all queues before reading the dead letters, which may take long. A message that arrives meanwhile then
    // exceeds these counts, and stops the deletion.
    let (existing, mut early_check) = connection.overlap(
        |connection| existing_candidates(config, connection, without),
        |connection| {
            // If the broker is far away, save time by opening the check of the dead letters during the count.
            let opens_ahead = connection.hide_latency()
                && matches!(inspect_briefly(connection, dead.as_str()), Ok(Some(_)));
            if opens_ahead {
                Some(open_check())
            } else {
                None
            }
        },
    );
    let existing = existing?;

    let ownership = connection.batch(&existing, |connection, (candidate, _)| {
        candidate.is_own(work, connection)
    });
    let mut has_only_own_letters = || {
        let check = early_check.take().unwrap_or_else(open_check)?;
        check.has_only_own_letters(report)
    };

    let mut queues = Vec::new();
    for ((candidate, counts), is_own) in existing.into_iter().zip(ownership) {
        let is_dead_letter_queue = candidate.contents == Contents::DeadLetters;
        if is_own? && (!is_dead_letter_queue || has_only_own_letters()?) {
            queues.push(Found {
                name: candidate.name,
                contents: candidate.contents,
                counts,
            });
        } else {
            let name = candidate.name;
            report.warn(&format!(
                "keeping queue `{name}`, which does not appear to belong to `{work}`"
            ));
        }
    }
    Ok(queues)
}

fn existing_candidates(
    config: &Config,
    connection: &Connection,
    without: Option<&str>,
) -> Result<Vec<(Candidate, Declared)>, Fault> {
    let (trusted, candidates) = connection.overlap(
        // This call is made only for its error: it fails if the broker's counts cannot be trusted, as when most nodes
        // of the cluster are down.
        |connection| inspect_work_queue(connection, &config.queue.name),
        |connection| candidates(config, connection),
    );
    let mut candidates = trusted.and(candidates)?;
    candidates.retain(|candidate| Some(&*candidate.name) != without);

    let counts = inspect_all(
        connection,
        candidates.iter().map(|candidate| &candidate.name),
    );
    let mut existing = Vec::new();
    for (candidate, counts) in candidates.into_iter().zip(counts) {
        existing.extend(counts?.map(|counts| (candidate, counts)));
    }
    Ok(existing)
}

/// Returns the queues that may belong to the work queue, in the order in which to delete them. A delay or results queue
/// comes before the queue that lists its name, so that it can still be found if the deletion is interrupted. The stream
/// of cancellations and pauses comes after the work queue, so that it stays in force if the work queue cannot be
/// deleted.
fn candidates(config: &Config, connection: &Connection) -> Result<Vec<Candidate>, Fault> {
    let work = &config.queue.name;
    let mut all = Vec::new();
    let mut add = |name, evidence, contents| {
        all.push(Candidate {
            name,
            evidence,
            contents,
        });
    };

    let mut finder = DelayFinder::new(work, &config.retry_delays);
    let (delays, results) = connection.overlap(
        |connection| finder.search(connection),
        |connection| Index::Results.read(connection, work),
    );
    let delays = delays?;
    if let Some(fault) = delays.fault() {
        return Err(fault.clone());
    }

    for delay in delays.found.into_keys().rev().map(Auxiliary::Delay) {
        let arguments = delay.arguments(work);
        add(
            delay.name(work),
            Evidence::Arguments(arguments),
            Contents::Tasks,
        );
    }

    let results = results?.unwrap_or_default();
    for queue in results
        .iter()
        .filter_map(|name| name.parse::<ResultsName>().ok()?.queue(work))
    {
        add(
            Auxiliary::ResultsState.name(&queue),
            Evidence::Expires,
            Contents::Bookkeeping,
        );
        add(queue, Evidence::Expires, Contents::Results);
    }

    add(
        Auxiliary::DeadLetters.name(work),
        Evidence::Named,
        Contents::DeadLetters,
    );
    add(work.as_str().to_owned(), Evidence::Named, Contents::Tasks);

    for object in Auxiliary::SINGLETONS {
        let is_stored = matches!(object.lifetime(), Lifetime::Permanent | Lifetime::Expiring);
        let holds_messages = matches!(
            object.object_type(),
            ObjectType::Queue(_) | ObjectType::Stream
        );
        if is_stored && holds_messages {
            let evidence = match object {
                Auxiliary::ResultsIndex => Evidence::ResultsIndex,
                _ => Evidence::Arguments(object.arguments(work)),
            };
            add(object.name(work), evidence, Contents::Bookkeeping);
        }
    }
    Ok(all)
}

impl Candidate {
    fn is_own(&self, work: &QueueName, connection: &mut Connection) -> Result<bool, Fault> {
        // Redeclares the queue, and returns the broker's error text if the queue has other arguments.
        let mut mismatch = |arguments| match connection.channel()?.declare(&self.name, arguments) {
            Ok(_) => Ok(None),
            Err(fault) => match fault.reply() {
                Some(reply) if reply.code == 406 => Ok(Some(reply.text.clone())),
                _ => Err(fault),
            },
        };

        match &self.evidence {
            Evidence::Named => Ok(true),
            Evidence::Arguments(arguments) => Ok(mismatch(arguments)?.is_none()),
            Evidence::Expires => {
                let complaint = mismatch(&QueueArguments::default())?;
                Ok(complaint.is_some_and(|text| text.contains("inequivalent arg 'x-expires'")))
            }
            Evidence::ResultsIndex => Index::Results.is_own(connection, work),
        }
    }
}
