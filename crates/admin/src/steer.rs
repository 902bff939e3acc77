//! `worker pause`, `resume`, `concurrency` and `stop`.

use super::config::Config;
use super::recording::{REPLY_TIMEOUT, store_and_broadcast, unconfirmed, worker_name};
use serde_json::{Value, json};
use std::num::NonZeroU16;
use wq_amqp::Connection;
use wq_base::output::Report;
use wq_base::{Fault, Kind, counted};
use wq_observer::requests::{Client, MAX_TARGETS, Survey, Target, WorkerRequest, WorkerStatus};
use wq_queue::control::stream::Change;
use wq_queue::queues::{Auxiliary, inspect, inspect_briefly};

/// A request to the workers of a queue. An empty `workers` list addresses all workers.
#[derive(Clone, Debug)]
pub enum Steering {
    Pause,
    Resume,
    Concurrency {
        slots: NonZeroU16,
        workers: Vec<Target>,
    },
    Stop {
        workers: Vec<Target>,
    },
}

/// Runs `worker pause`, `resume`, `concurrency` or `stop`, and prints the workers' replies.
pub(super) fn run(config: &Config, steering: &Steering, report: &mut Report) -> Result<(), Fault> {
    match steering {
        Steering::Pause => pause(config, report),
        Steering::Resume => resume(config, report),
        Steering::Concurrency { slots, workers } => concurrency(config, *slots, workers, report),
        Steering::Stop { workers } => stop(config, workers, report),
    }
}

fn pause(config: &Config, report: &mut Report) -> Result<(), Fault> {
    let host = report.host().to_owned();
    let survey = store_and_broadcast(config, &Change::Pause { host }, report)?;
    summarize(config, "pause", "paused", survey.as_ref(), report);

    if let Some(count @ 1..) = survey.as_ref().map(unconfirmed) {
        report.warn(&format!(
            "{} did not confirm the pause and may keep taking tasks; a pause is ignored by other programs, and \
             by workers with --no-declare or without permission",
            counted(count, "consumer")
        ));
    }
    Ok(())
}

fn resume(config: &Config, report: &mut Report) -> Result<(), Fault> {
    // A resume is stored only if the stream of pauses and cancellations exists. Without that stream
    // nothing is paused, and creating it would make every worker read it.
    let has_stream = config.connect(report, |mut connection| {
        config.existing_queue(&connection)?;
        let stream = inspect(&mut connection, &Auxiliary::Stream.name(&config.queue.name))?;
        let _ = connection.close();
        Ok(stream.is_some())
    })?;

    let survey = if has_stream {
        store_and_broadcast(config, &Change::Resume, report)?
    } else {
        None
    };
    let state = if has_stream { "resumed" } else { "not paused" };
    summarize(config, "resume", state, survey.as_ref(), report);
    Ok(())
}

/// Prints the queue's new `state`, such as "paused". `survey` holds the workers' replies; without
/// it, the numbers of workers and running tasks are unknown.
fn summarize(
    config: &Config,
    event: &str,
    state: &str,
    survey: Option<&Survey>,
    report: &mut Report,
) {
    let queue = &config.queue.name;
    let workers = survey.map(|survey| workers_that_applied(survey).count() as u64);
    let running = survey.map(|survey| survey.workers().map(|worker| worker.running).sum::<u64>());

    let line = match (workers, running) {
        (Some(workers), Some(running)) if workers > 0 => format!(
            "queue `{queue}` is {state}: confirmed by {}, with {} running",
            counted(workers, "worker"),
            counted(running, "task")
        ),
        _ => format!("queue `{queue}` is {state}"),
    };

    let fields = json!({
        "queue": queue.as_str(),
        "workers": workers,
        "running": running,
        "unconfirmed": survey.map(unconfirmed),
    });
    report.event(event, || Some(line), || fields);
    report.flush();
}

/// Asks the workers that `targets` addresses (all, if it is empty) to change their number of slots, and prints their
/// replies. Fails if the queue has no workers, or if a worker was not reached or could not make the change.
fn concurrency(
    config: &Config,
    slots: NonZeroU16,
    targets: &[Target],
    report: &mut Report,
) -> Result<(), Fault> {
    let request = WorkerRequest::Concurrency {
        slots,
        targets: within_target_limit(targets)?,
    };
    let survey = broadcast(config, &request, report)?;

    for worker in workers_that_applied(&survey) {
        let line = format!(
            "{}: {}, {} running",
            worker_name(worker),
            counted(worker.slots, "slot"),
            counted(worker.running, "task")
        );
        report.event("concurrency", || Some(line), || fields(worker));
    }

    ensure_targets_reached(config, &survey, targets, report)?;
    if survey.replies.is_empty() {
        let text = format!("queue `{}` has no workers", config.queue.name);
        return Err(Fault::new(Kind::Other, text));
    }

    let unchanged_workers = workers_that_applied(&survey)
        .filter(|worker| worker.slots != u64::from(slots.get()))
        .count();
    if unchanged_workers > 0 {
        let text = format!(
            "{} could not change to {}; see the workers' output",
            counted(unchanged_workers as u64, "worker"),
            counted(slots.get().into(), "slot")
        );
        return Err(Fault::new(Kind::Other, text));
    }
    Ok(())
}

fn stop(config: &Config, targets: &[Target], report: &mut Report) -> Result<(), Fault> {
    let request = WorkerRequest::Stop {
        targets: within_target_limit(targets)?,
    };
    let survey = broadcast(config, &request, report)?;

    for worker in workers_that_applied(&survey) {
        let name = worker_name(worker);
        let line = match worker.running {
            0 => format!("{name}: stopping"),
            running => format!(
                "{name}: stopping after {}",
                counted(running, "running task")
            ),
        };
        report.event("stop", || Some(line), || fields(worker));
    }

    ensure_targets_reached(config, &survey, targets, report)?;
    if survey.replies.is_empty() {
        report.note(&format!("queue `{}` has no workers", config.queue.name));
    }
    Ok(())
}

fn within_target_limit(targets: &[Target]) -> Result<Vec<Target>, Fault> {
    if targets.len() > MAX_TARGETS {
        let text = format!("--worker can be given at most {MAX_TARGETS} times");
        return Err(Fault::new(Kind::Config, text));
    }
    Ok(targets.to_vec())
}

fn broadcast(config: &Config, request: &WorkerRequest, report: &Report) -> Result<Survey, Fault> {
    let survey = config.connect(report, |connection| {
        ensure_queue_or_workers(config, &connection)?;
        let client = Client::new(config.connector.clone(), config.queue.name.clone());
        client
            .with_connection(connection)
            .broadcast(request, REPLY_TIMEOUT)
    })?;

    if let Some(alarm) = &survey.alarm {
        let text = format!(
            "the broker accepts no messages for now ({alarm}); the request may still arrive when the alarm ends. You \
             can still send signals to the workers, as with kill"
        );
        return Err(Fault::new(Kind::NotAccepted, text));
    }
    Ok(survey)
}

/// Fails if the queue does not exist, unless workers are waiting for its owner to declare it again.
fn ensure_queue_or_workers(config: &Config, connection: &Connection) -> Result<(), Fault> {
    let has_workers = || {
        let roster = inspect_briefly(connection, &Auxiliary::Roster.name(&config.queue.name));
        matches!(roster, Ok(Some(counts)) if counts.consumers > 0)
    };

    match config.existing_queue(connection) {
        Err(fault) if fault.kind == Kind::Queue && has_workers() => Ok(()),
        found => found.map(drop),
    }
}

/// Fails if a worker that `targets` addresses may not have received the request. Empty `targets` address all workers.
fn ensure_targets_reached(
    config: &Config,
    survey: &Survey,
    targets: &[Target],
    report: &mut Report,
) -> Result<(), Fault> {
    report.flush();

    let has_replied = |target: &Target| {
        workers_that_applied(survey)
            .any(|worker| target.matches(&worker.host, &worker.alias, worker.pid))
    };
    let missing: Vec<String> = targets
        .iter()
        .filter(|target| !has_replied(target))
        .map(|target| format!("`{target}`"))
        .collect();
    if !missing.is_empty() {
        let text = format!(
            "no worker that matches {} replied; `{}` lists the workers",
            missing.join(", "),
            config.queue.name.hint("worker", "status")
        );
        return Err(Fault::new(Kind::Other, text));
    }

    // If the request is for all workers or for a whole host, any consumer that did not reply may be addressed.
    let needs_every_reply = targets.is_empty() || !targets.iter().all(Target::is_single_worker);
    if needs_every_reply && survey.unreached() > 0 {
        let text = format!(
            "{} did not reply: these may be frozen workers, other programs, or workers with --no-declare or \
             without permission",
            counted(survey.unreached(), "consumer")
        );
        return Err(Fault::new(Kind::Other, text));
    }
    if needs_every_reply && survey.is_uncounted {
        let text =
            "the broker cannot count the queue's workers, so some may not have replied; try again";
        return Err(Fault::new(Kind::Other, text));
    }

    if let Some(node) = survey.lost_node.filter(|node| node.consumers > 0) {
        report.note(&node.to_string());
    }
    Ok(())
}

/// Returns the workers that have carried out the request.
fn workers_that_applied(survey: &Survey) -> impl Iterator<Item = &WorkerStatus> {
    survey
        .replies
        .iter()
        .filter(|reply| reply.applied)
        .map(|reply| &reply.status)
}

fn fields(worker: &WorkerStatus) -> Value {
    json!({ "host": worker.host, "pid": worker.pid, "slots": worker.slots, "running": worker.running })
}
