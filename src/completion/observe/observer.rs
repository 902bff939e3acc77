//! Takes snapshots of a queue and its workers.

use super::count::Count;
use super::delays::DelayFinder;
use super::readers::readers;
use super::snapshot::{PauseState, Snapshot};
use crate::amqp::connector::Connector;
use crate::amqp::{Connection, Declared};
use crate::base::{Fault, Kind};
use crate::control::{Client, Request, WorkerState, WorkerStatus, stream};
use crate::queues::{Auxiliary, QueueName, inspect_briefly, inspect_work_queue};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// A consumer counts as silent this long after the last reply of any other.
pub const REPLY_TIMEOUT: Duration = Duration::from_millis(600);

/// How long the pause state is cached, because reading it replays all cancellations.
const PAUSE_MAX_AGE: Duration = Duration::from_secs(5);

/// The most dead-letter queues that are counted.
const MAX_DEAD_LETTER_QUEUES: usize = 32;

/// The queues of a job, as far as the command line names them.
#[derive(Clone, Debug)]
pub struct JobQueues {
    pub work: QueueName,
    pub dead_letters: QueueName,
    /// The delays that follow from `--retries`, `--backoff` and `--backoff-max`.
    pub retry_delays: Vec<Duration>,
}

/// Remembers the auxiliary queues that workers have reported, also after those workers exit.
pub struct Observer<'a> {
    work: &'a QueueName,
    client: Client,
    delays: DelayFinder,
    dead_letter_queues: BTreeSet<String>,
    pause: Option<CachedPause>,
}

struct CachedPause {
    state: PauseState,
    read_at: Instant,
    /// Whether a worker was paused at the time. A change invalidates the cache.
    any_paused: bool,
}

impl<'a> Observer<'a> {
    pub fn new(queues: &'a JobQueues, connector: &Connector) -> Self {
        Self {
            work: &queues.work,
            client: Client::new(connector.without_retries(), queues.work.clone()),
            delays: DelayFinder::new(&queues.work, &queues.retry_delays),
            dead_letter_queues: BTreeSet::from([queues.dead_letters.as_str().to_owned()]),
            pause: None,
        }
    }

    /// Makes the next snapshot search for delay queues that are not indexed.
    pub fn guess_delays_again(&mut self) {
        self.delays.guess_again();
    }

    /// The client that queries the workers.
    pub fn client(&mut self) -> &mut Client {
        &mut self.client
    }

    /// Whether tasks are certainly waiting or delayed. This costs no request to the workers.
    pub fn has_queued_tasks(&mut self, connection: &mut Connection) -> Result<bool, Fault> {
        Ok(work_queue(connection, self.work)?.ready > 0
            || self.delays.search(connection)?.tasks() > 0)
    }

    /// [`Self::count_tasks`], with the pause.
    pub fn snapshot(&mut self, connection: &mut Connection) -> Result<Snapshot, Fault> {
        let mut snapshot = self.count_tasks(connection, REPLY_TIMEOUT)?;
        snapshot.pause = self.pause_state(connection, &snapshot.workers);
        Ok(snapshot)
    }

    /// Reads workers, delay queues, work queue and dead letters, in the order in which a failed
    /// task passes through them. Nothing is published on `connection`, so no alarm blocks it.
    pub fn count_tasks(
        &mut self,
        connection: &mut Connection,
        timeout: Duration,
    ) -> Result<Snapshot, Fault> {
        let name = self.work;
        let mut snapshot = Snapshot::default();
        match self.client.broadcast(&Request::Status, timeout) {
            Ok(survey) => {
                snapshot.workers = survey
                    .replies
                    .into_iter()
                    .map(|reply| reply.status)
                    .collect();
                snapshot.silent = survey.silent;
                snapshot.lost_node = survey.lost_node;
                snapshot.has_uncounted_consumers = survey.is_uncounted;
                snapshot.alarm = survey.alarm;
            }
            Err(fault) if fault.kind == Kind::Interrupted => return Err(fault),
            Err(fault) => snapshot.survey_fault = Some(fault),
        }
        // An earlier release that pauses for its host's load consumes only from `Q.paused`.
        let paused = u64::from(paused_workers(connection, name)?);
        let inactive = snapshot.total(|worker| u64::from(worker.state != WorkerState::Active));
        snapshot.silent = snapshot.silent.max(paused.saturating_sub(inactive));
        for worker in &snapshot.workers {
            self.remember_queues(worker);
        }
        snapshot.may_hold_delays = snapshot.total(|worker| worker.delays_held_ms) > 0;
        snapshot.delays = self.delays.search(connection)?;
        match count_work(connection, name, &snapshot) {
            Ok(work) => snapshot.work = work,
            Err(fault) if fault.is_unavailable() => snapshot.work_fault = Some(fault),
            Err(fault) => return Err(fault),
        }
        if snapshot.survey_fault.is_some() {
            snapshot.silent += u64::from(snapshot.work.consumers);
        }
        self.count_dead(connection, &mut snapshot)?;
        Ok(snapshot)
    }

    /// Adds the delay queues and the dead-letter queue that `worker` uses.
    pub fn remember_queues(&mut self, worker: &WorkerStatus) {
        self.delays.hint(&worker.delays_ms);
        let queue = &worker.dead_letter_queue;
        if queue.parse::<QueueName>().is_ok()
            && self.dead_letter_queues.len() < MAX_DEAD_LETTER_QUEUES
        {
            self.dead_letter_queues.insert(queue.clone());
        }
    }

    fn count_dead(&self, connection: &Connection, snapshot: &mut Snapshot) -> Result<(), Fault> {
        let mut total = 0;
        for queue in &self.dead_letter_queues {
            match inspect_briefly(connection, queue) {
                Ok(found) => {
                    let counts = found.unwrap_or_default();
                    total += u64::from(counts.ready);
                    snapshot.has_dead_reader |= readers(connection, queue, counts) > 0;
                }
                Err(fault) if !connection.is_alive() => return Err(fault),
                Err(fault) => snapshot.dead_fault = Some(fault),
            }
        }
        snapshot.dead = if snapshot.dead_fault.is_none() && !snapshot.has_dead_reader {
            Count::Exactly(total)
        } else {
            Count::AtLeast(total)
        };
        Ok(())
    }

    pub fn pause_state(
        &mut self,
        connection: &mut Connection,
        workers: &[WorkerStatus],
    ) -> PauseState {
        let any_paused = workers
            .iter()
            .any(|worker| worker.state == WorkerState::Paused);
        self.pause.take_if(|cached| {
            cached.any_paused != any_paused || cached.read_at.elapsed() >= PAUSE_MAX_AGE
        });
        let cached = self.pause.get_or_insert_with(|| CachedPause {
            state: read_pause(connection, self.work),
            read_at: Instant::now(),
            any_paused,
        });
        cached.state.clone()
    }
}

/// Reads the stream. That may take long, so it is cut short only while a node does not respond.
fn read_pause(connection: &mut Connection, work: &QueueName) -> PauseState {
    let stream = Auxiliary::Stream.name(work);
    let work = work.clone();
    let read = move |connection: &mut Connection| stream::pause_state(connection, &work);
    let pause = match inspect_briefly(connection, &stream) {
        Ok(None) => Some(Ok(None)),
        Ok(Some(_)) if connection.has_stalls() => connection.request_briefly(&stream, read),
        Ok(Some(_)) => Some(read(connection)),
        Err(_) => None,
    };
    match pause {
        Some(Ok(Some(pause))) => PauseState::Paused(pause),
        Some(Ok(None)) => PauseState::NotPaused,
        Some(Err(_)) | None => PauseState::Unknown,
    }
}

/// Like [`work_queue`], but also distrusts the prompt zeros of a quorum queue without a leader.
fn count_work(
    connection: &Connection,
    name: &QueueName,
    snapshot: &Snapshot,
) -> Result<Declared, Fault> {
    let counts = work_queue(connection, name)?;
    if counts.is_blank() && snapshot.total(|worker| worker.consumers) > 0 {
        let text = format!("queue `{name}` cannot be counted: it may be electing a leader");
        return Err(Fault::new(Kind::Unavailable, text));
    }
    Ok(counts)
}

/// The counts of the work queue, which must exist.
pub fn work_queue(connection: &Connection, name: &QueueName) -> Result<Declared, Fault> {
    inspect_work_queue(connection, name)?.ok_or_else(|| {
        let text = format!("queue `{name}` does not exist; the next new_task or worker creates it");
        Fault::new(Kind::Queue, text)
    })
}

/// The number of workers that have registered as paused, as far as permissions and nodes allow.
pub fn paused_workers(connection: &Connection, work: &QueueName) -> Result<u32, Fault> {
    match inspect_briefly(connection, &Auxiliary::Paused.name(work)) {
        Ok(found) => Ok(found.unwrap_or_default().consumers),
        Err(_) if connection.is_alive() => Ok(0),
        Err(fault) => Err(fault),
    }
}
