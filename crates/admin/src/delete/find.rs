//! Finds the queues and exchanges that belong to a work queue.

use crate::config::Config;
use crate::dead::OwnerCheck;
use wq_amqp::{Connection, Declared, ExchangeKind, QueueArguments, check_name};
use wq_base::Fault;
use wq_base::output::Report;
use wq_observer::observe::DelayFinder;
use wq_queue::queues::{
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
    /// The exchange has other properties, or another program has bound to it.
    Foreign,
    Missing,
}

/// Checks whether the exchange `name` exists, and whether it has the properties with which the workers of the queue
/// `work` declare it.
pub(super) fn exchange_ownership(
    connection: &mut Connection,
    work: &QueueName,
    name: &str,
) -> Result<ExchangeOwnership, Fault> {
    const NOT_FOUND: u16 = 404;
    const PRECONDITION_FAILED: u16 = 406;
    let has_code = |fault: &Fault, code| fault.reply().is_some_and(|reply| reply.code == code);

    let is_name_too_long = check_name(name).is_err();
    if is_name_too_long {
        return Ok(ExchangeOwnership::Missing);
    }
    match connection.channel()?.inspect_exchange(name) {
        Ok(()) => {}
        Err(fault) if has_code(&fault, NOT_FOUND) => return Ok(ExchangeOwnership::Missing),
        Err(fault) => return Err(fault),
    }

    let own_kinds: &[ExchangeKind] = if name == Auxiliary::StreamExchange.name(work) {
        &[ExchangeKind::Direct, ExchangeKind::Fanout]
    } else {
        &[ExchangeKind::Fanout]
    };
    // Declaring an existing exchange changes nothing, but fails if its properties differ.
    for &kind in own_kinds {
        match connection.channel()?.declare_exchange(name, kind) {
            Ok(()) => return Ok(ExchangeOwnership::Own),
            Err(fault) if has_code(&fault, PRECONDITION_FAILED) => {}
            Err(fault) => return Err(fault),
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

    // Count all queues now, and read the dead letters only in the loop below, because that may take long. A message
    // that arrives during the reading then exceeds these counts, and stops the deletion.
    let (existing, mut early_owner_check) = connection.overlap(
        |connection| existing_candidates(config, connection, without),
        |connection| open_owner_check_if_distant(config, connection, &dead, report),
    );
    let existing = existing?;

    let evidence_checks = connection.batch(&existing, |connection, (candidate, _)| {
        candidate.is_own(work, connection)
    });

    let mut queues = Vec::new();
    for ((candidate, counts), evidence_check) in existing.into_iter().zip(evidence_checks) {
        let has_evidence = evidence_check?;
        let is_own = if has_evidence && candidate.contents == Contents::DeadLetters {
            has_only_own_letters(config, &dead, early_owner_check.take(), report)?
        } else {
            has_evidence
        };

        if is_own {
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

/// Whether every message in the dead-letter queue `dead` failed in the work queue. Uses `early_check` if the check was
/// opened ahead of time.
fn has_only_own_letters<'a>(
    config: &'a Config,
    dead: &'a QueueName,
    early_check: Option<Result<OwnerCheck<'a>, Fault>>,
    report: &Report,
) -> Result<bool, Fault> {
    let owner_check = match early_check {
        Some(opened) => opened?,
        None => OwnerCheck::open(config, dead, report)?,
    };
    owner_check.has_only_own_letters(report)
}

/// Opens the check of the dead-letter queue `dead` ahead of time, if that queue exists and the broker is far away. The
/// check needs a connection of its own, which then takes long to open.
fn open_owner_check_if_distant<'a>(
    config: &'a Config,
    connection: &mut Connection,
    dead: &'a QueueName,
    report: &Report,
) -> Option<Result<OwnerCheck<'a>, Fault>> {
    let is_distant = connection.hide_latency();
    if is_distant && matches!(inspect_briefly(connection, dead.as_str()), Ok(Some(_))) {
        Some(OwnerCheck::open(config, dead, report))
    } else {
        None
    }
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

    // The names of the delay queues and results queues must be looked up on the broker.
    let mut finder = DelayFinder::new(work, &config.retry_delays);
    let (delays, results) = connection.overlap(
        |connection| finder.search(connection),
        |connection| Index::Results.read(connection, work),
    );
    let delays = delays?;
    if let Some(fault) = delays.fault() {
        return Err(fault.clone());
    }

    let results_names = results?.unwrap_or_default();

    let mut all = Vec::new();
    let longest_delay_first = delays.found.into_keys().rev();
    for delay in longest_delay_first {
        all.push(Candidate::delay_queue(Auxiliary::Delay(delay), work));
    }
    for name in &results_names {
        all.extend(results_candidates(name, work));
    }
    all.push(Candidate {
        name: Auxiliary::DeadLetters.name(work),
        evidence: Evidence::Named,
        contents: Contents::DeadLetters,
    });
    all.push(Candidate {
        name: work.as_str().to_owned(),
        evidence: Evidence::Named,
        contents: Contents::Tasks,
    });
    all.extend(bookkeeping_candidates(work));
    Ok(all)
}

/// Returns the two queues that keep the results called `name`: the queue of their state, and the results queue. Returns
/// no queues if `name` is invalid.
fn results_candidates(name: &str, work: &QueueName) -> Vec<Candidate> {
    let Ok(name) = name.parse::<ResultsName>() else {
        return Vec::new();
    };
    let Some(queue) = name.queue(work) else {
        return Vec::new();
    };

    let state = Candidate {
        name: Auxiliary::ResultsState.name(&queue),
        evidence: Evidence::Expires,
        contents: Contents::Bookkeeping,
    };
    let results = Candidate {
        name: queue,
        evidence: Evidence::Expires,
        contents: Contents::Results,
    };
    vec![state, results]
}

/// Returns the queues and streams that hold the bookkeeping of the queue `work`.
fn bookkeeping_candidates(work: &QueueName) -> Vec<Candidate> {
    let mut candidates = Vec::new();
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
            candidates.push(Candidate {
                name: object.name(work),
                evidence,
                contents: Contents::Bookkeeping,
            });
        }
    }
    candidates
}

impl Candidate {
    fn delay_queue(delay: Auxiliary, work: &QueueName) -> Self {
        Self {
            name: delay.name(work),
            evidence: Evidence::Arguments(delay.arguments(work)),
            contents: Contents::Tasks,
        }
    }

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
