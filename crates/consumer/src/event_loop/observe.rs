//! Counts the events of the worker's state machine, and passes them to the reporter, monitoring, the history and
//! `worker status`.

use super::EventLoop;
use crate::connection::Subscription;
use crate::core::{Event, Input, TaskEvent};
use crate::counters::{Counters, Throughput};
use crate::fleet::core::Notice;
use crate::monitoring::Snapshot;
use crate::reporter::Progress;
use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};
use wq_base::output::progress::TICK;
use wq_base::stderr::describe_failure;
use wq_base::{Fault, milliseconds, now_ms};
use wq_observer::observe::history_reader::LatestFailures;
use wq_observer::requests::{FailedAttempt, WorkerStatus};
use wq_queue::history::body_start;
use wq_queue::task::headers;
use wq_slots::{DeliveredTask, ExitStatus, FilesId, Outcome, RunOutput};

/// How often the queue length on the terminal is updated. Each update costs the broker about 0.1 ms.
const QUEUE_LENGTH_INTERVAL: Duration = Duration::from_secs(1);

/// Facts about the worker that are only displayed, and never affect what happens to a task.
pub(super) struct Statistics {
    started_at: Instant,
    counters: Counters,
    throughput: Throughput,
    /// The delays for which this worker has put tasks in delay queues.
    used_delays: BTreeSet<Duration>,
    queue_length: Option<QueueLength>,
    /// The stderr of each slot's latest failed command, kept until the task's `Failed` event is recorded.
    stderr: HashMap<usize, Vec<u8>>,
    failures: LatestFailures,
}

#[derive(Clone, Copy)]
struct QueueLength {
    /// The number of ready tasks; `None` if the broker does not know it.
    tasks: Option<u32>,
    counted_at: Instant,
}

impl Statistics {
    pub(super) fn new() -> Self {
        Self {
            started_at: Instant::now(),
            counters: Counters::default(),
            throughput: Throughput::default(),
            used_delays: BTreeSet::new(),
            queue_length: None,
            stderr: HashMap::new(),
            failures: LatestFailures::default(),
        }
    }

    pub(super) fn counters(&self) -> &Counters {
        &self.counters
    }

    pub(super) fn forget_queue_length(&mut self) {
        self.queue_length = None;
    }

    fn record(&mut self, job: &DeliveredTask, event: &TaskEvent, host: &str) {
        self.counters.record(event);

        match event {
            TaskEvent::Received => self.throughput.sample(self.counters.done, Instant::now()),
            TaskEvent::Failed {
                disposition,
                status,
                ..
            } => {
                self.used_delays.extend(disposition.delay());
                let stderr = job.slot.and_then(|slot| self.stderr.remove(&slot));
                let failure = FailedAttempt {
                    id: job.task.id().to_owned(),
                    body: body_start(&job.task.body).into_owned(),
                    attempt: headers::attempt(&job.task),
                    age_ms: 0,
                    host: host.to_owned(),
                    error: describe_failure(&status.describe(), &stderr.unwrap_or_default()),
                };
                self.failures.add(failure, now_ms());
            }
            _ => {}
        }
    }
}

impl EventLoop<'_> {
    pub(super) fn report(&mut self, event: Event) {
        self.observe_event(&event);
        if let Some(recorder) = &mut self.recorder {
            recorder.event(&event);
        }
        if let Some(notice) = Notice::of(&event) {
            self.fleet.handle(Instant::now(), notice);
        }

        match &event {
            // The outcome goes to the `worker run` first, which prints the command's own errors. The worker's line
            // about the failure then comes after them.
            Event::Task(job, event) if self.reporter.prints_only_output() => {
                self.record_outcome(job, event);
                self.reporter.task(job, event);
            }
            Event::Task(job, event) => {
                self.reporter.task(job, event);
                self.record_outcome(job, event);
            }
            _ => self.reporter.event(event),
        }
    }

    /// Counts `event`, and prints the start of consuming together with the outage that it ends.
    fn observe_event(&mut self, event: &Event) {
        match event {
            Event::Task(job, event) => {
                self.statistics.record(job, event, &self.config.core.host);
                self.monitoring.record(&job.task, event);
            }
            Event::Consuming { is_first } => {
                // The queue length is counted again, because the old count includes the tasks that the new consumer
                // takes.
                self.statistics.forget_queue_length();
                let outage = self.reconnector.consuming();
                self.statistics.counters.reconnects += u64::from(outage.is_some());
                let broker = self.reconnector.address().unwrap_or_default();
                if *is_first {
                    self.reporter.waiting(broker);
                } else if outage.is_some() || !self.awaits_queue() {
                    self.reporter.reconnected(broker, outage);
                }
            }
            Event::Resumed | Event::CircuitClosed { .. } => self.statistics.throughput.reset(),
            _ => {}
        }
    }

    pub(super) fn report_pending_events(&mut self) {
        for event in self.core.take_events() {
            self.report(event);
        }
    }

    /// Prints the output of a command that has exited, and returns its outcome. Pending events are reported first, to
    /// keep the order.
    pub(super) fn forward_output(&mut self, slot: usize, output: RunOutput) -> Outcome {
        self.report_pending_events();
        if let Some(recorder) = &mut self.recorder {
            recorder.command_ended(slot, &output);
        }
        self.pass_on_output(slot, output)
    }

    /// Frees the `slot` of a task whose output is returning to the user's machine.
    pub(super) fn on_returning(&mut self, slot: usize) {
        self.report_pending_events();
        if let Some(recorder) = &mut self.recorder {
            recorder.return_begun(slot);
        }
        self.input(Input::Returning(slot));
    }

    /// Like [`Self::forward_output`], for the attempt with these `files`, which has left its `slot` some time ago.
    pub(super) fn forward_returned_output(
        &mut self,
        slot: usize,
        files: FilesId,
        output: RunOutput,
    ) -> Outcome {
        self.report_pending_events();
        if let Some(recorder) = &mut self.recorder {
            recorder.return_ended(files, &output);
        }
        self.pass_on_output(slot, output)
    }

    fn pass_on_output(&mut self, slot: usize, mut output: RunOutput) -> Outcome {
        if output.outcome.status != ExitStatus::Exit(0) {
            self.statistics
                .stderr
                .insert(slot, output.outcome.stderr.clone());
        }

        if let Some(outcomes) = &mut self.outcomes {
            let is_for_sink = self.reporter.prints_only_output();
            let taken = if is_for_sink {
                Some(output.output.take())
            } else {
                None
            };
            outcomes.on_exit(slot, taken, &output);
        }

        self.reporter.command_output(slot, output)
    }

    pub(super) fn count_delivery(&mut self, job: &DeliveredTask) {
        // On a quorum queue, redeliveries are detected by the delivery count, which ignores a deliberate requeue. The
        // `redelivered` flag would be set after such a requeue too.
        let is_redelivery = if self.is_quorum() {
            headers::count(&job.task, headers::DELIVERY_COUNT) > 0
        } else {
            job.redelivered
        };

        self.statistics.counters.deliveries += 1;
        self.statistics.counters.redeliveries += u64::from(is_redelivery);
    }

    /// Shows the current state on the terminal, to monitoring, and to the sender of its files.
    pub(super) fn show_state(&mut self) {
        if let (Some(slots), Some(load)) = (self.executor.slots(), self.core.load()) {
            slots.set_load(load);
        }

        let snapshot = Snapshot {
            state: self.core.state(),
            reason: self.core.state_reason().to_owned(),
            connected: self.core.is_connected(),
            slots: self.core.slots(),
            running: self.core.running(),
            prefetched: self.core.prefetched(),
            counters: self.statistics.counters,
        };

        self.reporter.draw(&Progress {
            state: snapshot.state,
            done: snapshot.counters.done,
            failed: snapshot.counters.failed,
            running: snapshot.running,
            prefetched: snapshot.prefetched,
            queue_length: self.statistics.queue_length.and_then(|length| length.tasks),
            disconnected_for: self.disconnected_since().map_or_default(|at| at.elapsed()),
        });

        if let Err(error) = self.monitoring.update(snapshot) {
            self.reporter.warn(&format!("{error:#}"));
        }
    }

    /// Returns when to redraw the status line on the terminal. While the broker is unreachable, a redraw is scheduled
    /// even if the line is hidden, because the line may then have to appear.
    pub(super) fn next_redraw(&self) -> Option<Instant> {
        let is_needed = self.reporter.shows_progress() || self.disconnected_since().is_some();
        if is_needed {
            Some(Instant::now() + TICK)
        } else {
            None
        }
    }

    fn disconnected_since(&self) -> Option<Instant> {
        if !self.core.has_consumed() {
            Some(self.statistics.started_at)
        } else if self.core.is_stopping() {
            None
        } else {
            self.reconnector.lost_at()
        }
    }

    /// Returns when to count a queue with `x-expires` again. A count keeps the queue from expiring while this worker has
    /// no consumer, as in a pause.
    pub(super) fn next_renewal(&self) -> Option<Instant> {
        let expires = self.known_queue.as_ref()?.expires();
        expires.then(|| Instant::now() + QUEUE_LENGTH_INTERVAL)
    }

    /// Counts the tasks in the queue, for the status line on the terminal or to renew the queue. A stopping worker skips
    /// this: once a second signal (such as Ctrl+C) has arrived, any request to the broker would close the connection.
    pub(super) fn update_queue_length(&mut self, subscription: &Subscription) -> Result<(), Fault> {
        let is_wanted = self.reporter.shows_progress() || self.next_renewal().is_some();
        let is_stale = |length: QueueLength| length.counted_at.elapsed() >= QUEUE_LENGTH_INTERVAL;
        if is_wanted
            && !self.core.is_stopping()
            && self.statistics.queue_length.is_none_or(is_stale)
        {
            self.statistics.queue_length = Some(QueueLength {
                tasks: subscription.count(&[])?.map(|counts| counts.ready),
                counted_at: Instant::now(),
            });
        }
        Ok(())
    }

    /// Returns how many of the queue's consumers belong to this worker.
    fn own_consumers(&self) -> usize {
        if self.awaits_queue() {
            return 0;
        }
        self.core.own_consumers(self.is_quorum())
    }

    /// Builds the reply to a status request.
    pub(super) fn status(&mut self) -> WorkerStatus {
        // Pending events are counted first, so that a task that has just finished is not missing from the status.
        self.report_pending_events();

        let now = Instant::now();
        let statistics = &self.statistics;
        let counters = &statistics.counters;
        let recent = statistics.throughput.recent(counters.done, now);
        let mut delays = statistics.used_delays.clone();
        delays.extend(self.config.core.policy.retry_delays());

        let mut status = self.core.status(now);
        self.mark_busy_if_suspended(&mut status);
        for task in &mut status.tasks {
            task.log = self
                .executor
                .slots()
                .and_then(|slots| slots.log_file(task.slot));
        }

        WorkerStatus {
            alias: self.config.role.alias().unwrap_or_default().to_owned(),
            is_independent: !self.config.role.is_own_worker_of_run(),
            is_added: self.config.role.is_added(),
            pid: std::process::id(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_ms: milliseconds(statistics.started_at.elapsed()),
            consumers: self.own_consumers() as u64,
            deliveries: counters.deliveries,
            dead: counters.dead_lettered,
            recent_done: recent.done,
            recent_ms: milliseconds(recent.period),
            delays_ms: delays.into_iter().map(milliseconds).collect(),
            dead_letter_queue: self.config.core.dead_letters.as_str().to_owned(),
            history_records: self
                .recorder
                .as_ref()
                .map(|recorder| recorder.writer().count()),
            failures: statistics.failures.list(now_ms()),
            rate_outage: self
                .rate_limiter
                .as_ref()
                .and_then(|limiter| limiter.outage.as_ref())
                .map_or_default(Fault::to_string),
            ..status
        }
    }
}
