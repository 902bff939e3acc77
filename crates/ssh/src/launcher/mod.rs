//! The main loop of the launcher, the local `worker -S` process. It passes the hosts' events to the supervisor, and
//! carries out the actions that the supervisor decides on.

mod frames;
mod systemd;

use crate::LaunchConfig;
use crate::abandoned::Abandoned;
use crate::host::Host;
use crate::host_setup::HostSetup;
use crate::keeper::Keeper;
use crate::merged_output::{Output, Transcript};
use crate::notice::Notice;
use crate::outcomes::Outcomes;
use crate::protocol::{AgentRequest, Predecessor};
use crate::renewal::revoke_on_suspend;
use crate::session::Session;
use crate::supervisor::{
    Change, Event, Exit, Failure, Link, Supervisor, SupervisorAction, SupervisorSettings, TICK,
};
use crate::tunnel::Tunnel;
use crate::worker_requests::WorkerRequests;
use anyhow::{Context as _, Result};
use crossbeam_channel::{Receiver, Sender, bounded};
use signal_hook::consts::{SIGUSR1, SIGUSR2};
use signal_hook::iterator::Signals;
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;
use wq_base::output::{Report, Verbosity};
use wq_base::systemd::Notifier;
use wq_base::{ExitCode, Fault, Kind, SignalEscalation, WhenInterrupted, on_signal, spawn};
use wq_files::transfer::{OtherHosts, Server, TrafficMeter};
use wq_slots::sink;
use wq_slots::sink::{HaltAction, HostFate, HostFates, OutcomeSink, Progress, Receipt};

enum Input {
    Signal(AgentRequest),
    /// A notice from an ssh session, with the index of its host and the serial number of the session.
    Session(usize, u64, Notice),
    FreeWorkers(Option<usize>),
    /// Wakes the main loop, because `worker run` has a notice to forward to the hosts.
    Wake,
}

/// The current ssh session to a host, with its tunnel and its output.
struct Connection {
    serial: u64,
    session: Session,
    tunnel: Tunnel,
    transcript: Transcript,
    /// How many task outcomes from this ssh session `worker run` has recorded.
    recorded: u64,
    /// How many of the recorded outcomes have been confirmed to the worker.
    receipted: u64,
    /// Whether `worker run` has rejected an outcome from this ssh session. No later outcome counts.
    is_rejected: bool,
}

struct Launcher<'a> {
    job: Arc<HostSetup>,
    hosts: &'a [Host],
    connections: Vec<Option<Connection>>,
    /// The process ID and machine name of the latest worker on each host.
    workers: Vec<Option<Predecessor>>,
    /// For each host, the number of slots that `worker concurrency` or a signal has set, or `None` if the number was
    /// never changed. It is kept so that a restarted worker on that host gets the same number.
    changed_slots: Vec<Option<u16>>,
    fates: Vec<HostFate>,
    last_serial: u64,
    abandoned: Abandoned,
    keeper: Option<Arc<Keeper>>,
    /// Maps the host name that a machine reports for itself to the index of the first `-S` host that turned out to be
    /// that machine. This reveals two entries of `-S` that lead to the same machine.
    machines: HashMap<String, usize>,
    requests: WorkerRequests,
    supervisor: Supervisor,
    output: Output<'a>,
    /// Passes the task outcomes to `worker run`. `None` for a plain `worker -S`.
    outcomes: Option<Outcomes<'a>>,
    meter: TrafficMeter,
    stop_signals: u32,
    outbox: Sender<Input>,
}

/// Runs a worker on each host until the job is over. Under `worker run`, `sink` receives the outcomes.
pub fn run(
    config: &LaunchConfig,
    sink: Option<&dyn OutcomeSink>,
    report: &mut Report,
) -> Result<ExitCode> {
    let hosts = &config.hosts;
    let mut job = HostSetup::new(config, report)?;
    job.run = sink.map(|sink| sink.settings().clone());
    job.files = file_server(config, hosts.len(), sink, report)?;
    let job = Arc::new(job);

    let result = launch(config, Arc::clone(&job), hosts, sink, report);

    if let Some((files, sink)) = job.files.as_ref().zip(sink) {
        files.wait();
        sink.report(
            &Progress::Transferred(files.counts()),
            &sink::Output::default(),
        );
    }
    result
}

/// Returns the server of the files of `--transfer`, if that option is given.
fn file_server(
    config: &LaunchConfig,
    hosts: usize,
    sink: Option<&dyn OutcomeSink>,
    report: &Report,
) -> Result<Option<Arc<Server>>> {
    let Some(settings) = config.transfer.clone() else {
        return Ok(None);
    };

    let check = sink.and_then(OutcomeSink::input_check);
    let check = check.context("--transfer needs the list of a job")?;
    let other_hosts = match sink {
        Some(sink) if sink.settings().is_joined => OtherHosts::Unknown,
        _ => OtherHosts::Listed(hosts),
    };

    Ok(Some(Server::new(
        settings,
        PathBuf::new(),
        check,
        other_hosts,
        report.for_thread(Verbosity::Normal),
    )?))
}

/// Sets up the launcher, and runs its main loop. All sessions are closed when this returns.
fn launch(
    config: &LaunchConfig,
    job: Arc<HostSetup>,
    hosts: &[Host],
    sink: Option<&dyn OutcomeSink>,
    report: &mut Report,
) -> Result<ExitCode> {
    // Report an unreachable broker here, because a worker would only see its tunnel close.
    if let Some(fault) = job.check_tunnel_targets() {
        report.warn(&fault.to_string());
    }

    // The channel has no buffer, so that a slow reader of stdout slows down the hosts instead of filling memory.
    let (outbox, inbox) = bounded(0);
    let interrupt = forward_signals(&outbox)?;
    revoke_on_suspend(report.bar())?;

    let supervisor = Supervisor::new(
        hosts.len(),
        SupervisorSettings {
            // `worker run` counts the failures itself from the recorded outcomes, even those of a lost host.
            counts_failures: config.settings.counts_failures && sink.is_none(),
            counts_dead_letters: config.settings.counts_dead_letters && sink.is_none(),
            ..config.settings
        },
        Link {
            silence_timeout: job.silence_timeout(),
            lease: job.lease(),
            is_tunnelled: job.is_tunnelled(),
        },
    );

    let name = format!("worker {} (-S)", report.worker_id());
    let requests = WorkerRequests {
        connector: job.connector(&config.broker, name, interrupt)?,
        queue: config.broker.queue.clone(),
    };
    let keeper = if job.has_tunnel() {
        Keeper::start(job.lease()).ok().map(Arc::new)
    } else {
        None
    };

    let launcher = Launcher {
        supervisor,
        requests,
        keeper,
        job,
        hosts,
        connections: hosts.iter().map(|_| None).collect(),
        workers: vec![None; hosts.len()],
        changed_slots: vec![None; hosts.len()],
        fates: vec![HostFate::LeftOut; hosts.len()],
        last_serial: 0,
        abandoned: Abandoned::default(),
        machines: HashMap::new(),
        output: Output::new(report),
        outcomes: sink.map(|sink| {
            let outbox = outbox.clone();
            Outcomes::new(sink, Box::new(move || send_soon(&outbox, Input::Wake)))
        }),
        meter: TrafficMeter::default(),
        stop_signals: 0,
        outbox,
    };
    launcher.supervise(&inbox)
}

/// Returns what the final report says about a host after `change`, if it has said `fate` so far.
fn fate_after(change: Change, fate: HostFate) -> HostFate {
    match (change, fate) {
        (Change::Lost, _) | (Change::Refused, HostFate::Returned) => HostFate::Lost,
        // The host's worker has started but did not find the program to run, so it has run no task. Report the host as
        // unused.
        (Change::Refused, HostFate::Worked) => HostFate::LeftOut,
        _ => fate,
    }
}

/// Sends `input` to the main loop from a new thread, so that the caller never blocks. A signal handler that blocked
/// here could not handle the last of repeated stop signals, which must terminate this process.
fn send_soon(outbox: &Sender<Input>, input: Input) {
    let outbox = outbox.clone();
    let _ = spawn("input", move || drop(outbox.send(input)));
}

fn forward_signals(outbox: &Sender<Input>) -> Result<WhenInterrupted> {
    let stops = outbox.clone();
    let interrupt = on_signal(SignalEscalation::WORKER, move || {
        send_soon(&stops, Input::Signal(AgentRequest::Stop));
    })?;

    let signals = Signals::new([SIGUSR1, SIGUSR2]);
    let mut signals = signals.context("cannot install the signal handlers")?;
    let outbox = outbox.clone();
    spawn("slot signals", move || {
        for signal in signals.forever() {
            let _ = outbox.send(Input::Signal(match signal {
                SIGUSR1 => AgentRequest::AddSlot,
                _ => AgentRequest::RemoveSlot,
            }));
        }
    })?;

    Ok(interrupt)
}

impl Launcher<'_> {
    /// Runs the main loop until the job is over.
    fn supervise(mut self, inbox: &Receiver<Input>) -> Result<ExitCode> {
        let mut notifier = Notifier::from_environment();
        let mut next_tick = Instant::now() + TICK;
        loop {
            // Stop before reading more from the hosts if outcomes can no longer be recorded. The next message could
            // carry the acknowledgement of an unrecorded task to the broker.
            if self.pass_on_notices().is_break() {
                return Ok(ExitCode::NOT_ACCEPTED);
            }

            self.perform_actions();
            if let Some(exit) = self.supervisor.outcome() {
                return Ok(self.finish(exit)?);
            }

            if let Some(notifier) = &mut notifier {
                self.notify(notifier);
            }

            // Wait for input until the next tick, or until the hosts are due an announcement of finished inputs.
            let announcement_at = self.outcomes.as_ref().and_then(Outcomes::wakes_at);
            let deadline = announcement_at.map_or(next_tick, |at| at.min(next_tick));
            match inbox.recv_deadline(deadline) {
                Ok(input) => self.on_input(input),
                Err(_timeout) => {
                    if Instant::now() >= next_tick {
                        self.on_tick();
                        next_tick = Instant::now() + TICK;
                    }
                }
            }

            self.fail_if_output_is_lost()?;
        }
    }

    fn on_input(&mut self, input: Input) {
        match input {
            Input::Signal(request) => self.on_signal(&request),
            Input::Session(index, serial, notice) => self.on_notice(index, serial, notice),
            Input::FreeWorkers(count) => self.supervisor.on_free_workers(count),
            // This only wakes the main loop, whose next iteration passes on the notices that are due.
            Input::Wake => {}
        }
    }

    fn on_tick(&mut self) {
        for (index, connection) in self.connections.iter().enumerate() {
            if connection
                .as_ref()
                .is_some_and(|each| each.session.is_without_commands())
            {
                self.supervisor.on_no_commands(index);
            }
        }

        self.supervisor.on_tick();
        self.abandoned.release_expired();
        self.show_traffic();

        let full_disk = self
            .job
            .files
            .as_ref()
            .and_then(|files| files.take_full_disk());
        if let Some((fault, outcomes)) = full_disk.zip(self.outcomes.as_ref()) {
            outcomes.report_full_disk(&fault);
        }
    }

    /// Fails if stdout has failed, because workers would acknowledge tasks whose output is lost.
    fn fail_if_output_is_lost(&self) -> Result<(), Fault> {
        // A plain `worker -S` that is already stopping after a signal, as with Ctrl+C on `| tee log`, lets its running
        // tasks finish instead. `worker run` stops even then, because it must leave those tasks for `--resume`.
        let is_plain_worker = self.outcomes.is_none();
        let lets_tasks_finish = is_plain_worker && self.supervisor.was_signalled();

        match self.output.failure() {
            Some(fault) if !lets_tasks_finish => Err(fault.clone()),
            _ => Ok(()),
        }
    }

    fn show_traffic(&mut self) {
        if let Some(files) = &self.job.files {
            let line = self.meter.line(files.counts(), Instant::now());
            self.output.set_footer(line);
        }
    }

    fn on_signal(&mut self, request: &AgentRequest) {
        if *request == AgentRequest::Stop {
            self.output.on_stop();
            self.stop_signals += 1;
        }
        if self.stop_signals > 1 {
            self.end_commits();
        }
        self.supervisor.on_request(request);
    }

    fn end_commits(&self) {
        if let Some(files) = &self.job.files {
            files.end_commits();
        }
    }

    /// Handles a `notice` from the ssh session `serial` of host `index`. Ignores it unless that is the host's current
    /// session.
    fn on_notice(&mut self, index: usize, serial: u64, notice: Notice) {
        let is_current_session = self.connections[index]
            .as_ref()
            .is_some_and(|connection| connection.serial == serial);
        if !is_current_session {
            return;
        }

        let host = self.hosts[index].label();
        let event = match notice {
            Notice::Waiting => Some(Event::Ping),
            Notice::Connecting(allowance) => {
                self.output.detail(host, "waiting for ssh to log in");
                Some(Event::Connecting(allowance))
            }
            Notice::Copying(bytes) => {
                self.output.on_copy(host, bytes);
                Some(Event::Ping)
            }
            Notice::Frame(frame) => self.on_frame(index, frame),
            // Log every failure under `--verbose`, because the normal warning appears only at a host's first failure.
            Notice::Failed(failure) => {
                self.output
                    .detail(host, &format!("its session has ended: {failure}"));
                Some(Event::Failed(failure))
            }
        };

        self.record_outcomes(index);
        if let Some(event) = event {
            self.supervisor.on_event(index, event);
        }
    }

    fn record_outcomes(&mut self, index: usize) {
        let (Some(outcomes), Some(connection)) = (&mut self.outcomes, &mut self.connections[index])
        else {
            return;
        };

        // Record no outcome once writing to stdout has failed, because a task must not count as finished unless its
        // JSON event has reached stdout.
        let messages = connection.transcript.messages.drain(..);
        for (message, output) in messages.filter(|_| self.output.failure().is_none()) {
            // Outcomes that follow a rejected one are passed on too, because the history has them as done. They get no
            // receipt, because a receipt confirms all earlier outcomes.
            match outcomes.pass(&message, &output) {
                Some(Receipt::Recorded) if !connection.is_rejected => connection.recorded += 1,
                Some(Receipt::Rejected) => connection.is_rejected = true,
                Some(Receipt::Recorded | Receipt::Pending) | None => {}
            }
        }

        if connection.is_rejected && self.fates[index] != HostFate::LeftOut {
            self.leave_out(index);
        }
    }

    /// Makes the worker on host `index` exit, without acknowledging the tasks whose outcomes are not recorded.
    fn leave_out(&mut self, index: usize) {
        if let Some(connection) = &self.connections[index] {
            for notice in [
                sink::Notice::Recorded(connection.recorded),
                sink::Notice::Closed,
            ] {
                connection.session.send(AgentRequest::Notice(notice));
            }
        }

        self.fates[index] = HostFate::LeftOut;
        self.output.report().warn_always(&format!(
            "{}: left out, because its output files do not arrive here; its inputs are requeued",
            self.hosts[index].label()
        ));
    }

    /// Forwards the pending messages of `worker run`, such as a halt or newly finished inputs, to all hosts. Returns
    /// `Break` if `worker run` can record no more task outcomes.
    fn pass_on_notices(&mut self) -> ControlFlow<()> {
        let notices = match &mut self.outcomes {
            Some(outcomes) => outcomes.take_notices(),
            None => Vec::new(),
        };

        for notice in notices {
            match notice {
                sink::Notice::Closed => return ControlFlow::Break(()),
                sink::Notice::Halt(HaltAction::Drain) => self.supervisor.on_halt(),
                sink::Notice::Halt(HaltAction::Terminate) => {
                    self.end_commits();
                    self.supervisor.on_halt();
                }
                sink::Notice::FinishedElsewhere => self.supervisor.on_finished_elsewhere(),
                _ => {}
            }
            for connection in self.connections.iter().flatten() {
                connection
                    .session
                    .send(AgentRequest::Notice(notice.clone()));
            }
        }

        // A receipt lets a worker start its next task, so it must follow the messages above, which may include a halt.
        self.send_receipts();
        ControlFlow::Continue(())
    }

    /// If the job uses receipts, tells each worker how many of its task outcomes are recorded, unless it knows already.
    fn send_receipts(&mut self) {
        for connection in self.connections.iter_mut().flatten() {
            if connection.receipted < connection.recorded && self.job.sends_receipts() {
                connection.receipted = connection.recorded;
                let receipt = sink::Notice::Recorded(connection.recorded);
                connection.session.send(AgentRequest::Notice(receipt));
            }
        }
    }

    /// Carries out all actions that the supervisor has queued. Each action concerns one host.
    fn perform_actions(&mut self) {
        while let Some((index, action)) = self.supervisor.next_action() {
            let host = self.hosts[index].label();
            match action {
                SupervisorAction::Connect => self.connect(index),
                SupervisorAction::Send(request) => {
                    if let Some(connection) = &self.connections[index] {
                        connection.session.send(request);
                    }
                }
                SupervisorAction::Abandon => self.abandon(index),
                SupervisorAction::Disconnect => {
                    if let Some(connection) = self.connections[index].take() {
                        self.output.abandon(connection.transcript);
                    }
                }
                SupervisorAction::CountFree => {
                    self.output
                        .detail(host, "its tasks wait until another worker is free");
                    let outbox = self.outbox.clone();
                    self.requests
                        .count_free(move |count| drop(outbox.send(Input::FreeWorkers(count))));
                }
                SupervisorAction::Announce(change, text) => {
                    self.fates[index] = fate_after(change, self.fates[index]);
                    self.output.announce(host, change, &text);
                    if let (Change::Refused, Some(files)) = (change, &self.job.files) {
                        files.on_refusal(host);
                    }
                }
                SupervisorAction::Warn(text) => {
                    self.output.report().warn_always(&format!("{host}: {text}"));
                }
                SupervisorAction::Relay(text) => {
                    self.output.report().warn(&format!("{host}: {text}"));
                }
                SupervisorAction::Note(text) => {
                    self.output.report().note(&format!("{host}: {text}"));
                }
            }
        }
    }

    fn abandon(&mut self, index: usize) {
        let Some(connection) = self.connections[index].take() else {
            return;
        };

        let host = &self.hosts[index];
        let pid = self.workers[index].as_ref().map(|worker| worker.pid);
        if let Some(pid) = pid.filter(|_| !self.job.is_tunnelled()) {
            self.requests.dismiss(&host.name, pid);
            if self.outcomes.is_none() {
                let text = "the output of its last tasks may be missing, because the host connects to the broker \
                    directly and may keep working without ssh";
                let note = format!("{}: {text}", host.label());
                self.output.report().note(&note);
            }
        }

        self.output.abandon(connection.transcript);
        let ends = (connection.session, connection.tunnel);
        self.abandoned
            .hold((index, pid), ends, self.job.lease(), self.keeper.as_deref());
    }

    /// Starts a new ssh session to host `index`. Its serial number tells its notices from late notices of earlier
    /// sessions.
    fn connect(&mut self, index: usize) {
        self.last_serial += 1;
        let serial = self.last_serial;
        let outbox = self.outbox.clone();
        let listener =
            Box::new(move |notice| drop(outbox.send(Input::Session(index, serial, notice))));

        let mut host = self.hosts[index].clone();
        // If the slot count of the host's previous worker was changed while it ran, the new worker keeps that count.
        if let Some(slots) = self.changed_slots[index] {
            host.slots = slots;
            host.shares = 0;
        }

        let previous_worker = self.workers[index].clone();
        match Session::start(&self.job, &host, previous_worker, listener) {
            Ok(session) => {
                // Under `worker run`, the worker must first learn which inputs are already finished.
                for request in self.outcomes.iter().flat_map(Outcomes::greeting) {
                    session.send(request);
                }
                self.connections[index] = Some(Connection {
                    serial,
                    tunnel: Tunnel::new(session.emitter()),
                    session,
                    transcript: Transcript::new(&self.job.mark),
                    recorded: 0,
                    receipted: 0,
                    is_rejected: false,
                });
            }
            Err(error) => {
                let failure = Failure::transient(format!("{error:#}"));
                self.supervisor.on_event(index, Event::Failed(failure));
            }
        }
    }

    fn finish(mut self, exit: Exit) -> Result<ExitCode, Fault> {
        self.perform_actions();
        self.output.print_totals();

        let names = self.hosts.iter().map(|host| host.label().to_owned());
        let fates = HostFates(names.zip(self.fates.iter().copied()).collect());
        match &self.outcomes {
            Some(outcomes) => outcomes.report_hosts(fates),
            None => self.output.print_fates(&fates),
        }

        let Some(error) = exit.error else {
            return Ok(exit.code);
        };
        self.output.close_line();
        let kind = if self.supervisor.has_found_no_host() {
            Kind::NoHost
        } else {
            Kind::Relayed(exit.code)
        };
        Err(Fault::new(kind, error))
    }
}

/// If `worker -S` ends before the job is finished, keeps the hosts' tunnelled broker connections open for a while, so
/// that the broker requeues no task whose command is still running.
impl Drop for Launcher<'_> {
    fn drop(&mut self) {
        if self.supervisor.is_finished() {
            return;
        }

        let mut abandoned = std::mem::take(&mut self.abandoned);
        for (index, connection) in self.connections.drain(..).enumerate() {
            if let Some(open) = connection.filter(|open| open.tunnel.has_connections()) {
                abandoned.hold_until_exit(index, (open.session, open.tunnel), self.job.lease());
            }
        }
        abandoned.release_in_background();
    }
}
