//! Implements `--output`, which ensures that the output file of a task is either complete or absent.
//!
//! `target` finds the file and decides whether it is up to date. If it is not, the command writes into a `staging`
//! directory, and a rename commits the result. `tree` syncs and removes what a command has written. The only state is
//! kept in the name of a staging directory (see `mark`), so a second delivery of a task is harmless.

use super::slot::Slot;
use crate::consumer::core::{CannotRun, ExitStatus, Input};
use crate::consumer::run_output::RunOutput;
use crate::output_file::Target;
use crate::output_file::staging::{self, Commit, Leftover, Staging};
use crate::template::OutputTemplate;
use rustix::io::Errno;
use std::path::Path;
use std::sync::Arc;
use work_queue::base::escape;
use work_queue::task::{Task, headers};

const IN_PLACE: &str = "an input is skipped because it is its own output, which exists; --output \
    cannot edit a file in place, so give the result another name or directory";

/// Creates the `--output` file of `task`, unless the file is up to date. The closure `run` runs the command, and is
/// given the temporary path to which the command must write (the placeholder `{out}`).
pub(super) fn make(
    slot: &Slot,
    template: &OutputTemplate,
    task: &Task,
    run: impl FnOnce(&Path) -> Result<RunOutput, CannotRun>,
) -> Result<RunOutput, CannotRun> {
    let target = match target_of(template, task) {
        Ok(target) => target,
        Err(reason) => return Ok(ExitStatus::Impossible(reason).into()),
    };
    let sources = target.count_sources();
    if let Some(reason) = describe_leftover(&target, sources) {
        return Ok(ExitStatus::Impossible(format!("after an earlier attempt, {reason}")).into());
    }
    if target.is_up_to_date() {
        if target.is_whole_input() {
            slot.note_once(IN_PLACE);
        }
        staging::remove_all_attempts(target.path(), sources);
        let mut skipped = RunOutput::from(ExitStatus::Exit(0));
        skipped.outcome.is_up_to_date = true;
        return Ok(skipped);
    }
    let mut staging = match Staging::create(target.path(), sources) {
        Ok(staging) => staging,
        Err(error) if is_shortage(&error) => return Err(CannotRun::ForNow(error.to_string())),
        Err(error) => {
            let reason = format!("cannot write beside its output `{target}`: {error}");
            return Ok(ExitStatus::NotStarted(reason).into());
        }
    };
    let run = run(staging.path());
    let sources = target.count_sources();
    staging.set_sources(sources);
    let mut run = run?;
    let status = &mut run.outcome.status;
    if slot.control().is_interrupted() || slot.was_signalled_with_worker() {
        // Never keep the output of an interrupted command: a command that traps TERM may exit with 0 and leave half a
        // file.
        if *status == ExitStatus::Exit(0) {
            *status = ExitStatus::Refused("the command was interrupted".to_owned());
        }
        return Ok(run);
    }
    if *status == ExitStatus::Exit(0) {
        if let Some(reason) = commit(&staging, &target) {
            *status = ExitStatus::Refused(reason);
        }
    }
    // Count a failure as success if a concurrent attempt at the same task has completed the output file. The other
    // attempt has then removed this attempt's temporary directory, which can make the command fail with any error.
    if *status != ExitStatus::Exit(0) && staging.is_evicted() && target.is_up_to_date() {
        *status = ExitStatus::Exit(0);
    }
    drop(staging);
    if *status != ExitStatus::Exit(0) {
        if let Some(reason) = describe_leftover(&target, sources) {
            *status = ExitStatus::Impossible(format!("{}; {reason}", status.describe()));
        }
    }
    Ok(run)
}

/// Returns an error message if `task` must not run because `worker run --output` has found that it would write the same
/// file as another input. This function is for workers that were started without `--output`.
pub(super) fn conflict(task: &Task) -> Option<String> {
    let position = headers::count(task, headers::SAME_OUTPUT_AS);
    (position > 0)
        .then(|| format!("under the --output of its run, its output belongs to input {position}"))
}

/// Describes any files that an earlier attempt to make `target` has left for the user to inspect. No further attempt
/// may run until the user has dealt with them.
fn describe_leftover(target: &Target<'_>, sources: usize) -> Option<String> {
    Some(match staging::find_leftover(target.path(), sources)? {
        Leftover::Kept(directory) => format!(
            "its input file is gone, so what the command wrote is kept in `{}`",
            escape(directory.as_os_str().as_encoded_bytes())
        ),
        Leftover::StrayOutput => format!(
            "`{target}` may be incomplete, because the command wrote that file instead of {{out}}; \
             move it away or delete it"
        ),
    })
}

/// Tells the event loop whether `task` would start a process, or be skipped because its `--output` file is up to date.
/// The event loop needs to know because a skipped task does not count toward `--rate`.
pub(super) fn report_check(slot: &Slot, task: Arc<Task>) {
    let needs_process = slot.command().output().is_none_or(|template| {
        target_of(template, &task).is_ok_and(|target| !target.is_up_to_date())
    });
    slot.outbox().input(Input::OutputChecked {
        task,
        needs_process,
    });
}

/// Returns the output file of `task`. Fails if the task has no valid output name, or if its output belongs to another
/// input.
fn target_of<'a>(template: &'a OutputTemplate, task: &'a Task) -> Result<Target<'a>, String> {
    let target = Target::new(template, task.item())?;
    match headers::count(task, headers::SAME_OUTPUT_AS) {
        0 => Ok(target),
        position => Err(target.conflict_with(position)),
    }
}

/// Moves the command's result to the output's final name. Returns the reason if that fails, and `None` on success.
fn commit(staging: &Staging, target: &Target<'_>) -> Option<String> {
    match staging.commit() {
        Ok(Commit::Done) => None,
        Ok(Commit::Missing { instead: None }) => {
            Some("the command succeeded, but did not create {out}".to_owned())
        }
        Ok(Commit::Missing {
            instead: Some(name),
        }) => Some(format!(
            "the command succeeded, but created `{}` instead of {{out}}",
            escape(name.as_encoded_bytes())
        )),
        Err(error) => Some(format!("cannot store its output `{target}`: {error}")),
    }
}

/// Whether `error` is a shortage of descriptors or memory, which is temporary and not the task's fault.
fn is_shortage(error: &std::io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM)
    )
}
