//! What the launcher of `-S` tells each worker that it starts.

use super::{JobSettings, WantedFiles};
use serde::{Deserialize, Serialize};
use std::str::FromStr;

/// What a worker must know about the host that `-S` runs it on. It travels as JSON in a hidden option.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Hosted {
    /// The name that the user gave the host in `-S`, or `None` for the local machine (`:`).
    pub alias: Option<String>,
    /// The number of slots that `-S` gives the host explicitly, such as the 8 in `8/node1`. On top of these, the worker
    /// gets `--concurrency` slots for each time that the host was named without a number (`shares`).
    pub slots: u16,
    pub shares: u16,
    /// Whether the worker's broker connections are tunnelled through ssh. If so, they have no AMQP heartbeat, and the
    /// `worker -S` process decides when they count as lost.
    pub is_tunnelled: bool,
    /// Whether other hosts work on the same job, and so get the tasks that the broker requeues.
    pub has_peers: bool,
    /// The job's settings if the worker was started by `worker run -S`, or `None` for a plain `worker -S`.
    pub run: Option<JobSettings>,
}

impl Hosted {
    /// Whether the job has other hosts, in this call or in the run that this call has joined.
    pub fn shares_job(&self) -> bool {
        self.has_peers || self.run.as_ref().is_some_and(|run| run.is_joined)
    }

    /// Whether a remote worker must wait after each task until `worker run` confirms that it has recorded the outcome.
    /// Without an ssh tunnel to the broker, the wait keeps the task from being acknowledged before its outcome is
    /// recorded. With `--halt`, it keeps the next task from starting before the worker learns of a halt. With
    /// `--output`, it lets `worker run` reject an outcome whose file it cannot see.
    pub fn needs_receipts(is_tunnelled: bool, run: &JobSettings) -> bool {
        !is_tunnelled || run.may_halt() || run.wanted_files != WantedFiles::None
    }
}

impl FromStr for Hosted {
    type Err = serde_json::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        serde_json::from_str(text)
    }
}
