//! The options of a parsed command line, for passing them on to another process.

use clap::parser::ValueSource;
use clap::{ArgAction, ArgMatches, Command};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

/// One occurrence of an option on the command line.
#[derive(Clone, Debug)]
pub struct GivenOption {
    /// The long name, without dashes.
    pub name: String,
    /// The option as `--NAME` or `--NAME=VALUE`, regardless of how the user wrote it.
    pub word: OsString,
}

impl GivenOption {
    pub fn flag(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            word: format!("--{name}").into(),
        }
    }

    pub fn with_value(name: &str, value: impl AsRef<OsStr>) -> Self {
        let mut option = Self::flag(name);
        option.word.extend(["=".as_ref(), value.as_ref()]);
        option
    }

    /// Creates an option from a `word` of the form `--NAME` or `--NAME=VALUE`.
    pub fn from_word(word: OsString) -> Self {
        let text = word.to_string_lossy();
        let name = text.trim_start_matches('-').split('=').next();
        Self {
            name: name.unwrap_or_default().to_owned(),
            word,
        }
    }

    /// Returns the value, which is empty for a flag.
    pub fn value(&self) -> &OsStr {
        let value = self.word.as_bytes().get("--=".len() + self.name.len()..);
        OsStr::from_bytes(value.unwrap_or_default())
    }

    /// Returns the options on the command line, without defaults and values from the environment. If a
    /// subcommand was given, returns the subcommand's options and the shared options.
    pub fn all(matches: &ArgMatches, command: &Command) -> Vec<Self> {
        if let Some((name, matches)) = matches.subcommand() {
            let subcommand = command.find_subcommand(name);
            return subcommand.map_or_else(Vec::new, |command| Self::all(matches, command));
        }

        let mut options = Vec::new();
        for arg in command.get_arguments() {
            let id = arg.get_id().as_str();
            let Some(name) = arg.get_long() else {
                continue;
            };
            if !is_given(matches, id) {
                continue;
            }

            match arg.get_action() {
                ArgAction::Count => {
                    options.extend(vec![Self::flag(name); matches.get_count(id).into()]);
                }
                action if action.takes_values() => {
                    let values = matches.get_raw(id).into_iter().flatten();
                    options.extend(values.map(|value| Self::with_value(name, value)));
                }
                _ => options.push(Self::flag(name)),
            }
        }

        options
    }
}

/// Whether the argument `id` is on the command line.
pub fn is_given(matches: &ArgMatches, id: &str) -> bool {
    matches.value_source(id) == Some(ValueSource::CommandLine)
}
