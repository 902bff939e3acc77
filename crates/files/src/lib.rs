//! The user's files: outputs that are either complete or absent, and their transfer between machines.
//!
//! This crate knows nothing of brokers or queues, and runs no command. Start reading at `output_file::rules`. Each
//! module imports only those below it.
//!
//! - [`transfer`]: carries files to the hosts and back, for `--transfer`.
//! - [`output_file`]: makes the files of `--output`.
//! - [`content`]: the digest of a small file.

pub mod content;
pub mod output_file;
pub mod transfer;
