//! The `--output` file of an input, and whether that file is up to date.

use crate::template::{OUT_COLUMN, OutputTemplate};
use std::cell::Cell;
use std::ffi::OsStr;
use std::fmt;
use std::fs::{self, Metadata};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{self, Path, PathBuf};
use work_queue::base::escape;

/// The seconds and nanoseconds of a file's last change.
type Time = (i64, i64);

pub struct Target<'a> {
    template: &'a OutputTemplate,
    body: &'a [u8],
    path: PathBuf,
}

impl<'a> Target<'a> {
    /// Determines the output file for the input with this `body`. Fails if the input can have no output file.
    pub fn new(template: &'a OutputTemplate, body: &'a [u8]) -> Result<Self, String> {
        if template.hides_field(body) {
            return Err(OUT_COLUMN.to_owned());
        }
        let path = template.path(body)?;
        Ok(Self {
            template,
            body,
            path,
        })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the output is up to date: it is a directory, or a file that is at least as new as every input file.
    ///
    /// The times of input directories are ignored, because writing the output into such a directory changes its time.
    pub fn is_up_to_date(&self) -> bool {
        let Ok(output) = fs::metadata(&self.path) else {
            return false;
        };
        let is_newer_file = |name: &[u8]| {
            let source = fs::metadata(OsStr::from_bytes(name));
            source.is_ok_and(|it| it.is_file() && is_older(modified(&output), modified(&it)))
        };
        output.is_dir() || (output.is_file() && !self.template.any_value(self.body, is_newer_file))
    }

    /// Counts the existing files and directories whose names occur in the task's input.
    pub fn count_sources(&self) -> usize {
        let count = Cell::new(0);
        self.template.any_value(self.body, |name| {
            let exists = fs::symlink_metadata(OsStr::from_bytes(name)).is_ok();
            count.set(count.get() + usize::from(exists));
            false
        });
        count.get()
    }

    /// Returns the error message for an input whose output equals, contains or is inside the output of the input at
    /// `position`.
    pub fn conflict_with(&self, position: u64) -> String {
        let extension = self
            .path
            .extension()
            .map_or(b"out".as_slice(), OsStr::as_bytes);
        format!(
            "its output `{self}` belongs to input {position}, or one output is inside the other; --output \
             must give each input its own name, for example with `{{}}.{}`, which keeps the input's extension",
            escape(extension)
        )
    }

    /// Whether the input, taken as a file name, is the same file as its output.
    pub fn is_whole_input(&self) -> bool {
        let input = Path::new(OsStr::from_bytes(self.body));
        input.file_name() == self.path.file_name()
            && path::absolute(input).ok() == path::absolute(&self.path).ok()
    }
}

impl fmt::Display for Target<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escape(self.path.as_os_str().as_bytes()))
    }
}

fn modified(file: &Metadata) -> Time {
    (file.mtime(), file.mtime_nsec())
}

/// Whether the modification time `output` is before `source`. Both are compared at the precision of `output`, because a
/// file system, or a tool that copies its input's time to its output, may cut the time to whole microseconds or
/// seconds.
fn is_older(output: Time, source: Time) -> bool {
    let mut units = [1_000_000_000, 1000].into_iter();
    let unit = units.find(|unit| output.1 % unit == 0).unwrap_or(1);
    output < (source.0, source.1 - source.1 % unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_that_a_tool_has_kept_is_not_older() {
        let source = (7, 123_456_789);
        for kept in [source, (7, 123_456_000), (7, 0), (8, 0)] {
            assert!(!is_older(kept, source), "{kept:?}");
        }
        for older in [(7, 123_456_788), (7, 123_455_000), (6, 0)] {
            assert!(is_older(older, source), "{older:?}");
        }
    }
}
