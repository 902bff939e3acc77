//! Tells the user what runs again in a job whose machine went down during a run.

use super::store::Job;
use std::fmt::Write as _;
use wq_base::output::Report;
use wq_ledger::Journal;

/// Does nothing unless the machine has restarted during the latest run of `job`. The caller must hold the job's lock.
pub fn warn(job: &Job, report: &Report) {
    if !job.record.lacks_conclusion() || !Journal::predates_restart(job.path()) {
        return;
    }

    let mut text = format!(
        "the machine has restarted since job {} was cut off, so the inputs of its last seconds run again",
        job.name
    );
    if let Some(path) = &job.record.stdout {
        let path = path.to_path();
        let _ = write!(text, ", and {} may get their output twice", path.display());

        // The file is never cut, because other programs may have appended to it.
        if let Ok(size @ 1..) = path.metadata().map(|file| file.len()) {
            let _ = write!(
                text,
                "; after a power cut, its first {size} bytes may end in an incomplete output"
            );
        }
    }

    if job.record.output().is_some() {
        text += "; an input whose output file exists is skipped, even if its stdout or its other files were lost";
    }
    report.warn_always(&text);
}
