//! The typed options with which a call works on a job.

use super::name::Name;
use super::options::RunOptions;
use super::work::Work;
use crate::consumer::WorkerArgs;
use std::path::PathBuf;
use work_queue::base::{Fault, Kind};
use work_queue::cli::GivenOption;

/// The options of a job, parsed once from the words of its record and of this call.
pub struct CallOptions {
    pub worker: WorkerArgs,
    pub run: RunOptions,
    /// Whether the user has left it to the defaults what happens to a failed input.
    pub has_default_retries: bool,
}

impl CallOptions {
    /// Parses the options of `work`, and the `further` options that tell its workers the broker and the queue.
    pub fn new(work: &Work, further: &[GivenOption]) -> Result<Self, Fault> {
        Self::with_worker(work, work.worker(further))
    }

    /// Like [`Self::new`], for workers on this machine that run their commands in `directory`.
    pub fn in_directory(
        work: &Work,
        further: &[GivenOption],
        directory: PathBuf,
    ) -> Result<Self, Fault> {
        Self::with_worker(work, work.local_worker(further, directory))
    }

    fn with_worker(work: &Work, worker: Result<WorkerArgs, String>) -> Result<Self, Fault> {
        let unusable = |text| Fault::new(Kind::Config, text);
        Ok(Self {
            worker: worker.map_err(unusable)?,
            run: work.run_options().map_err(unusable)?,
            has_default_retries: !work.has(Name::Retries) && !work.has(Name::OnFailure),
        })
    }
}
