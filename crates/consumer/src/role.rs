//! For whom a worker works, and where. The tutorial's worker is plain and on this machine, so its reader can skip all
//! code that asks for another role.

use wq_slots::sink::{Hosted, OutcomeSink};

#[derive(Clone)]
pub struct Role {
    service: Service,
    /// What `-S` has passed to this worker when it started the worker over SSH.
    hosted: Option<Hosted>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Service {
    Plain,
    /// A `worker run` has started the worker, and keeps the job's ledger.
    OwnWorkerOfRun,
    /// `worker --job` has added the worker to a job.
    AddedToRun,
}

impl Role {
    /// Returns the role of a worker that passes its outcomes to `sink`, if it has one.
    pub fn new(sink: Option<&dyn OutcomeSink>, hosted: Option<Hosted>) -> Self {
        let service = match sink {
            None => Service::Plain,
            Some(sink) if sink.settings().is_joined => Service::AddedToRun,
            Some(_) => Service::OwnWorkerOfRun,
        };
        Self { service, hosted }
    }

    /// Whether the worker runs the inputs of a job. The run then prints their output, and decides whether the job has
    /// succeeded.
    pub fn belongs_to_run(&self) -> bool {
        self.service != Service::Plain
    }

    pub(crate) fn is_own_worker_of_run(&self) -> bool {
        self.service == Service::OwnWorkerOfRun
    }

    pub fn is_added(&self) -> bool {
        self.service == Service::AddedToRun
    }

    pub(crate) fn is_on_host(&self) -> bool {
        self.hosted.is_some()
    }

    pub fn hosted(&self) -> Option<&Hosted> {
        self.hosted.as_ref()
    }

    /// Returns this host's name as the user gave it to `-S`.
    pub fn alias(&self) -> Option<&str> {
        self.hosted()?.alias.as_deref()
    }
}
