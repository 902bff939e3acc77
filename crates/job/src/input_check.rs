//! Checks an input that a host names under `--transfer` against what the job has recorded of its list. Hosts can send
//! tasks, so a task alone proves nothing.

use super::outputs::ClaimedPositions;
use super::store::Job;
use std::io;
use std::path::PathBuf;
use std::sync::Mutex;
use wq_base::lock;
use wq_files::transfer::{InputCheck, JobList, ListedInput, Listing};
use wq_ledger::DigestFile;
use wq_ledger::matching::digest_of;

struct RecordedList {
    directory: PathBuf,
    claims: Option<Mutex<ClaimedPositions>>,
}

pub fn input_check(job: &Job) -> InputCheck {
    let claims = job
        .record
        .output()
        .map(|_| Mutex::new(ClaimedPositions::of(job)));
    Box::new(RecordedList {
        directory: job.file(""),
        claims,
    })
}

impl JobList for RecordedList {
    fn look_up(&self, input: ListedInput<'_>) -> io::Result<Listing> {
        if DigestFile::get(&self.directory, input.position)? != Some(digest_of(input.body)) {
            return Ok(Listing::Unknown);
        }

        match &self.claims {
            Some(claims) if !lock(claims).contains(input.position)? => Ok(Listing::WithoutClaim),
            _ => Ok(Listing::Listed),
        }
    }
}
