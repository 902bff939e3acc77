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
