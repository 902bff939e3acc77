//! `worker --list-dead`, `--replay-dead` and `--drop-dead`. There may be two dead letters of one task: a worker that lost its
//! connection at the wrong moment leaves them.

use super::{Setup, browse::DeadLetters, consent};
use crate::base::{Fault, Kind, counted, escape};
use crate::output::{Fields, Report, insert_body};
use crate::queues::Destination;
use crate::queues::NEW_QUEUE_SYNC_TIME;
use crate::task::Task;
use crate::worker::core::{Input, Outgoing, PublishOutcome, messages};
use crate::worker::{inbox::Incoming, publishing::Publishing};
use serde_json::json;
use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::time::{Duration, Instant, SystemTime};

/// How long the broker may take to confirm a task that is sent anew.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(30);

/// Counts one more dead letter of a task: its key, and whether there was one before. Users may give one id to several tasks;
/// without an id equal ones are different tasks.
fn count(counts: &mut HashMap<u64, u32>, task: &Task) -> (u64, bool) {
    let key = counts.hasher().hash_one((task.id(), &task.body));
    let count = counts.entry(key).or_default();
    *count += u32::from(!task.id().is_empty());
    (key, *count > 1)
}

/// Shows the dead letters. They stay where they are: they are taken and given back, so that for a
/// moment other listings miss them.
pub fn list(setup: &Setup, report: &mut Report) -> Result<(), Fault> {
    let mut letters = DeadLetters::open(setup, report)?;
    // Bodies are not kept: there may be more of them than memory.
    let (mut counts, mut shown, mut found) = (HashMap::new(), Vec::new(), 0);
    while let Some((task, _)) = letters.next()? {
        found += 1;
        let (key, is_repeated) = count(&mut counts, &task);
        if report.is_json() {
            let mut fields = json!({ "id": task.id(), "repeated": is_repeated });
            for name in messages::STORY {
                fields[name.replace('-', "_")] = json!(task.properties.header(name));
            }
            tell(report, "dead_letter", &task, fields);
            report.result()?;
        } else if !is_repeated {
            shown.push((key, lines(&task)));
        }
    }
    letters.give_back()?;
    for (key, [head, rest]) in shown {
        let line = match counts[&key] {
            0 | 1 => head + &rest,
            times => format!("{head} (×{times}){rest}"),
        };
        report.event("dead_letter", || Some(line), || json!({}));
        report.flush();
    }
    let count = counted(letters.count.into(), "dead letter");
    report.note(&format!("{count} in queue `{}`", setup.core.dead_letters));
    letters.close(found)
}

/// A letter as people read it: the time and the id, then the rest.
fn lines(task: &Task) -> [String; 2] {
    let header = |name| Some(escape(task.properties.header(name)?.trim_end().as_bytes()));
    let [at, host, stderr] = [messages::FAILED_AT, messages::HOST, messages::STDERR]
        .map(|name| header(name).unwrap_or_default());
    let error = header(messages::ERROR).unwrap_or_else(|| "no reason given".to_owned());
    let attempts = counted(messages::count(task, messages::ATTEMPTS), "attempt");
    let mut rest = format!(" after {attempts} on {host}: {error}\n    {}", task.line());
    rest.extend((!stderr.is_empty()).then(|| format!("\n    stderr: {stderr}")));
    [format!("{at} {}", escape(task.id().as_bytes())), rest]
}

/// Tells people that this has happened to a task, and programs the same in lower case.
fn tell(report: &mut Report, what: &str, task: &Task, mut fields: Fields) {
    insert_body(&mut fields, &task.body);
    let line = || Some(format!(" [x] {what} {}", task.line()));
    report.event(&what.to_lowercase(), line, || fields);
    report.flush();
}

/// Discards the dead letters that are there now, if the user means it.
pub fn discard(setup: &Setup, report: &mut Report) -> Result<(), Fault> {
    let mut letters = DeadLetters::open(setup, report)?;
    let (queue, mut found) = (&setup.core.dead_letters, 0);
    while let Some((task, token)) = letters.next()? {
        found += 1;
        if setup.args.admin.yes {
            // Told before it is gone: a reader of the events must not miss one.
            tell(report, "Discarded", &task, json!({ "id": task.id() }));
            report.result()?;
            letters.acknowledge(token)?;
        }
    }
    letters.close(found)?;
    let count = counted(found.into(), "dead letter");
    consent(setup, found, &count, queue)?;
    report.note(&format!("{count} discarded from queue `{queue}`"));
    Ok(())
}

/// Sends the dead letters that are there now to the work queue, with their history begun anew: each
/// is confirmed there before it is acknowledged here. Several of one task are sent once.
pub fn replay(setup: &Setup, report: &mut Report) -> Result<(), Fault> {
    let (queue, dead) = (&setup.queue, &setup.core.dead_letters);
    let mut letters = DeadLetters::open(setup, report)?;
    if letters.count == 0 {
        report.note(&format!("queue `{dead}` is empty"));
        return letters.close(0);
    }
    let (_, known) = queue.open(&mut letters.connection)?;
    if known.is_young {
        std::thread::sleep(NEW_QUEUE_SYNC_TIME);
    }
    let (mut publishing, mut counts) = (
        Publishing::new(setup.queue.clone(), &setup.connector, setup.outbox.clone()),
        HashMap::new(),
    );
    let (mut replayed, mut repeated) = (0, 0);
    while let Some((task, token)) = letters.next()? {
        if let (_, true) = count(&mut counts, &task) {
            letters.acknowledge(token)?;
            repeated += 1;
            continue;
        }
        replayed += 1;
        let outgoing = Outgoing {
            number: replayed.into(),
            to: Destination::Work,
            payload: messages::begun_anew(&task, SystemTime::now()),
        };
        publishing.publish(outgoing, known.queue_type)?;
        publishing.pass_on();
        await_confirm(setup, report).inspect_err(|_| {
            publishing.withdraw(replayed.into());
            publishing.pass_on();
        })?;
        letters.acknowledge(token)?;
        let attempts = messages::count(&task, messages::ATTEMPTS);
        let fields = json!({ "id": task.id(), "attempts": attempts });
        tell(report, "Replayed", &task, fields);
    }
    let all = counted(letters.count.into(), "dead letter");
    let mut text = format!("{replayed} of {all} sent to queue `{}` again", queue.name);
    if repeated > 0 {
        text = format!("{text}; {repeated} of the same tasks removed");
    }
    report.note(&text);
    letters.close(replayed)
}

/// Waits until the task is safe that was published last.
fn await_confirm(setup: &Setup, report: &Report) -> Result<(), Fault> {
    let deadline = Instant::now() + CONFIRM_TIMEOUT;
    while let Ok(incoming) = setup.inbox.recv_deadline(deadline) {
        match incoming {
            Incoming::Warning(text) => report.warn(&text),
            Incoming::Input(Input::PublishOutcome(_, verdict)) => match verdict {
                PublishOutcome::Confirmed(_) => return Ok(()),
                PublishOutcome::Refused(fault) | PublishOutcome::Undecided(fault) => {
                    return Err(fault);
                }
                PublishOutcome::Withdrawn => break,
            },
            // Nothing else comes but a signal.
            _ => return Err(Fault::new(Kind::Interrupted, "interrupted")),
        }
    }
    let text = "the broker has not confirmed a task in time; it stays a dead letter, and may run all the same";
    Err(Fault::new(Kind::NotTaken, text))
}
