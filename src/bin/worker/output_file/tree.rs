//! Syncs, moves and removes what a command has written, which may be a tree with any permissions.

use rustix::io::Errno;
use std::fs::{self, File, FileType, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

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
    let error = match File::open(path).and_then(|file| file.sync_all()) {
        Ok(()) => return Ok(()),
        Err(error) => error,
    };
    match Errno::from_io_error(&error) {
        // Some file systems cannot sync a directory.
        Some(Errno::INVAL | Errno::NOTSUP | Errno::NOSYS) => {}
        // A file without read permission cannot be opened for syncing, so sync all file systems instead.
        Some(Errno::ACCESS) => rustix::fs::sync(),
        _ => return Err(error),
    }
    Ok(())
}

/// Creates `directory` and its missing parents, so that they survive a power cut.
pub(super) fn create_directories(directory: &Path) -> io::Result<()> {
    let missing = directory.ancestors().take_while(|it| !it.exists()).count();
    fs::create_dir_all(directory)?;
    directory
        .ancestors()
        .skip(1)
        .take(missing)
        .try_for_each(sync)
}

/// Renames the file or directory `from` to `to`, replacing any file at `to`.
pub(super) fn replace(from: &Path, to: &Path) -> io::Result<()> {
    let Err(error) = fs::rename(from, to) else {
        return Ok(());
    };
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

/// Removes the directory `root` as far as possible. Links are not followed.
pub(super) fn remove(root: &Path) {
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
fn walk(root: &Path, visit: impl Fn(&Path, FileType) -> io::Result<()>) -> io::Result<()> {
    let mut pending = vec![(root.to_owned(), root.symlink_metadata()?.file_type())];
    while let Some((path, kind)) = pending.pop() {
        visit(&path, kind)?;
        let entries = match kind.is_dir().then(|| fs::read_dir(&path)) {
            None => continue,
            Some(Err(error)) if error.kind() == ErrorKind::PermissionDenied => continue,
            Some(entries) => entries?,
        };
        for entry in entries {
            let entry = entry?;
            pending.push((entry.path(), entry.file_type()?));
        }
    }
    Ok(())
}
