//! The options and the subcommand of `worker history`.

use super::batch::batch_id;
use super::since::{Since, since};
use clap::{Args, Subcommand};
use std::ffi::OsString;
use wq_admin::{AdminAction, Filter, Period};
use wq_observer::observe::history_reader::Scope;

#[derive(Args, Clone, Debug)]
pub struct PeriodArgs {
    /// Only the tasks of one `new_task` call, using the batch ID that it printed; may be repeated
    #[arg(long = "batch", value_name = "BATCH", value_parser = batch_id, global = true)]
    batches: Vec<String>,

    /// Only what happened since WHEN: a duration such as `2h`, or a time such as `2026-01-31 22:00` (UTC)
    ///
    /// A date, a time of day and the output of `date -Is` work too. A time without a zone is UTC.
    #[arg(long, value_name = "WHEN", value_parser = since, global = true)]
    since: Option<Since>,
}

impl From<PeriodArgs> for Period {
    fn from(PeriodArgs { batches, since }: PeriodArgs) -> Self {
        let since_ms = since.as_ref().map(|since| since.time_ms);
        Self {
            scope: Scope { batches, since_ms },
            note: since.and_then(|since| since.note),
            lists: None,
        }
    }
}

#[derive(Clone, Debug, Subcommand)]
pub enum HistoryCommand {
    /// List each attempt on a line
    ///
    /// If you give exactly one --id or --body, each failed attempt is followed by the last lines of its stderr.
    List {
        /// Only attempts on HOST; may be repeated
        #[arg(long = "host", value_name = "HOST")]
        hosts: Vec<String>,

        /// Only failed attempts
        #[arg(long)]
        failed: bool,

        /// Only the task with this ID; may be repeated
        #[arg(long = "id", value_name = "ID")]
        ids: Vec<String>,

        /// Only the tasks whose body is exactly TEXT; may be repeated
        #[arg(long = "body", value_name = "TEXT")]
        bodies: Vec<OsString>,

        /// Print CSV for a spreadsheet: a header, and a row per attempt
        #[arg(long)]
        csv: bool,
    },
}

impl HistoryCommand {
    /// Returns the action that lists the selected attempts of `period`, as lines or as CSV.
    pub fn into_action(self, period: Period) -> AdminAction {
        let Self::List {
            hosts,
            failed,
            ids,
            bodies,
            csv,
        } = self;

        let filter = Filter {
            period,
            hosts,
            ids,
            bodies: bodies
                .into_iter()
                .map(OsString::into_encoded_bytes)
                .collect(),
            only_failures: failed,
        };

        if csv {
            AdminAction::ListHistoryAsCsv(filter)
        } else {
            AdminAction::ListHistory(filter)
        }
    }
}
