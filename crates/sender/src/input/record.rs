//! Records: the bodies that a list yields, before they become tasks.

use std::collections::VecDeque;
use std::io;
pub use wq_base::list::ListRecord;
use wq_base::{Fault, Kind};

/// The number of bytes per read. It is large enough to need few system calls, and small enough that the
/// records read ahead stay within a megabyte.
pub(super) const READ_SIZE: usize = 32 * 1024;

pub(super) type Reader = Box<dyn Iterator<Item = io::Result<Chunk>> + Send>;

/// What happens to the empty lines, records or rows of a list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EmptyRecords {
    #[default]
    Skip,
    Keep,
}

/// What a line stands for that has only whitespace and column separators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BlankLines {
    /// A value like any other, as in a text.
    Data,
    /// An empty line, as a spreadsheet saves its empty rows.
    Empty { column_separator: Option<String> },
}

impl BlankLines {
    /// Whether `line` is empty, or counts as empty.
    pub fn is_empty(&self, line: &[u8]) -> bool {
        let Self::Empty { column_separator } = self else {
            return line.is_empty();
        };

        let is_blank = |text: &str| text.trim_start().is_empty();
        str::from_utf8(line).is_ok_and(|line| match column_separator {
            Some(separator) => line.split(separator).all(is_blank),
            None => is_blank(line),
        })
    }
}

/// How a list is split into records.
#[derive(Clone, Debug)]
pub struct LineFormat {
    /// The byte that ends a record: newline or NUL. A carriage return before a newline is dropped.
    pub separator: u8,
    pub blank: BlankLines,
}

impl LineFormat {
    /// Returns the format in which only a record without any byte is empty.
    pub fn exact(separator: u8) -> Self {
        let blank = BlankLines::Data;
        Self { separator, blank }
    }
}

/// The records (task bodies) from one read of a list, with the counts and warnings of that read.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Chunk {
    pub records: VecDeque<ListRecord>,
    /// Bytes of input consumed since the previous chunk.
    pub bytes: u64,
    /// The number of tasks to send from the whole list, if they were counted.
    pub total: Option<u64>,
    /// The number of records dropped because no broker accepts their size.
    pub too_large: u64,
    /// The number of records dropped by `--resume` or `--skip-sent`.
    pub skipped: u64,
    /// The number of empty records that were skipped.
    pub empty: u64,
    /// The number of lines read up to this chunk that are not in a task yet, because their `--group` is incomplete.
    pub held: u32,
    /// Warnings that wrong tasks may be sent, or that some tasks are left out. They are printed even with `--quiet`.
    pub warnings: Vec<String>,
}

impl Chunk {
    /// Replaces this chunk's records with those of `next`, and adds the counts and warnings of `next` to its own.
    pub fn absorb(&mut self, next: Self) {
        self.records = next.records;
        self.bytes += next.bytes;
        self.too_large += next.too_large;
        self.skipped += next.skipped;
        self.empty += next.empty;
        self.total = next.total;
        self.held = next.held;
        self.warnings.extend(next.warnings);
    }
}

/// Returns the error for a body that no broker accepts.
pub(super) fn too_large(subject: &str) -> Fault {
    let text = format!(
        "{subject} is larger than 512 MiB, the most that RabbitMQ can be configured to accept; send a \
         reference to the data instead"
    );
    Fault::new(Kind::NotAccepted, text)
}
