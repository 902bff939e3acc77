//! Gives the records of earlier formats their meaning. A stored record is never rewritten for this.
//!
//! Records have a number since format 16. Older ones read as 0, and show their format by the fields that they lack.
//!
//! | format | release | what differs |
//! | --- | --- | --- |
//! | up to 7 | 0.4.0 | A job that has succeeded keeps no outcomes. |
//! | up to 9 | 0.6.0 | A record has neither `places` nor `successes`. |
//! | 12 to 15 | 0.9.0 to 1.2.0 | The options have a word that makes older releases refuse the job. |
//! | up to 15 | 1.2.0 | A job retries by default. `{/}` of `dir/` is empty, and with `--fields`, `}}` is always one brace. |
//! | up to 16 | 2.0.0 | `{.}` of `.env` is empty. |
//! | 16 | 2.0.0 | A record lacks `keeps_groups_whole`: under `-n`, the successes were cut out of the groups of a later list. A job has no file of cuts. |

use super::Record;
use super::place::Place;
use super::word::Word;
use serde::{Deserialize as _, Deserializer};
use wq_ledger::{Ledger, Totals};
use wq_options::GivenOption;
use wq_options::name::Name;

/// The number of the format that this release writes. Each format adds to the one before.
pub(super) const FORMAT: u32 = 17;

/// The first format whose jobs do not always retry by default.
const FORMAT_WITHOUT_RETRIES: u32 = 16;

/// Each format after which placeholders changed their meaning, oldest first. It comes with the ends of those
/// placeholders, and the flag that keeps the meaning which all placeholders had in that format.
const CHANGED_PLACEHOLDERS: [(u32, &[&str], Name); 2] = [
    (15, &["/}", "/.}", "}}"], Name::InternalFormat15),
    (16, &[".}"], Name::InternalFormat16),
];

/// The word in the options of formats 12 to 15.
const REFUSAL_WORD: &str = "--stdin=this-job-needs-worker-0.9.0";

pub(super) fn read_options<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<Word>, D::Error> {
    let mut options = Vec::<Word>::deserialize(deserializer)?;
    options.retain(|word| word.to_os_string() != REFUSAL_WORD);
    Ok(options)
}

impl Record {
    pub(super) fn keeps_retries(&self) -> bool {
        self.format_number < FORMAT_WITHOUT_RETRIES
    }

    /// Returns the job's options, with the flag that keeps the meaning of its placeholders if they need that.
    pub(super) fn migrated_options(&self) -> Vec<GivenOption> {
        let mut options: Vec<_> = self.options.iter().map(Word::to_option).collect();

        for (last_format, ends, flag) in CHANGED_PLACEHOLDERS {
            if flag.is_in(&options) {
                break;
            }

            let has_changed = |word: &Word| {
                let text = word.to_os_string().to_string_lossy().into_owned();
                ends.iter().any(|end| text.contains(end))
            };
            let mut words = self.command.iter().chain(&self.options);
            if self.format_number <= last_format && words.any(has_changed) {
                options.push(flag.flag());
                break;
            }
        }
        options
    }

    /// Returns the job's working directory. Without a stored place, its links are resolved at each call.
    pub fn place(&self) -> Place {
        let place = self.places.directory.clone();
        place.unwrap_or_else(|| Place::without_identity(&self.directory()))
    }

    /// Like [`Self::place`], for `--workdir`.
    pub fn workdir_place(&self) -> Option<Place> {
        let place = self.places.workdir.clone();
        place.or_else(|| Some(Place::without_identity(&self.workdir()?)))
    }

    /// Whether the groups in the job's `ledger` may differ from those that `-n` makes of the job's unchanged list.
    pub(crate) fn may_have_torn_groups(&self, ledger: &Ledger) -> bool {
        !self.keeps_groups_whole && ledger.has_had_several_lists()
    }

    /// Returns how many successes a ledger with these `totals` should have. Without a stored number, a job that has
    /// succeeded should have one for every input of its list.
    pub(crate) fn expected_successes(&self, totals: Totals) -> u64 {
        let listed = self.sent.filter(|_| self.has_succeeded()).unwrap_or(0);
        self.successes
            .unwrap_or(listed.saturating_sub(totals.inputs.unlisted))
    }

    /// Returns how many inputs are done. If the job has succeeded and may have kept no outcomes, those are all of them.
    pub(crate) fn done_inputs(&self, totals: Totals) -> u64 {
        match self.sent {
            Some(sent) if self.has_succeeded() && self.source.is_none() => sent,
            _ => totals.inputs.done,
        }
    }
}
