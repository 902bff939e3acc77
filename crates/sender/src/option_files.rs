//! Files named by options. No option may overwrite a file that another one uses.

use std::ffi::OsString;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};
use wq_base::{Fault, Kind};

/// An option's name, and its path if it was given.
pub(crate) type FileOption<'a> = (&'static str, &'a Option<PathBuf>);

/// Identifies a regular file, whatever path leads to it.
#[derive(PartialEq, Eq)]
struct FileId {
    device: u64,
    inode: u64,
    /// The file's name, only if the file does not exist yet. In that case `inode` identifies its directory.
    new_name: Option<OsString>,
}

/// Fails with [`Kind::Config`] if a `written` file is also named by another option.
pub fn check_distinct(read: &[FileOption<'_>], written: &[FileOption<'_>]) -> Result<(), Fault> {
    let identify = |(option, path): &FileOption<'_>| Some((*option, id(path.as_deref()?)?));
    let mut others: Vec<_> = read.iter().filter_map(identify).collect();

    for (option, id) in written.iter().filter_map(identify) {
        if let Some((other, _)) = others.iter().find(|(_, other)| *other == id) {
            let text = format!("{option} names the same file as {other}; use another one");
            return Err(Fault::new(Kind::Config, text));
        }
        others.push((option, id));
    }
    Ok(())
}

/// Returns the identity of the file at `path`, or `None` for a pipe or device, which has no content to overwrite. A
/// file that does not exist yet is identified by its directory and its name.
fn id(path: &Path) -> Option<FileId> {
    let is_stdin = path == Path::new("-");
    let path = if is_stdin {
        Path::new("/dev/stdin")
    } else {
        path
    };

    match fs::metadata(path) {
        Ok(metadata) if metadata.is_file() => Some(FileId {
            device: metadata.dev(),
            inode: metadata.ino(),
            new_name: None,
        }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let directory = directory_of(path);
            // For a dangling symlink, identify its target, because writing to the link would create that file.
            if let Ok(target) = fs::read_link(path) {
                return id(&directory.join(target));
            }

            let metadata = fs::metadata(directory).ok()?;
            Some(FileId {
                device: metadata.dev(),
                inode: metadata.ino(),
                new_name: Some(path.file_name()?.to_owned()),
            })
        }
        Ok(_) | Err(_) => None,
    }
}

/// Returns the error for a failed write to the file of `option`.
pub(crate) fn write_error(option: &str, path: &Path, error: &io::Error) -> Fault {
    let text = format!("cannot write to {}: {error} ({option})", path.display());
    Fault::new(Kind::InputOutput, text)
}

/// Returns the directory that a file is in.
pub(crate) fn directory_of(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}
