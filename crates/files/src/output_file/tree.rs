//! Syncs, moves and removes what a command has written, which may be a tree with any permissions.

use super::file_info::{FileInfo, Version};
use super::{new_id, parent};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;
use std::fs::{self, File, FileType, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use wq_base::disk;

/// The permissions with which the owner of a directory can empty it or move it.
const OWNER: u32 = 0o700;

/// Syncs `root` and everything below it to disk.
pub(super) fn sync_all(root: &Path) -> io::Result<()> {
    walk(root, |path, kind| {
        // Skip symbolic links, pipes and devices: opening them would reach something other than the command's output.
        if kind.is_file() || kind.is_dir() {
            sync(path)?;
        }
        Ok(())
    })
}

/// Syncs the content of a file, or the entries of a directory, to disk.
pub(super) fn sync(path: &Path) -> io::Result<()> {
    match File::open(path).and_then(|file| disk::sync(&file)) {
        // A file without read permission cannot be opened for syncing, so sync all file systems instead.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::ACCESS) => {
            rustix::fs::sync();
            Ok(())
        }
        synced => synced,
    }
}

/// Creates `directory` and its missing parents, so that they survive a power cut.
pub(super) fn create_directories(directory: &Path) -> io::Result<()> {
    let missing = directory
        .ancestors()
        .take_while(|ancestor| !ancestor.exists())
        .count();
    fs::create_dir_all(directory)?;

    directory
        .ancestors()
        .skip(1)
        .take(missing)
        .try_for_each(sync)
}

/// Renames the file or directory `from` to `to`, replacing any file or empty directory at `to`.
pub(crate) fn replace(from: &Path, to: &Path) -> io::Result<()> {
    let Err(error) = fs::rename(from, to) else {
        return Ok(());
    };
    if error.kind() == ErrorKind::IsADirectory {
        return fs::remove_dir(to).and_then(|()| fs::rename(from, to));
    }

    let Some(directory) = from.symlink_metadata().ok().filter(fs::Metadata::is_dir) else {
        return Err(error);
    };
    let permissions = directory.permissions();
    match error.kind() {
        // A directory cannot take the place of a file in one step.
        ErrorKind::NotADirectory => fs::remove_file(to).and_then(|()| fs::rename(from, to)),
        // Moving a directory changes its entry `..`, which needs write permission on the directory.
        ErrorKind::PermissionDenied if permissions.mode() & OWNER != OWNER => {
            fs::set_permissions(from, Permissions::from_mode(permissions.mode() | OWNER))?;
            replace(from, to).and_then(|()| fs::set_permissions(to, permissions))
        }
        _ => Err(error),
    }
}

/// Puts `new` in the place of the directory `old`, which moves into the directory that `new` has left.
pub(super) fn exchange(new: &Path, old: &Path) -> io::Result<()> {
    if renameat_with(CWD, new, CWD, old, RenameFlags::EXCHANGE).is_ok() {
        return Ok(());
    }

    // Not every file system can exchange two names in one step.
    let aside = parent(new).join(new_id());
    replace(old, &aside)?;
    replace(new, old).inspect_err(|_| drop(replace(&aside, old)))
}

/// Renames `from` to `to`, and fails if `to` exists, as far as the file system can promise that.
pub(super) fn move_to_free_name(from: &Path, to: &Path) -> io::Result<()> {
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        Ok(()) => Ok(()),
        Err(_) if to.symlink_metadata().is_ok() => Err(Errno::EXIST.into()),
        Err(_) => replace(from, to),
    }
}

/// Whether the existing `path` is `directory`, or lies below it.
pub(super) fn contains(directory: &Path, path: &Path) -> bool {
    match (directory.canonicalize(), path.canonicalize()) {
        (Ok(directory), Ok(path)) => path.starts_with(directory),
        _ => false,
    }
}

/// Whether `path` is a directory without entries.
pub(super) fn is_empty(path: &Path) -> bool {
    fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none())
}

/// Whether there is anything below `root` other than directories and the file `ignored`. A directory that cannot be
/// read is assumed to have files.
pub(super) fn has_files(root: &Path, ignored: &Path) -> bool {
    let walked = walk(root, |path, kind| {
        if kind.is_dir() {
            fs::read_dir(path).map(drop)
        } else if path == ignored {
            Ok(())
        } else {
            Err(ErrorKind::DirectoryNotEmpty.into())
        }
    });
    walked.is_err() && root.exists()
}

/// Returns the number of entries below the directory `root`, and the latest time of a file among them.
pub(super) fn version(root: &Path) -> Version {
    let mut version = Version {
        size: 0,
        modified: 0,
    };
    let _ = walk(root, |path, _| {
        version.size += 1;
        if let Some(file) = FileInfo::of_entry(path).filter(FileInfo::is_file) {
            version.modified = version.modified.max(file.version.modified);
        }
        Ok(())
    });
    version
}

/// Returns a digest of the names below the directory `root`, and of the sizes and times of all but its directories.
pub(super) fn digest(root: &Path) -> u64 {
    // A sum does not depend on the order of the entries.
    let mut sum: u64 = 0;
    let _ = walk(root, |path, _| {
        let file = FileInfo::of_entry(path).filter(|file| !file.is_directory());
        let version = file.map(|file| format!("\0{}@{}", file.version.size, file.version.modified));
        let name = path.strip_prefix(root).unwrap_or(path).as_os_str();

        let entry = [
            name.as_encoded_bytes(),
            version.unwrap_or_default().as_bytes(),
        ]
        .concat();
        sum = sum.wrapping_add(super::short_digest(&entry));
        Ok(())
    });
    sum
}

/// Whether each name below the directory `other` also exists below `root`.
pub(super) fn has_all_names_of(root: &Path, other: &Path) -> bool {
    let walked = walk(other, |path, _| {
        let relative = path.strip_prefix(other).unwrap_or(path);
        root.join(relative).symlink_metadata().map(drop)
    });
    walked.is_ok()
}

/// Removes the directory `root` as far as possible. Links are not followed.
pub(crate) fn remove(root: &Path) {
    let removed = fs::remove_dir(root).or_else(|_| fs::remove_dir_all(root));
    if removed.is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) {
        let _ = walk(root, |path, kind| {
            if kind.is_dir() {
                fs::set_permissions(path, Permissions::from_mode(OWNER))?;
            }
            Ok(())
        });
        let _ = fs::remove_dir_all(root);
    }
}

/// Visits `root` and all that is below it, each directory before its entries are read.
fn walk(root: &Path, mut visit: impl FnMut(&Path, FileType) -> io::Result<()>) -> io::Result<()> {
    let mut pending = vec![(root.to_owned(), root.symlink_metadata()?.file_type())];
    while let Some((path, kind)) = pending.pop() {
        visit(&path, kind)?;
        if !kind.is_dir() {
            continue;
        }

        let entries = match fs::read_dir(&path) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => continue,
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            pending.push((entry.path(), entry.file_type()?));
        }
    }
    Ok(())
}
