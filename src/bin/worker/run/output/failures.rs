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
    first_errors: HashMap<u64, Failure>,
    /// Each input, with its first error if that differs from the last.
    listed: Vec<(String, Option<String>)>,
    count: u64,
    silent: u64,
}

impl Failures {
    pub fn on_retry(&mut self, position: u64, failure: &Failure) {
        if self.first_errors.len() < MAX_FIRST_ERRORS {
            let first = self
                .first_errors
                .entry(position)
                .or_insert_with(|| failure.clone());
            first.has_stderr |= failure.has_stderr;
        }
    }

    /// Returns a sentence on an input that has not failed again, if its errors were printed.
    pub fn on_outcome(&mut self, position: u64, failure: Option<&Failure>) -> Option<String> {
        let first = self.first_errors.remove(&position);
        let Some(failure) = failure else {
            let Failure { input, error, .. } = first.filter(|it| it.has_stderr)?;
            return Some(format!(
                "input `{input}` has recovered after a retry; it had failed with {error}"
            ));
        };
        self.count += 1;
        self.silent += u64::from(failure.is_exit_1 && !failure.has_stderr);
        if self.listed.len() < MAX_LISTED {
            let first = first.map(|it| it.error).filter(|it| *it != failure.error);
            self.listed.push((failure.input.clone(), first));
        }
        None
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
