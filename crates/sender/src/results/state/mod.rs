//! The state of a named result set: which tasks were sent and which results were collected.
//!
//! The journal stores the state as partial updates. Merging is a union, so order and repetition do
//! not matter: concurrent writers are safe, and a crashed writer leaves nothing inconsistent.

use super::number_set::{MAX_NUMBER, NumberSet};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use uuid::Uuid;

/// Identifies a result by the `new_task` run that sent the task, and the task's number in that run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResultKey {
    pub run: Uuid,
    pub number: u64,
}

impl ResultKey {
    /// The key that sorts after all others.
    pub const LAST: Self = Self {
        run: Uuid::max(),
        number: u64::MAX,
    };

    /// Formats the key as a `correlation_id`.
    pub fn text(self) -> String {
        format!("{}/{}", self.run, self.number)
    }

    /// Parses a key from the `correlation_id` of a result message, which has the form `RUN/NUMBER`.
    pub fn parse(text: &str) -> Option<Self> {
        let (run, number) = text.split_once('/')?;
        let run = Uuid::try_parse(run).ok()?;
        let number = number.parse().ok()?;

        if !(1..=MAX_NUMBER).contains(&number) {
            return None;
        }
        Some(Self { run, number })
    }
}

/// Which tasks one `new_task` call has sent, and which of their results were collected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Run {
    /// Whether the `new_task` call has itself recorded on the broker that it started. If not, the call is known only
    /// from the ID in a result message, which anyone may have published.
    is_registered: bool,
    /// Whether the sender has finished, so that no tasks will be added.
    is_closed: bool,
    /// The numbers of the tasks that the broker confirmed. Empty until the sender has finished.
    sent: NumberSet,
    /// The tasks with a collected result. `done` is the subset that succeeded.
    collected: NumberSet,
    done: NumberSet,
}

/// Which tasks of a named result set were sent and which results were collected, or a partial update to that record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct JournalState {
    runs: BTreeMap<Uuid, Run>,
}

/// Task counts of a result set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub sent: u64,
    pub done: u64,
    pub failed: u64,
    /// The number of tasks whose result has not been collected.
    pub waiting: u64,
    /// The number of `new_task` calls that may still add tasks to the result set.
    pub open: u64,
}

impl Run {
    fn merge(&mut self, other: &Self) {
        self.is_registered |= other.is_registered;
        self.is_closed |= other.is_closed;
        self.sent.merge(&other.sent);
        self.done.merge(&other.done);
        self.collected.merge(&other.collected);
    }

    /// Returns the number of the first task whose result has not been collected, or `None` if all are collected. While
    /// `new_task` is still sending, the set of sent tasks is unknown, so the lowest uncollected number is returned.
    fn next(&self) -> Option<u64> {
        if self.is_closed {
            self.sent.first_without(&self.collected)
        } else {
            Some(self.collected.first_missing())
        }
    }
}

impl JournalState {
    /// Returns a state update which records that the `new_task` call `run` has started. If `sent`
    /// is given, the update also records that the call has finished and has sent those tasks.
    pub(crate) fn of(run: Uuid, sent: Option<NumberSet>) -> Self {
        let entry = Run {
            is_registered: true,
            is_closed: sent.is_some(),
            sent: sent.unwrap_or_default(),
            ..Run::default()
        };
        Self {
            runs: BTreeMap::from([(run, entry)]),
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        for (run, entry) in &other.runs {
            self.runs.entry(*run).or_default().merge(entry);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Marks a result as collected.
    pub(crate) fn collected(&mut self, key: ResultKey, is_done: bool) {
        let run = self.runs.entry(key.run).or_default();
        run.collected.insert(key.number);
        if is_done {
            run.done.insert(key.number);
        }
    }

    /// Whether the result `key` was already collected. If that result is a success (`is_done`), an
    /// earlier collected failure of the same task does not count.
    pub(crate) fn is_collected(&self, key: ResultKey, is_done: bool) -> bool {
        let run = self.runs.get(&key.run);
        let collected = run.map(|run| if is_done { &run.done } else { &run.collected });
        collected.is_some_and(|collected| collected.contains(key.number))
    }

    /// Whether all results were collected, and no more will come.
    pub(crate) fn is_complete(&self) -> bool {
        self.next().is_none() && self.runs.values().any(|run| run.is_registered)
    }

    /// Returns the first uncollected result, in task order.
    pub(crate) fn next(&self) -> Option<ResultKey> {
        let mut registered = self.runs.iter().filter(|(_, entry)| entry.is_registered);
        registered.find_map(|(run, entry)| {
            Some(ResultKey {
                run: *run,
                number: entry.next()?,
            })
        })
    }

    /// Returns the sequence number that the task `key` gets in the job log. The numbering continues across all
    /// `new_task` calls with the same `--results` name. If an earlier call is still sending, its number of tasks is
    /// unknown, so an arbitrary unique number is returned.
    pub(crate) fn number(&self, key: ResultKey) -> u64 {
        let offset = self.sent_before(key.run).unwrap_or_else(|| {
            // Use random bits of the call's ID, shifted above the 40 bits of a task number so that numbers do not
            // collide.
            key.run.as_u64_pair().1 << 40
        });
        offset.saturating_add(key.number)
    }

    /// Returns how many task numbers the `new_task` calls before `run` have used, or `None` if any is still sending.
    fn sent_before(&self, run: Uuid) -> Option<u64> {
        let mut sent = 0;
        for (_, earlier) in self.runs.range(..run) {
            if !earlier.is_registered {
                continue;
            }
            if !earlier.is_closed {
                return None;
            }
            sent += earlier.sent.last();
        }
        Some(sent)
    }

    pub(crate) fn progress(&self) -> Progress {
        let sum = |count: fn(&Run) -> u64| {
            let progress = self.runs.values().map(count);
            progress.fold(0, u64::saturating_add)
        };
        Progress {
            sent: sum(|run| run.sent.len()),
            done: sum(|run| run.done.len()),
            failed: sum(|run| run.collected.len_without(&run.done)),
            waiting: sum(|run| run.sent.len_without(&run.collected)),
            open: sum(|run| u64::from(run.is_registered && !run.is_closed)),
        }
    }

    /// Encodes the state as a journal message.
    pub(crate) fn to_json(&self) -> Vec<u8> {
        let runs = self.runs.iter().map(|(id, run)| {
            let entry = json!({
                "sent": run.sent.text(),
                "done": run.done.text(),
                "failed": run.collected.without(&run.done).text(),
                "begun": run.is_registered,
                "closed": run.is_closed,
            });
            (id.to_string(), entry)
        });

        let runs: Map<_, _> = runs.collect();
        json!({ "runs": runs }).to_string().into_bytes()
    }

    /// Decodes a journal message. Returns `None` if it is malformed.
    pub(crate) fn parse(body: &[u8]) -> Option<Self> {
        let body: Value = serde_json::from_slice(body).ok()?;
        let mut state = Self::default();
        for (id, entry) in body.get("runs")?.as_object()? {
            let numbers = |name: &str| match entry.get(name) {
                None => Some(NumberSet::default()),
                Some(text) => NumberSet::parse(text.as_str()?),
            };
            let is = |name: &str| entry.get(name).and_then(Value::as_bool).unwrap_or(false);

            let done = numbers("done")?;
            let mut collected = numbers("failed")?;
            collected.merge(&done);

            let run = Run {
                is_registered: is("begun"),
                is_closed: is("closed"),
                sent: numbers("sent")?,
                collected,
                done,
            };
            state.runs.insert(Uuid::try_parse(id).ok()?, run);
        }
        Some(state)
    }
}

#[cfg(test)]
mod tests;
