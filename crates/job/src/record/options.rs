//! Stores a job's options so that no older release runs the job without one of them.
//!
//! Releases up to 0.8.0 drop the options that they do not know. They all know the flag `--stdin`, and refuse to run a job
//! that gives it a value.

use super::word::Word;
use serde::{Deserialize as _, Deserializer, Serializer};
use wq_options::name::{Name, is_one_of};

/// The options that release 0.7.0 lacks. `--basefile` and `--transferfile` come only with `--transfer`.
const NEWER: [Name; 3] = [Name::ExtraFiles, Name::Force, Name::Transfer];

const BARRIER: &str = "--stdin=this-job-needs-worker-0.9.0";

pub(crate) fn serialize<S: Serializer>(options: &[Word], serializer: S) -> Result<S::Ok, S::Error> {
    let has_newer = options
        .iter()
        .any(|word| is_one_of(&word.to_option(), &NEWER));
    let barrier = has_newer.then(|| Word::Text(BARRIER.to_owned()));

    serializer.collect_seq(barrier.iter().chain(options))
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<Word>, D::Error> {
    let mut options = Vec::<Word>::deserialize(deserializer)?;
    options.retain(|word| word.to_os_string() != BARRIER);
    Ok(options)
}
