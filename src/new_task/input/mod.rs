//! The sources of tasks. A thread reads the `list` in chunks of records, using `lines` or `csv`.
//! `groups` may join records, and `pending` turns each record into a task when it is due. `pipe` notes how far a pipe is read.
//! For `worker run`, `combined` loads several lists, and `combinations` generates their records.

mod combinations;
mod combined;
mod csv;
mod file;
mod filter;
mod groups;
mod lines;
mod list;
mod pending;
mod record;

pub use combinations::Link;
pub use combined::{CombinedList, ValueSource};
pub use csv::{CsvOptions, Quotes};
pub use file::read_body;
pub use filter::{Filter, Filtered, Lookahead};
pub use groups::GroupGuard;
pub use list::{ListSource, Selection, TaskList};
pub use pending::{Pending, PendingTask};
pub use record::{Chunk, EmptyRecords, ListRecord};
