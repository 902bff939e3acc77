//! Placeholders in a command's arguments.
//!
//! `parse` finds them once, and `expand` fills them for each task with the help of `fields` and `path`.
//! `shell`, `hints` and `unfilled` catch command lines that would not do what the user means.

mod expand;
mod fields;
mod hints;
mod parse;
mod path;
mod shell;
mod unfilled;

pub(super) use expand::Arguments;
pub use hints::literal_placeholder_hints;
pub(super) use hints::log_dir_hint;
pub use parse::Syntax;
pub use shell::{ScriptMistake, script_mistake};
pub(super) use unfilled::{Suspects, Unfilled};

#[cfg(test)]
mod tests;
