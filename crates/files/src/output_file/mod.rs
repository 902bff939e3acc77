//! Implements `--output`, which ensures that the output file of an input is either complete or absent.
//!
//! `rules` has the decisions as pure functions. An input runs if its files have changed, and is outdated if something else
//! has. The output's `stamp` and its `details` show both, and `origin` compares them with the input. A file that may be the
//! only copy of something is set aside instead of deleted. For an old output the stamp shows that too, and for a failed
//! attempt the `inventory` of its input files does.
//!
//! `target` finds an input's output and gathers the facts. An `attempt` lets the command write into a `staging`
//! directory, and a `replacement` commits the result with any `extras`. `leftovers` deals with the directories of
//! attempts that have ended. The only state is in those directories and in the stamp, so a second delivery of a task is
//! harmless. `fit` decides whether a full disk or the input is to blame for a failed write, and `sharing` whether a
//! file that has grown belongs to one input.

mod attempt;
mod details;
mod extras;
mod file_info;
mod fit;
mod inventory;
mod leftovers;
mod maker;
mod mark;
mod origin;
mod replacement;
mod rules;
mod settings;
mod sharing;
mod sizes;
mod staging;
mod stamp;
mod target;
mod tree;
mod warning;

#[cfg(test)]
mod tests;

pub use attempt::{Attempt, AttemptEnd, CannotStart, CommandEnd, Start};
pub(crate) use extras::{describe_undecided, is_of_system};
pub(crate) use fit::Fit;
pub use maker::portable_digest;
pub use rules::Skip;
pub use settings::{ExtraFiles, OutputSettings};
pub(crate) use staging::is_attempts_name;
pub use staging::mentions_attempts;
pub use target::{Owner, Target, is_extra_file, owner_of};
pub(crate) use tree::{remove as remove_tree, replace as move_tree};
pub use warning::Warning;
pub(crate) use warning::enumerated;

use crate::content::short_digest;
use std::path::Path;
use uuid::Uuid;
use wq_base::escape;

/// Returns the digest of the last component of `path`.
fn name_digest(path: &Path) -> u64 {
    short_digest(path.file_name().unwrap_or_default().as_encoded_bytes())
}

/// Returns the directory that has the entry `path`.
fn parent(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Returns a name that nothing else has. Later names sort after earlier ones.
fn new_id() -> String {
    Uuid::now_v7().simple().to_string()
}

/// Formats `path` for a message.
pub(crate) fn shown(path: &Path) -> String {
    escape(path.as_os_str().as_encoded_bytes())
}
