//! Parses options again that were given on a command line, or that a job has stored.

use clap::{Args, Command};
use std::ffi::{OsStr, OsString};
use wq_options::GivenOption;

/// Parses `options`, and `command` after `--`, as if they had been typed. Fails with a usage error.
pub fn parse_options<T: Args>(options: &[GivenOption], command: &[OsString]) -> Result<T, String> {
    let mut words: Vec<&OsStr> = options.iter().map(|option| &*option.word).collect();
    if !command.is_empty() {
        words.push("--".as_ref());
        words.extend(command.iter().map(OsString::as_os_str));
    }

    let parser = T::augment_args(Command::new("worker")).no_binary_name(true);
    parser
        .try_get_matches_from(words)
        .and_then(|matches| T::from_arg_matches(&matches))
        .map_err(|error| one_line(&error))
}

/// The first paragraph of clap's message, on one line and without the `error:` prefix.
fn one_line(error: &clap::Error) -> String {
    let text = error.render().to_string();
    let message = text.split("\n\n").next().unwrap_or_default();
    let words: Vec<_> = message
        .trim_start_matches("error: ")
        .split_whitespace()
        .collect();
    words.join(" ")
}
