//! The event loop: passes inputs to the worker's state machine (`core`) and executes its actions.
//!
//! One thread owns the consuming connection and all components, and only it acknowledges. Other
//! threads write to its inbox.
//!
//! - `consume` holds the nested loops over connections, channels and consumers.
//! - `actions` executes what the core decides.
//! - `steering` applies control requests, cancellations and pauses.
//! - `hosted` has the rules for a worker on an SSH host (`-S`) whose commands are suspended.
//! - `ledger` records outcomes for `worker run`, and obeys its notices.
//! - `observe` feeds the reporter, monitoring and `worker status`.
//! - `preflight` and `shutdown` run before the first task and after the last.
//! - `exit_code` judges how the worker has ended.

mod actions;
mod consume;
mod deleted_queue;
mod exit_code;
mod hosted;
mod ledger;
mod observe;
mod preflight;
mod shutdown;
mod steering;

use crate::config::Config;
use crate::core::{Ack, Input, Worker};
use crate::executor::Executor;
use crate::fleet::Threads;
use crate::fleet::core::{Fleet, Notice};
use crate::inbox::{Incoming, Outbox};
use crate::monitoring::Monitoring;
use crate::outcomes::Outcomes;
use crate::peers::Peers;
use crate::publishing::Publishing;
use crate::rate_limit::RateLimiter;
use crate::reconnect::Reconnector;
use crate::recorder::Recorder;
use crate::reporter::Reporter;
use crate::watcher::Watcher;
use crate::{fleet, host, reporter};
use crossbeam_channel::Receiver;
use exit_code::Remainder;
use observe::Statistics;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use wq_base::output::Report;
use wq_base::output::marked::Tag;
use wq_base::{ExitCode, Fault, terms};
use wq_queue::queues::{KnownQueue, QueueType};
use wq_slots::sink::OutcomeSink;
use wq_slots::{Moment, SlotMessage, Slots};

pub(crate) struct EventLoop<'a> {
    config: &'a Config,
    inbox: &'a Receiver<Incoming>,
    core: Worker,
    executor: Executor,
    reconnector: Reconnector,
    /// The work queue's actual type, as far as it is known.
    queue_type: Option<QueueType>,
    /// What the latest declaration has revealed about the work queue.
    known_queue: Option<KnownQueue>,
    /// While the worker waits for its deleted queue: when it last looked for the queue.
    queue_missed_at: Option<Instant>,
    publishing: Publishing,
    peers: Peers,
    rate_limiter: Option<RateLimiter>,
    watcher: Watcher,
    reporter: Reporter<'a>,
    /// Passes the outcomes of tasks to the `worker run` that this worker belongs to; `None` in any other worker.
    outcomes: Option<Outcomes<'a>>,
    monitoring: Monitoring,
    recorder: Option<Recorder>,
    statistics: Statistics,
    remainder: Remainder,
    fleet: Fleet,
    fleet_threads: Threads,
    has_stalled: Arc<AtomicBool>,
}

impl<'a> EventLoop<'a> {
    /// Creates the event loop and starts its components, such as monitoring and the rate limiter.
    pub(crate) fn new(
        config: &'a Config,
        executor: Executor,
        report: &'a mut Report,
        sink: Option<&'a dyn OutcomeSink>,
        outbox: Outbox,
        inbox: &'a Receiver<Incoming>,
    ) -> Result<Self, Fault> {
        let Config {
            queue, connector, ..
        } = config;
        let monitoring = Monitoring::start(
            config.metrics.as_ref(),
            &queue.name,
            config.core.slots,
            report,
        )?;

        let mut core = start_state_machine(config, &outbox)?;

        // A `sink` means that this worker belongs to a `worker run`, which receives the outcomes of the tasks.
        if sink.is_some() {
            terms::use_for_job(report);
        }
        let is_live = executor.slots().is_some_and(Slots::has_live_output);
        let outcomes = sink.map(|sink| Outcomes::new(sink, config, is_live, outbox.clone()));
        if let Some(outcomes) = &outcomes {
            core.handle(Moment::now(), outcomes.first_input());
        }

        let (rate_limiter, recorder) = start_optional_threads(config, sink, &outbox)?;
        let on_notice = notice_handler(config, &executor, outbox.clone());

        Ok(Self {
            config,
            inbox,
            core,
            executor,
            reconnector: Reconnector::new(connector.clone()),
            queue_type: queue.queue_type,
            known_queue: None,
            queue_missed_at: None,
            publishing: Publishing::new(config, outbox.clone()),
            peers: Peers::new(
                &config.core.worker_id,
                &queue.name,
                connector,
                outbox.clone(),
            ),
            rate_limiter,
            watcher: Watcher::new(outbox),
            reporter: Reporter::new(reporter_settings(config), report),
            outcomes,
            monitoring,
            recorder,
            statistics: Statistics::new(),
            remainder: Remainder::default(),
            has_stalled: hosted::stall_flag(config),
            fleet: Fleet::new(fleet_settings(config), Instant::now()),
            fleet_threads: Threads::new(connector, queue.name.clone(), Arc::new(on_notice)),
        })
    }

    /// Runs tasks until the worker's state machine decides to exit, and returns the exit code.
    pub(crate) fn run(mut self) -> Result<ExitCode, Fault> {
        let exit = self.run_connections();
        self.shut_down(exit)
    }

    fn input(&mut self, input: Input) {
        if self.has_stalled.swap(false, Ordering::Relaxed) {
            self.core.handle(Moment::now(), Input::Stalled);
        }
        self.core.handle(Moment::now(), input);

        if self.core.is_stopping() {
            self.executor.drain();
        }
        self.check_lost_tasks();
    }

    /// Passes a message from another thread to the component that handles it, such as the state machine or the
    /// reporter.
    fn receive(&mut self, incoming: Incoming) {
        match incoming {
            Incoming::Input(Input::Concurrency(slots)) => self.set_concurrency(slots),
            Incoming::Input(Input::Peers(survey)) => {
                self.resolve_held_suspension(&survey);
                self.input(Input::Peers(survey));
            }
            Incoming::Input(input) => self.input(input),
            Incoming::Warning(text) => self.reporter.warn(&text),
            Incoming::UrgentWarning(text) => self.reporter.warn_always(&text),
            Incoming::SilentConsumer(text) => self.warn_of_silent_consumer(&text),
            Incoming::Slot(message) => self.receive_from_slot(message),
            Incoming::AddSlots(change) => {
                let current = u16::try_from(self.core.slots()).unwrap_or(u16::MAX);
                let slots = NonZeroU16::new(current.saturating_add_signed(change));
                self.set_concurrency(slots.unwrap_or(NonZeroU16::MIN));
            }
            Incoming::LimitReached(fault) => {
                if let Some(recorder) = &self.recorder {
                    recorder.writer().release_connection();
                }
                self.notify_fleet(Notice::Failed(fault));
            }
            Incoming::MemoryLow => self.executor.retire_persistent(),
            Incoming::RateOutage(fault) => {
                if let Some(limiter) = &mut self.rate_limiter {
                    limiter.outage = fault;
                }
            }
            Incoming::Fleet(notice) => self.notify_fleet(notice),
        }
    }

    fn receive_from_slot(&mut self, message: SlotMessage) {
        match message {
            SlotMessage::Ended {
                slot,
                run: Ok(output),
            } => {
                let at = Moment::now();
                let outcome = self.forward_output(slot, output);
                self.core.handle(at, Input::Finished(slot, outcome));
            }
            SlotMessage::Ended {
                slot,
                run: Err(cause),
            } => self.input(Input::NotStarted(slot, cause)),
            SlotMessage::Continued => self.input(Input::Time),
            SlotMessage::Prepared(slot) => self.input(Input::Prepared(slot)),
            SlotMessage::OutputChecked {
                task,
                needs_process,
            } => self.input(Input::OutputChecked {
                task,
                needs_process,
            }),
            SlotMessage::Fetched(files, end) => self.input(Input::Fetched(files, end)),
            SlotMessage::GiveUp(files) => self.input(Input::GiveUp(files)),
            SlotMessage::Returning(slot) => self.on_returning(slot),
            SlotMessage::Returned { slot, files, run } => {
                let result = run.map(|output| self.forward_returned_output(slot, files, output));
                self.input(Input::Returned(files, result));
            }
            SlotMessage::HostFull(fault) => {
                self.reporter.tell_launcher(Tag::NoRoom, "");
                self.input(Input::Failed(fault));
            }
            SlotMessage::Lines(lines) => self.forward_lines(&lines),
            SlotMessage::Suspect(positions) => self.report_suspects(positions),
            SlotMessage::CommandClosed(_) => {}
            SlotMessage::Note(text) => self.reporter.note(&text),
            SlotMessage::Warning(text) => self.reporter.warn(&text),
            SlotMessage::UrgentWarning(text) => self.reporter.warn_always(&text),
        }
    }

    fn set_concurrency(&mut self, slots: NonZeroU16) {
        match self.executor.resize(slots.get().into()) {
            Ok(()) => self.input(Input::Concurrency(slots)),
            Err(fault) => {
                let current = self.core.slots();
                self.reporter
                    .warn(&format!("{fault}; the concurrency stays {current}"));
            }
        }
    }

    /// Handles the messages that other threads have already sent to the event loop, without waiting for more.
    fn drain_inbox(&mut self) {
        for incoming in self.inbox.try_iter().take(self.inbox.len()) {
            self.receive(incoming);
        }
    }

    /// Handles messages from other threads until `condition` holds or `timeout` expires. Returns whether `condition`
    /// holds.
    fn wait_until(&mut self, timeout: Duration, condition: fn(&Self) -> bool) -> bool {
        let deadline = Instant::now() + timeout;
        while !condition(self) {
            match self.inbox.recv_deadline(deadline) {
                Ok(incoming) => self.receive(incoming),
                Err(_) => return false,
            }
        }
        true
    }

    /// Returns the time until the earliest timer of any component.
    fn timeout(&self) -> Duration {
        let timers = [
            self.core.wakes_at(),
            self.executor.wakes_at(),
            self.monitoring.wakes_at(),
            self.fleet.wakes_at(),
            self.next_redraw(),
            self.next_renewal(),
            self.next_queue_check(),
        ];

        let earliest = timers.into_iter().flatten().min();
        earliest.map_or(Duration::MAX, |at| {
            at.saturating_duration_since(Instant::now())
        })
    }

    fn is_quorum(&self) -> bool {
        self.queue_type == Some(QueueType::Quorum)
    }
}

fn reporter_settings(config: &Config) -> reporter::Settings {
    reporter::Settings {
        queue: config.queue.name.clone(),
        dead_letters: config.core.dead_letters.clone(),
        slots: config.core.slots,
        ack: config.core.ack,
        dot: if config.core.is_simulated {
            Some(config.dot)
        } else {
            None
        },
        belongs_to_run: config.role.belongs_to_run(),
        defaults_to_stdin: config.defaults_to_stdin,
        host: config
            .role
            .hosted()
            .map(|_| config.role.alias().unwrap_or(&config.core.host).to_owned()),
    }
}

fn fleet_settings(config: &Config) -> fleet::core::Settings {
    fleet::core::Settings {
        declare: config.queue.declare,
        host: config.core.host.clone(),
        alias: config.role.alias().unwrap_or_default().to_owned(),
        pid: std::process::id(),
        obeys_cancellations: !config.core.is_simulated && config.core.ack == Ack::After,
    }
}

/// Creates the worker's state machine, and starts to watch the host's load and memory for it.
fn start_state_machine(config: &Config, outbox: &Outbox) -> Result<Worker, Fault> {
    let mut core = Worker::new(config.core.clone(), Moment::now());

    // The state machine must know whether the host is busy before it takes its first task.
    let first_host_check = host::watch(config.host.clone(), outbox.clone())?;
    for input in first_host_check {
        core.handle(Moment::now(), input);
    }
    Ok(core)
}

/// Starts the threads for `--rate` and `--history`, each only if its option applies.
fn start_optional_threads(
    config: &Config,
    sink: Option<&dyn OutcomeSink>,
    outbox: &Outbox,
) -> Result<(Option<RateLimiter>, Option<Recorder>), Fault> {
    let rate_limiter = config.core.start_interval.map(|interval| {
        RateLimiter::start(interval, &config.queue, &config.connector, outbox.clone())
    });

    let recorder = if config.records_history {
        let batches = sink.map(|sink| sink.settings().batches.clone());
        Some(Recorder::start(config, batches, outbox.clone()))
    } else {
        None
    };

    Ok((rate_limiter.transpose()?, recorder.transpose()?))
}

/// Returns the callback with which the fleet's threads pass their notices to the event loop. A dismissal is first
/// handled on the thread that receives it, because the event loop may be blocked.
fn notice_handler(config: &Config, executor: &Executor, outbox: Outbox) -> impl Fn(Notice) + use<> {
    let obey_dismissal = hosted::obey_dismissal(config, executor);
    move |notice| {
        obey_dismissal(&notice);
        outbox.send(Incoming::Fleet(notice));
    }
}
