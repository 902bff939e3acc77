//! Runs a slot's command under `--transfer`, and turns what happened to its files into the attempt's outcome.

use super::command::Paths;
use super::output_file;
use super::slot::Slot;
use crate::disk;
use crate::output_file::CommandEnd;
use crate::sink::ListedInput;
use crate::slots::run_output::RunOutput;
use crate::slots::{CannotRun, DeliveredTask, ExitStatus};
use crate::transfer::{Client, Fetched, MustStop, Returned, TransferError, Workspace};
use std::path::PathBuf;
use std::sync::Arc;
use work_queue::base::{Fault, Kind, escape};
use work_queue::task::{Task, headers};

const INTERRUPTED: &str = "the transfer of its files was interrupted";

/// How many bytes of an input a message quotes.
const INPUT_PREVIEW: usize = 200;

/// The key under which the warnings about files that stay on the host are counted.
const FILES_LEFT: &str = "files left on the host";
const SHARED_BASE: &str = "shared base files";

/// Fetches the files of `job`, lets the closure `run` run the command among them, and returns the output.
pub(super) fn attempt(
    slot: &Slot,
    client: &Client,
    job: &DeliveredTask,
    run: impl FnOnce(Paths<'_>) -> Result<RunOutput, CannotRun>,
) -> Result<RunOutput, CannotRun> {
    let task = &job.task;
    let output = match output_name(slot, task) {
        Ok(output) => output,
        Err(reason) => return Ok(ExitStatus::Impossible(reason).into()),
    };

    // Fetch the task's files. A draining worker aborts that transfer, because no work is lost yet. Sending the output
    // back, further down, is aborted only by an interruption.
    let is_stopping = condition(slot, |slot| {
        slot.control().is_interrupted() || slot.is_draining()
    });
    let entered = match client.fetch(listed_input(slot, task), output.as_deref(), &is_stopping) {
        Ok(Fetched::Run(arrival)) => client.enter(*arrival),
        Ok(Fetched::Skip(skip)) => return Ok(output_file::skipped(slot, skip)),
        Err(error) => Err(error),
    };
    let workspace = match entered {
        Ok(workspace) => workspace,
        // Only the worker's draining has aborted the transfer, so the task is not to blame.
        Err(TransferError::Interrupted) if !slot.control().is_interrupted() => {
            return Err(CannotRun::ForNow(INTERRUPTED.to_owned()));
        }
        Err(error) => return status_of(error, client, job).map(RunOutput::from),
    };
    if let Some(text) = client
        .describe_sharing()
        .filter(|_| slot.is_new_warning(SHARED_BASE))
    {
        slot.outbox().warn(text);
    }

    let mut run = run(Paths {
        staged: workspace.staged().as_deref(),
        directory: Some(&workspace.work()),
    })?;
    run.outcome.stderr = workspace.with_final_names(&run.outcome.stderr);

    // An interrupted command counts as failed, and its files stay on the host.
    let was_interrupted = output_file::refuse_if_interrupted(slot, &mut run);
    if !was_interrupted {
        if let Err(error) = send_back(slot, client, workspace, &mut run) {
            run.outcome.status = status_of(error, client, job)?;
        }
    }

    if let Some(text) = client.take_warning() {
        slot.outbox().warn_always(text);
    }
    Ok(run)
}

fn condition(slot: &Slot, holds: fn(&Slot) -> bool) -> MustStop {
    let slot = slot.clone();
    Arc::new(move || holds(&slot))
}

/// Whether the command would run for `task`, which it does not if the output is up to date.
pub(super) fn must_run(slot: &Slot, client: &Client, task: &Task) -> bool {
    client.must_run(
        listed_input(slot, task),
        &condition(slot, Slot::is_draining),
    )
}

/// Tells the user's machine how the command has ended. After a success, sends the output too, and corrects `run` if
/// that output is not committed.
fn send_back(
    slot: &Slot,
    client: &Client,
    workspace: Workspace<'_>,
    run: &mut RunOutput,
) -> Result<(), TransferError> {
    if run.outcome.status != ExitStatus::Exit(0) {
        let is_full = disk::mentions_full_disk(&run.outcome.stderr) || !client.has_room();
        workspace.fail(&run.outcome.stderr);
        if is_full {
            return Err(TransferError::Disk(
                "the command has found the disk full".to_owned(),
            ));
        }
        return Ok(());
    }

    let complaints = run.complaints.take().unwrap_or_default().finish();
    let is_interrupted = condition(slot, |slot| slot.control().is_interrupted());
    let Returned { end, warning } = workspace.succeed(&complaints)?.send(is_interrupted)?;
    if let Some(end) = end {
        output_file::correct_outcome(slot, end, CommandEnd::Succeeded, run);
    }
    if let Some(warning) = warning {
        if slot.is_new_warning(FILES_LEFT) {
            slot.outbox().warn_always(warning);
        }
    }
    Ok(())
}

/// Returns the name of the output of `task`, if the job has `--output`. Fails if the task can have no output.
fn output_name(slot: &Slot, task: &Task) -> Result<Option<PathBuf>, String> {
    let Some(settings) = slot.command().output() else {
        return Ok(None);
    };

    let target = output_file::target_of(settings, task)?;
    Ok(Some(target.path().to_owned()))
}

/// Names `task` for the user's machine. No input has the position 0, so a task from outside the list is refused there.
fn listed_input<'a>(slot: &Slot, task: &'a Task) -> ListedInput<'a> {
    ListedInput {
        position: slot.position_in_any_list(task).unwrap_or(0),
        body: &task.body,
    }
}

/// Returns the status of an attempt whose transfer has failed. Fails if the task is not to blame: either the
/// problem is temporary, or the host must leave the job.
fn status_of(
    error: TransferError,
    client: &Client,
    job: &DeliveredTask,
) -> Result<ExitStatus, CannotRun> {
    let has_been_tried = job.redelivered || headers::attempt(&job.task) > 1;

    match error {
        TransferError::Impossible(reason) => Ok(ExitStatus::Impossible(reason)),
        TransferError::Failed(reason) => Ok(ExitStatus::Refused(reason)),
        TransferError::Interrupted => Ok(ExitStatus::Refused(INTERRUPTED.to_owned())),
        TransferError::Closed => Err(CannotRun::ForNow(INTERRUPTED.to_owned())),
        TransferError::NoRoomForOutput => {
            Err(CannotRun::ForNow(output_file::DISK_WAS_FULL.to_owned()))
        }
        TransferError::Shortage(reason) => Err(CannotRun::ForNow(reason)),
        // An input that has failed before may fit on no host. It fails, or it would drive all hosts out of the job.
        TransferError::Disk(reason) if has_been_tried && client.has_room() => {
            Ok(ExitStatus::Refused(reason))
        }
        TransferError::Disk(reason) => Err(leave_job(&describe_no_room(job, &reason))),
        TransferError::NoBase(reason) => {
            Err(leave_job(&format!("cannot fetch the base files: {reason}")))
        }
    }
}

fn describe_no_room(job: &DeliveredTask, reason: &str) -> String {
    let body = job.task.item();
    format!(
        "no room for the input `{}`: {reason}; --workdir puts the scratch directories on another disk, and a \
         smaller -j needs less space",
        escape(&body[..body.len().min(INPUT_PREVIEW)])
    )
}

/// Returns the error that makes this host leave the job.
fn leave_job(reason: &str) -> CannotRun {
    let text = format!("{reason}; this host leaves the job, and its inputs are requeued");
    CannotRun::Ever(Fault::new(Kind::InputOutput, text))
}
