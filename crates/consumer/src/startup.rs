//! Installs the signal handlers, starts the slots and runs the event loop.

use crate::config::Config;
use crate::core::Input;
use crate::event_loop::EventLoop;
use crate::executor::Executor;
use crate::inbox::{Incoming, Outbox};
use crate::simulator::Simulator;
use crate::thread_room;
use crossbeam_channel::Receiver;
use signal_hook::consts::{SIGCONT, SIGTSTP, SIGUSR1, SIGUSR2};
use signal_hook::iterator::Signals;
use std::path::Path;
use std::sync::Arc;
use wq_base::job_control::on_suspend;
use wq_base::output::Report;
use wq_base::{
    ExitCode, Fault, Kind, SignalEscalation, WhenInterrupted, interruptible, on_signal, spawn,
};
use wq_slots::sink::OutcomeSink;
use wq_slots::{LogDir, OutputPlan, Slots, Suspension, TaskCommand};

/// A worker that already reacts to signals, and has yet to get its configuration.
pub struct Consumer {
    outbox: Outbox,
    inbox: Receiver<Incoming>,
}

impl Consumer {
    /// Installs the signal handlers. Call this before building the connector, because reading a password file may block.
    pub fn handle_signals() -> Result<(Self, WhenInterrupted), Fault> {
        let (outbox, inbox) = Outbox::new();

        let signals = outbox.clone();
        let interrupt = on_signal(SignalEscalation::WORKER, move || {
            signals.input(Input::Signal);
        })?;
        forward_slot_signals(outbox.clone())?;

        Ok((Self { outbox, inbox }, interrupt))
    }

    /// Starts the slots, and runs tasks until the worker stops. `sink` is given if the worker belongs to a `worker run`.
    pub fn run(
        self,
        config: &Config,
        command: Option<TaskCommand>,
        sink: Option<&dyn OutcomeSink>,
        report: &mut Report,
    ) -> anyhow::Result<ExitCode> {
        let Self { outbox, inbox } = self;

        let log_path = config.log_dir.as_deref();
        if let (Some(path), Some(command)) = (log_path, &command)
            && let Some(hint) = command.log_dir_hint(path)
        {
            report.warn_always(hint);
        }
        // Opening the directory may block on an unresponsive disk, so a signal must be able to interrupt it.
        let open_log_dir = |path: &Path| {
            let path = path.to_owned();
            let outbox = outbox.for_slots();
            let interrupt = &config.connector.options.when_interrupted;
            interruptible(interrupt, move || LogDir::open(&path, outbox))
        };
        let logs = log_path.map(open_log_dir).transpose()?;

        let executor = start_executor(config, command, logs, sink, report, outbox.clone())?;
        Ok(EventLoop::new(config, executor, report, sink, outbox, &inbox)?.run()?)
    }
}

/// Starts the slots that run `command`, and lets signals suspend their commands. Returns a simulator instead if there
/// is no command.
fn start_executor(
    config: &Config,
    command: Option<TaskCommand>,
    logs: Option<LogDir>,
    sink: Option<&dyn OutcomeSink>,
    report: &Report,
    outbox: Outbox,
) -> Result<Executor, Fault> {
    let Some(command) = command else {
        return Ok(Executor::Simulated(Simulator::new(config.dot)));
    };

    let other_files = if config.metrics.is_some() {
        crate::monitoring::OPEN_FILES
    } else {
        0
    };
    let slot_count = config.core.slots;
    let replies = config.core.replies.clone();
    let mut output = OutputPlan::new(command.protocol(), replies, report).with_logs(logs);
    if let Some(sink) = sink {
        output = output.for_run(sink.settings(), slot_count, &command);
    }

    let slots = Slots::open(
        slot_count,
        command,
        output,
        other_files,
        report,
        outbox.for_slots(),
    )?;
    if config.role.is_on_host() {
        forward_suspension_signals(slots.suspension(), outbox)?;
    } else if config.role.belongs_to_run() {
        suspend_with_process(slots.suspension(), report)?;
    }

    thread_room::check(config, report)?;
    Ok(Executor::Commands(slots))
}

/// Makes USR1 add a slot and USR2 remove one, as in xargs.
fn forward_slot_signals(outbox: Outbox) -> Result<(), Fault> {
    let mut signals = subscribe([SIGUSR1, SIGUSR2])?;
    spawn("slot signals", move || {
        for signal in signals.forever() {
            outbox.send(Incoming::AddSlots(if signal == SIGUSR1 { 1 } else { -1 }));
        }
    })
}

/// Makes the signal TSTP suspend the commands, and CONT continue them. On an SSH host (`-S`), the process that
/// supervises this worker sends these signals. They are handled on a thread of their own, because the event loop may be
/// blocked on a connection that has stopped responding.
fn forward_suspension_signals(suspension: Arc<Suspension>, outbox: Outbox) -> Result<(), Fault> {
    let mut signals = subscribe([SIGTSTP, SIGCONT])?;
    spawn("suspension", move || {
        for signal in signals.forever() {
            if signal == SIGTSTP {
                suspension.suspend();
            } else {
                suspension.resume();
                outbox.input(Input::Stalled);
            }
        }
    })
}

/// Makes Ctrl+Z suspend the commands of `worker run` too. The terminal's signal does not reach them, because they run
/// in Unix sessions of their own.
fn suspend_with_process(suspension: Arc<Suspension>, report: &Report) -> Result<(), Fault> {
    on_suspend(report.bar(), move |stop| {
        suspension.suspend();
        stop();
        suspension.resume();
    })
}

fn subscribe(signals: [i32; 2]) -> Result<Signals, Fault> {
    Signals::new(signals).map_err(|error| {
        let text = format!("cannot install the signal handlers: {error}");
        Fault::new(Kind::Other, text)
    })
}
