//! Reads a job's stored options.

use super::word::Word;
use serde::{Deserialize as _, Deserializer};

/// Releases 0.9.0 to 1.2.0 stored this word, so that older releases would refuse the job.
const BARRIER: &str = "--stdin=this-job-needs-worker-0.9.0";

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<Word>, D::Error> {
    let mut options = Vec::<Word>::deserialize(deserializer)?;
    options.retain(|word| word.to_os_string() != BARRIER);
    Ok(options)
}
