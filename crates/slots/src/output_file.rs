//! Runs a slot's command under `--output`, and turns what happened to the file into the attempt's outcome.

use crate::outbox::SlotMessage;
use crate::run_output::RunOutput;
use crate::sink::OutputRemark;
use crate::slot::Slot;
use crate::{CannotRun, DeliveredTask, ExitStatus, Outcome};
use rustix::io::Errno;
use std::path::Path;
use wq_base::disk::{NoRoom, RoomWait};
use wq_base::outdated::Cause;
use wq_base::{Fault, Kind, disk};
use wq_files::output_file::{
    Attempt, AttemptEnd, CannotStart, CommandEnd, OutputSettings, Skip, Start, Target, Warning,
};
use wq_queue::task::{Task, headers};

const MADE_TWICE: &str = "another attempt has made the same output at the same time; instead of running this command \
    line twice, add a worker with `worker --job NAME`, so that each input runs once";

const EXTRA_FILES: &str = "the command has written extra files, which needs --extra-files";

pub(super) const DISK_WAS_FULL: &str = "the disk of its output was full";

/// Why a success does not count. The text has the system's words, by which a lack of room is recognized.
pub(super) const MAY_BE_CUT: &str =
    "the command succeeded, but its output may be incomplete: No space left on device";

/// Creates the `--output` file of `job`, unless the file is up to date. The closure `run` runs the command, and is
/// given the temporary path to which the command must write (the placeholder `{out}`).
pub(super) fn make(
    slot: &Slot,
    settings: &OutputSettings,
    job: &DeliveredTask,
    run: impl FnOnce(&Path) -> Result<RunOutput, CannotRun>,
) -> Result<RunOutput, CannotRun> {
    let target = match target_of(settings, &job.task) {
        Ok(target) => target,
        Err(reason) => return Ok(ExitStatus::Impossible(reason).into()),
    };

    let wait = RoomWait {
        must_stop: &|| slot.is_draining() || slot.control().is_interrupted(),
        warn: &|text| slot.outbox().warn_always(text),
    };

    if may_only_skip(&job.task) && !target.is_skipped() {
        let reason =
            format!("its output `{target}` is another input of the list, and is never replaced");
        return Ok(ExitStatus::Impossible(reason).into());
    }

    let mut warnings = Vec::new();
    let result = match Attempt::start_with_room(&target, wait, &mut warnings) {
        Ok(Start::Skip(skip)) => Ok(skipped(slot, job, skip)),
        Ok(Start::Run(attempt)) => {
            let mut result = run(attempt.path());
            let has_filled_disk = result
                .as_mut()
                .is_ok_and(|run| check_for_full_disk(&target, &attempt, job, run));

            let stopped = result.as_mut().ok().and_then(|run| run.stopped.take());
            let earlier_warnings = warnings.len();
            let result = finish(slot, &job.task, *attempt, result, &mut warnings);

            let is_kept = |warning: &Warning| matches!(warning, Warning::KeptAttempt(_));
            if let Some(processes) = stopped
                && warnings[earlier_warnings..].iter().any(is_kept)
            {
                processes.spare();
            }

            if has_filled_disk && headers::attempt(&job.task) == 1 {
                target.on_overflow();
            }
            result.and_then(|run| excuse_if_disk_is_full(&target, wait, run))
        }
        Err(CannotStart::NoRoom(end)) => Err(without_room(end)),
        Err(CannotStart::Refused(reason)) => Ok(ExitStatus::Impossible(reason).into()),
        Err(CannotStart::Disk(error)) if is_shortage(&error) || disk::is_full(&error) => {
            Err(CannotRun::ForNow(error.to_string()))
        }
        Err(CannotStart::Disk(error)) => {
            let reason = format!("cannot write beside its output `{target}`: {error}");
            Ok(ExitStatus::NotStarted(reason).into())
        }
    };

    for warning in &warnings {
        print_warning(slot, warning);
    }
    result
}

/// Returns whether the command of `run` has left the disk of its output full, and keeps such a command from counting as
/// a success. The exception is a command that has edited its input, which must not run twice.
fn check_for_full_disk(
    target: &Target<'_>,
    attempt: &Attempt<'_>,
    job: &DeliveredTask,
    run: &mut RunOutput,
) -> bool {
    // On NFS, a probe in the attempt's directory could linger, and be taken for an extra file.
    let directory = target.path().with_file_name(".");

    let outcome = &mut run.outcome;
    let number = headers::attempt(&job.task);
    if !disk::may_have_cut_output(&directory, &outcome.stderr, number) {
        return false;
    }

    if outcome.status == ExitStatus::Exit(0) && !attempt.has_changed_input() {
        outcome.status = ExitStatus::Refused(MAY_BE_CUT.to_owned());
    }
    !disk::has_room(&directory, 0)
}

/// Returns `run`, but waits for room if it has failed on a full disk. An input's first such attempt does not count.
fn excuse_if_disk_is_full(
    target: &Target<'_>,
    wait: RoomWait<'_>,
    run: RunOutput,
) -> Result<RunOutput, CannotRun> {
    let outcome = &run.outcome;
    let may_run_again = matches!(
        outcome.status,
        ExitStatus::Exit(1..) | ExitStatus::Refused(_)
    );
    if !may_run_again {
        return Ok(run);
    }

    // Without a report of a full disk, the last outputs may just have been large.
    let status = outcome.status.describe();
    let is_full = if disk::mentions_full_disk(&outcome.stderr)
        || disk::mentions_full_disk(status.as_bytes())
    {
        target.is_disk_full()
    } else {
        !disk::has_room(target.path(), 0)
    };
    if !is_full {
        return Ok(run);
    }

    target.await_room(wait).map_err(without_room)?;
    if target.take_excuse() {
        return Err(CannotRun::ForNow(DISK_WAS_FULL.to_owned()));
    }
    Ok(run)
}

fn without_room(end: NoRoom) -> CannotRun {
    match end {
        NoRoom::Stopped => CannotRun::ForNow(DISK_WAS_FULL.to_owned()),
        NoRoom::TimedOut(fault) => CannotRun::Ever(fault),
    }
}

pub(super) fn skipped(slot: &Slot, job: &DeliveredTask, skip: Skip) -> RunOutput {
    let mut run = RunOutput::from(ExitStatus::Exit(0));
    run.outcome.is_up_to_date = true;

    if let Skip::Outdated(cause) = skip {
        mark_outdated(slot, &job.task, cause, &mut run.outcome);
    }
    run
}

/// Lets the run count `task` as outdated. Without a run's summary to show that, the task fails.
fn mark_outdated(slot: &Slot, task: &Task, cause: Cause, outcome: &mut Outcome) {
    if slot.command().has_summary() {
        outcome.remark = Some(OutputRemark::Outdated(cause));
        return;
    }

    let target = slot
        .command()
        .output()
        .map(|settings| Target::new(settings, task.item()));
    let output = target.and_then(Result::ok).map(|target| target.to_string());
    outcome.status = ExitStatus::Impossible(cause.report(1, &output.unwrap_or_default()));
    outcome.is_up_to_date = false;
}

/// Fails an attempt with the `error` that the user has not said what happens to its extra files. Every further attempt would
/// waste its work too, so the run halts. A worker without a run stops, and its task returns to the queue.
pub(super) fn fail_for_extra_files(
    slot: &Slot,
    error: String,
    mut run: RunOutput,
) -> Result<RunOutput, CannotRun> {
    if !slot.command().has_summary() {
        return Err(CannotRun::Ever(Fault::new(Kind::Config, error)));
    }

    run.outcome.status = ExitStatus::Impossible(EXTRA_FILES.to_owned());
    run.extra_files_error = Some(error);
    Ok(run)
}

/// Commits or discards what the command has written, and corrects the command's `result` to match.
fn finish(
    slot: &Slot,
    task: &Task,
    attempt: Attempt<'_>,
    result: Result<RunOutput, CannotRun>,
    warnings: &mut Vec<Warning>,
) -> Result<RunOutput, CannotRun> {
    let mut run = match result {
        Ok(run) => run,
        Err(cannot_run) => {
            attempt.finish(CommandEnd::Failed, warnings);
            return Err(cannot_run);
        }
    };
    run.outcome.stderr = attempt.with_final_names(&run.outcome.stderr);

    let was_interrupted = refuse_if_interrupted(slot, &mut run);
    if was_interrupted {
        attempt.finish(CommandEnd::Interrupted, warnings);
        return Ok(run);
    }

    let command_end = match run.outcome.status {
        ExitStatus::Exit(0) => CommandEnd::Succeeded,
        _ => CommandEnd::Failed,
    };
    let attempt_end = attempt.finish(command_end, warnings);
    correct_outcome(slot, task, attempt_end, command_end, run)
}

/// Returns whether the command of `run` was interrupted, and then keeps it from counting as a success. Its output must
/// not be kept: a command that traps TERM may exit with 0 and leave half a file.
pub(super) fn refuse_if_interrupted(slot: &Slot, run: &mut RunOutput) -> bool {
    let is_interrupted = slot.control().is_interrupted() || slot.was_signalled_with_worker();
    if is_interrupted && run.outcome.status == ExitStatus::Exit(0) {
        run.outcome.status = ExitStatus::Refused("the command was interrupted".to_owned());
    }
    is_interrupted
}

/// Corrects the outcome of `run` to match the `end` of its attempt.
pub(super) fn correct_outcome(
    slot: &Slot,
    task: &Task,
    end: AttemptEnd,
    command: CommandEnd,
    mut run: RunOutput,
) -> Result<RunOutput, CannotRun> {
    let outcome = &mut run.outcome;
    match end {
        AttemptEnd::Created => {}
        AttemptEnd::Replaced => outcome.remark = Some(OutputRemark::Replaced),
        // Only a run knows whether another input of its list names the file.
        AttemptEnd::Overtaken {
            may_be_shared: true,
        } if !slot.command().has_summary() => {}
        AttemptEnd::Overtaken { .. } => mark_outdated(slot, task, Cause::Growth, outcome),
        AttemptEnd::HasExtraFiles(error) => return fail_for_extra_files(slot, error, run),
        AttemptEnd::Superseded => {
            outcome.status = ExitStatus::Exit(0);
            slot.note_once(MADE_TWICE);
            // An attempt on another host may have removed this attempt's directory, which causes misleading errors.
            if command == CommandEnd::Failed {
                run.output.discard_stderr();
            }
        }
        AttemptEnd::Failed { reason, obstacle } => {
            if let Some(reason) = reason {
                outcome.status = ExitStatus::Refused(reason);
            }
            if let Some(obstacle) = obstacle {
                outcome.status =
                    ExitStatus::Impossible(format!("{}; {obstacle}", outcome.status.describe()));
            }
        }
    }
    Ok(run)
}

fn print_warning(slot: &Slot, warning: &Warning) {
    match slot.text_of(warning) {
        Some(text) if warning.is_note() => slot.outbox().send(SlotMessage::Note(text)),
        Some(text) => slot.outbox().warn_always(text),
        None => {}
    }
}

/// Returns an error message if `task` must not run because `worker run --output` has found that it would write the same
/// file as another input. This function is for workers that were started without `--output`.
pub(super) fn conflict(task: &Task) -> Option<String> {
    match headers::count(task, headers::SAME_OUTPUT_AS) {
        0 => None,
        position => Some(format!(
            "under the --output of its run, its output belongs to input {position}"
        )),
    }
}

/// Whether the command would run for `task`, which it does not if the `--output` file is up to date.
pub(super) fn must_run(slot: &Slot, task: &Task) -> bool {
    match slot.command().output() {
        Some(settings) => target_of(settings, task).is_ok_and(|target| !target.is_skipped()),
        None => true,
    }
}

/// Returns the output file of `task`. Fails if the task has no valid output name, or if its output belongs to another
/// input.
pub(super) fn target_of<'a>(
    settings: &'a OutputSettings,
    task: &'a Task,
) -> Result<Target<'a>, String> {
    let target = Target::new(settings, task.item())?;
    match headers::count(task, headers::SAME_OUTPUT_AS) {
        position if position == 0 || may_only_skip(task) => Ok(target),
        position => Err(target.conflict_with(position)),
    }
}

/// Whether the output of `task` is a listed file, and was up to date when the task was sent. The header that names the
/// output's owner then has the task's own position.
fn may_only_skip(task: &Task) -> bool {
    task.number() == Some(headers::count(task, headers::SAME_OUTPUT_AS))
}

/// Whether `error` is a shortage of descriptors or memory, which is temporary and not the task's fault.
fn is_shortage(error: &std::io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM)
    )
}
