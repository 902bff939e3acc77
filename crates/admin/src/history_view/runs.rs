//! Divides a history into runs, which are periods of continuous work. A run ends when all tasks
//! that were sent so far have finished their attempts.

use super::span::Span;
use std::collections::HashMap;
use wq_queue::history::Attempt;

/// The time span of each batch, from the sending of its first task to the end of its last attempt.
#[derive(Default)]
pub(crate) struct Runs(HashMap<u64, Span>);

pub(crate) struct Run {
    pub span: Span,
    pub batches: Vec<u64>,
}

impl Runs {
    pub(crate) fn add(&mut self, attempt: &Attempt<'_>) {
        // Ignore tasks that were replayed from the dead letters. A late replay would stretch its batch's time span over
        // all batches that ran in between, and all these batches would then be merged into one run.
        if attempt.replays > 0 {
            return;
        }
        let Some((batch, start_ms)) = attempt.origin() else {
            return;
        };

        let span = Span {
            start_ms,
            end_ms: attempt.end_ms(),
        };
        self.0.entry(batch).or_insert(span).include(span);
    }

    /// Returns the runs (periods of continuous work), oldest first. Batches whose time spans overlap form one run.
    pub(crate) fn list(&self) -> Vec<Run> {
        let mut batches: Vec<_> = self.0.iter().collect();
        batches.sort_by_key(|(_, span)| span.start_ms);

        let mut runs: Vec<Run> = Vec::new();
        for (&batch, &span) in batches {
            match runs.last_mut() {
                Some(run) if span.start_ms <= run.span.end_ms => {
                    run.span.include(span);
                    run.batches.push(batch);
                }
                _ => runs.push(Run {
                    span,
                    batches: vec![batch],
                }),
            }
        }
        runs
    }
}
