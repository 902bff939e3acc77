//! The sources of tasks. A thread reads the `list` in chunks of records, using `lines` or `csv`.
//! `groups` may join records, and `pending` turns each record into a task when it is due.

mod csv;
mod file;
mod groups;
mod lines;
mod list;
mod pending;
mod record;

pub use csv::{CsvOptions, Quotes};
pub use file::read_body;
pub use groups::GroupGuard;
pub use list::{ListSource, Selection, TaskList};
pub use pending::{Pending, PendingTask};
pub use record::{Chunk, EmptyRecords, Record};
