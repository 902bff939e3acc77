//! The reasons why a history is incomplete.

use std::fmt;
use wq_base::counted;
use wq_queue::history::CutShort;

/// A reason why a job's history is incomplete. The names of workers and senders in it are not escaped for printing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    CutShort(CutShort),
    Trimmed,
    Unreadable(u64),
    /// This worker has not written its closing message to the history, and does not reply to status requests.
    WorkerGone(String),
    /// This many records of the named worker were dropped or lost.
    Lost(String, u64),
    /// This many records of the named worker, which is still running, have not reached the history yet.
    Late(String, u64),
    NotRecording(String),
    SenderUnfinished(String),
    /// This sender began before the time of `--since`, so the number of tasks that it sent since then is unknown.
    SenderBeganEarlier(String),
    /// This many tasks have no record from their sender.
    NoSender(u64),
    /// This many tasks were published, but neither confirmed by the broker nor seen by a worker.
    Unconfirmed(u64),
    /// This many outcomes were left out of the totals. Each belongs to a task without a unique ID, which cannot be told
    /// apart from an identical task that already had an outcome.
    Ambiguous(u64),
}

impl Gap {
    /// Whether this gap may hide the outcomes of tasks. Otherwise only the number of sent tasks is in doubt.
    pub fn hides_outcomes(&self) -> bool {
        !matches!(
            self,
            Self::CutShort(_)
                | Self::SenderUnfinished(_)
                | Self::SenderBeganEarlier(_)
                | Self::NoSender(_)
                | Self::Unconfirmed(_)
        )
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let records = |count: &u64| counted(*count, "record");
        let tasks = |count: &u64| counted(*count, "task");
        f.write_str(&match self {
            Self::CutShort(list) => list.to_string(),
            Self::Trimmed => "the oldest records were trimmed to keep the size limit".to_owned(),
            Self::Unreadable(count) => {
                format!("{} invalid or from a later version", records(count))
            }
            Self::WorkerGone(name) => {
                format!("worker {name} ended or fell silent without its last record")
            }
            Self::Lost(name, count) => format!("{} of worker {name} lost", records(count)),
            Self::Late(name, count) => {
                format!("{} of worker {name} not stored yet", records(count))
            }
            Self::NotRecording(name) => format!("worker {name} runs without --history"),
            Self::SenderUnfinished(name) => {
                format!("sender {name} is still sending, or was killed")
            }
            Self::SenderBeganEarlier(name) => {
                format!("sender {name} began earlier; its tasks count once they have run")
            }
            Self::NoSender(count) => format!(
                "no record of sending {}; new_task needs --history too",
                tasks(count)
            ),
            Self::Unconfirmed(count) => {
                format!("{} not confirmed, but perhaps sent", tasks(count))
            }
            Self::Ambiguous(count) => format!(
                "{} not counted: equal tasks without a unique ID count once",
                counted(*count, "outcome")
            ),
        })
    }
}
