//! What those who watch a worker are told: numbers and probes over HTTP, and the service manager.
//!
//! The main loop leaves its state here each time it comes round; a thread of its own answers who
//! asks. So a question never waits for the loop, nor the loop for one who asks. The service manager
//! is told by the loop itself, so that it hears when that hangs.

mod metrics;
mod systemd;

use super::core::{Job, Step, Worker};
use super::reporter::Reporter;
use super::setup::Setup;
use crate::base::{Fault, Kind, counted, spawn};
use crate::http::{self, ListenAddress, Request, Response, SocketFile};
use crate::output::Report;
use metrics::Metrics;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use systemd::Notifier;

/// How often the main loop ticks of itself while it is watched.
const TICK: Duration = Duration::from_secs(10);

/// How long the main loop may take until its next tick. Idle, it ticks every ten seconds. But it waits for the broker's
/// answers, each of which is given up after half a minute, by a thread that ends the connection; and a few may follow each
/// other.
const STUCK_AFTER: Duration = Duration::from_secs(5 * 60);

/// What the main loop feeds.
#[derive(Default)]
pub struct Monitoring {
    served: Option<Arc<Served>>,
    /// It goes when the worker ends.
    file: Option<SocketFile>,
    notifier: Option<Notifier>,
    state: State,
}

/// What is served over HTTP: the numbers, the state at the last tick, and when that was.
struct Served {
    metrics: Metrics,
    state: Mutex<(State, Instant)>,
}

impl Monitoring {
    /// Finds the service manager, if there is one. Begins to serve, if the user wants it, and says where.
    pub fn begin(setup: &Setup, report: &Report) -> Result<Self, Fault> {
        let mut all = Self::default();
        (all.notifier, all.state.slots) = (Notifier::from_environment(), setup.core.slots);
        let Some(address) = &setup.args.work.metrics else {
            return Ok(all);
        };
        let cannot = |what| Fault::new(Kind::SetUp, format!("cannot {what}"));
        let (listener, bound, file) = http::listen(address)
            .map_err(|error| cannot(format!("listen on {address} (--metrics): {error}")))?;
        let metrics = Metrics::new(setup.queue.name.as_str())
            .map_err(|error| cannot(format!("count for --metrics: {error}")))?;
        let state = Mutex::new((all.state, Instant::now()));
        let served = Arc::new(Served { metrics, state });
        (all.served, all.file) = (Some(Arc::clone(&served)), file);
        let answer = move |request: &Request| served.answer(&request.path);
        spawn("metrics", move || http::serve(&listener, answer))?;
        report.note(&match bound {
            ListenAddress::Tcp(bound) => format!("metrics are at http://{bound}/metrics"),
            ListenAddress::Unix(path) => format!("metrics are at /metrics of {}", path.display()),
        });
        Ok(all)
    }

    /// Counts what has happened to a task.
    pub fn task(&self, job: &Job, step: &Step) {
        if let Some(served) = &self.served {
            served.metrics.task(&job.task, step);
        }
    }

    /// Raises the counter of this name.
    pub fn count(&self, name: &str) {
        if let Some(served) = &self.served {
            served.metrics.count(name, &[]);
        }
    }

    /// The main loop has come round.
    pub fn tick(&mut self, core: &Worker, reporter: &Reporter) {
        let state = &mut self.state;
        state.phase = match core.is_consuming() {
            _ if core.is_stopping() => Phase::Draining,
            true if core.is_paused() => Phase::Busy,
            true => Phase::Consuming,
            false if reporter.starting.is_some() => Phase::Starting,
            false => Phase::Away,
        };
        state.connected = core.is_connected();
        (state.running, state.prefetched) = (core.running(), core.waiting());
        (state.done, state.dead) = (reporter.total("done"), reporter.total("dead_lettered"));
        if let Some(served) = &self.served {
            *served.state.lock().unwrap_or_else(PoisonError::into_inner) = (*state, Instant::now());
        }
        let notifier = self.notifier.as_mut();
        if let Some(Err(error)) = notifier.map(|to| to.tick(*state, Instant::now())) {
            let text = format!("cannot tell the service manager (NOTIFY_SOCKET): {error}");
            reporter.warn(&text);
        }
    }

    /// When the main loop is to come round at the latest.
    pub fn wakes_at(&self) -> Option<Instant> {
        let tick = self.served.is_some().then(|| Instant::now() + TICK);
        let due = self.notifier.as_ref().and_then(|to| to.next);
        tick.into_iter().chain(due).min()
    }
}

impl Served {
    fn answer(&self, path: &str) -> Response {
        let (state, ticked) = *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        match path {
            "/metrics" => match self.metrics.text(state) {
                Ok(body) => Response {
                    status: http::OK,
                    content_type: prometheus::TEXT_FORMAT,
                    body,
                },
                Err(_) => Response::line(http::UNAVAILABLE, "the metrics cannot be encoded"),
            },
            // A broker that is away does not count: no restart of the worker brings it back.
            "/livez" if ticked.elapsed() <= STUCK_AFTER => Response::line(http::OK, "live"),
            "/livez" => {
                let age = ticked.elapsed().as_secs();
                let text = format!("not live: the main loop has not ticked for {age} s");
                Response::line(http::UNAVAILABLE, &text)
            }
            "/readyz" => ready(state),
            _ => Response::line(http::NOT_FOUND, "there are /metrics, /livez and /readyz"),
        }
    }
}

fn ready(state: State) -> Response {
    let running = counted(state.running as u64, "running task");
    let why = match (state.phase, state.connected) {
        (Phase::Consuming, _) => return Response::line(http::OK, "ready"),
        (Phase::Starting, false) => "starting, not connected to the broker yet",
        (Phase::Starting, true) => "starting, connected to the broker",
        (Phase::Away, false) => "the connection to the broker is lost; reconnecting",
        (Phase::Away, true) => "the broker has cancelled the consumer",
        (Phase::Busy, _) => "the host is busy (--max-load, --min-memory)",
        (Phase::Draining, _) => &format!("draining, {running}"),
    };
    Response::line(http::UNAVAILABLE, &format!("not ready: {why}"))
}

/// What a worker is at.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// It has not consumed yet.
    #[default]
    Starting,
    /// Tasks come.
    Consuming,
    /// It has consumed and does not: the connection is lost, or the broker has cancelled the
    /// consumer.
    Away,
    /// It takes no tasks for now: the host has no room for more.
    Busy,
    /// It takes no more tasks, and ends when those that run are done.
    Draining,
}

/// Where a worker stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct State {
    pub phase: Phase,
    /// Whether there is a connection to consume over.
    pub connected: bool,
    /// How many tasks it does at once.
    pub slots: usize,
    pub running: usize,
    /// Tasks that were delivered and have not begun.
    pub prefetched: usize,
    /// Tasks done, and tasks that became dead letters.
    pub done: u64,
    pub dead: u64,
}
