//! `--dry-run`: prints the commands of a job, without a broker.

use crate::run::line::plan::Plan;
use std::collections::VecDeque;
use std::env;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use wq_base::output::stdout_fault;
use wq_base::{ExitCode, Fault, Kind, escape, stdio};
use wq_files::output_file::{OutputSettings, Target};
use wq_job::outputs::Owners;
use wq_sender::ListRecord;
use wq_template::{CommandDisplay, Input};

/// Prints the command that would run for each input in `records`, except for inputs whose `--output` file is up to
/// date.
pub fn print_commands(
    plan: &Plan,
    records: impl Iterator<Item = Result<ListRecord, Fault>>,
) -> anyhow::Result<ExitCode> {
    let command = &plan.args.worker.command;
    let display = command.display()?;

    let Some(settings) = command.output_settings() else {
        for record in records {
            print_command(&display, &record?)?;
        }
        return Ok(ExitCode::DONE);
    };

    let can_see_outputs = enter_workdir(plan);
    let mut owners = Owners::new(settings.clone(), Path::new("."));
    let mut records = records.fuse();
    while let Some(record) = records.next() {
        let mut group = group_to_claim(record?, &mut records, &owners)?;
        owners.claim_all(&mut group);

        for record in &group {
            let target = target_of(record, &settings)?;
            let is_up_to_date = can_see_outputs && target.is_skipped();
            if !is_up_to_date {
                print_command(&display, record)?;
            }
        }
    }

    Ok(ExitCode::DONE)
}

/// Returns the inputs whose outputs must be claimed together. That is `first` alone, unless its output may be a later
/// input. In that case the `rest` of the list is read and included.
fn group_to_claim(
    first: ListRecord,
    rest: impl Iterator<Item = Result<ListRecord, Fault>>,
    owners: &Owners,
) -> Result<VecDeque<ListRecord>, Fault> {
    let needs_rest = owners.may_replace_later_input(&first);

    let mut group = VecDeque::from([first]);
    if needs_rest {
        for record in rest {
            group.push_back(record?);
        }
    }
    Ok(group)
}

/// Returns the `--output` file of `record`. Fails if the file cannot be named, or is also the output of another input.
fn target_of<'a>(
    record: &'a ListRecord,
    settings: &'a OutputSettings,
) -> Result<Target<'a>, Fault> {
    let target = Target::new(settings, &record.body).map_err(|why| input_fault(record, &why))?;
    match record.same_output_as {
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
