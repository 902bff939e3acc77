//! Runs a slot's command among the files that have arrived, and turns what becomes of its output into the outcome.

use super::report_full_disk;
use crate::command::Paths;
use crate::outbox::SlotMessage;
use crate::output_file::MAY_BE_CUT;
use crate::slot::Slot;
use crate::{CannotRun, DeliveredTask, ExitStatus, FilesId, RunOutput, output_file};
use crossbeam_channel::{SendError, bounded};
use std::sync::Arc;
use wq_base::{Fault, Kind, disk, spawn};
use wq_files::output_file::CommandEnd;
use wq_files::transfer::{Client, Fetched, MustStop, Parcel, TransferError};
use wq_queue::task::{Task, headers};

const INTERRUPTED: &str = "the transfer of its files was interrupted";

/// The key under which a warning is counted.
const SHARED_BASE: &str = "shared base files";

/// A command that has ended, with what must return to the user's machine.
struct Finished {
    task: Arc<Task>,
    run: RunOutput,
    parcel: Parcel,
    must_stop: MustStop,
}

/// Lets the closure `run` run the command of `job` among its files. Returns `None` if the slot is free again while the
/// output returns. The attempt then ends with [`SlotMessage::Returned`].
pub(crate) fn attempt(
    slot: &Slot,
    client: &Client,
    job: &DeliveredTask,
    run: impl FnOnce(Paths<'_>) -> Result<RunOutput, CannotRun>,
) -> Option<Result<RunOutput, CannotRun>> {
    let files = job.files.unwrap_or_default();
    let result = match run_command(slot, client, job, run) {
        Ok(finished) if may_return_later(slot, &finished) => {
            return return_in_background(slot, files, finished);
        }
        Ok(finished) => send_back(slot, finished),
        Err(result) => *result,
    };

    warn_of_leftovers(slot);
    Some(result)
}

/// Runs the command. Fails with the attempt's result if nothing returns to the user's machine.
fn run_command(
    slot: &Slot,
    client: &Client,
    job: &DeliveredTask,
    run: impl FnOnce(Paths<'_>) -> Result<RunOutput, CannotRun>,
) -> Result<Finished, Box<Result<RunOutput, CannotRun>>> {
    let without_command = |error| Box::new(status_of(slot, error).map(RunOutput::from));

    let taken = slot.shared().transfers.take(job.files.unwrap_or_default());
    let (fetched, must_stop) = taken.ok_or_else(|| without_command(TransferError::Closed))?;
    let mut workspace = match fetched.map_err(without_command)? {
        Fetched::Run(arrival) => client.enter(*arrival).map_err(without_command)?,
        Fetched::Skip(skip) => return Err(Ok(output_file::skipped(slot, job, skip)).into()),
        Fetched::Done => return Err(Ok(ExitStatus::Exit(0).into()).into()),
    };
    if let Some(text) = client
        .describe_sharing()
        .filter(|_| slot.is_new_warning(SHARED_BASE))
    {
        slot.outbox().warn(text);
    }

    let result = run(Paths {
        staged: workspace.staged().as_deref(),
        directory: Some(&workspace.work()),
    });
    let mut run = result.map_err(Err)?;
    run.outcome.stderr = workspace.with_final_names(&run.outcome.stderr);
    // Leftover writers have had only copies, so they are never spared.
    run.stopped = None;
    workspace.is_still_in_use = run.has_left_processes;

    // An interrupted command counts as failed, and its files stay on the host.
    if output_file::refuse_if_interrupted(slot, &mut run) {
        return Err(Ok(run).into());
    }

    let number = headers::attempt(&job.task);
    let beside_work = workspace.work().with_file_name(".");
    let may_be_cut = || {
        workspace.staged().is_some()
            && disk::may_have_cut_output(&beside_work, &run.outcome.stderr, number)
    };
    let parcel = match run.outcome.status {
        ExitStatus::Exit(0) if may_be_cut() => {
            run.outcome.status = ExitStatus::Refused(MAY_BE_CUT.to_owned());
            Ok(workspace.fail(MAY_BE_CUT.as_bytes()))
        }
        ExitStatus::Exit(0) => {
            workspace.succeed(&run.complaints.take().unwrap_or_default().finish())
        }
        _ => Ok(workspace.fail(&run.outcome.stderr)),
    };
    match parcel {
        Ok(parcel) => Ok(Finished {
            task: Arc::clone(&job.task),
            run,
            parcel,
            must_stop,
        }),
        Err(error) => Err(with_error(slot, run, error).into()),
    }
}

/// Whether the next command may start before the outcome of `finished` is known. It may not if that outcome is likely to
/// halt the job.
fn may_return_later(slot: &Slot, finished: &Finished) -> bool {
    finished.parcel.is_likely_accepted() && !slot.shared().output.halts_on_success()
}

/// Frees the slot, and lets a thread end the attempt. Returns the attempt's result if no thread can start.
fn return_in_background(
    slot: &Slot,
    files: FilesId,
    finished: Finished,
) -> Option<Result<RunOutput, CannotRun>> {
    let (hand_over, handed) = bounded(1);
    let owner = slot.clone();
    let started = spawn("return", move || {
        for finished in handed.iter().take(1) {
            let run = send_back(&owner, finished);
            warn_of_leftovers(&owner);
            owner.outbox().send(SlotMessage::Returned {
                slot: owner.index(),
                files,
                run,
            });
        }
    });

    if started.is_err() {
        return Some(send_back(slot, finished));
    }

    slot.outbox().send(SlotMessage::Returning(slot.index()));
    let SendError(finished) = hand_over.send(finished).err()?;
    Some(send_back(slot, finished))
}

/// Tells the user's machine how the command has ended, sends any output, and corrects the outcome to match the answer.
fn send_back(
    slot: &Slot,
    Finished {
        task,
        mut run,
        mut parcel,
        must_stop,
    }: Finished,
) -> Result<RunOutput, CannotRun> {
    if run.output.may_have_stdout {
        parcel.on_stdout();
    }
    let end = match parcel.send(must_stop) {
        Ok(end) => end,
        Err(error) => return with_error(slot, run, error),
    };

    if let Some(end) = end {
        run = output_file::correct_outcome(slot, &task, end, CommandEnd::Succeeded, run)?;
    }

    // A failure on a disk that others have filled is not the input's fault.
    let client = slot
        .command()
        .transfer()
        .filter(|_| run.outcome.status != ExitStatus::Exit(0));
    match client.map(Client::check_disk) {
        Some(Err(error)) => with_error(slot, run, error),
        _ => Ok(run),
    }
}

fn warn_of_leftovers(slot: &Slot) {
    if let Some(text) = slot.command().transfer().and_then(Client::take_warning) {
        slot.outbox().warn_always(text);
    }
}

fn with_error(
    slot: &Slot,
    mut run: RunOutput,
    error: TransferError,
) -> Result<RunOutput, CannotRun> {
    if let TransferError::HasExtraFiles(text) = error {
        return output_file::fail_for_extra_files(slot, text, run);
    }

    run.outcome.status = status_of(slot, error)?;
    Ok(run)
}

/// Returns the status of an attempt whose transfer has failed. Fails if the task is not to blame: either the problem is
/// temporary, or the host must leave the job.
fn status_of(slot: &Slot, error: TransferError) -> Result<ExitStatus, CannotRun> {
    match error {
        TransferError::Impossible(reason) | TransferError::HasExtraFiles(reason) => {
            Ok(ExitStatus::Impossible(reason))
        }
        TransferError::Failed(reason) => Ok(ExitStatus::Refused(reason)),
        TransferError::Interrupted => Ok(ExitStatus::Refused(INTERRUPTED.to_owned())),
        TransferError::Closed => Err(CannotRun::ForNow(INTERRUPTED.to_owned())),
        TransferError::NoRoomForOutput => {
            Err(CannotRun::ForNow(output_file::DISK_WAS_FULL.to_owned()))
        }
        TransferError::Shortage(reason) => Err(CannotRun::ForNow(reason)),
        TransferError::Elsewhere => Err(CannotRun::NotHere),
        TransferError::Disk(reason) => match slot.command().transfer().map(Client::check_disk) {
            Some(Err(full)) => status_of(slot, full),
            _ => Ok(ExitStatus::Refused(reason)),
        },
        TransferError::HostFull(reason) => {
            report_full_disk(slot.shared(), reason);
            Err(CannotRun::NotHere)
        }
        TransferError::NoBase(reason) => {
            let text = format!(
                "cannot fetch the base files: {reason}; this host leaves the job, and its inputs are requeued"
            );
            Err(CannotRun::Ever(Fault::new(Kind::InputOutput, text)))
        }
    }
}
