//! Reads tasks, publishes them, and prints their results, for `new_task` and `worker run`.
//!
//! This crate takes a [`Config`], and knows nothing of the command line or of how tasks are run. Start reading at
//! `single`. Dependencies point down this list:
//!
//! - `single`, `bulk` and `collect` each run one mode and choose its exit code. `embedded` sends the
//!   list of `worker run`.
//! - `send` connects the components to the event loop of [`wq_queue::publisher`].
//! - The components: `input` yields tasks, `recorder` and `batch_progress` store their outcomes, `results`
//!   prints what workers return, and `reporter` renders messages.

mod batch_progress;
mod bounded_line;
mod bulk;
mod collect;
mod config;
mod counts;
mod embedded;
mod halt;
pub mod hints;
mod input;
pub mod joblog;
mod metrics_file;
mod option_files;
mod recorder;
mod reporter;
mod results;
mod send;
mod sent_log;
mod single;
mod unsent;

pub use config::{BodySource, BulkConfig, Config, Mode, ResultMode, ResultsConfig, SendConfig};
pub use counts::ResultCounts;
pub use embedded::{List, ListConfig};
pub use halt::{Halt, HaltMode};
pub use input::{
    BlankLines, CombinedList, CsvOptions, EmptyRecords, Filter, Filtered, LineFormat, Link,
    ListRecord, ListSource, Lookahead, Quotes, ValueSource,
};
pub use option_files::check_distinct;
pub use reporter::{Positions, ReporterConfig};
pub use results::{PrinterConfig, ResultFormat};

use config::MakeConnector;
use wq_base::output::Report;
use wq_base::{ExitCode, Fault};

/// Sends one task or a list, or collects results.
pub fn run(
    config: &Config,
    connector: MakeConnector<'_>,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    match &config.mode {
        Mode::Single(body) => single::run(config, body, connector, report),
        Mode::Bulk(files) => bulk::run(config, files, connector, report),
        Mode::Collect(name) => collect::run(config, name, connector, report),
        Mode::Status(name) => collect::print_status(config, name, connector, report),
    }
}
