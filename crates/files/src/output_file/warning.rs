//! The warnings of `--output`. Nearly all mean that a file may not be what the user expects, so `--quiet` shows them.

use super::shown;
use std::fmt;
use std::path::PathBuf;
use wq_base::output::Report;

/// The maximum number of extra files that a warning names.
const MAX_NAMES: usize = 3;

/// How many files are reported one by one, for each kind of warning that needs action for each file.
const MAX_REPORTED_FILES: u64 = 10;

#[derive(Debug, PartialEq, Eq, strum::IntoStaticStr)]
pub enum Warning {
    /// An input was skipped because it is its own output.
    InPlace(PathBuf),
    InPlaceWithForce(PathBuf),
    /// The output is a directory without a stamp, and is older than its input.
    StaleDirectory {
        input: PathBuf,
        output: PathBuf,
    },
    /// This output has just been made, but the next call will make it again.
    NeverUpToDate(PathBuf),
    /// This directory of an attempt may hold the only copy of an input file.
    KeptAttempt(PathBuf),
    /// A new output has replaced `file`, and perhaps further files, which are now in `directory`.
    SetAside {
        file: PathBuf,
        directory: PathBuf,
        /// How many copies of `file` have been set aside, including this copy.
        copies: usize,
    },
}

impl Warning {
    /// Whether this is only a note, which `--quiet` hides. A project without stamps causes it on every call.
    pub fn is_note(&self) -> bool {
        matches!(self, Self::InPlace(_))
    }

    /// Returns what to print if this is warning number `count` of its kind.
    pub fn text_for(&self, count: u64) -> Option<String> {
        if count < self.limit() || count == 1 {
            Some(self.to_string())
        } else if count == self.limit() {
            let others = match self {
                Self::KeptAttempt(_) | Self::SetAside { .. } => {
                    ", and `find . -path '*/.wq-*.kept-*'` lists all such files"
                }
                _ => "",
            };
            Some(format!(
                "{self}; further warnings of this kind are left out{others}"
            ))
        } else {
            None
        }
    }

    /// Prints the warning, which is number `count` of its kind.
    pub fn print(&self, count: u64, report: &Report) {
        match self.text_for(count) {
            Some(text) if self.is_note() => report.note(&text),
            Some(text) => report.warn_always(&text),
            None => {}
        }
    }

    /// Returns how many warnings of this kind are printed.
    fn limit(&self) -> u64 {
        match self {
            Self::InPlace(_) | Self::InPlaceWithForce(_) | Self::NeverUpToDate(_) => 1,
            Self::StaleDirectory { .. } | Self::KeptAttempt(_) | Self::SetAside { .. } => {
                MAX_REPORTED_FILES
            }
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InPlace(file) | Self::InPlaceWithForce(file) => write!(
                f,
                "`{}` is skipped because it is its own output, which exists; --output cannot edit a file in \
                 place, so give the result another name or directory",
                shown(file)
            ),
            Self::StaleDirectory { input, output } => write!(
                f,
                "`{}` is newer than its output `{}`, a directory without a stamp, to which you may have added files; to \
                 make it again, move that directory away",
                shown(input),
                shown(output)
            ),
            Self::NeverUpToDate(output) => write!(
                f,
                "`{}` will be made again by every run: it is an empty directory or older than its input, and could \
                 not be stamped as up to date; check the times of the input files",
                shown(output)
            ),
            Self::KeptAttempt(directory) => write!(
                f,
                "an input file has changed or gone, so what its command wrote is kept in `{}`; check that \
                 directory before you delete it",
                shown(directory)
            ),
            Self::SetAside {
                file,
                directory,
                copies,
            } => {
                write!(
                    f,
                    "the old `{}` may be the only copy of its content, so it is kept in `{}`",
                    shown(file),
                    shown(directory)
                )?;
                if *copies > 1 {
                    write!(
                        f,
                        "; {copies} copies are now kept; if a script edits or touches the output, make that edit on \
                         {{out}} inside the command"
                    )?;
                }
                Ok(())
            }
        }
    }
}

/// Lists the first few `names` for a message.
pub(crate) fn enumerated(names: &[PathBuf]) -> String {
    let first = names.iter().take(MAX_NAMES);
    let text = first
        .map(|name| format!("`{}`", shown(name)))
        .collect::<Vec<_>>()
        .join(", ");

    match names.len().saturating_sub(MAX_NAMES) {
        0 => text,
        more => format!("{text} and {more} more"),
    }
}
