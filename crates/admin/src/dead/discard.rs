//! `worker dead drop`: discards dead letters.

use super::letter::{Letter, Selection, emit};
use super::letters::Purpose;
use super::session::Session;
use crate::config::{Config, Consent};
use serde_json::json;
use wq_base::output::{Report, Verbosity};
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
    let diagnostics = report.for_thread(Verbosity::Verbose);
    let count = remove(config, selection, consent, &diagnostics, |letters| {
        for Letter { task, .. } in letters {
            emit(report, "Discarded", task, json!({ "id": task.id() }));
        }
        report.flush();
        report.result()
    })?;

    let queue = &config.dead_letters;
    let what = counted(count.into(), "dead letter");
    consent.require(count, &what, queue)?;
    report.note(&format!("{what} discarded from queue `{queue}`"));
    Ok(())
}

/// Discards the selected dead letters.
pub fn drop_letters(config: &Config, selection: &Selection, report: &Report) -> Result<(), Fault> {
    let result = remove(config, selection, Consent::Given, report, |_| Ok(())).map(drop);
    result.map_err(|fault| config.blame_signal(fault))
}

/// Returns the number of selected dead letters, and removes them if `consent` is given. Letters are removed only after
/// `before_removal` has succeeded for them.
fn remove(
    config: &Config,
    selection: &Selection,
    consent: Consent,
    report: &Report,
    mut before_removal: impl FnMut(&[Letter]) -> Result<(), Fault>,
) -> Result<u32, Fault> {
    let session = Session::open(config, &config.dead_letters, report)?;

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
            letters.with_bar_hidden(|| before_removal(group))?;
            letters.acknowledge(group.iter().map(|letter| letter.token).collect())?;
        }
    }

    let count = letters.selected();
    letters.finish(report)?;
    Ok(count)
}
