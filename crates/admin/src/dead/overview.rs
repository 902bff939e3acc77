//! Describes the causes of a job's failures in a few lines, which fit on a screen.

use super::grouping::CauseSummary;
use crate::config::Config;
use wq_base::counted;
use wq_base::group::task_noun;
use wq_base::output::{Report, without_middle};

/// The maximum number of causes that are listed.
pub const MAX_CAUSES: usize = 4;

/// The maximum number of inputs that are listed, for all causes together.
const MAX_INPUTS: usize = 8;

/// The widths to which inputs and errors are shortened. An indented input fits on one line, and an error on three.
const INPUT_WIDTH: usize = 75;
pub const ERROR_WIDTH: usize = 200;

/// Returns the lines that describe the most frequent `causes`, each with what `describe` makes of its first tasks.
/// `noun` names a task.
pub fn by_cause(
    causes: &[CauseSummary],
    has_hosts: bool,
    noun: &str,
    describe: impl Fn(&str) -> Vec<String>,
) -> Vec<String> {
    let (shown, others) = causes.split_at(causes.len().min(MAX_CAUSES));
    let mut lines = Vec::new();

    for cause in shown {
        let hosts = if has_hosts {
            format!(" on {}", cause.hosts)
        } else {
            String::new()
        };
        let tasks = match cause.inputs {
            Some(inputs) => format!(
                "{} in {}",
                counted(inputs, "input"),
                counted(cause.count, "group")
            ),
            None => counted(cause.count, noun),
        };
        lines.push(format!(
            "{tasks}{hosts}: {}",
            without_middle(&cause.title, ERROR_WIDTH)
        ));

        let listed = cause.examples.len().min(MAX_INPUTS / shown.len());
        let inputs = cause.examples[..listed].iter();
        lines.extend(inputs.flat_map(|input| describe(input)));
        if let more @ 1.. = cause.count - listed as u64 {
            lines.push(format!("    and {more} more"));
        }
    }

    if !others.is_empty() {
        let count = counted(others.len() as u64, "other cause");
        lines.push(format!("and {count}"));
    }
    lines
}

pub fn input_lines(input: &str) -> Vec<String> {
    vec![format!("    {}", without_middle(input, INPUT_WIDTH))]
}

/// Prints `causes`, and then `hint`, which is the command line that shows more.
pub(super) fn print(causes: &[CauseSummary], config: &Config, hint: &str, report: &Report) {
    let noun = task_noun(config.has_groups);
    let mut lines = by_cause(causes, config.has_hosts, noun, input_lines);
    lines.push(format!("details: {hint}"));
    report.summary(&lines);
}
