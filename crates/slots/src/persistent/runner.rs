//! Starts, restarts and closes the persistent command of one slot.

use super::accepted::{AcceptedReplies, report_suspects};
use super::codec::Decoder;
use super::exchange::{Conclusion, Exchange, STOPPED_READING, Stray};
use super::idle_output::IdleOutput;
use super::loading::{self, Wait};
use super::program::Program;
use super::second_reply::SecondReplyDetector;
use super::stall::StallDetector;
use super::{Reply, codec, interrupted};
use crate::config::Protocol;
use crate::forwarding::Capture;
use crate::outbox::SlotMessage;
use crate::process::activity::IdleCalls;
use crate::process::child::PIPE_CAPACITY;
use crate::process::watchdog::WatchdogEntry;
use crate::slot::{Slot, SlotRequest};
use crate::{CannotRun, DeliveredTask, ExitStatus, Outcome, output_file};
use crossbeam_channel::Receiver;
use rustix::process::{Pid, Signal};
use std::rc::Rc;
use std::time::{Duration, Instant};
use std::{io, thread};
use wq_base::{Backoff, Fault, Kind};
use wq_queue::task::Task;

/// The minimum and the maximum delay before restarting a persistent command that has failed without ever replying.
const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(10);

/// The worker stops if this many processes in a row write an unexpected line to stdout after their first reply.
const MAX_EARLY_EXTRA_LINES: u8 = 3;

const BROKEN_PROTOCOL: &str = "COMMAND writes more than one line for a task, or writes a line \
    before it has read its first task; \
    with --lines its stdout must hold one reply per task and nothing else (with -0, replies end with NUL); \
    log to stderr, or use --json-lines";

const HAS_THREADS: &str = "COMMAND has threads, so --lines cannot notice a stray line on its stdout, which \
    would give later results to the wrong tasks; use --json-lines";

const SECOND_REPLY: &str = "COMMAND replied twice to one request, so the result of that task is suspect; \
    log to stderr, since a line on stdout with the request's `id` and `output` or `error` is a reply";

/// The main loop of a slot's thread for a persistent command. Runs each task that arrives in `requests`, or that the
/// slot takes from the shared queue of prefetched tasks. Closes the command at the end.
pub(crate) fn serve(slot: &Slot, requests: &Receiver<SlotRequest>, protocol: Protocol) {
    let mut runner = Runner {
        slot,
        protocol,
        program: None,
        idle_calls: IdleCalls::default(),
        backoff: Backoff::new(MIN_BACKOFF, MAX_BACKOFF),
        restart_at: Instant::now(),
        unread_since: None,
        slowest_reply: Duration::ZERO,
        early_extra_lines: 0,
        hides_readiness: false,
        second_replies: Rc::default(),
        accepted: AcceptedReplies::default(),
        deferred_fault: None,
    };

    for request in requests {
        match request {
            SlotRequest::Run(job) => runner.run_until_idle(job),
            SlotRequest::Prepare => {
                runner.prepare(requests);
                runner.register_with_watchdog(WatchdogEntry::Idle);
                slot.report_prepared();
            }
            SlotRequest::CheckOutput(_) => {}
            SlotRequest::Retire => runner.retire(runner.idle_output()),
        }
    }

    slot.outbox()
        .send(SlotMessage::CommandClosed(runner.finish()));
}

struct Runner<'a> {
    slot: &'a Slot,
    protocol: Protocol,
    program: Option<Program>,
    idle_calls: IdleCalls,
    backoff: Backoff,
    restart_at: Instant,
    /// The start of the current series of processes that have all exited without reading their task; `None` if the
    /// latest task was read.
    unread_since: Option<Instant>,
    /// The duration of the slowest task so far. The first task of a process does not count, as it includes loading.
    slowest_reply: Duration,
    /// How many processes in a row wrote an unexpected line to stdout after exactly one reply.
    early_extra_lines: u8,
    /// Whether the command's readiness cannot be detected: a new process of it was not seen to wait for a task within
    /// the time limit. If so, the slot does not wait for later processes to become ready.
    hides_readiness: bool,
    second_replies: Rc<SecondReplyDetector>,
    accepted: AcceptedReplies,
    /// A problem that did not stop the worker, but must affect its exit code under `--fail`.
    deferred_fault: Option<Fault>,
}

impl Runner<'_> {
    /// Closes the command for good. Fails if that or an earlier problem of the command is worth reporting.
    fn finish(mut self) -> Result<(), Fault> {
        let closed = self.close(self.idle_output());
        report_suspects(self.slot, &self.second_replies.take_suspects());

        let mut faults = Vec::from_iter(closed.err());
        faults.extend(self.deferred_fault);
        if self.second_replies.has_found() {
            faults.push(Fault::new(Kind::NotAccepted, SECOND_REPLY));
        }

        // Report only one fault. Prefer any kind to `Kind::Other`, which is a mere warning and does not affect the exit
        // code.
        let fault = faults
            .into_iter()
            .min_by_key(|fault| fault.kind == Kind::Other);
        fault.map_or(Ok(()), Err)
    }

    /// Starts the persistent command if necessary, and waits until it is ready for the next task. If a new process
    /// fails here, nothing is reported, because the next task starts the command again and reports the problem.
    fn prepare(&mut self, requests: &Receiver<SlotRequest>) {
        self.wait_for_restart(|| loading::has_request(requests));

        while !self.hides_readiness && !loading::has_request(requests) {
            let Ok(mut program) = self.take_or_start_program() else {
                return;
            };
            let is_new = program.replies() == 0;

            let mut output = self.idle_output();
            let wait = loading::wait_until_ready(&mut program, self.slot, requests, &mut output);
            program.is_loaded = wait == Wait::Ready;
            self.program = Some(program);
            self.hides_readiness = is_new && wait == Wait::TimedOut;

            if wait == Wait::Unusable {
                self.retire(output);
            }
            if wait != Wait::Unusable || is_new {
                return;
            }
        }
    }

    fn run_until_idle(&mut self, job: DeliveredTask) {
        self.check_idle_program();
        self.register_with_watchdog(WatchdogEntry::Running);

        let mut next = Some(job);
        while let Some(job) = next {
            let mut capture = self.slot.capture(&job);
            let status = self.run(&job, &mut capture);
            let mut run = status.map(|status| capture.finish(status));
            if let Ok(run) = &mut run {
                self.time_unread_exits(&mut run.outcome);
            }

            if self.second_replies.has_found() {
                self.slot.warn_always_once(SECOND_REPLY);
            }
            next = self.slot.report_and_take_next(run);
            report_suspects(self.slot, &self.second_replies.take_suspects());
        }

        self.register_with_watchdog(WatchdogEntry::Idle);
    }

    /// Sets [`Outcome::unread_for`] to how long the command's processes have kept exiting without reading a task. Also
    /// brings the next restart forward if needed, so that it comes no later than `Outcome::STARTUP_GRACE` after the
    /// first of those exits.
    fn time_unread_exits(&mut self, outcome: &mut Outcome) {
        if !outcome.is_unread {
            self.unread_since = None;
            return;
        }

        let since = *self.unread_since.get_or_insert_with(Instant::now);
        outcome.unread_for = since.elapsed();
        if outcome.unread_for < Outcome::STARTUP_GRACE {
            self.restart_at = self.restart_at.min(since + Outcome::STARTUP_GRACE);
        }
    }

    fn register_with_watchdog(&mut self, entry: fn(Pid) -> WatchdogEntry) {
        if let Some(program) = &mut self.program {
            self.slot.control().register(entry(program.child().pid()));
        }
    }

    /// Closes the program if it has exited or written to stdout while the slot was idle, so that the next task does not
    /// fail because of that.
    fn check_idle_program(&mut self) {
        let mut output = self.idle_output();
        let Some(program) = &mut self.program else {
            return;
        };

        program.read_for(Duration::ZERO, &mut output);
        if output.has_stray_line || !program.child().is_connected() {
            self.retire(output);
        }
    }

    /// Sends the task `job` to the persistent command, which is started if necessary. Repeats that with a new process
    /// if the process ends without reading the task.
    fn run(
        &mut self,
        job: &DeliveredTask,
        capture: &mut Capture<'_>,
    ) -> Result<ExitStatus, CannotRun> {
        loop {
            if self.early_extra_lines >= MAX_EARLY_EXTRA_LINES {
                return Err(broken_protocol());
            }
            self.wait_for_restart(|| self.slot.control().is_interrupted());

            let (request, decoder) = match self.encode(&job.task) {
                Ok(encoded) => encoded,
                Err(reason) => return Ok(self.finish_unsendable_task(reason)),
            };
            if self.slot.control().is_interrupted() {
                return Ok(self.retire_after_interruption());
            }

            let program = match self.take_or_start_program() {
                Ok(program) => program,
                Err(error) => return self.slot.command().spawn_failure(job, &error),
            };
            let earlier_replies = program.replies();
            let position = self.slot.position_in_run(&job.task);
            if let Some(id) = decoder.request_id() {
                self.second_replies.record_request(id, position);
            }

            let started = Instant::now();
            let exchange =
                Exchange::new(self.slot, &request, decoder, capture, &self.second_replies);
            let (conclusion, program) =
                exchange.run(program, StallDetector::new(self.slowest_reply));
            self.program = program;

            // The arms that do not return send the task again, to a new process.
            match conclusion {
                Conclusion::Replied(reply) => {
                    self.record_reply(earlier_replies, started.elapsed());
                    self.accept_reply(&reply, position, earlier_replies);
                    return Ok(capture_reply(reply, capture));
                }
                Conclusion::Failed(status) => {
                    self.restart_at = Instant::now() + self.backoff.step();
                    return Ok(status);
                }
                Conclusion::Stray(stray) => return self.handle_stray(stray, earlier_replies),
                Conclusion::Restarted => self.record_forced_restart(),
                Conclusion::Resend(status) => self.report_exit_between_tasks(&status),
            }
        }
    }

    /// Returns the request for `task`, and the decoder for its reply. Fails, with the reason, if it cannot be sent.
    fn encode(&self, task: &Task) -> Result<(Vec<u8>, Decoder), String> {
        match output_file::conflict(task) {
            Some(reason) => Err(reason),
            None => codec::encode(self.protocol, task),
        }
    }

    /// Remembers the `position` of a successful task, in case its `reply` turns out to be suspect.
    fn accept_reply(&mut self, reply: &Reply, position: Option<u64>, earlier_replies: u64) {
        let has_succeeded = matches!(reply, Reply::Output(_));
        let accepted_position = if has_succeeded { position } else { None };
        let is_first_of_process = earlier_replies == 0;
        self.accepted.add(accepted_position, is_first_of_process);
    }

    /// Records that the worker has terminated a process that did not read its task. The process may still have been
    /// saving the work of its previous task, so `--fail` must report a failure.
    fn record_forced_restart(&mut self) {
        self.deferred_fault = Some(Fault::new(Kind::NotAccepted, STOPPED_READING));
    }

    /// Records and warns about a process that has exited after a reply, unless it has exited with status 0.
    fn report_exit_between_tasks(&mut self, status: &ExitStatus) {
        if *status != ExitStatus::Exit(0) {
            let fault = self.record_late_failure(status);
            self.warn(&fault);
        }
    }

    /// Ends a task that cannot be sent to the command for `reason`, and returns its status. An interruption of the task
    /// takes precedence over `reason`.
    fn finish_unsendable_task(&mut self, reason: String) -> ExitStatus {
        let is_finished = self.slot.control().try_finish_task();
        if is_finished {
            ExitStatus::Impossible(reason)
        } else {
            self.retire_after_interruption()
        }
    }

    /// Closes the program because its task was interrupted before it was sent, and returns the status of that task.
    fn retire_after_interruption(&mut self) -> ExitStatus {
        self.retire(self.idle_output());
        interrupted()
    }

    /// Sleeps until a failed command may be restarted. Returns at once if the command has ever replied to a task.
    fn wait_for_restart(&self, is_interrupted: impl Fn() -> bool) {
        while !self.slot.command_has_replied()
            && !is_interrupted()
            && Instant::now() < self.restart_at
        {
            thread::sleep(MIN_BACKOFF / 4);
        }
    }

    fn take_or_start_program(&mut self) -> io::Result<Program> {
        match self.program.take() {
            Some(program) => Ok(program),
            None => self
                .slot
                .spawn_persistent()
                .map(|child| Program::new(child, self.idle_calls.clone())),
        }
    }

    fn record_reply(&mut self, earlier_replies: u64, elapsed: Duration) {
        if earlier_replies == 0 {
            self.slot.record_reply();
        } else {
            self.slowest_reply = self.slowest_reply.max(elapsed);
            self.early_extra_lines = 0;
        }

        // Check whether the command has threads only after replies 1, 2, 4, 8 and so on. The check is repeated because
        // threads may start at any time, but rarely, because it costs more than a short task.
        let is_due =
            self.protocol != Protocol::JsonLines && (earlier_replies + 1).is_power_of_two();
        if is_due && self.program.as_ref().is_some_and(Program::has_threads) {
            self.slot.warn_always_once(HAS_THREADS);
        }
    }

    /// Handles a line on stdout that cannot be the reply. Fails the task, or stops the worker if the command would fail
    /// every task in this way.
    fn handle_stray(
        &mut self,
        stray: Stray,
        earlier_replies: u64,
    ) -> Result<ExitStatus, CannotRun> {
        if earlier_replies > 0 {
            let fault = self.record_extra_line(earlier_replies);
            self.warn(&fault);
        } else if stray == Stray::Early || !self.slot.command_has_replied() {
            return Err(broken_protocol());
        }

        let reason = match stray {
            Stray::Early => "COMMAND wrote a line before it had read the task",
            Stray::Surplus => "COMMAND wrote more than one line for the task",
        };
        Ok(ExitStatus::Refused(reason.to_owned()))
    }

    /// Records that a process wrote an extra line after `replies` accepted replies, and returns the warning for the
    /// user. Any of those replies may have been the extra line, so all their results are in doubt.
    fn record_extra_line(&mut self, replies: u64) -> Fault {
        if replies == 1 {
            self.early_extra_lines += 1;
        }
        self.accepted.suspect_all(self.slot);

        let text = format!(
            "COMMAND writes more than one line for a task; the results \
             that this process gave earlier ({replies}) are \
             suspect and may belong to other tasks; log to stderr, or use --json-lines"
        );
        Fault::new(Kind::Config, text)
    }

    /// Records that the process exited with a failure after its last reply was accepted, and returns the warning for
    /// the user.
    fn record_late_failure(&mut self, status: &ExitStatus) -> Fault {
        let (kind, doubt) = match self.protocol {
            Protocol::Lines { .. } => {
                self.accepted.suspect_last(self.slot);
                (
                    Kind::NotAccepted,
                    "; if COMMAND prints errors to stdout, its last result is suspect",
                )
            }
            Protocol::JsonLines => (Kind::Other, ""),
        };

        let status = status.describe();
        Fault::new(
            kind,
            format!("COMMAND failed after its last task: {status}{doubt}"),
        )
    }

    /// Prints `fault` as a warning. Unless its kind is `Other`, also keeps it, so that it affects the exit code under
    /// `--fail`.
    fn warn(&mut self, fault: &Fault) {
        self.slot.outbox().warn_always(fault.to_string());
        if fault.kind != Kind::Other {
            self.deferred_fault = Some(Fault::new(Kind::NotAccepted, fault.to_string()));
        }
    }

    fn idle_output(&self) -> IdleOutput {
        IdleOutput::new(self.protocol, Rc::clone(&self.second_replies))
    }

    /// Closes the slot's program, and only warns if that fails, because the worker keeps running.
    fn retire(&mut self, output: IdleOutput) {
        if let Err(fault) = self.close(output) {
            self.warn(&fault);
        }
    }

    /// Closes the stdin of the idle program, and gives it time to save its state. Fails unless it exits cleanly.
    fn close(&mut self, mut output: IdleOutput) -> Result<(), Fault> {
        let Some(program) = self.program.take() else {
            return Ok(());
        };

        let replies = program.replies();
        if replies == 0 && !program.is_loaded {
            // Terminate a process that is still loading. It has had no task, and would notice its closed stdin only
            // after loading.
            self.slot.control().signal(Signal::TERM);
        }
        let exit = program.close(self.slot, &mut output);

        // The exit does not matter if the process has no results to save, or if it was told to stop.
        let is_exit_irrelevant =
            replies == 0 || self.slot.control().is_stopping() || exit.status.is_stop();
        if is_exit_irrelevant {
            Ok(())
        } else if output.has_stray_line {
            Err(self.record_extra_line(replies))
        } else if exit.was_killed {
            let limit = humantime::format_duration(self.slot.command().kill_after());
            let text = format!(
                "COMMAND was killed because it still ran {limit} after the end of its input; raise \
                 --kill-after if it needs longer to save its work"
            );
            Err(Fault::new(Kind::NotAccepted, text))
        } else if exit.status == ExitStatus::Exit(0) {
            Ok(())
        } else {
            Err(self.record_late_failure(&exit.status))
        }
    }
}

fn broken_protocol() -> CannotRun {
    CannotRun::Ever(Fault::new(Kind::Config, BROKEN_PROTOCOL))
}

/// Turns a reply into the task's output and status.
fn capture_reply(reply: Reply, capture: &mut Capture<'_>) -> ExitStatus {
    match reply {
        Reply::Output(output) => {
            // Pass the reply in chunks, so that a large reply is spilled to a temporary file without a second copy in
            // memory.
            for chunk in output.chunks(PIPE_CAPACITY) {
                capture.stdout(chunk);
            }
            ExitStatus::Exit(0)
        }
        Reply::Error(reason) => ExitStatus::Refused(reason),
    }
}
