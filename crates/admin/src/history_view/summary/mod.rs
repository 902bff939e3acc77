//! `worker history`: how a job went, on one screen.

mod json;
mod remarks;

use super::balance::Balance;
use super::span::Span;
use super::statistics::{Host, Statistics};
use super::{Period, Reading, precise, read, time};
use crate::config::Config;
use crate::status::columns::{self, Column};
use crate::status::{task_label, terminal_size};
use anstyle::Style;
use humantime::format_rfc3339_seconds;
use json::fields;
use remarks::{remarks, several_runs};
use wq_base::output::Report;
use wq_base::{Fault, counted};
use wq_observer::observe::Count;
use wq_queue::queues::QueueName;

const BARS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The width of the throughput chart. It leaves room for the other columns in a line of 80 characters.
const CHART_WIDTH: usize = 28;

/// A host is marked as slow if its median task duration is at least this many times that of the typical (median) host.
const SLOW_FACTOR: f64 = 1.5;

/// Reads the history and prints a summary of `period`: counts, times, hosts, the slowest tasks, and remarks.
pub(crate) fn summarize(
    config: &Config,
    period: &Period,
    report: &mut Report,
) -> Result<(), Fault> {
    let mut statistics = Statistics::default();
    let Reading { balance, .. } = read(config, period, report, |_, header, attempt| {
        if period.scope.has_attempt(attempt) {
            statistics.add(header, attempt);
        }
    })?;

    let queue = &config.queue.name;
    let width = terminal_size().map_or(usize::MAX, |(_, width)| width);
    let alert = report.highlight_style();
    let text = || {
        let mut lines = counts(queue, &balance);
        lines.extend(times(&statistics, &balance));
        lines.extend(host_table(
            &statistics,
            |number| balance.counted(number),
            width,
            alert,
        ));
        lines.extend(slowest_table(&statistics, width));

        let mut remarks = remarks(&balance, &statistics, alert);
        if period.scope.is_everything() {
            remarks.extend(several_runs(queue, &statistics.runs.list()));
        }
        if !remarks.is_empty() {
            lines.push(String::new());
            lines.extend(remarks);
        }
        Some(lines.join("\n"))
    };
    report.event("history", text, || fields(queue, &balance, &statistics));

    if balance.totals.sent == 0 && !period.scope.is_everything() {
        report.flush();
        report.note("no recorded task matches");
    }
    Ok(())
}

fn counts(queue: &QueueName, balance: &Balance) -> Vec<String> {
    let totals = &balance.totals;
    let left = match balance.left {
        Count::Exactly(0) => "nothing left".to_owned(),
        left => format!("{left} waiting, running or delayed"),
    };
    let dropped = match totals.dropped {
        0 => String::new(),
        count => format!(", dropped {}", balance.counted(count)),
    };

    let outcomes = format!(
        "sent {}, done {}, dead {}{dropped}, cancelled {}, unaccounted for {}",
        balance.sent(),
        balance.counted(totals.done),
        balance.counted(totals.dead),
        balance.counted(totals.cancelled),
        balance.unaccounted
    );
    vec![format!("queue {queue}: {left}"), outcomes]
}

/// Returns a line with the job's start, end and wall time, and a line with the number and durations of its attempts.
/// Returns no lines if the job has no time span yet.
fn times(statistics: &Statistics, balance: &Balance) -> Vec<String> {
    let Some(Span { start_ms, end_ms }) = statistics.span else {
        return Vec::new();
    };

    let format_time = |time_ms| format_rfc3339_seconds(time(time_ms)).to_string();
    let end = format_time(end_ms);
    let wall = precise((end_ms - start_ms) * 1000);
    let period = if balance.is_trimmed() {
        // The oldest records are gone, so the start is unknown and the wall time is only a lower bound.
        format!("from ? to {end}, wall time {wall}+")
    } else {
        format!("from {} to {end}, wall time {wall}", format_time(start_ms))
    };

    vec![period, attempts_line(statistics, balance)]
}

/// Returns a line with the numbers of attempts, failures and retried tasks, and with the attempts' durations.
fn attempts_line(statistics: &Statistics, balance: &Balance) -> String {
    let with_noun = |number, noun| match balance.counted(number) {
        Count::Exactly(exact) => counted(exact, noun),
        lower_bound @ Count::AtLeast(_) => format!("{lower_bound} {noun}s"),
    };
    let numbers = format!(
        "{}, {} failed, {} retried",
        with_noun(statistics.attempts, "attempt"),
        balance.counted(statistics.failed()),
        with_noun(balance.totals.retried, "task"),
    );

    let percentile = |percent| statistics.percentile_us(percent).map(precise);
    match (percentile(50), percentile(95)) {
        (Some(median), Some(p95)) => format!("{numbers}; median {median}, 95th percentile {p95}"),
        _ => numbers,
    }
}

/// Returns a blank line and a table with each host's counts, median duration and throughput chart. Hosts that are slow
/// or mostly fail are shown in the `alert` style. `count` marks a number as exact or as a lower bound.
fn host_table(
    statistics: &Statistics,
    count: impl Fn(u64) -> Count,
    width: usize,
    alert: Style,
) -> Vec<String> {
    let hosts = &statistics.hosts;
    let Some(span) = statistics.span else {
        return Vec::new();
    };
    if hosts.is_empty() {
        return Vec::new();
    }

    let charts = throughput_charts(statistics, span);
    let problems = host_problems(statistics);
    let rows = hosts.iter().enumerate().map(|(index, (name, host))| {
        [
            name.clone(),
            count(host.done() as u64).to_string(),
            count(host.failed).to_string(),
            host.median_us().map_or_else(|| "-".to_owned(), precise),
            charts[index].clone(),
            problems[index].clone().unwrap_or_default(),
        ]
    });
    let columns = [
        ("HOST", Column::Name(10)),
        ("DONE", Column::Number),
        ("FAILED", Column::Number),
        ("MEDIAN", Column::Number),
        ("THROUGHPUT", Column::Text(CHART_WIDTH)),
        ("", Column::Text(12)),
    ];
    let mut lines = columns::render(columns, rows, width);

    // Highlight the hosts that have a problem. The first line is the header.
    for (line, problem) in lines.iter_mut().skip(1).zip(&problems) {
        if problem.is_some() {
            *line = format!("{alert}{line}{alert:#}");
        }
    }
    lines.insert(0, String::new());
    lines
}

/// Draws the throughput of each host during `span`. The charts share one scale, so that a host with half the speed gets
/// bars of half the height.
fn throughput_charts(statistics: &Statistics, span: Span) -> Vec<String> {
    let hosts = statistics.hosts.values();
    let throughputs: Vec<_> = hosts
        .map(|host| host.throughput(span, CHART_WIDTH))
        .collect();
    let peak = throughputs.iter().flatten().copied().fold(0.0, f64::max);

    throughputs
        .iter()
        .map(|throughput| throughput.iter().map(|tasks| bar(tasks / peak)).collect())
        .collect()
}

/// Returns the [`host_problem`] of each host.
fn host_problems(statistics: &Statistics) -> Vec<Option<String>> {
    let hosts = &statistics.hosts;
    let typical_us = statistics.typical_host_us();
    let any_host_succeeds = hosts.values().any(|host| !host.mostly_fails());

    hosts
        .values()
        .map(|host| host_problem(host, typical_us, any_host_succeeds))
        .collect()
}

/// Returns a remark if most attempts on `host` fail, or if its tasks take much longer than `typical_us`. Failures are
/// remarked on only if some other host mostly succeeds (`any_host_succeeds`), because otherwise the job is at fault.
fn host_problem(host: &Host, typical_us: Option<u64>, any_host_succeeds: bool) -> Option<String> {
    if any_host_succeeds && host.mostly_fails() {
        return Some("mostly fails".to_owned());
    }

    let typical_us = typical_us.filter(|micros| *micros > 0)?;
    let factor = host.median_us()? as f64 / typical_us as f64;
    if factor >= SLOW_FACTOR {
        Some(format!("{factor:.1}× slower"))
    } else {
        None
    }
}

/// Returns the bar character whose height is nearest to `share` of the full height. The bar is blank only if no work
/// was done.
fn bar(share: f64) -> char {
    let reaches = |level: &usize| share * 8.0 >= *level as f64 - 0.5;
    BARS[(2..BARS.len())
        .rfind(reaches)
        .unwrap_or(usize::from(share > 0.0))]
}

fn slowest_table(statistics: &Statistics, width: usize) -> Vec<String> {
    if statistics.slowest.is_empty() {
        return Vec::new();
    }

    let columns = [
        ("TIME", Column::Number),
        ("HOST", Column::Name(10)),
        ("SLOWEST TASKS", Column::Name(30)),
    ];
    let rows = statistics.slowest.iter();
    let rows = rows.map(|task| {
        [
            precise(task.duration_us),
            task.host.clone(),
            task_label(&task.body),
        ]
    });

    let mut lines = vec![String::new()];
    lines.extend(columns::render(columns, rows, width));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use wq_queue::history::{Attempt, Header, Outcome};

    /// Returns the table rows for `hosts`. Each host is given as its name, successes, failures and microseconds per
    /// attempt.
    fn rows(hosts: &[(&str, usize, usize, u64)]) -> Vec<String> {
        let mut statistics = Statistics::default();
        for &(host, done, failed, duration_us) in hosts {
            let header = Header {
                host: host.to_owned(),
                ..Header::default()
            };
            for outcome in [
                [Outcome::Done].repeat(done),
                [Outcome::Failed].repeat(failed),
            ]
            .concat()
            {
                let attempt = Attempt {
                    outcome,
                    duration_us: Some(duration_us),
                    ..Attempt::default()
                };
                statistics.add(&header, &attempt);
            }
        }
        host_table(&statistics, Count::Exactly, 80, Style::new()).split_off(2)
    }

    #[test]
    fn slow_and_failing_hosts_are_marked() {
        let rows = rows(&[("a", 9, 1, 1000), ("b", 0, 8, 1), ("c", 4, 0, 2000)]);
        assert!(rows[0].trim_end().ends_with(BARS), "{rows:?}");
        assert!(rows[1].ends_with("mostly fails"), "{rows:?}");
        assert!(rows[2].ends_with("2.0× slower"), "{rows:?}");
    }

    #[test]
    fn no_host_is_blamed_for_a_job_that_fails_everywhere() {
        let rows = rows(&[("a", 1, 8, 1000), ("b", 0, 8, 1000)]);
        assert!(rows.iter().all(|row| !row.contains("fails")), "{rows:?}");
    }
}
