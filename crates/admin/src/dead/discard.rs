//! `worker dead drop`: discards dead letters.

use super::letter::{Selection, emit};
use super::letters::Purpose;
use super::session::Session;
use crate::config::{Config, Consent};
use serde_json::json;
use wq_base::output::Report;
use wq_base::{Fault, counted};

/// The number of dead letters that are reported and then discarded in one step. If stdout fails, at
/// most this many are reported as discarded although they stay in the queue.
const LETTERS_PER_WRITE: usize = 100;

/// Discards the selected dead letters. Without `--yes`, only counts them and reports the count as an error.
pub(crate) fn discard(
    config: &Config,
    selection: &Selection,
    consent: Consent,
    report: &mut Report,
) -> Result<(), Fault> {
    let queue = &config.dead_letters;
    let session = Session::open(config, queue, report)?;

    let purpose = match consent {
        Consent::Given => Purpose::Remove,
        Consent::Missing => Purpose::Read,
    };
    let mut letters = session.letters(selection, purpose, report)?;

    while let Some(batch) = letters.next_batch()? {
        // Without consent, the batches are read only so that `letters` counts the selected dead letters.
        if consent == Consent::Missing {
            continue;
        }
        for group in batch.chunks(LETTERS_PER_WRITE) {
            // Print before acknowledging, so that no dead letter is discarded without a line of output.
            for letter in group {
                emit(
                    report,
                    "Discarded",
                    &letter.task,
                    json!({ "id": letter.task.id() }),
                );
            }

            letters.with_bar_hidden(|| report.flush());
            report.result()?;
            letters.acknowledge(group.iter().map(|letter| letter.token).collect())?;
        }
    }

    let count = letters.selected();
    letters.finish(report)?;

    let what = counted(count.into(), "dead letter");
    consent.require(count, &what, queue)?;
    report.note(&format!("{what} discarded from queue `{queue}`"));
    Ok(())
}
