//! `--dry-run`: prints the commands of a job, without a broker.

use crate::consumer::CommandArgs;
use crate::template::Input;
use std::io::{self, IsTerminal as _, Write as _};
use work_queue::base::{ExitCode, Fault, Kind, escape};
use work_queue::new_task::Record;
use work_queue::output::stdout_fault;

/// Prints the commands of the `records`.
pub fn print_commands(
    command: &CommandArgs,
    records: impl Iterator<Item = Result<Record, Fault>>,
) -> anyhow::Result<ExitCode> {
    let display = command.display()?;
    let is_terminal = io::stdout().is_terminal();
    for record in records {
        let Record { number, body, .. } = record?;
        let input = Input {
            body: &body,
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
    }
    Ok(ExitCode::DONE)
}
