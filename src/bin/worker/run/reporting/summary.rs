//! The last lines of a run: the totals, the causes of failures, and the commands that continue the job.

use super::failures::Failures;
use super::outdated::Outdated;
use super::tally::Tally;
use wq_admin as admin;
use wq_admin::columns::compact;
use wq_job::broker::Broker;
use wq_job::destination::latest_redirection;
use wq_job::next_step::{order_caveat, outdated_earlier, with_caveats};
use wq_job::progress::arrivals::MissingFiles;
use wq_job::progress::figures::{DOUBTFUL, Figures, INCOMPLETE, JobStatus};
use wq_job::progress::restarts::Restarted;
use wq_job::record::End;
use wq_job::store::Job;
use wq_ledger::{Counts, Totals};
use wq_options::name::Name;

use std::time::Duration;
use wq_base::group::task_noun;
use wq_base::output::{Fields, Report, Verbosity, stdout_file};
use wq_base::{ExitCode, Fault, Kind, counted, quoted};

/// The minimum duration of a finished job for which the summary suggests `worker history`, to show where the time went.
const LONG_JOB: Duration = Duration::from_secs(10);

const GONE_CAUSE: &str = "unless you have removed the inputs that are gone, the broker may limit the length of its queues, \
    as hosted plans do";

const RETRY_ADVICE: &str =
    "if the command can safely run twice, add --retries 3 to retry a failed input";

const RUN_CAVEAT: &str = "`--changed run` also runs the inputs that `--changed skip` would accept, so use it with the very \
    command and variables of this call";

const EXTRA_FILES_ADVICE: &str = "add --extra-files to that line, as the error says";

const NEW_FILE_ADVICE: &str =
    "send its output to a new file, because the present file already has output of those inputs";

/// What had already succeeded when `--resume COMMAND` gave a job a new input list.
#[derive(Clone, Copy)]
pub struct Earlier {
    /// How many inputs of the new list had already succeeded in earlier runs.
    pub listed: u64,
    /// With groups of arguments, how many single inputs of the new list were done or outdated.
    pub members: u64,
    /// The outcome counts of the whole job before it got the new input list.
    pub before: Counts,
}

/// The counts in the first line of the summary, and in its JSON event.
#[derive(Clone, Copy)]
pub struct ShownCounts {
    pub figures: Figures,
    pub done_now: u64,
    pub done_earlier: u64,
    pub by_others: u64,
}

/// The facts for the final summary that are known only to this run, and are not among the job's stored outcomes.
#[derive(Clone, Default)]
pub struct Observed {
    /// The job's outcomes before this run.
    pub before: Totals,
    pub tally: Tally,
    pub outdated: Outdated,
    /// Whether retries are off by default.
    pub lacks_retries: bool,
    /// Whether the run has stopped because the user has not said what happens to extra files.
    pub has_extra_files: bool,
    pub restarted: Option<Restarted>,
    /// The number of failed inputs of which this run has printed some stdout.
    pub partial_outputs: u64,
    /// The number of failed inputs whose stdout this run has printed to stderr.
    pub diverted_outputs: u64,
    pub missing: MissingFiles,
    /// The number of inputs that are not done because a sync has failed.
    pub unsynced: u64,
    /// Whether stdout is a file that still has output of those inputs.
    pub has_unsynced_output: bool,
}

impl Observed {
    /// Whether stdout is a file with output of inputs that will run again, so that appending would repeat that output.
    pub fn has_spoiled_stdout(&self) -> bool {
        stdout_file().is_some() && (self.partial_outputs > 0 || self.has_unsynced_output)
    }
}

pub struct Summary<'a> {
    pub job: &'a Job,
    pub broker: &'a Broker,
    pub figures: Result<Figures, Fault>,
    pub totals: Totals,
    pub earlier: Option<Earlier>,
    /// Whether an earlier call has worked on the job, and may have left retries.
    pub is_continued: bool,
    pub failures: Failures,
    pub observed: Observed,
    /// The number of tasks done by workers that this `worker run` did not start, such as `worker --job`.
    pub by_others: u64,
    /// The counts of single inputs, if the job's tasks are groups whose sizes are known. The other fields count tasks.
    pub of_inputs: Option<ShownCounts>,
    pub halt_reason: Option<String>,
    /// Whether the run has had an error other than failed inputs, so that its outcomes may not have been stored.
    pub has_errors: bool,
    pub elapsed: Duration,
}

impl Summary<'_> {
    /// Prints the summary of a run that exits with `code`. `config` gives access to the broker, and is `None` if the
    /// call has not used the broker.
    pub fn print(&self, code: ExitCode, config: Option<&admin::Config>, report: &mut Report) {
        self.print_caveats(report);
        if let Ok(figures) = &self.figures {
            report.json_event("job", || self.fields(figures));
            report.flush();
        }

        let resume = self.resume_line();
        let state = self.figures.as_ref().ok().map(|figures| figures.state);
        let is_settled = matches!(state, Some(JobStatus::Done | JobStatus::Outdated));
        if report.is_quiet() || report.is_json() {
            // The outdated inputs have had their error.
            let is_explained = state == Some(JobStatus::Outdated) && resume.is_none();
            if code != ExitCode::DONE && !is_explained {
                self.print_as_error(resume, config, report);
            }
            return;
        }

        let lines = if is_settled && resume.is_none() {
            self.lines_when_done(config)
        } else {
            self.lines_with_work_left(resume, config, report)
        };
        report.summary(&lines);
    }

    /// Reports the outdated inputs, and points out the inputs that the totals say nothing about.
    fn print_caveats(&self, report: &Report) {
        let outdated = &self.observed.outdated;
        outdated.report(report);
        let has_skipped =
            Name::Changed.value(&self.job.record.work().options) == Some("skip".as_ref());
        if has_skipped && outdated.count() > 0 {
            report.warn_always(RUN_CAVEAT);
        }
        if let Ok(figures) = &self.figures
            && let earlier @ 1.. = figures.outdated.saturating_sub(outdated.count())
        {
            report.error(&outdated_earlier(self.job, earlier, self.broker).into());
        }

        if self.job.record.sent.is_none() {
            let remedy = if self.job.has_digests() {
                ""
            } else {
                "; the missing inputs need a new job"
            };
            report.warn_always(&format!("job {}: {INCOMPLETE}{remedy}", self.job.name));
        }
    }

    /// Returns the fields of the JSON event `job`.
    fn fields(&self, figures: &Figures) -> Fields {
        let shown = self.shown(figures);
        let mut fields = shown.figures.fields(&self.job.record);
        if let Some(earlier) = self.earlier {
            let of_inputs = self.of_inputs.map(|counts| counts.done_earlier);
            fields["done_now"] = shown.done_now.into();
            fields["done_earlier"] = of_inputs.unwrap_or(earlier.listed).into();
        }

        let restarted = self.observed.restarted.as_ref();
        let further = [
            ("up_to_date", self.observed.tally.up_to_date),
            ("replaced", self.observed.tally.replaced),
            ("done_by_others", shown.by_others),
            ("bytes_sent", self.observed.tally.transferred.sent),
            ("bytes_received", self.observed.tally.transferred.received),
            ("restarted", restarted.map_or(0, |inputs| inputs.count)),
        ];
        for (name, count) in further.into_iter().filter(|(_, count)| *count > 0) {
            fields[name] = count.into();
        }
        fields
    }

    /// Prints the run's summary as an error message, because `--quiet` and JSON output suppress the normal summary.
    /// With JSON output, the failed inputs are left out, because the JSON events have already named them.
    fn print_as_error(
        &self,
        resume: Option<String>,
        config: Option<&admin::Config>,
        report: &Report,
    ) {
        let mut lines = Vec::new();
        if !report.is_json() {
            lines = self.failures.one_by_one();
            lines.extend(self.inputs_to_retry(config));
        }
        lines.extend(self.failures.sigpipe_advice());
        lines.extend(self.retry_advice());
        if let Some(resume) = resume {
            lines.push(resume);
            lines.extend(self.output_caveat());
        }

        let fault = Fault::new(Kind::Other, self.in_one_line());
        report.error(&fault.with_commands(lines).into());
    }

    fn in_one_line(&self) -> String {
        [vec![self.totals()], self.remarks()].concat().join("; ")
    }

    fn lines_when_done(&self, config: Option<&admin::Config>) -> Vec<String> {
        let mut lines = vec![self.in_one_line()];
        lines.extend(self.incidents());

        if config.is_some() && self.elapsed >= LONG_JOB {
            lines.push(self.details("history"));
        }
        lines
    }

    /// Returns the summary of a job that is unfinished or has failed: its totals, what went wrong, and what to do next.
    /// `resume` is the command line that continues the job, if there is one.
    fn lines_with_work_left(
        &self,
        resume: Option<String>,
        config: Option<&admin::Config>,
        report: &Report,
    ) -> Vec<String> {
        let mut lines = vec![self.totals()];
        lines.extend(self.remarks());
        lines.extend(self.incidents());

        lines.extend(self.failed_inputs(config, report));
        let to_retry = self.inputs_to_retry(config);
        let has_retries = !to_retry.is_empty();
        lines.extend(to_retry);
        if self.failures.suggest_ok_exit() {
            lines.push("if exit code 1 is not a failure, as with grep, add --ok-exit 1".to_owned());
        }
        lines.extend(self.failures.sigpipe_advice());
        lines.extend(self.retry_advice());

        if let Some(resume) = resume {
            lines.extend(self.ways_to_continue(&resume));
        }
        let subcommand = if self.has_dead() {
            "dead list"
        } else if has_retries {
            "history list --failed"
        } else {
            "status"
        };
        lines.push(self.details(subcommand));
        lines
    }

    /// Describes the failed inputs, grouped by cause if their dead letters can be read.
    fn failed_inputs(&self, config: Option<&admin::Config>, report: &Report) -> Vec<String> {
        let causes = match config {
            Some(config) if self.has_dead() => {
                admin::causes(config, &mut report.for_thread(Verbosity::Quiet)).unwrap_or_default()
            }
            _ => Vec::new(),
        };

        if causes.is_empty() {
            return self.failures.one_by_one();
        }
        let has_hosts = self.job.record.work().has_hosts();
        self.failures.by_cause(&causes, has_hosts)
    }

    /// Describes the inputs that have failed and wait for a retry, grouped by cause if the history can be read.
    fn inputs_to_retry(&self, config: Option<&admin::Config>) -> Vec<String> {
        let has_inputs_left = self
            .figures
            .as_ref()
            .ok()
            .is_none_or(|figures| figures.left > 0);
        if !has_inputs_left || !(self.is_continued || self.failures.has_retries()) {
            return Vec::new();
        }

        let record = &self.job.record;
        let lists = record.several_lists();
        let causes = config.and_then(|config| admin::retry_causes(config, lists));
        self.failures
            .to_retry(&causes.unwrap_or_default(), record.work().has_hosts())
    }

    fn retry_advice(&self) -> Option<String> {
        (self.observed.lacks_retries && self.has_dead()).then(|| RETRY_ADVICE.to_owned())
    }

    fn ways_to_continue(&self, resume: &str) -> Vec<String> {
        let figures = self.figures.as_ref();
        let only_failed =
            figures.is_ok_and(|figures| figures.state == JobStatus::Failed && figures.left == 0);
        let takes_command =
            self.has_dead() && resume.starts_with(&self.broker.resume_hint(&self.job.name));

        let purpose = match (only_failed, takes_command) {
            (true, true) => {
                "to run the failed inputs again, with a corrected command if you add one:"
            }
            (true, false) => "to run the failed inputs again:",
            (false, _) if self.has_stopped_at_the_end() => {
                "every input of the list is done; to close the job:"
            }
            (false, _) => "to continue:",
        };
        let mut lines = vec![purpose.to_owned()];
        lines.extend(with_caveats(resume, self.job, self.broker));
        lines.extend(self.output_caveat());
        lines
    }

    /// Returns what the user must know about the output of the line that continues the job.
    fn output_caveat(&self) -> Option<String> {
        if self.observed.has_extra_files {
            return Some(EXTRA_FILES_ADVICE.to_owned());
        }
        if self.observed.has_spoiled_stdout() {
            return Some(NEW_FILE_ADVICE.to_owned());
        }
        order_caveat(self.job, self.has_dead())
    }

    fn has_dead(&self) -> bool {
        self.figures.as_ref().is_ok_and(|figures| figures.dead > 0)
    }

    fn details(&self, subcommand: &str) -> String {
        let command = self.broker.job_hint(subcommand, &self.job.name);
        format!("details: {command}")
    }

    /// Prints a one-line summary after stdout was closed. It is kept short because the reader of the pipe, such as
    /// `head`, has usually closed it on purpose.
    pub fn print_for_closed_pipe(&self, report: &Report) {
        let text = match self.resume_line() {
            Some(line) => {
                let text = self
                    .broker
                    .introduce("stdout was closed; to continue", &line, self.job);
                format!("{text} {line}")
            }
            None => format!(
                "stdout was closed before job {} had its whole list",
                self.job.name
            ),
        };

        if report.is_quiet() {
            report.warn_always(&text);
        } else {
            report.note(&text);
        }
    }

    /// Returns the command line that continues the job, if any. This is `worker run --resume NAME` if the broker has
    /// all the remaining inputs, and otherwise a line that repeats the job's command and input list.
    fn resume_line(&self) -> Option<String> {
        let redirection = if self.observed.has_spoiled_stdout() {
            String::new()
        } else {
            latest_redirection(self.job)
        };
        let whole_line = || self.broker.whole_line_with(self.job, &redirection);

        let short = if self.may_resume() {
            Some(self.broker.resume_hint(&self.job.name) + &redirection)
        } else {
            None
        };
        if self.job.record.sent.is_none() || self.revoked() > 0 {
            return whole_line().or(short);
        }

        let figures = self.figures.as_ref();
        let has_lost = figures.is_ok_and(|figures| figures.discarded > self.totals.added.discarded);
        if short.is_none() && has_lost {
            return whole_line();
        }
        short
    }

    /// Returns the successes that are not this run's.
    fn counts_before(&self) -> Counts {
        if let Some(earlier) = self.earlier {
            return earlier.before;
        }

        let Totals { inputs, added, .. } = self.observed.before;
        Counts {
            done: inputs.done + added.done,
            retried: inputs.retried + added.retried,
            ..Counts::default()
        }
    }

    /// Returns the number of inputs whose success this run has revoked.
    fn revoked(&self) -> u64 {
        self.failures.suspects() + self.observed.missing.revoked() + self.observed.unsynced
    }

    /// Whether inputs are gone that were neither cancelled, nor dropped, nor revoked.
    fn has_unrecorded_losses(&self) -> bool {
        let recorded = self.totals.inputs.discarded + self.totals.added.discarded + self.revoked();
        self.figures
            .as_ref()
            .is_ok_and(|figures| figures.discarded > recorded)
    }

    fn shown(&self, figures: &Figures) -> ShownCounts {
        let done_before = self.counts_before().done;
        let outdated = self.job.record.changed_inputs;

        self.of_inputs.unwrap_or(ShownCounts {
            figures: *figures,
            done_now: figures.done.saturating_sub(done_before),
            done_earlier: match self.earlier {
                Some(earlier) => earlier.listed.saturating_sub(outdated),
                None => done_before.min(figures.done),
            },
            by_others: self.by_others,
        })
    }

    /// Returns `count` with the word for the job's tasks, after `prefix`.
    fn tasks(&self, count: u64, prefix: &str) -> String {
        let noun = task_noun(self.job.record.has_groups());
        counted(count, &format!("{prefix}{noun}"))
    }

    /// Returns a line for each notable fact that the totals do not show, such as a halt, retries or unprinted output.
    fn remarks(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(reason) = &self.halt_reason {
            lines.push(format!("halted, because {reason} (--halt)"));
        }
        if self.job.record.end == Some(End::Failed) {
            lines.push(DOUBTFUL.to_owned());
        }

        let retried = self.totals.inputs.retried + self.totals.added.retried;
        if let count @ 1.. = retried.saturating_sub(self.counts_before().retried) {
            let inputs = self.tasks(count, "");
            lines.push(format!("{inputs} succeeded only after a retry"));
        }
        lines.extend(self.observed.tally.replacement_remark());
        lines.extend(self.observed.tally.transfer_remark());

        if let count @ 1.. = self.by_others {
            lines.push(format!("other workers did {}", self.tasks(count, "")));
        }
        if let count @ 1.. = self.observed.partial_outputs {
            let inputs = self.tasks(count, "failed ");
            lines.push(format!("stdout holds partial output of {inputs}"));
        }
        if let count @ 1.. = self.observed.diverted_outputs {
            let inputs = self.tasks(count, "failed ");
            lines.push(format!(
                "the stdout of {inputs} went to stderr, so that the file gets each output only once"
            ));
        }
        if self.observed.has_unsynced_output {
            lines.push("stdout holds output of inputs that will run again".to_owned());
        }
        if self.has_unrecorded_losses() {
            lines.push(GONE_CAUSE.to_owned());
        }
        lines.extend(self.observed.missing.remarks());
        if let count @ 1.. = self.totals.held {
            let inputs = self.tasks(count, "");
            lines.push(format!(
                "the output of {inputs} is kept until the job is resumed"
            ));
        }
        lines
    }

    /// Returns the facts that get a summary line of their own: lost or unused hosts, and
    /// restarted inputs. Any warnings about them may be far up in a long log.
    fn incidents(&self) -> Vec<String> {
        let mut lines = self.observed.tally.hosts.remarks();

        if let Some(Restarted { count, list }) = &self.observed.restarted {
            lines.push(format!(
                "{} started again after an interruption; to list them:",
                self.tasks(*count, "")
            ));
            lines.push(format!(
                "  cat {}",
                quoted(list.as_os_str().as_encoded_bytes())
            ));
        }
        lines
    }

    /// Whether the run was stopped when every input had succeeded, but before it could record the end of the job.
    /// The queue may still have tasks that were not in the list, which `--resume` runs.
    fn has_stopped_at_the_end(&self) -> bool {
        let has_only_successes = self.figures.as_ref().is_ok_and(|figures| {
            let is_open = matches!(
                figures.state,
                JobStatus::Unfinished | JobStatus::Outdated | JobStatus::Done
            );
            is_open && figures.left + self.totals.held + self.revoked() == 0
        });
        has_only_successes && self.job.record.end.is_none() && !self.has_errors
    }

    fn may_resume(&self) -> bool {
        self.figures.as_ref().ok().is_none_or(|figures| {
            let is_open = matches!(
                figures.state,
                JobStatus::Unfinished | JobStatus::Outdated | JobStatus::Done
            );
            figures.left + figures.dead + self.totals.held > 0
                || (is_open && self.job.record.end.is_none())
        })
    }

    fn totals(&self) -> String {
        let name = &self.job.name;
        let figures = match &self.figures {
            Ok(figures) => figures,
            Err(fault) => return format!("job {name} cannot be counted: {fault}"),
        };

        let shown = self.shown(figures);
        let mut parts = self.successes(&shown);
        parts.extend(self.other_counts(&shown.figures));
        parts.push(match self.elapsed.as_secs() {
            0..10 => format!("after {:.1}s", self.elapsed.as_secs_f64()),
            _ => format!("after {}", compact(self.elapsed)),
        });
        format!("job {name}: {}", parts.join(", "))
    }

    fn successes(&self, shown: &ShownCounts) -> Vec<String> {
        let up_to_date = self.observed.tally.up_to_date;
        let done = shown.done_now.saturating_sub(up_to_date);

        let counts_groups = self.job.record.has_groups() && self.of_inputs.is_none();
        let mut parts = if counts_groups {
            vec![format!("{} done", counted(done, "group"))]
        } else {
            vec![format!("{done} done")]
        };
        if up_to_date > 0 {
            parts.push(format!("{up_to_date} up to date"));
        }
        if self.earlier.is_some() || shown.done_earlier > 0 {
            parts.push(format!("{} done earlier", shown.done_earlier));
        }
        parts
    }

    /// Returns the counts of the inputs that have not succeeded.
    fn other_counts(&self, figures: &Figures) -> Vec<String> {
        // The summary lists the inputs whose success was revoked separately. They have no task in
        // the broker, so `figures` includes them in `discarded`, or else in `left`. Subtract them from those counts.
        let revoked = self.revoked();
        let gone = figures.discarded.saturating_sub(revoked);
        let left = figures
            .left
            .saturating_sub(revoked.saturating_sub(figures.discarded));

        let others = [
            (figures.dead, "failed"),
            (figures.outdated, "outdated"),
            (self.failures.suspects(), "with a suspect reply"),
            (self.observed.missing.revoked(), "without an output here"),
            (self.observed.unsynced, "not safely on the disk"),
            (gone, "cancelled, dropped, or gone without a record"),
            (left, "left"),
            (figures.unlisted, "no longer listed"),
        ];
        let others = others.into_iter().filter(|(count, _)| *count > 0);
        others
            .map(|(count, label)| format!("{count} {label}"))
            .collect()
    }
}
