//! The subcommand of `worker history`.

use super::batch::batch_id;
use crate::admin::{Action, Filter};
use crate::base::duration;
use clap::Subcommand;
use std::ffi::OsString;
use std::time::SystemTime;

#[derive(Clone, Debug, Subcommand)]
pub enum HistoryCommand {
    /// List each attempt on a line
    ///
    /// With a single --id or --body, each error is followed by the last lines of its stderr.
    List {
        /// Only this batch, using the ID that `new_task` printed; may be repeated
        #[arg(long = "batch", value_name = "BATCH", value_parser = batch_id)]
        batches: Vec<String>,

        /// Only attempts on HOST; may be repeated
        #[arg(long = "host", value_name = "HOST")]
        hosts: Vec<String>,

        /// Only failed attempts
        #[arg(long)]
        failed: bool,

        /// Only attempts that ended within a duration such as `2h`, or after a UTC time such as
        /// `2026-01-31T22:00:00Z`
        #[arg(long, value_name = "WHEN", value_parser = since)]
        since: Option<SystemTime>,

        /// Only the task with this ID; may be repeated
        #[arg(long = "id", value_name = "ID")]
        ids: Vec<String>,

        /// Only the tasks whose body is exactly TEXT; may be repeated
        #[arg(long = "body", value_name = "TEXT")]
        bodies: Vec<OsString>,
    },
}

impl HistoryCommand {
    pub fn into_action(self) -> Action {
        let Self::List {
            batches,
            hosts,
            failed,
            since,
            ids,
            bodies,
        } = self;
        Action::ListHistory(Filter {
            batches,
            hosts,
            ids,
            bodies: bodies
                .into_iter()
                .map(OsString::into_encoded_bytes)
                .collect(),
            only_failures: failed,
            since,
        })
    }
}

fn since(text: &str) -> Result<SystemTime, String> {
    humantime::parse_rfc3339_weak(text).or_else(|_| {
        let ago = duration(text).map_err(|why| format!("{why}; or as `2026-01-31T22:00:00Z`"))?;
        Ok(SystemTime::now()
            .checked_sub(ago)
            .unwrap_or(SystemTime::UNIX_EPOCH))
    })
}
