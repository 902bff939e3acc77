//! Parses the command line that the user typed, and turns it into a plan.
//!
//! - `args` defines the arguments, and `spellings` adds GNU parallel's names for them. Each option has a place in the
//!   `help`.
//! - The `request` is what a line asks for. `form` tells the name of a job from the start of a command.
//! - `options` has what only a run offers: halting, tags and live output.
//! - The `plan` follows from the `inputs` and the `command`, and a `dry_run` prints it. `call` parses the
//!   options that a job records, for the workers of this call.
//! - `advice` suggests alternatives to refused options. `refusals` stops a line that is certainly wrong, and `warnings`
//!   points out what only may be wrong.

pub(super) mod advice;
pub(super) mod args;
pub(super) mod call;
pub(super) mod command;
pub(super) mod dry_run;
pub(super) mod form;
pub(super) mod help;
pub(super) mod inputs;
pub(super) mod options;
pub(super) mod plan;
pub(super) mod refusals;
pub(super) mod request;
pub(super) mod spellings;
mod warnings;
