//! The last lines of a run: the totals, the causes of failures, and the commands to go on with.

use super::failures::Failures;
use crate::admin::{self, columns::compact};
use crate::run::job::broker::Broker;
use crate::run::job::counts::{Figures, State};
use crate::run::job::ledger::Totals;
use crate::run::job::store::Job;
use std::time::Duration;
use std::{env, fs};
use work_queue::base::{ExitCode, Fault, Kind, counted, quoted};
use work_queue::output::{Report, Verbosity, stdout_file};

/// So many causes fit on a screen with the rest.
const MAX_CAUSES: usize = 4;

pub const INCOMPLETE: &str = "its list was not sent completely; the missing inputs need a new job";

pub struct Summary<'a> {
    pub job: &'a Job,
    pub broker: &'a Broker,
    pub figures: Result<Figures, Fault>,
    pub totals: Totals,
    pub failures: Failures,
    pub halt_reason: Option<String>,
    pub elapsed: Duration,
}

impl Summary<'_> {
    pub fn print(&self, code: ExitCode, config: &admin::Config, report: &mut Report) {
        let name = &self.job.name;
        if self.job.record.sent.is_none() {
            report.warn_always(&format!("job {name}: {INCOMPLETE}"));
        }
        if let Ok(figures) = &self.figures {
            report.json_event("job", || figures.fields(&self.job.record));
            report.flush();
        }
        let resume = self.broker.resume_hint(name) + &redirection();
        let resume = self.may_resume().then_some(resume);
        if report.is_quiet() || report.is_json() {
            if code != ExitCode::DONE {
                let fault = Fault::new(Kind::Other, self.totals());
                report.error(&fault.with_commands(resume.into_iter().collect()).into());
            }
            return;
        }
        let mut lines = vec![self.totals()];
        lines.extend(self.remarks());
        let hint = |subcommand| self.broker.job_hint(subcommand, name);
        let figures = self.figures.as_ref().ok();
        if figures.is_some_and(|it| it.state == State::Done) && resume.is_none() {
            lines.push(format!("details: {}", hint("history")));
        } else {
            let has_dead = figures.is_some_and(|it| it.dead > 0);
            lines.extend(if has_dead {
                causes(config, report)
            } else {
                Vec::new()
            });
            if self.failures.suggest_ok_exit() {
                lines
                    .push("if exit code 1 is no failure, as with grep, add --ok-exit 1".to_owned());
            }
            if let Some(resume) = resume {
                let only_failed = figures.is_some_and(|it| it.left == 0) && has_dead;
                let purpose = if only_failed {
                    "to run the failed inputs again:"
                } else {
                    "to continue:"
                };
                lines.extend([purpose.to_owned(), format!("  {resume}")]);
            }
            lines.push("details:".to_owned());
            let subcommands = ["status", "dead", "history"].into_iter();
            let subcommands = subcommands.filter(|it| has_dead || *it != "dead");
            lines.extend(subcommands.map(|it| format!("  {}", hint(it))));
        }
        for line in lines {
            report.line_on_stderr(&line);
        }
    }

    /// A reader such as `head` has seen enough, so one line suffices.
    pub fn print_for_closed_pipe(&self, report: &Report) {
        let name = &self.job.name;
        report.note(&match self.job.record.sent {
            Some(_) => format!(
                "stdout was closed; to continue: {}",
                self.broker.resume_hint(name)
            ),
            None => format!("stdout was closed before job {name} had its whole list"),
        });
    }

    fn remarks(&self) -> Vec<String> {
        let mut lines = Vec::new();
        lines.extend(
            self.halt_reason
                .iter()
                .map(|it| format!("halted, because {it} (--halt)")),
        );
        if let count @ 1.. = self.totals.inputs.retried + self.totals.added.retried {
            lines.push(format!(
                "{} succeeded only after a retry",
                counted(count, "input")
            ));
        }
        if let count @ 1.. = self.totals.held {
            let inputs = counted(count, "input");
            lines.push(format!(
                "the output of {inputs} is kept until the job is resumed"
            ));
        }
        lines.extend(self.failures.lines());
        lines
    }

    fn may_resume(&self) -> bool {
        self.figures.as_ref().ok().is_none_or(|figures| {
            let is_open = matches!(figures.state, State::Unfinished | State::Done);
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
        let mut parts = vec![format!("{} done", figures.done)];
        let others = [
            (figures.dead, "failed"),
            (
                figures.discarded,
                "cancelled, dropped, or gone without a record",
            ),
            (figures.left, "left"),
        ];
        let others = others.into_iter().filter(|(count, _)| *count > 0);
        parts.extend(others.map(|(count, label)| format!("{count} {label}")));
        parts.push(match self.elapsed.as_secs() {
            0..10 => format!("after {:.1}s", self.elapsed.as_secs_f64()),
            _ => format!("after {}", compact(self.elapsed)),
        });
        format!("job {name}: {}", parts.join(", "))
    }
}

/// What makes a resumed job append to the file that this session has written, if there is one.
fn redirection() -> String {
    if stdout_file().is_none() {
        return String::new();
    }
    // Only Linux has this link.
    let path = fs::read_link("/proc/self/fd/1")
        .ok()
        .filter(|it| it.exists());
    let path = path.unwrap_or_else(|| "FILE".into());
    let directory = env::current_dir().unwrap_or_default();
    let name = path.strip_prefix(directory).unwrap_or(&path);
    format!(" >> {}", quoted(name.as_os_str().as_encoded_bytes()))
}

fn causes(config: &admin::Config, report: &Report) -> Vec<String> {
    let mut causes = match admin::causes(config, &mut report.for_thread(Verbosity::Quiet)) {
        Ok(causes) => causes,
        Err(fault) => return vec![format!("the causes cannot be read: {fault}")],
    };
    let shown: Vec<String> = causes.by_ref().take(MAX_CAUSES).collect();
    let mut lines: Vec<_> = shown
        .iter()
        .flat_map(|it| it.lines())
        .map(str::to_owned)
        .collect();
    if let others @ 1.. = causes.count() {
        lines.push(format!("and {}", counted(others as u64, "other cause")));
    }
    lines
}
