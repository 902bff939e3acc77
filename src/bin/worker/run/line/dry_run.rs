//! `--dry-run`: prints the commands of a job, without a broker.

use super::name::Name;
use super::plan::Plan;
use crate::output_file::Target;
use crate::run::job::outputs::Owners;
use crate::template::Input;
use std::env;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use work_queue::base::{ExitCode, Fault, Kind, escape};
use work_queue::new_task::ListRecord;
use work_queue::output::stdout_fault;

/// Prints the command that would run for each input in `records`, except for inputs whose `--output` file is up to
/// date.
pub fn print_commands(
    plan: &Plan,
    records: impl Iterator<Item = Result<ListRecord, Fault>>,
) -> anyhow::Result<ExitCode> {
    let command = &plan.worker.command;
    let display = command.display()?;
    let mut outputs = command
        .output()
        .map(|template| (Owners::new(template.clone()), template));
    let sees_outputs = outputs.is_some() && enter_workdir(plan);
    let is_terminal = io::stdout().is_terminal();

    for record in records {
        let mut record = record?;
        let number = record.number;
        let unfit = |why| Fault::new(Kind::Other, format!("input {number}: {why}"));

        if let Some((owners, template)) = &mut outputs {
            owners.claim(&mut record);
            let target = Target::new(template, &record.body).map_err(unfit)?;
            if let Some(owner) = record.same_output_as {
                return Err(unfit(target.conflict_with(owner.get())).into());
            }
            if sees_outputs && target.is_up_to_date() {
                continue;
            }
        }

        let input = Input {
            body: &record.body,
            number: Some(number),
            slot: 0,
        };
        let text = display.line(input).map_err(unfit)?;

        for line in text.split(|byte| *byte == b'\n') {
            // Control characters are escaped on a terminal. Elsewhere they stay, because a shell may run this output.
            let written = if is_terminal {
                writeln!(io::stdout(), "{}", escape(line))
            } else {
                io::stdout().write_all(&[line, b"\n"].concat())
            };
            written.map_err(|error| stdout_fault(&error))?;
        }
    }

    Ok(ExitCode::DONE)
}

/// Changes to the directory in which the commands would run, and returns whether this machine has that directory.
fn enter_workdir(plan: &Plan) -> bool {
    match Name::Workdir.value(&plan.work.options).map(Path::new) {
        Some(directory) if directory != Path::new(".") => {
            directory.is_absolute() && env::set_current_dir(directory).is_ok()
        }
        _ => true,
    }
}
