//! Tells the runs in a history apart. A run ends when all tasks sent so far have had their attempts.

use super::span::Span;
use std::collections::HashMap;
use work_queue::history::Attempt;

/// Each batch, from the sending of its first task to the end of its last attempt.
#[derive(Default)]
pub struct Runs(HashMap<u64, Span>);

pub struct Run {
    pub span: Span,
    pub batches: Vec<u64>,
}

impl Runs {
    pub fn add(&mut self, attempt: &Attempt<'_>) {
        // A late replay would join all runs since its batch.
        let Some((batch, start_ms)) = attempt.origin().filter(|_| attempt.replays == 0) else {
            return;
        };
        let span = Span {
            start_ms,
            end_ms: attempt.end_ms(),
        };
        self.0.entry(batch).or_insert(span).include(span);
    }

    /// The runs, oldest first.
    pub fn list(&self) -> Vec<Run> {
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
