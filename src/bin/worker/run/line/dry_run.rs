//! `--dry-run`: prints the commands of a job, without a broker.

use crate::consumer::CommandArgs;
use crate::template::Input;
use std::io::{self, IsTerminal as _, Write as _};
use work_queue::base::{ExitCode, Fault, Kind, escape};
use work_queue::new_task::{NewTaskArgs, preview};
use work_queue::output::{Report, stdout_fault};

pub fn print_commands(
    command: &CommandArgs,
    list: &NewTaskArgs,
    report: &Report,
) -> anyhow::Result<ExitCode> {
    let display = command.display()?;
    let is_terminal = io::stdout().is_terminal();
    preview(list, report, |number, body| {
        let input = Input {
            body,
            number: Some(number),
            slot: 0,
        };
        let text = display
            .line(input)
            .map_err(|why| Fault::new(Kind::Other, format!("input {number}: {why}")))?;
        for line in text.split(|byte| *byte == b'\n') {
            // A list of commands may hold control characters, which only a shell may get as they are.
            let written = if is_terminal {
                writeln!(io::stdout(), "{}", escape(line))
            } else {
                io::stdout().write_all(&[line, b"\n"].concat())
            };
            written.map_err(|error| stdout_fault(&error))?;
        }
        Ok(())
    })?;
    Ok(ExitCode::DONE)
}
