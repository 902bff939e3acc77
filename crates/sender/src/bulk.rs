//! Sends a list of tasks.

use crate::config::{BulkConfig, Config, MakeConnector};
use crate::counts::{ResultCounts, SendCounts};
use crate::halt::{Halt, HaltMode};
use crate::input::{GroupGuard, Pending, Selection, TaskList};
use crate::joblog::LoggedTasks;
use crate::recorder::Recorder;
use crate::reporter::{Reporter, Summary};
use crate::results::Printer;
use crate::send::Components;
use crate::sent_log::SentLog;
use crate::unsent::Unsent;
use crate::{metrics_file, send};
use crossbeam_channel::{Receiver, select};
use std::time::Instant;
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::{
    ExitCode, Fault, Kind, SignalEscalation, WhenInterrupted, counted, interruptible, on_signal,
};

/// Sends a list of tasks, and writes the `--metrics-file` whether or not sending succeeds.
pub(crate) fn run(
    config: &Config,
    files: &BulkConfig,
    make_connector: MakeConnector<'_>,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let mut counts = SendCounts::default();
    let Some(path) = &files.metrics_file else {
        return send_list(config, files, make_connector, report, &mut counts);
    };
    metrics_file::check(path)?;

    let started = Instant::now();
    let outcome = send_list(config, files, make_connector, report, &mut counts);

    let queue = config.send.queue.name.as_str();
    let is_success = matches!(outcome, Ok(ExitCode::DONE));
    match metrics_file::write(path, queue, counts, started.elapsed(), is_success) {
        Err(fault) if outcome.is_ok() => return Err(fault),
        Err(fault) => report.warn(&fault.to_string()),
        Ok(()) => {}
    }
    outcome
}

/// Sends a list of tasks and prints the summary. Stores the totals in `counts` even if sending fails.
fn send_list(
    config: &Config,
    files: &BulkConfig,
    make_connector: MakeConnector<'_>,
    report: &mut Report,
    counts: &mut SendCounts,
) -> Result<ExitCode, Fault> {
    let started = Instant::now();
    let (signal_sender, signals) = crossbeam_channel::unbounded();
    let when_interrupted = on_signal(SignalEscalation::BULK, move || {
        let _ = signal_sender.send(());
    })?;
    let connector = make_connector(when_interrupted.clone())?;
    let Opened {
        mut parts,
        group_guard,
        skipped_failures,
    } = open(config, files, &connector, &when_interrupted, report)?;

    let outcome = send::run(&config.send, &config.results, &connector, &mut parts);
    // Make `--group` stop waiting for more lines, so that an incomplete group reaches the `--unsent` file too.
    drop(group_guard);
    let outcome = save_unsent(outcome, &mut parts, &signals);

    parts.warn_about_input();
    // Report the skipped empty lines here too. They are normally reported when the whole list has been read, which does
    // not happen if sending stops early.
    parts.reporter.skipped_empty(parts.pending.take_empty());

    *counts = final_counts(&parts);

    let results = parts.recorder.results();
    parts.reporter.send_summary(&Summary {
        counts: *counts,
        results,
        unsent: parts.recorder.unsent().and_then(Unsent::summary),
        batch: parts.pending.batch(),
        elapsed: started.elapsed(),
    });

    // Fail only after the summary: for an error in sending, in reading the list, or in writing to stdout.
    outcome?;
    parts.pending.fail_on_read_error()?;
    let triggered_halt = parts.pending.is_halted().then_some(config.results.halt);
    report.result()?;

    let code = exit_code(*counts, results, triggered_halt);
    if code == ExitCode::DONE && triggered_halt.is_none() && skipped_failures > 0 {
        let text = format!(
            "the job log shows {}, which --resume skips; to send such tasks again, use --resume-failed",
            counted(skipped_failures, "failed task")
        );
        return Err(Fault::new(Kind::Other, text));
    }
    Ok(code)
}

/// Returns the counts of the sent tasks, together with those of the input that never became a task. Warns if the lines
/// of an incomplete group were left over.
fn final_counts(parts: &Components<'_>) -> SendCounts {
    let mut counts = parts.recorder.counts();
    counts.failed += parts.pending.too_large();
    counts.skipped = parts.pending.skipped();

    if let held @ 1.. = parts.pending.held() {
        counts.not_sent += 1;
        parts.reporter.warn(&format!(
            "an incomplete group was neither sent nor saved (lines: {held})"
        ));
    }
    counts
}

/// A bulk send that is ready to start.
struct Opened<'a> {
    parts: Components<'a>,
    /// Once this guard is dropped, `--group` stops waiting for more lines.
    group_guard: Option<GroupGuard>,
    /// The number of failed tasks in the job log that `--resume` does not send again.
    skipped_failures: u64,
}

/// Opens the input and output files of a bulk send, and starts reading the list of tasks in the background.
fn open<'a>(
    config: &'a Config,
    files: &BulkConfig,
    connector: &Connector,
    when_interrupted: &WhenInterrupted,
    report: &'a mut Report,
) -> Result<Opened<'a>, Fault> {
    let source = files.source.clone();
    let group = files.group;
    let empty = files.empty;
    let mut list = interruptible(when_interrupted, move || {
        TaskList::open(&source, group, empty)
    })?;
    list.announce_pipe(&config.send.queue.name, connector);

    let (sent_log, sent_bodies) = match &files.skip_sent {
        Some(path) => {
            let (log, bodies) = SentLog::open(path, when_interrupted, report)?;
            (Some(log), Some(bodies))
        }
        None => (None, None),
    };

    // Open the job log and the `--unsent` file last, because opening empties them. If an earlier step fails, they thus
    // keep their old content.
    let mut printer = Printer::open(&config.printer, report)?;
    let unsent = files.unsent.as_deref().map(Unsent::create).transpose()?;

    let mut reporter = Reporter::new(&config.reporter, report);
    match files.source.terminal_prompt() {
        // The user types the list on the terminal, where a progress bar would get in the way.
        Some(prompt) => reporter.note(&prompt),
        None => reporter.show_bar(),
    }

    let logged = printer.take_logged();
    let skipped_failures = logged.as_ref().map_or(0, LoggedTasks::skipped_failures);

    let size = list.size();
    let is_pipe = list.is_pipe();
    let group_guard = list.group_guard();
    let chunks = list.read_in_background(Selection {
        logged,
        sent: sent_bodies,
        needs_total: config.results.halt.is_percentage,
    })?;

    let parts = Components {
        pending: Pending::list(chunks, size, is_pipe, &config.task),
        recorder: Recorder::new(unsent, sent_log),
        history: None,
        printer,
        reporter,
    };
    Ok(Opened {
        parts,
        group_guard,
        skipped_failures,
    })
}

/// Returns the exit code of a bulk send that had no fatal error. `halt` is the `--halt` policy, if
/// it stopped the sending early.
fn exit_code(counts: SendCounts, results: ResultCounts, halt: Option<Halt>) -> ExitCode {
    let is_clean =
        |halt: &Halt| counts.failed == 0 && (halt.mode == HaltMode::Now || counts.unanswered == 0);
    if let Some(halt) = halt.filter(is_clean) {
        halt.exit_code(results)
    } else if counts.failed > 0 || counts.not_sent > 0 || counts.unanswered > 0 {
        ExitCode::NOT_ACCEPTED
    } else if results.failed > 0 {
        ExitCode::FAILURE
    } else {
        ExitCode::DONE
    }
}

/// If sending stopped early, copies the rest of the input to the `--unsent` file. Returns
/// `outcome`, combined with any error from writing that file.
fn save_unsent(
    outcome: Result<(), Fault>,
    parts: &mut Components<'_>,
    signals: &Receiver<()>,
) -> Result<(), Fault> {
    let Some(file_name) = parts.recorder.unsent().map(Unsent::file) else {
        return outcome;
    };

    if let Err(fault) = &outcome {
        if fault.kind == Kind::Interrupted {
            // Discard the signal that stopped the sending, so that it does not also stop the copying of the remaining
            // input to the `--unsent` file.
            let _ = signals.try_recv();
        }
        copy_remaining(parts, &file_name, &fault.to_string(), signals);
    } else if parts.pending.is_halted() {
        copy_remaining(parts, &file_name, "halted (--halt)", signals);
    }

    let Some(write_error) = parts.recorder.unsent().and_then(Unsent::fault) else {
        return outcome;
    };
    Err(match outcome {
        Ok(()) => write_error,
        Err(fault) => Fault::new(fault.kind, format!("{fault}; {write_error}")),
    })
}

/// Copies the remaining input to the `--unsent` file, until the input ends or a signal arrives. The name `file`, and
/// the `reason` why sending has stopped, appear in the warnings.
fn copy_remaining(parts: &mut Components<'_>, file: &str, reason: &str, signals: &Receiver<()>) {
    let mut has_warned = false;
    loop {
        // The recorder writes each record that is not sent to the file.
        while let Some(record) = parts.pending.next_record() {
            parts.recorder.not_sent(&record);
        }

        let Some(chunks) = parts.pending.chunks() else {
            // The input has ended.
            return;
        };
        let must_wait = chunks.is_empty();
        if must_wait && !has_warned {
            // A file is copied quickly, but stdin may stay open for a long time, so the user is told about the wait.
            parts.reporter.warn(&format!(
                "{reason}; copying the rest of the input to {file}; {} skips this",
                wq_base::stop_signal_name()
            ));
            has_warned = true;
        }

        select! {
            recv(chunks) -> chunk => parts.pending.accept(chunk.ok()),
            recv(signals) -> _ => {
                return parts.reporter.warn(&format!("the rest of the input is not in {file}"));
            }
        }
    }
}
