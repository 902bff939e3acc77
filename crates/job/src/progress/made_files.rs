//! Notes when the `--output` file of each successful input was made. The ledger does not say whether an input has run or
//! has only found an old file.

use super::arrivals::local_directory;
use crate::store::Job;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;
use wq_base::number_map::NumberMap;
use wq_base::{milliseconds, now_ms};
use wq_slots::sink::TaskOutcome;
use wq_template::OutputTemplate;

pub struct MadeFiles {
    template: OutputTemplate,
    directory: PathBuf,
    times_ms: NumberMap<u64>,
}

impl MadeFiles {
    pub fn new(job: &Job, template: OutputTemplate) -> Self {
        Self {
            template,
            directory: local_directory(job),
            times_ms: NumberMap::default(),
        }
    }

    /// Returns when the job's command made the file of the input at `position`, in milliseconds since 1970. Returns 0 if
    /// this run has no evidence of that.
    pub fn time_ms(&self, position: u64) -> u64 {
        self.times_ms.get(position)
    }

    pub fn on_outcome(&mut self, position: u64, outcome: &TaskOutcome) {
        if !outcome.ending.is_success() {
            return;
        }

        let time_ms = if outcome.is_up_to_date {
            self.time_of_existing_file(outcome).unwrap_or(0)
        } else {
            now_ms()
        };
        self.times_ms.set(position, time_ms);
    }

    fn time_of_existing_file(&self, outcome: &TaskOutcome) -> Option<u64> {
        let path = self
            .directory
            .join(self.template.path(outcome.whole_body()?).ok()?);
        let file = path.symlink_metadata().ok()?;

        // The time of modification says less: `touch` renews it, and `cp -p` takes it from the input.
        let made = file.created().or_else(|_| file.modified()).ok()?;
        made.duration_since(UNIX_EPOCH).ok().map(milliseconds)
    }
}
