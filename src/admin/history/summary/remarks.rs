//! The lines below the tables of a summary.

use crate::admin::history::balance::Balance;
use crate::base::escape;
use anstyle::Style;

/// The text lists this many gaps, and counts the rest.
const MAX_GAPS: usize = 4;

/// What the numbers do not say, and where the history is incomplete.
pub fn remarks(balance: &Balance, alert: Style) -> Vec<String> {
    let mut alerts = Vec::new();
    let gaps = &balance.gaps;
    alerts.extend(
        gaps.iter()
            .take(MAX_GAPS)
            .map(|gap| format!("incomplete: {gap}")),
    );
    if gaps.len() > MAX_GAPS {
        let more = gaps.len() - MAX_GAPS;
        alerts.push(format!(
            "incomplete: and {more} more; --log-format json lists all"
        ));
    }
    if balance.unaccounted.minimum() > 0 {
        alerts.push(
            "unaccounted for: done without a record, purged, expired (--ttl) or lost".to_owned(),
        );
    }
    let alerts = alerts.iter().map(|text| escape(text.as_bytes()));
    let mut lines: Vec<_> = alerts
        .map(|text| format!("{alert}! {text}{alert:#}"))
        .collect();
    if let Some(count) = balance
        .dead_letters
        .filter(|count| *count < balance.totals.dead)
    {
        lines.push(format!(
            "the dead-letter queue holds {count} now; replays and drops are not recorded"
        ));
    }
    if !lines.is_empty() {
        lines.insert(0, String::new());
    }
    lines
}
