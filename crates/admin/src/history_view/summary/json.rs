//! The summary of `worker history` as a JSON event.

use crate::history_view::balance::Balance;
use crate::history_view::statistics::Statistics;
use crate::history_view::time;
use humantime::format_rfc3339_millis;
use serde_json::json;
use wq_base::output::Fields;
use wq_queue::queues::QueueName;

/// Returns the fields of the summary's JSON event. An unknown value is `null`.
pub(crate) fn fields(queue: &QueueName, balance: &Balance, statistics: &Statistics) -> Fields {
    let ms = |microseconds: Option<u64>| microseconds.map(|micros| micros as f64 / 1000.0);
    let at = |milliseconds| format_rfc3339_millis(time(milliseconds)).to_string();
    let exact = |number| balance.counted(number).exact();

    let hosts = statistics.hosts.iter().map(|(name, host)| {
        json!({
            "host": name,
            "done": exact(host.done() as u64),
            "failed": exact(host.failed),
            "median_ms": ms(host.median_us()),
            "at_least": { "done": host.done(), "failed": host.failed },
        })
    });
    let slowest = statistics.slowest.iter().map(|task| {
        json!({ "id": task.id, "body": task.body, "host": task.host, "duration_ms": ms(Some(task.duration_us)) })
    });

    let totals = &balance.totals;
    let span = statistics.span;
    // If the oldest records are gone, the start and the wall time are unknown.
    let whole_span = if balance.is_trimmed() { None } else { span };
    json!({
        "queue": queue.as_str(),
        "sent": balance.sent().exact(),
        "done": exact(totals.done),
        "dead": exact(totals.dead),
        "dropped": exact(totals.dropped),
        "cancelled": exact(totals.cancelled),
        "left": balance.left.exact(),
        "unaccounted": balance.unaccounted.exact(),
        "at_least": {
            "sent": totals.sent,
            "left": balance.left.minimum(),
            "unaccounted": balance.unaccounted.minimum(),
            "done": totals.done,
            "dead": totals.dead,
            "dropped": totals.dropped,
            "cancelled": totals.cancelled,
            "attempts": statistics.attempts,
            "failed": statistics.failed(),
            "retried": totals.retried,
        },
        "incomplete": balance.gaps.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "dead_letters": balance.dead_letters,
        "attempts": exact(statistics.attempts),
        "failed": exact(statistics.failed()),
        "retried": exact(totals.retried),
        "runs": exact(statistics.runs.list().len() as u64),
        "started": whole_span.map(|span| at(span.start_ms)),
        "ended": span.map(|span| at(span.end_ms)),
        "wall_ms": whole_span.map(|span| span.end_ms - span.start_ms),
        "median_ms": ms(statistics.percentile_us(50)),
        "p95_ms": ms(statistics.percentile_us(95)),
        "hosts": hosts.collect::<Vec<_>>(),
        "slowest": slowest.collect::<Vec<_>>(),
    })
}
