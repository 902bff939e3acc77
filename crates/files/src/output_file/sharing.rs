//! Tells a file of one input from a file that several inputs name, such as a database. A change of a shared file causes
//! no warning.
//!
//! A worker does not know the list, so it compares each input with its neighbours. The first input that names a shared
//! file may end before the second starts, so its warning is held back for a while.

use super::short_digest;
use super::warning::Warning;
use std::collections::VecDeque;
use std::mem;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use wq_base::lock;

/// With how many earlier and later uses of files a changed file is compared.
const NEIGHBOURS: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Sharing(Mutex<VecDeque<Use>>);

/// A file that an input names in one of its columns or fields.
#[derive(Debug)]
struct Use {
    file: PathBuf,
    /// The digest of the input.
    input: u64,
    is_shared: bool,
    held_warning: Option<Warning>,
}

impl Sharing {
    /// Notes the `files` that the input `body` names, and returns the warnings that have been held long enough.
    pub(super) fn observe<'a>(
        &self,
        body: &[u8],
        files: impl Iterator<Item = &'a PathBuf>,
    ) -> Vec<Warning> {
        let is_column = |file: &&PathBuf| file.as_os_str().as_encoded_bytes() != body;

        let uses = &mut *lock(&self.0);
        for file in files.filter(is_column) {
            let input = short_digest(body);
            let mut is_shared = false;
            for other in uses.iter_mut() {
                if other.file == *file && other.input != input {
                    other.is_shared = true;
                    other.held_warning = None;
                    is_shared = true;
                }
            }

            uses.push_back(Use {
                file: file.clone(),
                input,
                is_shared,
                held_warning: None,
            });
        }

        let expired = uses.drain(..uses.len().saturating_sub(NEIGHBOURS));
        expired.filter_map(|old| old.held_warning).collect()
    }

    /// Returns the `warning` about a `file` of the input `body`, unless that file is shared or may turn out to be.
    pub(super) fn unless_shared(
        &self,
        body: &[u8],
        file: &Path,
        warning: Warning,
    ) -> Option<Warning> {
        let input = short_digest(body);
        let uses = &mut *lock(&self.0);

        // The input's own use is gone if many other inputs have started during its command.
        let Some(latest) = uses.iter_mut().rfind(|known| known.file == file) else {
            return Some(warning);
        };
        if latest.input == input && !latest.is_shared {
            latest.held_warning = Some(warning);
        }
        None
    }

    /// Returns all warnings that are held back.
    pub(super) fn release(&self) -> Vec<Warning> {
        let uses = mem::take(&mut *lock(&self.0));
        uses.into_iter()
            .filter_map(|old| old.held_warning)
            .collect()
    }
}
