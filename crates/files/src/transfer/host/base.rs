//! A host's program and files of `--basefile`, and the copies of them in which its commands run.
//!
//! Each running command has a copy of its own, which is restored and then serves the next command. If the copies would be
//! too large, they share the largest files through hard links, without write permission. A command that changes such a
//! file anyway fails every attempt that may have seen the change.

use super::contents::{Contents, is_same};
use super::directories::{Area, Subdirectory};
use crate::output_file::{remove_tree, shown};
use crate::transfer::error::TransferError;
use crate::transfer::link::Stream;
use crate::transfer::tree::{Source, copy_file, receive_files, size_of_tree};
use std::fs::{self, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use wq_base::{disk, lock};

/// How many bytes the copies of all slots may take, and which part of the free space.
const MAX_COPIED: u64 = 2_000_000_000;
const FREE_SPACE_PER_COPIED_BYTE: u64 = 4;

const WRITE_PERMISSIONS: u32 = 0o222;

pub(super) struct Base {
    area: Arc<Area>,
    directory: Subdirectory,
    contents: Contents,
    shared: Vec<PathBuf>,
    idle_copies: Mutex<Vec<(Subdirectory, Contents)>>,
}

impl Base {
    /// Receives the base files for a host with this many `slots`.
    pub(super) fn receive(
        stream: &mut Stream,
        area: &Arc<Area>,
        slots: usize,
    ) -> Result<Self, TransferError> {
        let directory = area.create()?;
        let root = directory.work();
        receive_files(stream, &root, Source::User)?;

        let free = disk::free_bytes(&root).unwrap_or(u64::MAX);
        let per_copy = MAX_COPIED.min(free / FREE_SPACE_PER_COPIED_BYTE) / slots.max(1) as u64;
        let shared = files_beyond(per_copy, &root);
        for path in shared.iter().map(|name| root.join(name)) {
            let mode = path
                .metadata()
                .map_or(0o444, |file| file.mode() & !WRITE_PERMISSIONS);
            let _ = fs::set_permissions(path, Permissions::from_mode(mode));
        }

        Ok(Self {
            area: Arc::clone(area),
            contents: Contents::of(&root),
            directory,
            shared,
            idle_copies: Mutex::default(),
        })
    }

    /// Returns what the user should know if any files are shared.
    pub(super) fn describe_sharing(&self) -> Option<String> {
        Some(format!(
            "copies of the base files would take too much room, so all inputs share the largest, such as `{}`, as \
             read-only hard links",
            shown(self.shared.first()?)
        ))
    }

    /// Returns a shared file that a command has changed.
    pub(super) fn changed_file(&self) -> Option<&Path> {
        let root = self.directory.work();
        let is_intact = |path: &Path| match (
            self.contents.0.get(path),
            root.join(path).symlink_metadata(),
        ) {
            (Some(before), Ok(now)) => is_same(before, &now),
            _ => false,
        };
        self.shared
            .iter()
            .map(PathBuf::as_path)
            .find(|path| !is_intact(path))
    }

    /// Puts a copy of the base files at the free name `work`, and returns its contents.
    pub(super) fn lend_copy(&self, work: &Path) -> Result<Contents, TransferError> {
        let cannot_write = |error| TransferError::cannot_write(Path::new("."), &error);

        let idle = lock(&self.idle_copies).pop();
        if let Some((copy, contents)) = idle {
            fs::rename(copy.work(), work).map_err(cannot_write)?;
            return Ok(contents);
        }

        fs::create_dir(work).map_err(cannot_write)?;
        for (path, entry) in &self.contents.0 {
            let placed = self.place(path, entry, work);
            placed.map_err(|error| TransferError::cannot_write(path, &error))?;
        }
        Ok(Contents::of(work))
    }

    /// Restores the copy at `work` for the next command. `lent` is what it held at first, and `now` what it holds. A copy
    /// that cannot be restored stays where it is.
    pub(super) fn take_back(&self, work: &Path, mut lent: Contents, now: &Contents) {
        let Ok(place) = self.area.create() else {
            return;
        };

        let restored = self.restore(work, &mut lent, now);
        if restored
            .and_then(|()| move_contents(work, &place.work(), &mut lent))
            .is_ok()
        {
            lock(&self.idle_copies).push((place, lent));
        }
    }

    fn restore(&self, work: &Path, lent: &mut Contents, now: &Contents) -> io::Result<()> {
        // Remove whatever is not as it was lent, and forget it. A directory sorts before its entries.
        let mut last_removed: Option<&Path> = None;
        for (path, entry) in &now.0 {
            let is_inside_removed = last_removed.is_some_and(|removed| path.starts_with(removed));
            let is_intact = || {
                lent.0
                    .get(path)
                    .is_some_and(|before| self.is_untouched(path, before, entry))
            };
            if !is_inside_removed && is_intact() {
                continue;
            }

            lent.0.remove(path);
            if !is_inside_removed {
                remove(&work.join(path))?;
                last_removed = Some(path);
            }
        }

        for (path, entry) in &self.contents.0 {
            if !(lent.0.contains_key(path) && now.0.contains_key(path)) {
                self.place(path, entry, work)?;
                lent.0
                    .insert(path.clone(), work.join(path).symlink_metadata()?);
            }
        }
        Ok(())
    }

    /// Like [`is_same`], but also notices an edit that has kept the file's time.
    fn is_untouched(&self, path: &Path, before: &Metadata, now: &Metadata) -> bool {
        let status_time = |file: &Metadata| (file.ctime(), file.ctime_nsec());
        is_same(before, now)
            && (now.is_dir() || status_time(before) == status_time(now) || self.is_shared(path))
    }

    fn is_shared(&self, path: &Path) -> bool {
        self.shared
            .binary_search_by(|shared| shared.as_path().cmp(path))
            .is_ok()
    }

    /// Creates the `entry` with the relative `path` in the copy at `work`.
    fn place(&self, path: &Path, entry: &Metadata, work: &Path) -> io::Result<()> {
        let source = self.directory.work().join(path);
        let destination = work.join(path);

        if entry.is_dir() {
            return fs::create_dir(destination);
        }
        if entry.is_symlink() {
            return symlink(source.read_link()?, destination);
        }
        // Not every file system has hard links.
        if self.is_shared(path) && fs::hard_link(&source, &destination).is_ok() {
            return Ok(());
        }
        copy_file(&source, &destination)
    }
}

/// Moves the `contents` of the directory `from` into `to`. `from` itself stays, because a daemon may be running in it.
fn move_contents(from: &Path, to: &Path, contents: &mut Contents) -> io::Result<()> {
    for (path, entry) in &mut contents.0 {
        if path.components().count() == 1 {
            fs::rename(from.join(path), to.join(path))?;
            *entry = to.join(path).symlink_metadata()?;
        }
    }
    Ok(())
}

/// Returns, in order of their names, the files below `root` that exceed `budget` if the smallest files come first.
fn files_beyond(budget: u64, root: &Path) -> Vec<PathBuf> {
    let files = Contents::of(root)
        .0
        .into_iter()
        .filter(|(_, entry)| entry.is_file());
    let mut files: Vec<_> = files
        .map(|(path, _)| (size_of_tree(&root.join(&path)), path))
        .collect();
    files.sort_unstable();

    let mut total = 0;
    let mut beyond = Vec::new();
    for (size, path) in files {
        total += size;
        if total > budget {
            beyond.push(path);
        }
    }

    beyond.sort_unstable();
    beyond
}

/// Removes the file or directory at `path`, if there is one.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    if fs::remove_file(path).is_err() {
        remove_tree(path);
    }

    match path.symlink_metadata() {
        Ok(_) => Err(io::ErrorKind::PermissionDenied.into()),
        Err(_) => Ok(()),
    }
}
