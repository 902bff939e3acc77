//! Parses the command line that the user typed, and turns it into a plan.
//!
//! - `args` defines the arguments, and `spellings` adds GNU parallel's names for them. Each option has a place in the
//!   `help`.
//! - The `request` is what a line asks for. `form` tells the name of a job from the start of a command.
//! - `options` has what only a run offers: halting, tags and live output.
//! - `job_args` parses the words of a line or a record into typed values, from which all settings follow.
//! - The `plan` follows from those values, the `inputs` and the `command`. It sets the `group_limits`.
//! - `advice` suggests alternatives to refused options. `refusals` stops a line that is certainly wrong, and `warnings`
//!   points out what only may be wrong.

pub(super) mod advice;
pub(super) mod args;
pub(super) mod command;
pub(super) mod form;
pub(super) mod group_limits;
pub(super) mod help;
pub(super) mod inputs;
pub(super) mod job_args;
pub(super) mod options;
pub(super) mod plan;
pub(super) mod refusals;
pub(super) mod request;
pub(super) mod spellings;
mod warnings;
