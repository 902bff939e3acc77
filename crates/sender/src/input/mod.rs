//! The sources of tasks. A thread reads the `list` in chunks of records, using `lines` or `csv`.
//! `groups` may join records, and `pending` turns each record into a task when it is due.
//! For `worker run`, `combined` loads several lists, and `combinations` generates their records.

mod combinations;
mod combined;
mod csv;
mod file;
mod filter;
mod groups;
mod json_advice;
mod lines;
mod list;
mod pending;
mod preview;
mod record;

pub use combinations::Link;
pub use combined::{CombinedList, ValueSource};
pub use csv::{CsvOptions, Quotes};
pub(crate) use file::read_body;
pub use filter::{Filter, Filtered, Lookahead};
pub(crate) use groups::GroupGuard;
pub use list::ListSource;
pub(crate) use list::{Selection, TaskList};
pub(crate) use pending::{Pending, PendingTask};
pub(crate) use record::Chunk;
pub use record::{BlankLines, EmptyRecords, LineFormat, ListRecord};
