//! The options of a parsed command line, for passing them on to another process.

use clap::parser::ValueSource;
use clap::{ArgAction, ArgMatches, Command};
use std::ffi::OsString;

/// One use of an option.
#[derive(Clone, Debug)]
pub struct GivenOption {
    /// The long name, without dashes.
    pub name: String,
    /// `--NAME` or `--NAME=VALUE`, however the option was written.
    pub word: OsString,
}

impl GivenOption {
    /// The options on the command line, without defaults and values from the environment.
    pub fn all(matches: &ArgMatches, command: &Command) -> Vec<Self> {
        let mut options = Vec::new();
        for arg in command.get_arguments() {
            let id = arg.get_id().as_str();
            let Some(name) = arg.get_long().filter(|_| is_given(matches, id)) else {
                continue;
            };
            let flag = || OsString::from(format!("--{name}"));
            let words = match arg.get_action() {
                ArgAction::Count => vec![flag(); matches.get_count(id).into()],
                action if action.takes_values() => {
                    let values = matches.get_raw(id).into_iter().flatten();
                    let word = |value| [&*flag(), value].join("=".as_ref());
                    values.map(word).collect()
                }
                _ => vec![flag()],
            };
            options.extend(words.into_iter().map(|word| Self {
                name: name.to_owned(),
                word,
            }));
        }
        options
    }
}

/// Whether the argument `id` is on the command line.
pub(super) fn is_given(matches: &ArgMatches, id: &str) -> bool {
    matches.value_source(id) == Some(ValueSource::CommandLine)
}
