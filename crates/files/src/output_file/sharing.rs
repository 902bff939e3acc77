//! Tells a file of one input from a file that several inputs name, such as a database, which may well grow while a command
//! runs. A worker does not know the list, so it compares each input with its neighbours.

use super::short_digest;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use wq_base::lock;

/// How many uses of files are remembered.
const NEIGHBOURS: usize = 64;

/// The latest files that inputs have named in their columns or fields, each with the digest of its input.
#[derive(Debug, Default)]
pub(super) struct Sharing(Mutex<VecDeque<(PathBuf, u64)>>);

impl Sharing {
    /// Notes the `files` that the input `body` names.
    pub(super) fn observe<'a>(&self, body: &[u8], files: impl Iterator<Item = &'a PathBuf>) {
        let is_column = |file: &&PathBuf| file.as_os_str().as_encoded_bytes() != body;

        let uses = &mut *lock(&self.0);
        uses.extend(
            files
                .filter(is_column)
                .map(|file| (file.clone(), short_digest(body))),
        );
        uses.drain(..uses.len().saturating_sub(NEIGHBOURS));
    }

    /// Whether an input other than `body` is known to name `file`.
    pub(super) fn is_shared(&self, body: &[u8], file: &Path) -> bool {
        let own = short_digest(body);
        lock(&self.0)
            .iter()
            .any(|(named, input)| named == file && *input != own)
    }
}
