//! Collects the inputs that have failed in this run of a job, and describes them for the final summary.

use std::collections::{BTreeMap, HashMap};
use wq_admin::CauseSummary;
use wq_admin::overview::{self, ERROR_WIDTH, MAX_CAUSES};
use wq_base::counted;
use wq_base::group::task_noun;
use wq_base::output::without_middle;
use wq_job::record::Record;
use wq_slots::sink::Failure;

/// The maximum number of inputs for which the error of their first attempt is kept for the final summary. More are not
/// needed, because the summary lists only some of the earliest failures.
const MAX_FIRST_ERRORS: usize = 1000;

/// How the error starts if a shell reports that SIGPIPE (13) has ended a command of its pipeline: 128 + 13.
const SIGPIPE_ERROR: &str = "exit code 141";

const SIGPIPE_ADVICE: &str = "exit code 141 usually means SIGPIPE: a command such as `head` has closed its pipe early, \
    which is a failure under pipefail; replace `head -n 3` with `sed -n 1,3p`, which reads all its input";

#[derive(Clone, Default)]
pub struct Failures {
    /// The first error of each input that is waiting for a retry, keyed by the input's position in the list.
    retried: BTreeMap<u64, Failure>,
    /// For each input whose last attempt failed in another way than its first, the error of the first attempt. The key
    /// is the input's text.
    first_errors: HashMap<String, String>,
    earliest: Vec<Failure>,
    count: u64,
    silent: u64,
    has_sigpipe: bool,
    /// The number of inputs whose success was revoked, because a persistent command may have given the wrong reply for
    /// them.
    suspects: u64,
    has_groups: bool,
}

impl Failures {
    pub fn of_job(record: &Record) -> Self {
        Self {
            has_groups: record.has_groups(),
            ..Self::default()
        }
    }

    fn noun(&self) -> &'static str {
        task_noun(self.has_groups)
    }

    /// Whether the input at `position` had the same error in its first attempt.
    pub fn is_repeat(&self, position: u64, failure: &Failure) -> bool {
        let first = self.retried.get(&position);
        first.is_some_and(|first| first.error == failure.error)
    }

    /// Whether the input at `position` had the same error and the same stderr in its first attempt.
    pub fn is_exact_repeat(&self, position: u64, failure: &Failure) -> bool {
        let first = self.retried.get(&position);
        self.is_repeat(position, failure)
            && first.is_some_and(|first| first.stderr_digest == failure.stderr_digest)
    }

    pub fn on_retry(&mut self, position: u64, failure: &Failure) {
        if self.retried.len() < MAX_FIRST_ERRORS {
            let first = self
                .retried
                .entry(position)
                .or_insert_with(|| failure.clone());
            first.has_stderr |= failure.has_stderr;
        }
    }

    /// Records the outcome of the input at `position`. If the input has recovered after a retry and its failed
    /// attempts wrote to stderr, returns a message that says so.
    pub fn on_outcome(&mut self, position: u64, failure: Option<&Failure>) -> Option<String> {
        let first = self.retried.remove(&position);
        let Some(failure) = failure else {
            return first.as_ref().and_then(recovery);
        };

        self.count += 1;
        self.silent += u64::from(failure.is_exit_1 && !failure.has_stderr);
        self.has_sigpipe |= failure.error.starts_with(SIGPIPE_ERROR);
        if self.earliest.len() < MAX_CAUSES {
            self.earliest.push(failure.clone());
        }

        let first = first?;
        if first.error != failure.error && self.first_errors.len() < MAX_FIRST_ERRORS {
            self.first_errors.insert(first.input, first.error);
        }
        None
    }

    pub fn on_suspect(&mut self) {
        self.suspects += 1;
    }

    pub fn suspects(&self) -> u64 {
        self.suspects
    }

    /// Returns the lines that describe the most frequent `causes`, each with its first inputs.
    pub fn by_cause(&self, causes: &[CauseSummary], has_hosts: bool) -> Vec<String> {
        overview::by_cause(causes, has_hosts, self.noun(), |input| self.describe(input))
    }

    pub fn has_retries(&self) -> bool {
        !self.retried.is_empty()
    }

    /// Returns the lines about the inputs that wait for a retry. Without `causes` from the broker, the lines describe
    /// the first such inputs that this run has seen.
    pub fn to_retry(&self, causes: &[CauseSummary], has_hosts: bool) -> Vec<String> {
        let mut count = causes.iter().map(|cause| cause.count).sum();
        let mut lines = self.by_cause(causes, has_hosts);
        if causes.is_empty() {
            count = self.retried.len() as u64;
            lines = self.list(self.retried.values(), count);
        }

        let noun = self.noun();
        match count {
            0 => return Vec::new(),
            1 => lines.insert(
                0,
                format!("1 {noun} that is left has failed, and waits for a retry:"),
            ),
            _ => lines.insert(
                0,
                format!("{count} {noun}s that are left have failed, and wait for a retry:"),
            ),
        }
        lines
    }

    /// Returns lines for the final summary that describe the earliest failed inputs one by one. The summary uses these
    /// lines when it cannot group the failures by cause, because it has no dead letters from the broker to group.
    pub fn one_by_one(&self) -> Vec<String> {
        self.list(self.earliest.iter(), self.count)
    }

    /// Describes the first of `count` failures.
    fn list<'a>(&self, failures: impl Iterator<Item = &'a Failure>, count: u64) -> Vec<String> {
        let noun = self.noun();
        let mut lines = Vec::new();
        for Failure { input, error, .. } in failures.take(MAX_CAUSES) {
            lines.push(format!("1 {noun}: {}", without_middle(error, ERROR_WIDTH)));
            lines.extend(self.describe(input));
        }

        if let more @ 1.. = count.saturating_sub(MAX_CAUSES as u64) {
            let others = counted(more, &format!("other failed {noun}"));
            lines.push(format!("and {others}"));
        }
        lines
    }

    /// Returns the lines that show `input`, and its first error if that differs from its last error.
    fn describe(&self, input: &str) -> Vec<String> {
        let mut lines = overview::input_lines(input);
        if let Some(error) = self.first_errors.get(input) {
            let error = without_middle(error, ERROR_WIDTH);
            lines.push(format!("        first error: {error}"));
        }
        lines
    }

    /// Whether to suggest `--ok-exit 1`, because most failures exited with 1 and wrote no stderr. For grep and diff,
    /// that exit code is an answer and not an error.
    pub fn suggest_ok_exit(&self) -> bool {
        2 * self.silent > self.count
    }

    /// Returns the explanation of exit code 141, if an input has failed with that code.
    pub fn sigpipe_advice(&self) -> Option<String> {
        self.has_sigpipe.then(|| SIGPIPE_ADVICE.to_owned())
    }
}

/// Returns the message for an input that has succeeded after its `first` failure, if that attempt wrote to stderr.
fn recovery(first: &Failure) -> Option<String> {
    let Failure { input, error, .. } = first;
    if !first.has_stderr {
        return None;
    }
    Some(format!(
        "input `{input}` has recovered after a retry; it had failed with {error}"
    ))
}
