//! Receives files and directories, and refuses whatever could reach beyond them.

use super::{Entry, Header, PERMISSIONS};
use crate::output_file::shown;
use crate::transfer::error::TransferError;
use crate::transfer::link::Stream;
use crate::transfer::names::{below_directory, stays_inside};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

#[derive(Clone, Copy)]
pub enum Source<'a> {
    /// Any relative path may arrive, and permissions stay as they are.
    User,
    /// Only the names that this function accepts may arrive, and this machine's umask applies.
    Host(&'a dyn Fn(&OsStr) -> bool),
}

/// Creates the files and directories that arrive on `stream` in `directory`. Nothing that exists is changed.
pub fn receive_files(
    stream: &mut Stream<'_>,
    directory: &Path,
    source: Source<'_>,
) -> Result<(), TransferError> {
    let mut receiver = TreeReceiver {
        stream,
        directory,
        source,
        open: Vec::new(),
    };

    loop {
        match receiver.stream.receive()? {
            Entry::File(header) => receiver.receive_file(&header)?,
            Entry::Directory(header) => receiver.enter_directory(header)?,
            Entry::Link { name, target } => receiver.create_link(&name, Path::new(&target))?,
            Entry::End if receiver.open.is_empty() => return Ok(()),
            Entry::End => receiver.leave_directory()?,
            Entry::Failed(reason) => return Err(TransferError::Failed(reason)),
        }
    }
}

struct TreeReceiver<'a, 'b> {
    stream: &'a mut Stream<'b>,
    directory: &'a Path,
    source: Source<'a>,
    /// The relative path and the header of each directory whose entries are arriving, from the outermost.
    open: Vec<(PathBuf, Header)>,
}

impl TreeReceiver<'_, '_> {
    fn receive_file(&mut self, header: &Header) -> Result<(), TransferError> {
        let path = self.admit(&header.name, header.mode)?;
        let cannot_write = |error| TransferError::cannot_write(&path, &error);

        let mut options = File::options();
        options.write(true).create_new(true).mode(header.mode);
        let file = options.open(self.directory.join(&path));
        let mut file = file.map_err(cannot_write)?;

        loop {
            let block = self.stream.receive_block()?;
            if block.is_empty() {
                break;
            }
            file.write_all(&block).map_err(cannot_write)?;
            let received = &self.stream.traffic().received;
            received.fetch_add(block.len() as u64, Ordering::Relaxed);
        }

        // A network file system may report a full disk only when the file is closed, which `drop` would ignore.
        nix::unistd::close(file).map_err(|error| cannot_write(error.into()))?;
        self.finish(&path, header).map_err(cannot_write)
    }

    fn enter_directory(&mut self, header: Header) -> Result<(), TransferError> {
        let path = self.admit(&header.name, header.mode)?;
        let created = fs::create_dir(self.directory.join(&path));
        created.map_err(|error| TransferError::cannot_write(&path, &error))?;

        self.open.push((path, header));
        Ok(())
    }

    /// Gives the innermost directory its permissions and time, which writing its entries would have needed or changed.
    fn leave_directory(&mut self) -> Result<(), TransferError> {
        let Some((path, header)) = self.open.pop() else {
            return Ok(());
        };
        self.finish(&path, &header)
            .map_err(|error| TransferError::cannot_write(&path, &error))
    }

    fn create_link(&self, name: &OsStr, target: &Path) -> Result<(), TransferError> {
        let path = self.admit(name, 0)?;
        let depth = self.open.len().checked_sub(1);
        if !depth.is_some_and(|depth| stays_inside(target, depth)) {
            let reason = "it is a symbolic link that does not stay inside a returned directory";
            return Err(refusal(&path, reason));
        }

        symlink(target, self.directory.join(&path))
            .map_err(|error| TransferError::cannot_write(&path, &error))
    }

    /// Returns the relative path for an entry with this `name` and `mode`, if the entry may be created.
    fn admit(&self, name: &OsStr, mode: u32) -> Result<PathBuf, TransferError> {
        let is_single = Path::new(name).file_name() == Some(name);
        let path = match (self.open.last(), self.source) {
            (Some((parent, _)), _) if is_single => parent.join(name),
            (None, Source::Host(is_wanted)) if is_single && is_wanted(name) => name.into(),
            (None, Source::User) => self.create_parents(Path::new(name))?,
            _ => return Err(refusal(Path::new(name), "that name was not asked for")),
        };

        if mode & !PERMISSIONS != 0 {
            return Err(refusal(&path, "it has a setuid or setgid bit"));
        }
        Ok(path)
    }

    fn create_parents(&self, name: &Path) -> Result<PathBuf, TransferError> {
        let path = below_directory(name).ok_or_else(TransferError::invalid)?;
        let parent = path.parent().unwrap_or(Path::new(""));

        let created = fs::create_dir_all(self.directory.join(parent));
        created.map_err(|error| TransferError::cannot_write(parent, &error))?;
        Ok(path)
    }

    /// Gives the complete entry at `path` its permissions and time.
    fn finish(&self, path: &Path, header: &Header) -> io::Result<()> {
        let path = self.directory.join(path);
        let created = path.metadata()?;

        if let Some((tv_sec, nanoseconds)) = header.modified {
            let time = Timespec {
                tv_sec,
                tv_nsec: nanoseconds.clamp(0, 999_999_999) as _,
            };
            let times = Timestamps {
                last_access: time,
                last_modification: time,
            };
            // Some file systems have neither times nor permissions, and the content is worth having there too.
            let _ = utimensat(CWD, &path, &times, AtFlags::empty());
        }

        let mode = match self.source {
            Source::User => header.mode,
            Source::Host(_) => created.permissions().mode() & (header.mode | !PERMISSIONS),
        };
        let _ = fs::set_permissions(&path, Permissions::from_mode(mode));
        Ok(())
    }
}

fn refusal(path: &Path, reason: &str) -> TransferError {
    TransferError::Failed(format!("`{}` is refused, because {reason}", shown(path)))
}
