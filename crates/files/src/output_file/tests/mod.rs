//! Tests of the two rules as tables, of single attempts on a real disk, and of random histories against a model.

mod attempts;
mod model;
mod rules;

use super::{Attempt, AttemptEnd, CannotStart, CommandEnd, OutputSettings, Start, Target, Warning};
use std::path::Path;
use wq_template::{OutputTemplate, Syntax};

/// Returns the settings for a `command` that makes `INPUT.out` of each input.
fn settings(command: &str) -> OutputSettings {
    OutputSettings::new(
        OutputTemplate::new(b"{}.out", Syntax::Standard),
        &[command.into()],
    )
}

fn target<'a>(settings: &'a OutputSettings, input: &'a Path) -> Target<'a> {
    Target::new(settings, input.as_os_str().as_encoded_bytes()).unwrap()
}

/// Starts an attempt that is expected to run.
fn start<'a>(target: &'a Target<'a>, warnings: &mut Vec<Warning>) -> Attempt<'a> {
    match Attempt::start(target, warnings) {
        Ok(Start::Run(attempt)) => *attempt,
        Ok(Start::Skip(skip)) => panic!("skipped: {skip:?}"),
        Err(CannotStart::Refused(reason)) => panic!("{reason}"),
        Err(error) => panic!("{error:?}"),
    }
}
