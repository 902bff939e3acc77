//! Keeps a replay from moving the tasks of other work queues that share the dead-letter queue.

use super::letter::Selection;
use crate::config::Config;
use std::collections::{BTreeMap, BTreeSet};
use wq_amqp::origin::deaths;
use wq_base::output::Report;
use wq_base::{counted, escape, quoted};
use wq_queue::queues::{Auxiliary, QueueName};
use wq_queue::task::{Task, headers};

/// The letters that a replay has left for one other queue.
#[derive(Default)]
pub(super) struct Left {
    pub count: u32,
    /// The letters' IDs, if the replay selects by ID.
    pub ids: BTreeSet<String>,
}

/// Returns the queue in which `letter` has failed, if the letter names only queues other than `work`. A letter in that
/// queue's own dead-letter queue does not count, because naming that as `dead_letters` is a deliberate move.
pub(super) fn other_queue(
    letter: &Task,
    work: &QueueName,
    dead_letters: &QueueName,
) -> Option<String> {
    let properties = &letter.properties;
    let mut queues = Vec::from_iter(properties.header(headers::QUEUE));
    queues.extend(deaths(properties).into_iter().map(|death| death.queue));
    queues.extend(properties.header("x-first-death-queue"));

    // These queues say nothing about a letter's owner.
    queues.retain(|queue| queue != dead_letters.as_str() && !is_delay_queue(queue));

    let is_wanted = |queue: &String| {
        queue == work.as_str()
            || queue == work.dead_letters().as_str()
            || Auxiliary::DeadLetters.name(queue) == dead_letters.as_str()
    };
    if queues.iter().any(is_wanted) {
        return None;
    }
    queues.into_iter().next()
}

fn is_delay_queue(queue: &str) -> bool {
    Auxiliary::possible_owners(queue).any(|work| Auxiliary::delay_of(queue, work).is_some())
}

/// Prints how many dead letters were `left` for each other queue, and the line that replays them there.
pub(super) fn warn_of_left(
    left: &BTreeMap<String, Left>,
    selection: &Selection,
    config: &Config,
    report: &Report,
) {
    // With this queue's own dead-letter queue, the printed line is a deliberate move.
    let work = &config.queue.name;
    let purpose = if config.dead_letters == work.dead_letters() {
        format!("to replay there, but only while `{work}` has no letters, which would move too")
    } else {
        "to replay there".to_owned()
    };

    for (queue, Left { count, ids }) in left {
        let letters = counted((*count).into(), "dead letter");
        let text = format!("left {letters} of queue `{}`", escape(queue.as_bytes()));

        let Ok(queue) = queue.parse::<QueueName>() else {
            report.warn_always(&text);
            continue;
        };

        // `--quiet` prints only the warning's own line.
        let hint = queue.dead_letter_hint(&config.dead_letters, &subcommand(selection, ids));
        if report.is_quiet() {
            report.warn_always(&format!("{text}; {purpose}: {hint}"));
        } else {
            report.warn(&format!("{text}; {purpose}:"));
            report.line_on_stderr(&format!("  {hint}"));
        }
    }
}

/// Returns the subcommand that replays the letters with these `ids` and the other criteria of `selection`.
fn subcommand(selection: &Selection, ids: &BTreeSet<String>) -> String {
    let mut words = vec!["dead replay".to_owned()];
    for id in ids {
        words.push(format!("--id={}", quoted(id.as_bytes())));
    }
    for host in &selection.hosts {
        words.push(format!("--host={}", quoted(host.as_bytes())));
    }
    for code in &selection.exit_codes {
        words.push(format!("--exit-code {code}"));
    }
    words.join(" ")
}
