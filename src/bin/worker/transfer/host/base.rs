//! A host's copy of the program and the files of `--basefile`, from which each attempt gets its own.
//!
//! An attempt gets copies of the smallest files. The others would cost too much time and space, so all attempts share
//! them through hard links, without write permission. A command that changes such a file anyway fails every attempt that
//! may have seen the change.

use super::contents::{Contents, is_same};
use super::scratch::Subdirectory;
use crate::transfer::error::TransferError;
use crate::transfer::link::Stream;
use crate::transfer::tree::{Source, receive_files};
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

/// How many bytes are copied for each attempt, at most. That takes a few milliseconds.
const MAX_COPIED: u64 = 8_000_000;

const WRITE_PERMISSIONS: u32 = 0o222;

pub(super) struct Base {
    directory: Subdirectory,
    contents: Contents,
    /// The size from which a file is shared.
    shared_size: u64,
}

impl Base {
    pub fn receive(stream: &mut Stream<'_>, scratch: &Path) -> Result<Self, TransferError> {
        let directory = Subdirectory::create(scratch)?;
        let root = directory.work();
        receive_files(stream, &root, Source::User)?;

        let received = Contents::of(&root);
        let shared_size = smallest_shared_size(&received);
        for (path, file) in received.0 {
            if file.is_file() && file.len() >= shared_size {
                let mode = file.permissions().mode() & !WRITE_PERMISSIONS;
                let _ = fs::set_permissions(root.join(path), Permissions::from_mode(mode));
            }
        }

        Ok(Self {
            contents: Contents::of(&root),
            directory,
            shared_size,
        })
    }

    /// Puts the base files into an attempt's working directory, `work`.
    pub fn place_in(&self, work: &Path) -> Result<(), TransferError> {
        let root = self.directory.work();
        for (path, entry) in &self.contents.0 {
            // The input's own files may include a base file.
            let destination = work.join(path);
            if destination.symlink_metadata().is_err() {
                self.place(&root.join(path), entry, &destination)
                    .map_err(|error| TransferError::cannot_write(path, &error))?;
            }
        }
        Ok(())
    }

    /// Returns a shared file that a command has changed.
    pub fn changed_file(&self) -> Option<&Path> {
        let root = self.directory.work();
        let mut shared = self
            .contents
            .0
            .iter()
            .filter(|(_, file)| self.is_shared(file));

        let (path, _) = shared.find(|(path, before)| {
            let now = root.join(path).symlink_metadata();
            !now.is_ok_and(|now| is_same(before, &now))
        })?;
        Some(path)
    }

    fn is_shared(&self, entry: &Metadata) -> bool {
        entry.is_file() && entry.len() >= self.shared_size
    }

    fn place(&self, source: &Path, entry: &Metadata, destination: &Path) -> io::Result<()> {
        if entry.is_dir() {
            return fs::create_dir(destination);
        }
        if entry.is_symlink() {
            return symlink(source.read_link()?, destination);
        }
        // Not every file system has hard links.
        if self.is_shared(entry) && fs::hard_link(source, destination).is_ok() {
            return Ok(());
        }

        fs::copy(source, destination)?;
        File::open(destination)?.set_modified(entry.modified()?)
    }
}

/// Returns the size of the first file that exceeds [`MAX_COPIED`] if the smallest files are copied first.
fn smallest_shared_size(contents: &Contents) -> u64 {
    let files = contents.0.values().filter(|entry| entry.is_file());
    let mut sizes: Vec<_> = files.map(Metadata::len).collect();
    sizes.sort_unstable();

    let mut total = 0;
    for size in sizes {
        total += size;
        if total > MAX_COPIED {
            return size;
        }
    }
    u64::MAX
}
