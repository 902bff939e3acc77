//! What a session says about the inputs that have failed in it.

use crate::admin::CauseSummary;
use crate::admin::columns::without_middle;
use crate::sink::Failure;
use std::collections::HashMap;
use work_queue::base::counted;

/// So many causes fit on a screen with the rest.
const MAX_CAUSES: usize = 4;

/// So many inputs do, of all causes together.
const MAX_INPUTS: usize = 8;

/// How many inputs keep their first error. The listed ones are among the earliest.
const MAX_FIRST_ERRORS: usize = 1000;

/// An indented input fits a line, and an error three.
const INPUT_WIDTH: usize = 75;
const ERROR_WIDTH: usize = 200;

#[derive(Clone, Default)]
pub struct Failures {
    /// The first error of the inputs that wait for a retry, by their position.
    retried: HashMap<u64, Failure>,
    /// The first error of the failed inputs whose last one differs, by their text.
    first_errors: HashMap<String, String>,
    earliest: Vec<Failure>,
    count: u64,
    silent: u64,
    /// The inputs whose success was taken back, because a persistent command may have replied wrongly.
    suspects: u64,
}

impl Failures {
    pub fn on_retry(&mut self, position: u64, failure: &Failure) {
        if self.retried.len() < MAX_FIRST_ERRORS {
            let first = self
                .retried
                .entry(position)
                .or_insert_with(|| failure.clone());
            first.has_stderr |= failure.has_stderr;
        }
    }

    /// Returns a sentence on an input that has not failed again, if its errors were printed.
    pub fn on_outcome(&mut self, position: u64, failure: Option<&Failure>) -> Option<String> {
        let first = self.retried.remove(&position);
        let Some(failure) = failure else {
            let Failure { input, error, .. } = first.filter(|it| it.has_stderr)?;
            return Some(format!(
                "input `{input}` has recovered after a retry; it had failed with {error}"
            ));
        };
        self.count += 1;
        self.silent += u64::from(failure.is_exit_1 && !failure.has_stderr);
        if self.earliest.len() < MAX_CAUSES {
            self.earliest.push(failure.clone());
        }
        let has_room = self.first_errors.len() < MAX_FIRST_ERRORS;
        let first = first.filter(|it| has_room && it.error != failure.error);
        self.first_errors
            .extend(first.map(|it| (it.input, it.error)));
        None
    }

    pub fn on_suspect(&mut self) {
        self.suspects += 1;
    }

    pub fn suspects(&self) -> u64 {
        self.suspects
    }

    /// Each of the most frequent `causes`, with its first inputs.
    pub fn by_cause(&self, causes: &[CauseSummary], has_hosts: bool) -> Vec<String> {
        let (shown, others) = causes.split_at(causes.len().min(MAX_CAUSES));
        let mut lines = Vec::new();
        for cause in shown {
            let hosts = has_hosts.then(|| format!(" on {}", cause.hosts));
            lines.push(format!(
                "{}{}: {}",
                counted(cause.count, "input"),
                hosts.unwrap_or_default(),
                without_middle(&cause.title, ERROR_WIDTH)
            ));
            let listed = cause.examples.len().min(MAX_INPUTS / shown.len());
            let inputs = cause.examples[..listed].iter();
            lines.extend(inputs.flat_map(|input| self.describe(input)));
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

    /// The first failures, for a broker that has not kept them or cannot be asked.
    pub fn one_by_one(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for Failure { input, error, .. } in &self.earliest {
            lines.push(format!("1 input: {}", without_middle(error, ERROR_WIDTH)));
            lines.extend(self.describe(input));
        }
        if let more @ 1.. = self.count - self.earliest.len() as u64 {
            lines.push(format!("and {}", counted(more, "other failed input")));
        }
        lines
    }

    /// The input, and what its last error does not tell.
    fn describe(&self, input: &str) -> Vec<String> {
        let mut lines = vec![format!("    {}", without_middle(input, INPUT_WIDTH))];
        if let Some(error) = self.first_errors.get(input) {
            let error = without_middle(error, ERROR_WIDTH);
            lines.push(format!("        first error: {error}"));
        }
        lines
    }

    /// Whether most failures look like those of grep or diff, for which 1 is an answer.
    pub fn suggest_ok_exit(&self) -> bool {
        2 * self.silent > self.count
    }
}
