//! Turns tasks into outcomes, without knowing of a broker. Each slot is a thread that runs the command for one task at a
//! time. Start reading at `slot`, then `one_shot`.
//!
//! - `config`, `command`, `lookup`, `shell`, `guards` and `environment` determine what is started;
//! - `one_shot` starts a process per task, and `persistent` keeps one for many tasks;
//! - `remaining` waits for the processes of a shell line that was ended;
//! - `output_file` skips or commits the file of `--output`, and `transfer` does so for files that travel;
//! - `slot` is the state that both use, and `ready` the queue from which they take their next task;
//! - `process` spawns, signals and reaps processes, and `forwarding` passes on what they write;
//! - a `delivered_task` goes in, and a `run_output` with an `exit_status` and a `moment` comes out through the `outbox`.
//!
//! [`sink`] is the interface through which workers hand their outcomes to `worker run`.

mod argument_limit;
mod command;
mod config;
mod delivered_task;
mod environment;
mod exit_status;
mod forwarding;
mod guards;
mod lookup;
mod moment;
mod one_shot;
mod open_files;
mod outbox;
mod output_file;
mod persistent;
mod process;
mod ready;
mod remaining;
mod run_output;
mod shell;
pub mod sink;
mod slot;
mod transfer;
mod travelling;

pub use argument_limit::{COMMON_ARGUMENT_LIMIT, room_for_arguments};
pub use command::TaskCommand;
pub use config::{CommandConfig, EnvironmentConfig, Mode, Protocol, TimeLimits};
pub use delivered_task::{DeliveredTask, FilesId};
pub use environment::is_task_variable;
pub use exit_status::{CannotRun, ExitStatus, FetchEnd, Outcome};
pub use forwarding::{LogDir, OutputPlan};
pub use lookup::{exported_function, find_program, functions_in};
pub use moment::Moment;
pub use outbox::{Outbox, SlotMessage};
pub use process::script::end_script;
pub use process::suspension::Suspension;
pub use process::watchdog::run_if_watchdog;
pub use run_output::{CommandOutput, Lines, OutputStream, RunOutput};
pub use shell::Shell;

use crossbeam_channel::{Sender, unbounded};
use process::control::{Control, Controls};
use process::watchdog::Watchdog;
use rustix::process::Signal;
use slot::{Shared, Slot, SlotRequest};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;
use wq_base::output::Report;
use wq_base::{Fault, Kind, spawn};
use wq_files::transfer::Load;
use wq_queue::task::Task;

/// The signal that running commands get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopSignal {
    Term,
    Kill,
}

/// Starts the process that cleans up after a killed worker. If that is impossible, prints a warning and returns `None`.
fn start_watchdog(report: &Report) -> Option<Watchdog> {
    let started = Watchdog::start().inspect_err(|error| {
        report.warn(&format!(
            "cannot start the process that cleans up after this worker: {error}; commands will keep running if \
             this worker is killed"
        ));
    });
    started.ok()
}

/// The event loop's handle to all slots. Dropping it terminates any command that still runs.
pub struct Slots {
    requests: Vec<Sender<SlotRequest>>,
    controls: Vec<Arc<Control>>,
    shared: Arc<Shared>,
    watchdog: Option<Watchdog>,
    /// The handles for signalling each slot's command, shared with the thread that suspends and continues the commands.
    suspendable: Arc<Controls>,
    suspension: Arc<Suspension>,
    /// The number of file descriptors that the rest of the worker needs, in addition to those of the slots.
    other_files: u64,
}

impl Slots {
    /// Starts `count` slots, leaving room for `other_files` more open files.
    pub fn open(
        count: usize,
        command: TaskCommand,
        output: OutputPlan,
        other_files: u64,
        report: &Report,
        outbox: Outbox,
    ) -> Result<Self, Fault> {
        let watchdog = start_watchdog(report);

        let mut shared = Shared::new(command, output, outbox);
        // In these modes an exit with 0 is recorded for good, so the worker must detect a stop signal that has cut the
        // command short.
        if shared.output.is_for_run() || shared.command.output().is_some() {
            shared.witness = watchdog.as_ref().map(Watchdog::witness);
        }

        let suspendable = Arc::<Controls>::default();
        let suspension = Suspension::new({
            let suspendable = Arc::clone(&suspendable);
            move |signal| suspendable.signal(signal)
        });

        let mut slots = Self {
            requests: Vec::new(),
            controls: Vec::new(),
            shared: Arc::new(shared),
            watchdog,
            suspendable,
            suspension: Arc::new(suspension),
            other_files,
        };
        slots.grow(count)?;

        if slots.shared.command.transfer().is_some() {
            slots.set_load(Load {
                slots: count,
                ..Load::default()
            });
            transfer::start_control(&slots.shared)?;
        }
        Ok(slots)
    }

    /// Prepares for running `count` tasks at once. If there are already more than `count` slots, the surplus slots
    /// close their persistent commands but keep their threads.
    pub fn resize(&mut self, count: usize) -> Result<(), Fault> {
        self.grow(count)?;
        self.retire_from(count);
        Ok(())
    }

    /// Whether a command's output is printed line by line while it runs, instead of when it ends.
    pub fn has_live_output(&self) -> bool {
        self.shared.output.is_live()
    }

    pub fn suspension(&self) -> Arc<Suspension> {
        Arc::clone(&self.suspension)
    }

    /// Adds slots until there are at least `count`. Fails if the system allows too few files or threads.
    fn grow(&mut self, count: usize) -> Result<(), Fault> {
        // Under `--output`, each slot needs one more file descriptor, for the temporary directory that its command
        // writes to.
        let directories = self.shared.command.output().map_or(0, |_| count as u64);
        open_files::raise_limit(count, self.other_files + directories)?;

        if count > 1 {
            self.shared.output.set_concurrent();
        }

        for index in self.controls.len()..count {
            self.add_slot(index)?;
        }
        Ok(())
    }

    /// Starts the thread of slot `index`, and registers the slot with the watchdog and for suspension.
    fn add_slot(&mut self, index: usize) -> Result<(), Fault> {
        let registration = self
            .watchdog
            .as_ref()
            .and_then(|watchdog| watchdog.register(index));
        let control = Arc::new(Control::new(registration, self.suspension()));
        self.suspendable.add(&control);

        let (sender, requests) = unbounded();
        let slot = Slot::new(index, Arc::clone(&control), Arc::clone(&self.shared));
        let serve = move || match slot.command().protocol() {
            Some(protocol) => persistent::serve(&slot, &requests, protocol),
            None => one_shot::serve(&slot, &requests),
        };
        let name = format!("slot {}", index + 1);
        spawn(&name, serve)
            .map_err(|fault| Fault::new(Kind::Config, format!("{name}: {fault}")))?;

        self.requests.push(sender);
        self.controls.push(control);
        Ok(())
    }

    /// Closes the persistent commands of slot `first` and of all later slots, each after its current task. A slot
    /// that gets another task starts its command again.
    pub fn retire_from(&self, first: usize) {
        for slot in first..self.controls.len() {
            self.send(slot, SlotRequest::Retire);
        }
    }

    /// Gets the persistent command of an idle slot ready for a task. The slot reports when the command is ready.
    pub fn prepare(&self, slot: usize) {
        // Detach the slot from its previous task, so that a late signal for that task cannot reach a new process.
        self.controls[slot].unassign();
        self.send(slot, SlotRequest::Prepare);
    }

    /// Asks an idle slot to check whether `task` must run, or can be skipped because its `--output` file is up to date.
    /// The slot reports the result to the event loop.
    pub fn check_output(&self, slot: usize, task: Arc<Task>) {
        self.send(slot, SlotRequest::CheckOutput(task));
    }

    /// Starts fetching the `files` of `job`, which needs no slot.
    pub fn fetch(&self, files: FilesId, job: DeliveredTask) {
        transfer::fetch(&self.shared, files, job);
    }

    /// Ends any transfer of these `files`, and removes them from this host.
    pub fn discard_files(&self, files: FilesId) {
        self.shared.transfers.discard(files);
    }

    /// Tells the user's machine of the worker's `load`, whose waiting tasks are given by their files.
    pub fn set_load(&self, load: Load) {
        if let Some(client) = self.shared.command.transfer() {
            transfer::set_load(&self.shared, client, load);
        }
    }

    /// Starts a task in an idle slot. The caller must already have printed the line that says that the task starts.
    pub fn start(&self, slot: usize, job: DeliveredTask) {
        // Assign the task here, so that a cancellation takes effect even before the slot's thread has received the
        // task.
        self.controls[slot].assign(&job.task);
        self.send(slot, SlotRequest::Run(job));
    }

    fn send(&self, slot: usize, request: SlotRequest) {
        if let Some(sender) = self.requests.get(slot) {
            // The send cannot fail, because the slot's thread runs until this sender is dropped.
            let _ = sender.send(request);
        }
    }

    /// Returns the path of the `--log-dir` file for the attempt that runs in `slot`.
    pub fn log_file(&self, slot: usize) -> Option<String> {
        self.shared.output.logs()?.file_in(slot)
    }

    /// Puts the prefetched tasks `jobs` in a queue from which each slot takes its next task without waiting for the
    /// event loop. Does nothing if the worker must print a line before each task starts. Returns whether that queue
    /// holds any task.
    pub fn offer<'a>(&self, jobs: impl Iterator<Item = &'a DeliveredTask>) -> bool {
        !self.shared.output.needs_announcement_first() && self.shared.ready.offer(jobs)
    }

    /// Sleeps for at most `limit` while the slots work through the tasks that `offer` gave them.
    pub fn wait_for_progress(&self, limit: Duration) {
        self.shared.ready.wait(limit);
    }

    /// Empties the queue of prefetched tasks from which slots take their next task without waiting for the event loop.
    /// Returns, in order, the results that the event loop has not seen because their slots went straight on to a task
    /// from that queue.
    pub fn reclaim(&self) -> Vec<(usize, Moment, RunOutput)> {
        self.shared.ready.reclaim()
    }

    /// Records that the worker has printed the "Received" line of every task that a slot has started without waiting
    /// for the event loop. The output of these tasks is held back until this call.
    pub fn mark_announced(&self) {
        self.shared.ready.mark_announced();
    }

    /// Terminates a slot's command, provided that it still works on `task`.
    pub fn terminate_task(&self, slot: usize, task: Arc<Task>) {
        let control = Arc::clone(&self.controls[slot]);
        let kill_after = self.shared.command.kill_after();
        control.signal_task(&task, Signal::TERM);

        // If no thread can be started for the delayed KILL, the command only gets TERM.
        let _ = spawn("kill", move || {
            thread::sleep(kill_after);
            control.signal_task(&task, Signal::KILL);
        });
    }

    /// Tells the slots that the worker is stopping, and waits only for its running tasks.
    pub fn drain(&self) {
        self.shared.is_draining.store(true, Ordering::Relaxed);
    }

    /// Signals all commands because the worker is stopping.
    pub fn signal(&self, signal: StopSignal) {
        let signal = match signal {
            StopSignal::Term => Signal::TERM,
            StopSignal::Kill => Signal::KILL,
        };
        Control::stop_all(&self.controls, signal);
        self.shared.transfers.abort_all();
    }

    /// Tells the slots that no more tasks will come. Returns how many slots will report that their persistent command
    /// is closed.
    pub fn close(&mut self) -> usize {
        self.requests.clear();
        if self.shared.command.is_persistent() {
            self.controls.len()
        } else {
            0
        }
    }
}

#[cfg(test)]
pub mod testing;
#[cfg(test)]
mod tests;
