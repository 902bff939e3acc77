//! `worker dead`: the dead letters, grouped by cause.

use super::grouping::{CauseSummary, Group, Grouping, MAX_CAUSES};
use super::letter::{Copies, Letter, Selection};
use super::letters::{Letters, Purpose};
use super::pending::note_totals;
use super::session::Session;
use crate::config::Config;
use wq_base::output::Report;
use wq_base::{Fault, counted};
use wq_queue::task::Task;

/// Prints the causes of the selected dead letters, the most frequent first.
pub(crate) fn summarize(
    config: &Config,
    selection: &Selection,
    report: &mut Report,
) -> Result<(), Fault> {
    let (groups, total_letters) = read_groups(config, selection, Group::of, report)?;

    // JSON output has every cause, but the text shows only the most frequent ones.
    for (rank, group) in groups.iter().enumerate() {
        let text = || {
            if rank < MAX_CAUSES {
                Some(group.text())
            } else {
                None
            }
        };
        report.event("dead_cause", text, || group.fields());
        report.flush();
    }

    if groups.len() > MAX_CAUSES && !report.is_json() {
        let rest = &groups[MAX_CAUSES..];
        let tasks = counted(rest.iter().map(|group| group.count).sum(), "task");
        let causes = counted(rest.len() as u64, "other cause");
        let hint = config
            .queue
            .name
            .dead_letter_hint(&config.dead_letters, "dead list");
        report.note(&format!("not shown: {tasks} with {causes}; see `{hint}`"));
    }

    note_totals(config, total_letters, report);
    Ok(())
}

/// Returns the causes of all dead letters, the most frequent first.
pub fn causes(config: &Config, report: &mut Report) -> Result<Vec<CauseSummary>, Fault> {
    let (groups, _) = read_groups(config, &Selection::default(), Group::of_run, report)?;
    Ok(groups.into_iter().map(Group::into_summary).collect())
}

/// Returns the selected letters grouped by cause, and the number of all letters in the queue.
fn read_groups(
    config: &Config,
    selection: &Selection,
    group_of: fn(&Task) -> Group,
    report: &mut Report,
) -> Result<(Vec<Group>, u32), Fault> {
    let session = Session::open(config, &config.dead_letters, report)?;
    let mut letters = session.letters(selection, Purpose::Read, report)?;

    let groups = group_letters(&mut letters, group_of)?;
    let total = letters.total();
    letters.finish(report)?;

    drop(session);
    Ok((groups, total))
}

/// Reads all `letters`, except for duplicates.
fn group_letters(letters: &mut Letters, group_of: fn(&Task) -> Group) -> Result<Vec<Group>, Fault> {
    let mut copies = Copies::default();
    let mut grouping = Grouping::default();

    while let Some(batch) = letters.next_batch()? {
        for Letter { task, .. } in batch {
            if !copies.record(&task).is_repeat {
                grouping.add(group_of(&task));
            }
        }
    }
    Ok(grouping.finish())
}
