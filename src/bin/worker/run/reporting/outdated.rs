//! Counts the inputs that a call has found outdated, for the lines that report them.

use std::collections::BTreeMap;
use std::path::Path;
use wq_base::escape;
use wq_base::outdated::Cause;
use wq_base::output::Report;

/// The number of inputs for each cause, and the first file or input that shows the cause.
#[derive(Clone, Default)]
pub struct Outdated(BTreeMap<Cause, (u64, String)>);

impl Outdated {
    pub fn add(&mut self, cause: Cause, file: &Path) {
        self.add_inputs(cause, 1, file.as_os_str().as_encoded_bytes());
    }

    pub fn add_inputs(&mut self, cause: Cause, count: u64, example: &[u8]) {
        let first = || (0, escape(example));
        self.0.entry(cause).or_insert_with(first).0 += count;
    }

    /// Adds `others`, which must have other causes.
    pub fn extend(&mut self, others: Self) {
        self.0.extend(others.0);
    }

    pub fn count(&self) -> u64 {
        self.0.values().map(|(count, _)| count).sum()
    }

    /// Prints an error for each cause.
    pub fn report(&self, report: &Report) {
        for (cause, (count, example)) in &self.0 {
            report.error(&anyhow::anyhow!(cause.report(*count, example)));
        }
    }
}
