//! `--dry-run`: prints the commands of a job, without a broker.

use super::feed::OpenList;
use super::output_check::OutputCheck;
use super::review::Review;
use super::selector::Memory;
use crate::run::line::plan::Plan;
use crate::run::reporting::outdated::Outdated;
use std::env;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use wq_base::output::{Report, stdout_fault};
use wq_base::{ExitCode, Fault, Kind, escape, stdio};
use wq_files::output_file::{OutputSettings, Skip, Target};
use wq_ledger::Ledger;
use wq_sender::ListRecord;
use wq_template::{CommandDisplay, Input};

/// Prints the command of each input of `list` that would run, and reports the outdated inputs. `memory`, `review` and
/// `ledger` know what the job has done.
pub fn print_commands(
    plan: &Plan,
    list: OpenList,
    memory: Memory,
    review: &Review,
    ledger: &Ledger,
    report: &Report,
) -> anyhow::Result<ExitCode> {
    let command = &plan.args.worker.command;
    let display = command.display()?;
    let settings = command.output_settings();

    let can_see_outputs = settings.is_some() && enter_workdir(plan);
    let outputs = OutputCheck::of_dry_run(&plan.args, can_see_outputs);
    let feed = list.into_feed(memory, review.clone(), outputs);

    let mut outdated = Outdated::default();
    feed.preview(ledger, report, |record, skip| match (skip, &settings) {
        (None, None) => print_command(&display, record),
        (None, Some(settings)) => {
            target_of(record, settings).and_then(|_| print_command(&display, record))
        }
        (Some(Skip::Outdated(cause)), Some(settings)) => {
            outdated.add(cause, target_of(record, settings)?.path());
            Ok(())
        }
        (Some(_), _) => Ok(()),
    })?;

    outdated.extend(review.outdated());
    outdated.report(report);
    Ok(if outdated.count() > 0 {
        ExitCode::FAILURE
    } else {
        ExitCode::DONE
    })
}

/// Returns the `--output` file of `record`. Fails if the file cannot be named, or is also the output of another input.
fn target_of<'a>(
    record: &'a ListRecord,
    settings: &'a OutputSettings,
) -> Result<Target<'a>, Fault> {
    let target = Target::new(settings, &record.body).map_err(|why| input_fault(record, &why))?;
    match record
        .same_output_as
        .filter(|owner| owner.get() != record.number)
    {
        Some(owner) => Err(input_fault(record, &target.conflict_with(owner.get()))),
        None => Ok(target),
    }
}

fn print_command(display: &CommandDisplay, record: &ListRecord) -> Result<(), Fault> {
    let input = Input {
        body: &record.body,
        number: Some(record.number),
        slot: 0,
    };
    let text = display
        .line(input)
        .map_err(|why| input_fault(record, &why))?;

    let is_terminal = io::stdout().is_terminal();
    for line in text.split(|byte| *byte == b'\n') {
        // Control characters are escaped on a terminal. Elsewhere they stay, because a shell may run this output.
        let written = if is_terminal {
            writeln!(stdio::stdout(), "{}", escape(line))
        } else {
            stdio::stdout().write_all(&[line, b"\n"].concat())
        };
        written.map_err(|error| stdout_fault(&error))?;
    }
    Ok(())
}

fn input_fault(record: &ListRecord, why: &str) -> Fault {
    Fault::new(Kind::Other, format!("input {}: {why}", record.number))
}

/// Changes to the directory in which the commands would run, and returns whether this machine has that directory.
fn enter_workdir(plan: &Plan) -> bool {
    match plan.work.workdir() {
        Some(directory) if directory != Path::new(".") => {
            directory.is_absolute() && env::set_current_dir(directory).is_ok()
        }
        _ => true,
    }
}
