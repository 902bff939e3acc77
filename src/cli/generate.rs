//! Implements `--generate` and `--generate-to`, which print or install shell completions and manual pages.

use super::artifact::Generate;
use super::definition::{CommandLine, command};
use super::manual::manual;
use super::tab_completion::completions;
use anyhow::Result;
use clap::ValueEnum as _;
use clap_complete::Shell;
use std::fs;
use std::io::{self, Write as _};
use std::path::{self, Path};
use wq_base::output::{Report, stdout_fault};
use wq_base::{ExitCode, Fault, Kind, quoted, stdio};

/// Writes the completion script or manual page that `what` selects to stdout.
pub(super) fn print<C: CommandLine>(what: Generate) -> Result<ExitCode> {
    let written = text::<C>(what).and_then(|text| stdio::stdout().write_all(text.as_bytes()));
    written.map_err(|error| stdout_fault(&error))?;
    Ok(ExitCode::DONE)
}

/// Installs the shell completions and the manual page under `prefix`, such as `~/.local`.
pub(super) fn install<C: CommandLine>(prefix: &Path, report: &Report) -> Result<ExitCode> {
    let command = C::command();
    for what in Generate::value_variants() {
        let path = prefix.join("share").join(what.path(command.get_name()));
        let directory = path.parent().unwrap_or(prefix);
        let written = fs::create_dir_all(directory).and_then(|()| text::<C>(*what));
        let written = written.and_then(|text| fs::write(&path, text));
        written.map_err(|error| {
            let text = format!("cannot write {}: {error}", path.display());
            Fault::new(Kind::InputOutput, text)
        })?;
    }

    report.note(&manual_path_advice(prefix));
    Ok(ExitCode::DONE)
}

/// man searches only beside the directories in `PATH`, unless `MANPATH` names further ones. A final colon keeps its
/// usual directories.
fn manual_path_advice(prefix: &Path) -> String {
    let pages = prefix.join("share/man");
    let pages = path::absolute(&pages).unwrap_or(pages);
    format!(
        "if man does not find the pages, add this line to your shell's startup file: export MANPATH={}:$MANPATH",
        quoted(pages.as_os_str().as_encoded_bytes())
    )
}

fn text<C: CommandLine>(what: Generate) -> io::Result<String> {
    let shell = match what {
        Generate::CompleteBash => Shell::Bash,
        Generate::CompleteZsh => Shell::Zsh,
        Generate::CompleteFish => Shell::Fish,
        Generate::Man => return manual(C::describe(C::command()), C::HELP),
    };
    Ok(completions(shell, C::describe(command::<C>())))
}
