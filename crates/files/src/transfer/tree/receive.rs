//! Receives files and directories, and refuses whatever could reach beyond them.

use super::{Entry, Header, PERMISSIONS, Piece, SECOND};
use crate::output_file::shown;
use crate::transfer::error::TransferError;
use crate::transfer::link::Stream;
use crate::transfer::names::{below_directory, stays_inside};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

#[derive(Clone, Copy)]
pub(crate) enum Source<'a> {
    /// Any relative path may arrive, and permissions stay as they are.
    User,
    /// Only the wanted names may arrive, and this machine's umask applies.
    Host {
        is_wanted: &'a dyn Fn(&OsStr) -> bool,
        /// When the command ran, by the host's clock.
        ran: &'a Range<i128>,
    },
}

/// Creates the files and directories that arrive on `stream` in `directory`, and returns the outermost of
/// them. Nothing that exists is changed.
pub(crate) fn receive_files(
    stream: &mut Stream,
    directory: &Path,
    source: Source<'_>,
) -> Result<Vec<PathBuf>, TransferError> {
    let mut receiver = TreeReceiver {
        stream,
        directory,
        source,
        open: Vec::new(),
        outermost: Vec::new(),
        began_at: UNIX_EPOCH
            .elapsed()
            .map_or(0, |time| time.as_nanos().try_into().unwrap_or(0)),
    };

    loop {
        match receiver.stream.receive()? {
            Entry::File(header) => receiver.receive_file(&header)?,
            Entry::Directory(header) => receiver.enter_directory(header)?,
            Entry::Link { name, target } => receiver.create_link(&name, Path::new(&target))?,
            Entry::End if receiver.open.is_empty() => return Ok(receiver.outermost),
            Entry::End => receiver.leave_directory()?,
            Entry::Failed(reason) => return Err(TransferError::Failed(reason)),
        }
    }
}

struct TreeReceiver<'a> {
    stream: &'a mut Stream,
    directory: &'a Path,
    source: Source<'a>,
    /// The relative path and the header of each directory whose entries are arriving, from the outermost.
    open: Vec<(PathBuf, Header)>,
    outermost: Vec<PathBuf>,
    /// The time on this machine, in nanoseconds since 1970.
    began_at: i128,
}

impl TreeReceiver<'_> {
    fn receive_file(&mut self, header: &Header) -> Result<(), TransferError> {
        let path = self.admit(&header.name, header.mode)?;
        let cannot_write = |error| TransferError::cannot_write(&path, &error);

        let mut options = File::options();
        options.write(true).create_new(true).mode(header.mode);
        let file = options.open(self.directory.join(&path));
        let file = file.map_err(cannot_write)?;

        let mut written = 0;
        let length = loop {
            match self.stream.receive()? {
                Piece::Data(offset) => written = self.receive_data(&file, offset, &path)?,
                Piece::End(length) => break length,
            }
        };
        if length != written {
            file.set_len(length).map_err(cannot_write)?;
        }

        // A network file system may report a full disk only when the file is closed, which `drop` would ignore.
        nix::unistd::close(file).map_err(|error| cannot_write(error.into()))?;
        self.finish(&path, header).map_err(cannot_write)
    }

    /// Writes the arriving blocks to `file` from `offset` on, and returns the offset of their end.
    fn receive_data(
        &mut self,
        file: &File,
        mut offset: u64,
        path: &Path,
    ) -> Result<u64, TransferError> {
        loop {
            let block = self.stream.receive_block()?;
            if block.is_empty() {
                return Ok(offset);
            }

            let written = file.write_all_at(&block, offset);
            written.map_err(|error| TransferError::cannot_write(path, &error))?;
            offset = offset.saturating_add(block.len() as u64);
            self.stream.count_received(block.len());
        }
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

    fn create_link(&mut self, name: &OsStr, target: &Path) -> Result<(), TransferError> {
        let path = self.admit(name, 0)?;
        let depth = self.open.len().checked_sub(1);
        let is_from_host = matches!(self.source, Source::Host { .. });
        if is_from_host && !depth.is_some_and(|depth| stays_inside(target, depth)) {
            let reason = "it is a symbolic link that does not stay inside a returned directory";
            return Err(refusal(&path, reason));
        }

        symlink(target, self.directory.join(&path))
            .map_err(|error| TransferError::cannot_write(&path, &error))
    }

    /// Returns the relative path for an entry with this `name` and `mode`, if the entry may be created.
    fn admit(&mut self, name: &OsStr, mode: u32) -> Result<PathBuf, TransferError> {
        let is_single = Path::new(name).file_name() == Some(name);
        let path = match (self.open.last(), self.source) {
            (Some((parent, _)), _) if is_single => parent.join(name),
            (None, Source::Host { is_wanted, .. }) if is_single && is_wanted(name) => name.into(),
            (None, Source::User) => self.create_parents(Path::new(name))?,
            _ => return Err(refusal(Path::new(name), "that name was not asked for")),
        };

        if mode & !PERMISSIONS != 0 {
            return Err(refusal(&path, "it has a setuid or setgid bit"));
        }

        if self.open.is_empty() {
            self.outermost.push(path.clone());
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

        let modified = self.own_time(header.modified);
        let time = Timespec {
            tv_sec: modified.div_euclid(SECOND).try_into().unwrap_or_default(),
            tv_nsec: modified.rem_euclid(SECOND).try_into().unwrap_or_default(),
        };
        let times = Timestamps {
            last_access: time,
            last_modification: time,
        };
        // Some file systems have neither times nor permissions, and the content is worth having there too.
        let _ = utimensat(CWD, &path, &times, AtFlags::empty());

        let mode = match self.source {
            Source::User => header.mode,
            Source::Host { .. } => created.permissions().mode() & (header.mode | !PERMISSIONS),
        };
        let _ = fs::set_permissions(&path, Permissions::from_mode(mode));
        Ok(())
    }

    /// Translates the sender's `time`. The clocks may differ, so what a command has written is dated as if that command
    /// had just ended here. An older time was copied from another file, and stays.
    fn own_time(&self, time: i128) -> i128 {
        match self.source {
            Source::Host { ran, .. } if time >= ran.start => {
                self.began_at.saturating_add(time.saturating_sub(ran.end))
            }
            _ => time,
        }
    }
}

fn refusal(path: &Path, reason: &str) -> TransferError {
    TransferError::Failed(format!("`{}` is refused, because {reason}", shown(path)))
}
