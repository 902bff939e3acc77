//! The settings of one `new_task` call, independent of the command-line parser.

use crate::halt::Halt;
use crate::input::{EmptyRecords, ListSource};
use crate::reporter::ReporterConfig;
use crate::results::PrinterConfig;
use std::ffi::OsString;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_base::{Fault, Kind, WhenInterrupted};
use wq_queue::queues::{Destination, QueueType, ResultsName, ResultsQueue, WorkQueue};
use wq_queue::task::TaskOptions;

/// A function that builds the `Connector`. Building is deferred until the signal handler is
/// installed, because reading the password file may block.
pub(crate) type MakeConnector<'a> = &'a dyn Fn(WhenInterrupted) -> Result<Connector, Fault>;

/// All settings of `new_task`, grouped by the component that uses them.
pub struct Config {
    pub mode: Mode,
    pub task: TaskOptions,
    pub send: SendConfig,
    pub results: ResultsConfig,
    pub printer: PrinterConfig,
    pub reporter: ReporterConfig,
}

/// What a `new_task` call does: send one task or a list, or collect or count results.
pub enum Mode {
    Single(BodySource),
    Bulk(BulkConfig),
    Collect(ResultsName),
    Status(ResultsName),
}

/// Where the body of a single task comes from.
pub enum BodySource {
    Words(Vec<OsString>),
    File(PathBuf),
}

/// The input and the output files of a bulk send.
pub struct BulkConfig {
    pub source: ListSource,
    /// The maximum number of input lines that are joined into one task, if `--group` is given.
    pub group: Option<NonZeroU32>,
    pub empty: EmptyRecords,
    pub unsent: Option<PathBuf>,
    pub skip_sent: Option<PathBuf>,
    pub metrics_file: Option<PathBuf>,
}

/// Where tasks are sent, and how fast.
pub struct SendConfig {
    pub queue: WorkQueue,
    pub destination: Destination,
    pub is_list: bool,
    /// Whether to print a note if the queue already has tasks but no worker. The note is useful because an earlier
    /// attempt to send the same list may have left those tasks.
    pub notes_leftovers: bool,
    pub has_priority: bool,
    pub window: NonZeroU32,
    pub confirm_timeout: Duration,
    pub max_backlog: Option<NonZeroU32>,
    pub backlog_timeout: Duration,
    /// Whether `max_backlog` was set by `worker run` rather than by the user.
    pub is_backlog_implied: bool,
    pub records_history: bool,
}

/// How results are requested and awaited.
pub struct ResultsConfig {
    pub mode: ResultMode,
    pub wait_timeout: Option<Duration>,
    pub expires: Duration,
    pub halt: Halt,
    pub ahead: Option<NonZeroU32>,
}

/// What a sender does about the results of its tasks.
#[derive(PartialEq, Eq)]
pub enum ResultMode {
    Ignore,
    Wait,
    /// Leave results in the broker for `--collect`.
    Store(ResultsName),
}

impl ResultsConfig {
    pub fn waits(&self) -> bool {
        self.mode == ResultMode::Wait
    }

    pub fn are_requested(&self) -> bool {
        self.mode != ResultMode::Ignore
    }

    /// Returns the queue of the result set `name`. Fails if the queue's name would be too long.
    pub fn queue(&self, work: &WorkQueue, name: &ResultsName) -> Result<ResultsQueue, Fault> {
        let Some(queue) = name.queue(&work.name) else {
            let text = format!("the name of the results `{name}` is too long");
            return Err(Fault::new(Kind::Config, text));
        };

        Ok(ResultsQueue {
            results: name.clone(),
            name: queue,
            queue_type: work.queue_type.unwrap_or(QueueType::Classic),
            expires: self.expires,
        })
    }
}
