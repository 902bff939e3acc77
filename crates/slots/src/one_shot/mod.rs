//! Runs one `process` per task, and judges its input, its end and its `leftovers`. `reading` collects its output.

mod leftovers;
mod process;
mod reading;

use crate::command::Paths;
use crate::outbox::SlotMessage;
use crate::process::child::PIPE_CAPACITY;
use crate::run_output::RunOutput;
use crate::slot::{Slot, SlotRequest};
use crate::{CannotRun, DeliveredTask, ExitStatus, Outcome, guards, output_file, transfer};
use crossbeam_channel::Receiver;
use memchr::memmem;
use process::Process;
use rustix::process::test_kill_process_group;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use wq_base::terms::Term;
use wq_base::{Fault, Kind};
use wq_queue::task::Task;
use wq_template::Unfilled;

/// How long after the start of a command its output is first read. The delay lets a short command finish without being
/// slowed down: an early read would take about 40 µs of CPU time from it (a whole `cat` needs 1 ms), and a shorter
/// timer would cost another 20 µs.
const READ_DELAY: Duration = Duration::from_millis(10);

/// How long after the start of a command its output is first read, if the previous command wrote at least
/// [`LARGE_OUTPUT`] bytes. It is shorter than the usual delay, because this command too may write enough to fill its
/// pipe and block.
const SHORT_READ_DELAY: Duration = Duration::from_millis(2);

/// If a command writes at least this many bytes, the next command is expected to write enough to fill its pipe.
const LARGE_OUTPUT: usize = PIPE_CAPACITY / 4;

const QUOTED_CSV: Term = Term(
    "a task looks like CSV with quotes, which --colsep does not interpret; read the file with `worker run --csv \
     FILE`, or with `new_task --csv FILE` and `worker --fields`",
    "an input looks like CSV with quotes, which --colsep does not interpret; read the file with `worker run --csv FILE`",
);

const FILE_AS_OPTION: &str = "the command would take this file for an option; write `./{}` wherever the input is an \
    argument, or `-- {}` if the command accepts that";

const INPUT_AS_OPTION: &str = "a placeholder's value begins with a dash, so the command may take it for an option; for a \
    file name, write `./{}`, or `-- {}` if the command accepts that";

const GROUP_AS_ARGUMENT: &str = "the task is a group of several inputs, which a placeholder would pass as one argument; for \
    separate arguments, give the worker -X; to read the group on stdin, leave out the placeholder";

const NEEDS_FIELDS: &str = "is a placeholder only with --fields, so the command gets it as it is; add that option, or \
    `-I {}` if the braces are meant literally";

const BRACES_IN_SCRIPT: &str = "the script did not read its task, and the braces in it are left as they \
    are; to use them as placeholders, \
    write `--fields -- sh -c '… \"$1\"' sh {name}`, or likewise with --colsep; if \
    the braces are meant literally, `-I {}` silences this message";

/// The main loop of a slot's thread. Starts a process for each task that arrives in `requests`, or that the slot takes
/// from the shared queue of prefetched tasks.
pub(super) fn serve(slot: &Slot, requests: &Receiver<SlotRequest>) {
    let mut buffer = vec![0; PIPE_CAPACITY];
    let mut read_delay = READ_DELAY;

    for request in requests {
        let mut next = match request {
            SlotRequest::Run(job) => Some(job),
            SlotRequest::CheckOutput(task) => {
                check_output_and_report(slot, task);
                None
            }
            SlotRequest::Prepare | SlotRequest::Retire => None,
        };

        while let Some(job) = next {
            warn_about_input(slot, &job);
            let Some(run) = attempt(slot, &job, &mut buffer, read_delay) else {
                break;
            };

            read_delay = match &run {
                Ok(run) if run.output.size() >= LARGE_OUTPUT => SHORT_READ_DELAY,
                _ => READ_DELAY,
            };
            next = slot.report_and_take_next(run);
        }
    }
}

/// Tells the event loop whether `task` would start a process, or be skipped because its `--output` file is up to date.
/// The event loop needs to know because a skipped task does not count toward `--rate`.
fn check_output_and_report(slot: &Slot, task: Arc<Task>) {
    let needs_process = output_file::must_run(slot, &task);
    slot.outbox().send(SlotMessage::OutputChecked {
        task,
        needs_process,
    });
}

/// Warns if the command may misread the input of `job`.
fn warn_about_input(slot: &Slot, job: &DeliveredTask) {
    let command = slot.command();

    if command.misreads_group(&job.task) {
        return;
    }

    for input in slot.inputs(job) {
        if command.splits_quoted_csv(input.body) {
            slot.warn_once(QUOTED_CSV.as_str());
        }
        if let Some(warning) = command.terminator_warning(input.body) {
            slot.warn_always_once(warning);
        }
        if let Some(warning) = command.surprise(input) {
            slot.warn_always_once(warning);
        }
    }

    // A command without its task in the arguments is judged later, by whether it has read stdin.
    if let Some(Unfilled { placeholder, .. }) = command.unfilled_beside_input(job.task.item())
        && slot.is_new_warning(NEEDS_FIELDS)
    {
        slot.outbox()
            .warn(format!("`{placeholder}` {NEEDS_FIELDS}"));
    }
}

/// Runs the command for `job`, unless the rules of `--output` skip or refuse the task. Returns `None` if the attempt goes
/// on outside the slot.
fn attempt(
    slot: &Slot,
    job: &DeliveredTask,
    buffer: &mut [u8],
    read_delay: Duration,
) -> Option<Result<RunOutput, CannotRun>> {
    if slot.command().misreads_group(&job.task) {
        return Some(Ok(
            ExitStatus::Impossible(GROUP_AS_ARGUMENT.to_owned()).into()
        ));
    }

    if let Some(client) = slot.command().transfer() {
        return transfer::attempt(slot, client, job, |paths| {
            run(slot, job, paths, buffer, read_delay)
        });
    }

    if let Some(settings) = slot.command().output() {
        return Some(output_file::make(slot, settings, job, |staged| {
            let paths = Paths {
                staged: Some(staged),
                directory: None,
            };
            run(slot, job, paths, buffer, read_delay)
        }));
    }

    Some(match output_file::conflict(&job.task) {
        Some(reason) => Ok(ExitStatus::Impossible(reason).into()),
        None => run(slot, job, Paths::default(), buffer, read_delay),
    })
}

/// Runs the command for the task `job`, and judges how it has ended.
fn run(
    slot: &Slot,
    job: &DeliveredTask,
    paths: Paths<'_>,
    buffer: &mut [u8],
    read_delay: Duration,
) -> Result<RunOutput, CannotRun> {
    let command = slot.command();
    let inputs = slot.inputs(job);
    let like_options = command.inputs_like_options(&inputs);
    if like_options
        .iter()
        .any(|input| is_file_with_dash(input, paths))
    {
        return Ok(ExitStatus::Impossible(FILE_AS_OPTION.to_owned()).into());
    }
    if !like_options.is_empty() {
        slot.warn_once(INPUT_AS_OPTION);
    }

    let mut capture = slot.capture(job);
    if command.transfer().is_some() {
        capture.collect_complaints();
    }

    let mut process = Process {
        slot,
        job,
        paths,
        buffer,
        capture: &mut capture,
        read_delay,
    };
    let end = match process.run_in_parts(&inputs) {
        Ok(end) => end,
        Err(error) => return command.spawn_failure(job, &error).map(RunOutput::from),
    };

    let mut run = capture.finish(end.status);
    run.stopped = end.stopped;
    if command.is_shell_line() {
        guards::explain(&mut run.outcome);
    }
    run.has_left_processes =
        command.transfer().is_some() && test_kill_process_group(end.pid).is_ok();

    // Treat the exit codes of `--ok-exit` as success, unless the command's terminal has been closed. In that case the
    // exit code may only mean that the command could not write its output.
    if command.is_ok_exit(&run.outcome.status) && !run.outcome.has_lost_terminal {
        run.outcome.status = ExitStatus::Exit(0);
    }

    let has_read_stdin = end.unread < end.written;
    if has_read_stdin {
        slot.record_stdin_read();
    } else if end.written > 0 {
        check_unread_task(slot, job, &mut run)?;
    }
    Ok(run)
}

/// Whether `input` begins with a dash, and names a file in the command's directory. Any other such input may be meant
/// as an option.
fn is_file_with_dash(input: &[u8], paths: Paths<'_>) -> bool {
    let directory = paths.directory.unwrap_or(Path::new("."));
    input.starts_with(b"-")
        && directory
            .join(OsStr::from_bytes(input))
            .symlink_metadata()
            .is_ok()
}

/// Handles a command that has read nothing of the body on its stdin. Fails if a mistake in the command is the cause.
fn check_unread_task(
    slot: &Slot,
    job: &DeliveredTask,
    run: &mut RunOutput,
) -> Result<(), CannotRun> {
    if slot.command().has_body_in_arguments() {
        return Ok(());
    }

    fail_on_unfilled_placeholder(slot, job.task.item(), &run.outcome)?;
    // The user gets a note if the command has succeeded without seeing its task.
    run.has_ignored_task = run.outcome.status == ExitStatus::Exit(0);
    Ok(())
}

/// Fails if a command did not get its task because the user forgot `--fields` or `--colsep`, so that its placeholders
/// were not filled. The error stops the worker, which would otherwise use up all other tasks in the same way.
fn fail_on_unfilled_placeholder(
    slot: &Slot,
    body: &[u8],
    outcome: &Outcome,
) -> Result<(), CannotRun> {
    if slot.command_has_read_stdin() || slot.control().is_interrupted() {
        return Ok(());
    }
    let Some(Unfilled {
        placeholder,
        option,
    }) = slot.command().unfilled_placeholder(body)
    else {
        return Ok(());
    };

    // If the command has failed, blame the unfilled placeholder only if stderr quotes it. A correct command may also
    // fail before it reads stdin, as `ssh HOST jq '{name}'` does when the host is down.
    let is_mistake = match outcome.status {
        ExitStatus::Exit(0) => true,
        ExitStatus::Exit(_) => memmem::find(&outcome.stderr, placeholder.as_bytes()).is_some(),
        _ => false,
    };
    if !is_mistake {
        return Ok(());
    }

    let Some(option) = option else {
        // The apparent placeholder is inside a script, where the braces may be meant literally, so only warn. A correct
        // script may succeed without reading stdin, as `test -e out || jq '{name}'` does.
        slot.warn_always_once(BRACES_IN_SCRIPT);
        return Ok(());
    };

    let text = format!(
        "the command did not get its task: it did not read stdin, and `{placeholder}` is a \
         placeholder only with {option}; add that option, or `-I {{}}` if the braces are meant \
         literally"
    );
    Err(CannotRun::Ever(Fault::new(Kind::Config, text)))
}
