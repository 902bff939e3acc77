//! Implements `--transfer`: an input's files travel to a host, and its output comes back whole or not at all.
//!
//! ```text
//! user: up to date? room? ─► input's files ─► host: scratch directory, command ─► output ─► user: stage, stamp, rename
//! ```
//!
//! A host is a processor with a temporary disk. It names an input, never a path, and everything that lasts happens on
//! the user's machine, through the same commit as without the option.
//!
//! - `settings` and `names` say what travels, and `missing` finds what should have.
//! - `user` is the end on the user's machine, and `host` the end in a host's worker. They exchange `messages`, and
//!   the files as a `tree`.
//! - `link` carries each attempt's exchange within the host's ssh session, without starving other messages.
//! - `traffic` counts the bytes.

mod error;
mod host;
mod job;
mod link;
mod messages;
mod missing;
mod names;
mod settings;
mod traffic;
mod tree;
mod user;

#[cfg(test)]
mod tests;

pub use error::TransferError;
pub use host::{Client, FILES_VARIABLE, Fetched, Load, Parcel, Scratch, describe_full_disk};
pub use job::{ByteCounts, InputCheck, JobList, ListedInput, Listing};
pub use link::{FilePacket, MustStop};
pub use missing::Complaints;
pub use settings::{OutputUse, TransferSettings};
pub use traffic::TrafficMeter;
pub use user::{HostFiles, OtherHosts, Server};
