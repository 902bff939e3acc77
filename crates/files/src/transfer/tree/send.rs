//! Reads files and directories, and sends them.

use super::extents::data_ranges;
use super::{Entry, Header, PERMISSIONS, Piece, modified};
use crate::output_file::{is_attempts_name, shown};
use crate::transfer::error::TransferError;
use crate::transfer::link::{MAX_BLOCK, Stream};
use crate::transfer::names::stays_inside;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The setuid and setgid bits of a mode.
const SET_ID: u32 = 0o6000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Destination {
    /// A link travels as its content, unless it has none, or stays inside a directory that travels.
    Host,
    /// Everything travels as it is, and the user's machine judges it.
    User,
}

pub(crate) struct Sent {
    /// The sockets, pipes and devices that were left out of a directory.
    pub left_out: Vec<PathBuf>,
}

/// Sends the files and directories with these `names` in `directory`. If one cannot be read, tells the receiver why.
pub(crate) fn send_files(
    stream: &mut Stream,
    directory: &Path,
    names: &[PathBuf],
    destination: Destination,
) -> Result<Sent, TransferError> {
    let mut sender = TreeSender {
        stream,
        directory,
        destination,
        ancestors: Vec::new(),
        buffer: vec![0; MAX_BLOCK],
        left_out: Vec::new(),
    };
    let sent = names
        .iter()
        .try_for_each(|name| sender.send_entry(name, name.as_os_str(), Place::Named));
    let left_out = sender.left_out;

    let result = sent.map(|()| Sent { left_out });
    match &result {
        Ok(_) => stream.send(&Entry::End)?,
        Err(TransferError::Failed(reason)) => stream.send(&Entry::Failed(reason.clone()))?,
        Err(_) => return result,
    }
    stream.flush().and(result)
}

/// Where an entry that is sent was found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// The caller of [`send_files`] has named the entry.
    Named,
    /// The entry is in a directory that is sent. A link there may climb `depth` levels with `..`, and still stay inside
    /// the tree that is sent.
    InTree { depth: usize },
}

impl Place {
    /// Returns the place of the entries of `directory`, which is itself in this place.
    fn within(self, directory: &Path) -> Self {
        let depth = match self {
            Self::InTree { depth } if !directory.is_symlink() => depth + 1,
            // A directory that was named, or reached through a link, is the root of a new tree.
            Self::Named | Self::InTree { .. } => 0,
        };
        Self::InTree { depth }
    }
}

struct TreeSender<'a> {
    stream: &'a mut Stream,
    directory: &'a Path,
    destination: Destination,
    /// The device and inode of each directory that is being sent, from the outermost.
    ancestors: Vec<(u64, u64)>,
    buffer: Vec<u8>,
    left_out: Vec<PathBuf>,
}

impl TreeSender<'_> {
    /// Sends the file, directory or symbolic link at the relative `path`, under this `name`.
    fn send_entry(&mut self, path: &Path, name: &OsStr, place: Place) -> Result<(), TransferError> {
        let source = self.directory.join(path);
        if let Some(target) = self.link_to_keep(&source, place) {
            let name = name.to_owned();
            return self.stream.send(&Entry::Link { name, target });
        }

        // A directory of the user's may have sockets, and files that vanish while it is read.
        let may_be_left_out = self.destination == Destination::Host && place != Place::Named;

        match source.metadata() {
            Ok(file) if file.is_file() => self.send_file(path, name, &file),
            Ok(directory) if directory.is_dir() => {
                self.send_directory(path, name, &directory, place.within(&source))
            }
            Ok(_) if may_be_left_out => {
                self.left_out.push(path.to_owned());
                Ok(())
            }
            Ok(_) => Err(TransferError::Failed(format!(
                "`{}` cannot travel, because it is neither a file nor a directory",
                shown(path)
            ))),
            Err(error) if error.kind() == ErrorKind::NotFound && may_be_left_out => Ok(()),
            Err(error) => Err(TransferError::cannot_read(path, &error)),
        }
    }

    /// Returns the target of the link at `source`, if that is a link which travels as a link.
    fn link_to_keep(&self, source: &Path, place: Place) -> Option<OsString> {
        let target = source.read_link().ok()?;
        let is_inside = matches!(place, Place::InTree { depth } if stays_inside(&target, depth));
        if is_inside || self.destination == Destination::User || is_dead_link(source) {
            return Some(target.into());
        }
        None
    }

    fn send_file(
        &mut self,
        path: &Path,
        name: &OsStr,
        metadata: &Metadata,
    ) -> Result<(), TransferError> {
        let opened = File::open(self.directory.join(path));
        let mut file = opened.map_err(|error| TransferError::cannot_read(path, &error))?;
        self.stream
            .send(&Entry::File(self.header(name, metadata)))?;

        let mut length = metadata.len();
        let mut result = Ok(());
        for range in data_ranges(&file, metadata) {
            match self.send_range(&mut file, &range)? {
                Ok(end) if end < range.end => length = end,
                Ok(_) => {}
                Err(error) => result = Err(TransferError::cannot_read(path, &error)),
            }
        }

        self.stream.send(&Piece::End(length))?;
        result
    }

    /// Sends the data of `file` in `range`, and returns the offset at which that data has ended, or the error of a read.
    fn send_range(
        &mut self,
        file: &mut File,
        range: &Range<u64>,
    ) -> Result<io::Result<u64>, TransferError> {
        if let Err(error) = file.seek(SeekFrom::Start(range.start)) {
            return Ok(Err(error));
        }
        self.stream.send(&Piece::Data(range.start))?;

        let mut data = file.take(range.end - range.start);
        let end = loop {
            match data.read(&mut self.buffer) {
                Ok(0) => break Ok(range.end - data.limit()),
                Ok(count) => {
                    self.stream.send_block(&self.buffer[..count])?;
                    self.stream.count_sent(count);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => break Err(error),
            }
        };

        self.stream.send_block(&[])?;
        Ok(end)
    }

    /// Sends the directory at `path`: a header, each of its entries in `inner_place`, and an end mark. Fails if a link
    /// makes the directory contain itself.
    fn send_directory(
        &mut self,
        path: &Path,
        name: &OsStr,
        directory: &Metadata,
        inner_place: Place,
    ) -> Result<(), TransferError> {
        let identity = (directory.dev(), directory.ino());
        if self.ancestors.contains(&identity) {
            return Err(TransferError::Failed(format!(
                "`{}` cannot travel, because a link leads back to it",
                shown(path)
            )));
        }

        let names = list(&self.directory.join(path));
        let names = names.map_err(|error| TransferError::cannot_read(path, &error))?;
        let header = self.header(name, directory);
        self.stream.send(&Entry::Directory(header))?;

        self.ancestors.push(identity);
        for name in names {
            self.send_entry(&path.join(&name), &name, inner_place)?;
        }
        self.ancestors.pop();

        self.stream.send(&Entry::End)
    }

    fn header(&self, name: &OsStr, file: &Metadata) -> Header {
        let mut mode = file.mode() & PERMISSIONS;
        // A directory inherits setgid from its parent, so there the bit says nothing about the command.
        if self.destination == Destination::User && file.is_file() {
            mode |= file.mode() & SET_ID;
        }

        Header {
            name: name.to_owned(),
            mode,
            modified: modified(file),
        }
    }
}

fn is_dead_link(link: &Path) -> bool {
    link.metadata()
        .is_err_and(|error| error.kind() != ErrorKind::PermissionDenied)
}

/// Returns the names in `directory`, without the hidden directories in which outputs are being written.
fn list(directory: &Path) -> io::Result<Vec<OsString>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        if !is_attempts_name(name.as_encoded_bytes()) {
            names.push(name);
        }
    }

    names.sort();
    Ok(names)
}
