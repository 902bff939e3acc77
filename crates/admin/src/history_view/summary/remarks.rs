//! The warnings and explanations that `worker history` prints below its tables.

use crate::history_view::balance::Balance;
use crate::history_view::runs::Run;
use crate::history_view::statistics::Statistics;
use crate::history_view::time;
use anstyle::Style;
use humantime::{format_rfc3339_millis, format_rfc3339_seconds};
use std::cmp::Ordering;
use wq_base::escape;
use wq_queue::queues::QueueName;

/// The maximum number of gaps in the history that the text output describes. Further gaps are only counted.
const MAX_GAPS: usize = 4;

/// Returns the lines that say where the history is incomplete, and that explain numbers which could mislead.
pub(crate) fn remarks(balance: &Balance, statistics: &Statistics, alert: Style) -> Vec<String> {
    let mut lines = Vec::new();
    for warning in warnings(balance) {
        let text = escape(warning.as_bytes());
        lines.push(format!("{alert}! {text}{alert:#}"));
    }

    // If the oldest records are gone, the statistics cover only the rest of the job.
    if balance.is_trimmed()
        && let Some(span) = statistics.span
    {
        let start = format_rfc3339_seconds(time(span.start_ms));
        lines.push(format!(
            "medians, charts and slowest tasks are those since {start}"
        ));
    }

    lines.extend(explain_dead_letter_count(balance));
    lines
}

/// Returns the warnings about gaps in the history, and about tasks that are unaccounted for.
fn warnings(balance: &Balance) -> Vec<String> {
    let mut warnings = Vec::new();

    for gap in balance.gaps.iter().take(MAX_GAPS) {
        warnings.push(format!("incomplete: {gap}"));
    }
    if balance.gaps.len() > MAX_GAPS {
        let more = balance.gaps.len() - MAX_GAPS;
        warnings.push(format!(
            "incomplete: and {more} more; --log-format json lists all"
        ));
    }

    if balance.unaccounted.minimum() > 0 {
        warnings.push(
            "unaccounted for: done without a record, purged, expired (--ttl) or lost".to_owned(),
        );
    }
    warnings
}

/// Returns an explanation if the dead-letter queue holds another number of tasks than the history counts as dead.
fn explain_dead_letter_count(balance: &Balance) -> Option<String> {
    let in_queue = balance.dead_letters?;
    let reason = match in_queue.cmp(&balance.totals.dead) {
        Ordering::Equal => return None,
        Ordering::Less => "replays and drops are not recorded",
        Ordering::Greater => "not all are in these records",
    };
    Some(format!(
        "the dead-letter queue holds {in_queue} now; {reason}"
    ))
}

/// If the history covers several `runs` (separate periods of work), returns lines that tell the
/// user how to select the last one. Otherwise returns no lines.
pub(crate) fn several_runs(queue: &QueueName, runs: &[Run]) -> Vec<String> {
    let [_, .., last] = runs else {
        return Vec::new();
    };

    let option = match last.batches[..] {
        [batch] => format!("--batch {batch:012x}"),
        _ => format!(
            "--since {}",
            format_rfc3339_millis(time(last.span.start_ms))
        ),
    };

    let count = runs.len();
    vec![
        format!("this adds up {count} runs; --since or --batch selects one. For the last:"),
        format!("  {}", queue.hint("worker", &format!("history {option}"))),
    ]
}
