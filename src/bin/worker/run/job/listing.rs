//! Checks an input that a host names under `--transfer` against what the job has recorded of its list. Hosts can send
//! tasks, so a task alone proves nothing.

use super::ledger::DigestFile;
use super::ledger::matching::digest_of;
use super::outputs::ClaimedPositions;
use super::store::Job;
use crate::sink::{InputCheck, Listing};
use std::sync::Mutex;
use work_queue::base::lock;

pub fn input_check(job: &Job) -> InputCheck {
    let directory = job.file("");
    let claims = job
        .record
        .output()
        .map(|_| Mutex::new(ClaimedPositions::of(job)));

    Box::new(move |input| {
        if DigestFile::get(&directory, input.position)? != Some(digest_of(input.body)) {
            return Ok(Listing::Unknown);
        }

        match &claims {
            Some(claims) if !lock(claims).contains(input.position)? => Ok(Listing::WithoutClaim),
            _ => Ok(Listing::Listed),
        }
    })
}
