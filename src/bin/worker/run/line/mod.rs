//! What the user typed.
//!
//! - `args` has the command lines, `spellings` adds those of GNU parallel, and each option has a `scope`
//!   and a place in the `help`.
//! - The `request` is what a line asks for. Its `form` is a new job, or one of the two forms of `--resume`.
//! - `name` finds an option among the words of a line or of a record.
//! - `options` has what only a run offers: halting, tags and live output.
//! - `plan` follows from the `inputs` and the `command`, and a `dry_run` prints it. A job records its `work`.
//! - `advice` says what to write instead of what is refused, and `warnings` what may surprise.

pub(super) mod advice;
pub(super) mod args;
pub(super) mod command;
pub(super) mod dry_run;
pub(super) mod form;
pub(super) mod help;
pub(super) mod inputs;
pub(super) mod name;
pub(super) mod options;
pub(super) mod plan;
pub(super) mod request;
pub(super) mod scope;
pub(super) mod spellings;
mod warnings;
pub(super) mod work;
