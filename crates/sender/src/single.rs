//! Sends a single task.

use crate::config::{BodySource, Config, MakeConnector};
use crate::input::{Pending, read_body};
use crate::recorder::Recorder;
use crate::reporter::Reporter;
use crate::results::Printer;
use crate::send::Components;
use crate::{hints, send};
use std::os::unix::ffi::OsStrExt as _;
use wq_base::output::Report;
use wq_base::{ExitCode, Fault, Kind, SignalEscalation, WhenInterrupted, interruptible, on_signal};

/// Sends a single task. With `--wait`, returns the exit code of the task's command.
pub(crate) fn run(
    config: &Config,
    source: &BodySource,
    make_connector: MakeConnector<'_>,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let when_interrupted = on_signal(SignalEscalation::FIRST, || {})?;
    let body = body(source, &when_interrupted, report)?;
    let connector = make_connector(when_interrupted)?;

    let mut parts = Components {
        pending: Pending::single(body, &config.task),
        recorder: Recorder::default(),
        history: None,
        printer: Printer::open(&config.printer, report)?,
        reporter: Reporter::new(&config.reporter, report),
    };
    if config.results.waits() {
        parts.reporter.show_bar();
    }

    let outcome = send::run(&config.send, &config.results, &connector, &mut parts);
    let counts = parts.recorder.counts();
    let command_status = parts.recorder.last_status();

    if let Err(fault) = outcome {
        // An interruption is not an error if the task's confirm arrived together with the signal,
        // and no result is expected.
        let is_complete = counts.confirmed > 0 && !config.results.are_requested();
        let is_harmless = fault.kind == Kind::Interrupted && is_complete;
        if !is_harmless {
            return Err(fault);
        }
    }

    // Fail if stdout could not be written.
    if let Err(fault) = report.result() {
        let text = format!("the task was sent and confirmed, but {fault}");
        return Err(Fault::new(fault.kind, text));
    }

    // The task is in the queue, but its result can no longer arrive.
    if counts.unanswered > 0 {
        return Ok(ExitCode::NOT_ACCEPTED);
    }

    Ok(command_status.map_or(ExitCode::DONE, ExitCode))
}

fn body(
    source: &BodySource,
    when_interrupted: &WhenInterrupted,
    report: &Report,
) -> Result<Vec<u8>, Fault> {
    match source {
        BodySource::File(path) => {
            let path = path.clone();
            interruptible(when_interrupted, move || read_body(&path))
        }
        BodySource::Words(words) => {
            if let Some(warning) = hints::for_message(words) {
                report.warn(&warning);
            }

            if words.is_empty() {
                return Ok(b"Hello World!".to_vec());
            }
            let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
            Ok(words.join(&b' '))
        }
    }
}
