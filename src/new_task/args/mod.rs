//! `new_task`'s command line.

mod convert;
mod list;
mod mistakes;

pub use list::ListArgs;

use crate::cli::{CommandLine, Common};
use clap::{ArgGroup, Parser, ValueHint};
use std::ffi::OsString;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;
use wq_amqp::connector::RetryFor;
use wq_base::{duration, positive};
use wq_queue::queues::ResultsName;
use wq_queue::task::{Header, ShortString};
use wq_sender::Halt;

/// The usage lines of the help text, one for each form of the command line.
const USAGE: &str = "new_task [OPTIONS] [MESSAGE]...
       new_task [OPTIONS] --body-file FILE
       new_task [OPTIONS] --file FILE | --csv FILE | --each WORD...
       new_task [OPTIONS] --collect NAME";

/// Put a task on a durable queue
///
/// Sends the words of MESSAGE, joined by spaces, as one task. Prints `[x] Sent MESSAGE` only after the broker, which is
/// the RabbitMQ server, has confirmed that it has stored the task. With --file, sends any number of tasks and prints
/// how many were confirmed. As in RabbitMQ's tutorial, a bare `new_task` sends `Hello World!` to `task_queue`.
#[derive(Debug, Parser)]
#[command(name = "new_task", version, max_term_width = 100, override_usage = USAGE, group = ArgGroup::new("receives").args(["wait", "collect"]), group = ArgGroup::new("keeps").args(["wait", "results"]))]
pub struct NewTaskArgs {
    /// Words of the task's body, which is the data that the worker's command gets
    #[arg(value_name = "MESSAGE", conflicts_with_all = ListArgs::IDS)]
    words: Vec<OsString>,

    /// Read the body from FILE, byte for byte; `-` is stdin
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "words", conflicts_with_all = ListArgs::IDS)]
    body_file: Option<PathBuf>,

    /// Send each WORD as a task, as in `--each *.jpg`; if a name may begin with a dash, write `--each ./*`
    #[arg(long, value_name = "WORD", value_hint = ValueHint::FilePath, num_args = 1.., conflicts_with_all = ["words", "body_file", "id", "file"], group = "list", help_heading = "Bulk", conflicts_with_all = ["csv_separator", "csv_header", "csv_columns", "csv_no_quotes", "csv_quotes"])]
    each: Vec<OsString>,

    #[command(flatten)]
    list: ListArgs,

    /// Record each task's body in FILE once it is sent and confirmed, and skip the bodies that FILE already has
    ///
    /// FILE is locked, so calls that use the same FILE run one after another. After a crash, a task may be sent
    /// twice, but an unsent task is never skipped.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "list", conflicts_with_all = ["words", "body_file", "collect", "resume", "resume_failed"], help_heading = "Bulk", conflicts_with_all = ["group"])]
    skip_sent: Option<PathBuf>,

    /// Tasks in FILE end with NUL and may contain newlines
    #[arg(short = '0', long, requires = "list", conflicts_with_all = ["words", "body_file"], help_heading = "Bulk", conflicts_with_all = ["csv"])]
    null: bool,

    /// Pause sending while N tasks await the broker's confirmation
    #[arg(value_parser = positive::<NonZeroU32>, long, value_name = "N", default_value = "1000", help_heading = "Bulk")]
    window: NonZeroU32,

    /// Save the tasks that the broker has not confirmed to FILE, so that --file can resend them
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "list", conflicts_with_all = ["words", "body_file"], help_heading = "Bulk")]
    unsent: Option<PathBuf>,

    /// Write this run's metrics to FILE, for `node_exporter`'s textfile collector
    ///
    /// The collector reads files that end in .prom. FILE is replaced atomically at the end, even if
    /// the run fails.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "list", conflicts_with_all = ["words", "body_file"], help_heading = "Bulk")]
    metrics_file: Option<PathBuf>,

    /// Send only while fewer than N tasks are waiting in the queue
    #[arg(value_parser = positive::<NonZeroU32>, long, value_name = "N", conflicts_with = "delay", help_heading = "Bulk")]
    max_backlog: Option<NonZeroU32>,

    /// With --max-backlog: wait up to DUR for the queue to shrink; 0s fails at once
    #[arg(value_parser = duration, long, value_name = "DUR", default_value = "0s", requires = "max_backlog", help_heading = "Bulk")]
    backlog_timeout: Duration,

    /// Wait for the results and print each task's stdout and stderr
    ///
    /// If only one task is sent, `new_task` exits with the exit code of that task's command.
    #[arg(short, long, help_heading = "Results")]
    wait: bool,

    /// Keep the results in the broker, for --collect NAME; later calls may use the same NAME
    #[arg(
        long,
        value_name = "NAME",
        conflicts_with = "wait",
        help_heading = "Results"
    )]
    results: Option<ResultsName>,

    /// Print and remove the results stored as NAME; exit after the last one
    ///
    /// Each result is printed only once, so `--collect NAME | grep 42` loses all the lines that do not match. To
    /// keep all results, redirect to a file or use --output-dir; --joblog keeps their exit codes.
    ///
    /// You can interrupt --collect and continue on any machine. After a crash or `kill -9`, up to 64 results may be
    /// printed again (more with --keep-order). If several calls collect NAME at once, each result goes to only one
    /// of the calls. With --keep-order, these calls wait for each other, so a single call is faster.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["wait", "results", "words", "file", "body_file"], help_heading = "Results", conflicts_with_all = ListArgs::IDS)]
    collect: Option<ResultsName>,

    /// With --collect: only count the results
    #[arg(long, requires = "collect", conflicts_with_all = ["keep_order", "wait_timeout", "tag", "joblog"], help_heading = "Results")]
    status: bool,

    /// Print results in the order of the tasks
    #[arg(short, long, requires = "receives", help_heading = "Results")]
    keep_order: bool,

    /// Give up if no result arrives for DUR
    #[arg(value_parser = duration, long, value_name = "DUR", requires = "receives", help_heading = "Results")]
    wait_timeout: Option<Duration>,

    /// Delete results that nobody has collected for DUR
    ///
    /// By default, the results of --results stay until they are collected, and those that an interrupted --wait has
    /// left stay for 7 days.
    #[arg(value_parser = results_expire, long, value_name = "DUR", requires = "keeps", help_heading = "Results")]
    results_expire: Option<Duration>,

    /// Prefix each line of output with the task's body and a tab
    #[arg(long, requires = "receives", help_heading = "Results", conflicts_with_all = ["group"])]
    tag: bool,

    /// Write each task's stdout to DIR/NUMBER, and any stderr to DIR/NUMBER.err
    ///
    /// NUMBER is the task's position in the list. DIR is created if it is missing.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, requires = "receives", conflicts_with = "tag", help_heading = "Results")]
    output_dir: Option<PathBuf>,

    /// Log each result to FILE, in the format of GNU parallel
    ///
    /// --wait overwrites FILE unless --resume or --resume-failed is given. --collect appends to
    /// FILE; use one FILE per NAME.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "receives", help_heading = "Results")]
    joblog: Option<PathBuf>,

    /// Skip the tasks that the job log lists, even those that have failed
    ///
    /// The exit code is 1 while the job log shows a failed task.
    #[arg(long, requires = "joblog", requires = "list", conflicts_with_all = ["words", "body_file"], help_heading = "Results")]
    resume: bool,

    /// Like --resume, but send the failed tasks again
    #[arg(long, requires = "joblog", requires = "list", conflicts_with_all = ["words", "body_file"], help_heading = "Results")]
    resume_failed: bool,

    /// When to stop early: `never`, or a condition such as `soon,fail=1`
    ///
    /// WHEN is `soon` or `now`, followed by `,fail=N`, `,success=N` or `,done=N`: stop once N tasks have failed,
    /// succeeded or finished. `soon` stops sending and waits for the results of the tasks already sent; `now` does
    /// not wait. N may be a percentage of the list, in which case the whole list is read before anything is sent.
    /// Tasks already sent still run unless you cancel them.
    #[arg(long, value_name = "WHEN", default_value = "never", requires = "wait", requires = "list", conflicts_with_all = ["words", "body_file"], help_heading = "Results")]
    halt: Halt,

    /// Pause sending while N tasks have been sent but have no result yet [default: no limit; with --halt, 100]
    ///
    /// With --keep-order, results wait in memory for earlier results. Sending therefore also stays at most 10000
    /// tasks ahead of printing, or N tasks if N is larger.
    #[arg(value_parser = positive::<NonZeroU32>, long, value_name = "N", requires = "wait", help_heading = "Results")]
    ahead: Option<NonZeroU32>,

    /// Set the task's priority, on a queue with priorities
    #[arg(long, value_name = "N")]
    priority: Option<u8>,

    /// Discard the task if no worker has taken it after DUR
    ///
    /// A discarded task has no result, so --wait or --collect would wait for ever unless you give --wait-timeout.
    #[arg(value_parser = duration, long, value_name = "DUR")]
    ttl: Option<Duration>,

    /// Deliver the task after DUR
    ///
    /// Above 1s, DUR is rounded up to three significant digits.
    #[arg(value_parser = delay, long, value_name = "DUR", conflicts_with = "ttl")]
    delay: Option<Duration>,

    /// Add a header to the task; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE")]
    headers: Vec<Header>,

    /// Set the task's ID [default: a new UUID]
    #[arg(long, value_name = "ID", conflicts_with_all = ["file", "csv"])]
    id: Option<ShortString>,

    /// Set the content type of the body
    #[arg(long, value_name = "TYPE")]
    content_type: Option<ShortString>,

    /// Give up if the broker confirms nothing for DUR
    #[arg(value_parser = duration, long, value_name = "DUR", default_value = "30s")]
    confirm_timeout: Duration,

    /// Keep trying for DUR, or `forever`, while the broker cannot be reached
    #[arg(
        long,
        value_name = "DUR",
        default_value = "10s",
        help_heading = "Broker"
    )]
    retry_for: RetryFor,

    #[command(flatten, next_help_heading = "Broker")]
    common: Common,
}

/// Parses `--delay`, where `0s` means no delay.
fn delay(text: &str) -> Result<Duration, String> {
    duration(text).map(rounded_up)
}

/// Rounds a delay up to whole milliseconds and three significant digits, which adds at most 1 %. Each distinct delay
/// needs a permanent queue on the broker, so unrounded delays from a script could create thousands of queues.
fn rounded_up(time: Duration) -> Duration {
    let milliseconds = time.as_nanos().div_ceil(1_000_000);

    let mut unit = 1;
    while milliseconds.div_ceil(unit) >= 1000 {
        unit *= 10;
    }

    let milliseconds = milliseconds.div_ceil(unit) * unit;
    Duration::from_millis(u64::try_from(milliseconds).unwrap_or(u64::MAX))
}

/// Parses `--results-expire`. Zero is rejected, because the value becomes a queue's `x-expires`,
/// which RabbitMQ requires to be positive.
fn results_expire(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        Duration::ZERO => Err("it must be greater than 0".to_owned()),
        duration => Ok(duration),
    }
}

impl CommandLine for NewTaskArgs {
    const COMMON_OPTIONS: &str = "words file csv each group unsent wait keep_order results \
        collect skip_sent priority max_priority delay url password_file queue history quiet";
    const FIRST_EXAMPLES: &str = concat!(
        "  new_task Hello...          # one task; a bare `worker` sleeps 1s per dot\n",
        "  new_task --each *.mov      # a task per file, for `worker -- COMMAND {}`\n",
        "  new_task --csv photos.csv  # a task per row, for `worker --fields`",
    );
    const HELP: &'static str = include_str!("help.txt");

    fn common(&self) -> &Common {
        &self.common
    }

    fn mistake(&self) -> Option<String> {
        self.usage_error()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_have_three_digits_and_are_never_shorter() {
        for (asked, used) in [
            (1, 1),
            (999, 999),
            (1_000, 1_000),
            (1_001, 1_010),
            (90_000, 90_000),
            (123_456, 124_000),
            (999_999, 1_000_000),
            (86_400_000, 86_400_000),
        ] {
            let delay = rounded_up(Duration::from_millis(asked));
            assert_eq!(delay, Duration::from_millis(used), "{asked}");
        }
        let delay = rounded_up(Duration::from_nanos(1));
        assert_eq!(delay, Duration::from_millis(1));
    }
}
