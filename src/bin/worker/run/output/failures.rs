//! What the end of a session says about the inputs that have failed in it.

use crate::sink::Failure;
use std::collections::HashMap;
use work_queue::base::counted;

/// So many inputs fit on a screen with their causes.
const MAX_LISTED: usize = 3;

/// How many inputs that wait for a retry keep their first error. The listed ones are among the earliest.
const MAX_FIRST_ERRORS: usize = 1000;

#[derive(Clone, Default)]
pub struct Failures {
    first_errors: HashMap<u64, String>,
    /// Each input, with its first error if that differs from the last.
    listed: Vec<(String, Option<String>)>,
    count: u64,
    silent: u64,
}

impl Failures {
    pub fn on_retry(&mut self, position: u64, failure: &Failure) {
        if self.first_errors.len() < MAX_FIRST_ERRORS {
            let error = || failure.error.clone();
            self.first_errors.entry(position).or_insert_with(error);
        }
    }

    pub fn on_outcome(&mut self, position: u64, failure: Option<&Failure>) {
        let first = self.first_errors.remove(&position);
        let Some(failure) = failure else {
            return;
        };
        self.count += 1;
        self.silent += u64::from(failure.is_silent_exit_1);
        if self.listed.len() < MAX_LISTED {
            let first = first.filter(|first| *first != failure.error);
            self.listed.push((failure.input.clone(), first));
        }
    }

    /// The first few inputs, and what their last errors do not tell.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.count > 0 {
            lines.push(format!("{} failed:", counted(self.count, "input")));
        }
        for (input, first) in &self.listed {
            lines.push(format!("    {input}"));
            lines.extend(first.iter().map(|it| format!("        first error: {it}")));
        }
        if let more @ 1.. = self.count - self.listed.len() as u64 {
            lines.push(format!("    and {more} more"));
        }
        lines
    }

    /// Whether most failures look like those of grep or diff, for which 1 is an answer.
    pub fn suggest_ok_exit(&self) -> bool {
        2 * self.silent > self.count
    }
}
