//! Runs one process per task.

use crate::command::Paths;
use crate::forwarding::Capture;
use crate::outbox::SlotMessage;
use crate::process::child::{Child, PIPE_CAPACITY, SPAWN_TIME, Stdin};
use crate::process::deadline::Deadline;
use crate::process::session;
use crate::run_output::RunOutput;
use crate::slot::{Slot, SlotRequest};
use crate::{
    CannotRun, DeliveredTask, ExitStatus, Outcome, guards, output_file, remaining, transfer,
};
use crossbeam_channel::Receiver;
use memchr::memmem;
use rustix::event::PollFlags;
use rustix::process::{Pid, test_kill_process_group};
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use wq_base::terms::Term;
use wq_base::{Fault, Kind};
use wq_queue::task::Task;
use wq_template::{Input, Unfilled};

/// How long after the start of a command its output is first read. The delay lets a short command finish without being
/// slowed down: an early read would take about 40 µs of CPU time from it (a whole `cat` needs 1 ms), and a shorter
/// timer would cost another 20 µs.
const READ_DELAY: Duration = Duration::from_millis(10);

/// How long after the start of a command its output is first read, if the previous command wrote at least
/// [`LARGE_OUTPUT`] bytes. It is shorter than the usual delay, because this command too may write enough to fill its
/// pipe and block.
const SHORT_READ_DELAY: Duration = Duration::from_millis(2);

/// If a command writes at least this many bytes, the next command is expected to write enough to fill its pipe.
const LARGE_OUTPUT: usize = PIPE_CAPACITY / 4;

/// The interval between attempts to buffer output while the disk is full.
const DISK_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long `worker run` waits, after a command has exited, for output from the command's background processes. If this
/// timeout expires once, the worker warns, and waits only briefly after later commands.
const LATE_OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);

const LATE_OUTPUT: &str = "a command has left a process running in the background, whose later output is dropped; end \
    the command with `wait`, or redirect that process's output";

const NEEDLESS_WAIT: &str = "a command has left a process running in the background, which delays the worker by up to \
    a second; to avoid the wait, redirect that process's stdout and stderr";

const QUOTED_CSV: Term = Term(
    "a task looks like CSV with quotes, which --colsep does not interpret; read the file with `worker run --csv \
     FILE`, or with `new_task --csv FILE` and `worker --fields`",
    "an input looks like CSV with quotes, which --colsep does not interpret; read the file with `worker run --csv FILE`",
);

const FILE_AS_OPTION: &str = "the command would take this file for an option; write `./{}` wherever the input is an \
    argument, or `-- {}` if the command accepts that";

const INPUT_AS_OPTION: &str = "a placeholder's value begins with a dash, so the command may take it for an option; for a \
    file name, write `./{}`, or `-- {}` if the command accepts that";

const GROUP_AS_ARGUMENT: &str = "the task is a group of several inputs, which a placeholder would pass as one argument; for \
    separate arguments, give the worker -X; to read the group on stdin, leave out the placeholder";

const NEEDS_FIELDS: &str = "is a placeholder only with --fields, so the command gets it as it is; add that option, or \
    `-I {}` if the braces are meant literally";

const BRACES_IN_SCRIPT: &str = "the script did not read its task, and the braces in it are left as they \
    are; to use them as placeholders, \
    write `--fields -- sh -c '… \"$1\"' sh {name}`, or likewise with --colsep; if \
    the braces are meant literally, `-I {}` silences this message";

/// The main loop of a slot's thread. Starts a process for each task that arrives in `requests`, or that the slot takes
/// from the shared queue of prefetched tasks.
pub(super) fn serve(slot: &Slot, requests: &Receiver<SlotRequest>) {
    let mut buffer = vec![0; PIPE_CAPACITY];
    let mut read_delay = READ_DELAY;

    for request in requests {
        let mut next = match request {
            SlotRequest::Run(job) => Some(job),
            SlotRequest::CheckOutput(task) => {
                check_output_and_report(slot, task);
                None
            }
            SlotRequest::Prepare | SlotRequest::Retire => None,
        };

        while let Some(job) = next {
            warn_about_input(slot, &job);
            let Some(run) = attempt(slot, &job, &mut buffer, read_delay) else {
                break;
            };

            read_delay = match &run {
                Ok(run) if run.output.size() >= LARGE_OUTPUT => SHORT_READ_DELAY,
                _ => READ_DELAY,
            };
            next = slot.report_and_take_next(run);
        }
    }
}

/// Tells the event loop whether `task` would start a process, or be skipped because its `--output` file is up to date.
/// The event loop needs to know because a skipped task does not count toward `--rate`.
fn check_output_and_report(slot: &Slot, task: Arc<Task>) {
    let needs_process = output_file::must_run(slot, &task);
    slot.outbox().send(SlotMessage::OutputChecked {
        task,
        needs_process,
    });
}

/// Warns if the command may misread the input of `job`.
fn warn_about_input(slot: &Slot, job: &DeliveredTask) {
    let command = slot.command();

    if command.misreads_group(&job.task) {
        return;
    }

    for input in slot.inputs(job) {
        if command.splits_quoted_csv(input.body) {
            slot.warn_once(QUOTED_CSV.as_str());
        }
        if let Some(warning) = command.terminator_warning(input.body) {
            slot.warn_always_once(warning);
        }
        if let Some(warning) = command.surprise(input) {
            slot.warn_always_once(warning);
        }
    }

    // A command without its task in the arguments is judged later, by whether it has read stdin.
    if let Some(Unfilled { placeholder, .. }) = command.unfilled_beside_input(job.task.item())
        && slot.is_new_warning(NEEDS_FIELDS)
    {
        slot.outbox()
            .warn(format!("`{placeholder}` {NEEDS_FIELDS}"));
    }
}

/// Runs the command for `job`, unless the rules of `--output` skip or refuse the task. Returns `None` if the attempt goes
/// on outside the slot.
fn attempt(
    slot: &Slot,
    job: &DeliveredTask,
    buffer: &mut [u8],
    read_delay: Duration,
) -> Option<Result<RunOutput, CannotRun>> {
    if slot.command().misreads_group(&job.task) {
        return Some(Ok(
            ExitStatus::Impossible(GROUP_AS_ARGUMENT.to_owned()).into()
        ));
    }

    if let Some(client) = slot.command().transfer() {
        return transfer::attempt(slot, client, job, |paths| {
            run(slot, job, paths, buffer, read_delay)
        });
    }

    if let Some(settings) = slot.command().output() {
        return Some(output_file::make(slot, settings, job, |staged| {
            let paths = Paths {
                staged: Some(staged),
                directory: None,
            };
            run(slot, job, paths, buffer, read_delay)
        }));
    }

    Some(match output_file::conflict(&job.task) {
        Some(reason) => Ok(ExitStatus::Impossible(reason).into()),
        None => run(slot, job, Paths::default(), buffer, read_delay),
    })
}

/// Runs the command for the task `job`, and judges how it has ended.
fn run(
    slot: &Slot,
    job: &DeliveredTask,
    paths: Paths<'_>,
    buffer: &mut [u8],
    read_delay: Duration,
) -> Result<RunOutput, CannotRun> {
    let command = slot.command();
    let inputs = slot.inputs(job);
    let like_options = command.inputs_like_options(&inputs);
    if like_options
        .iter()
        .any(|input| is_file_with_dash(input, paths))
    {
        return Ok(ExitStatus::Impossible(FILE_AS_OPTION.to_owned()).into());
    }
    if !like_options.is_empty() {
        slot.warn_once(INPUT_AS_OPTION);
    }

    let mut capture = slot.capture(job);
    if command.transfer().is_some() {
        capture.collect_complaints();
    }

    let mut process = Process {
        slot,
        job,
        paths,
        buffer,
        capture: &mut capture,
        read_delay,
    };
    let end = match process.run_in_parts(&inputs) {
        Ok(end) => end,
        Err(error) => return command.spawn_failure(job, &error).map(RunOutput::from),
    };

    let mut run = capture.finish(end.status);
    if command.is_shell_line() {
        guards::explain(&mut run.outcome);
    }
    run.has_left_processes =
        command.transfer().is_some() && test_kill_process_group(end.pid).is_ok();

    // Treat the exit codes of `--ok-exit` as success, unless the command's terminal has been closed. In that case the
    // exit code may only mean that the command could not write its output.
    if command.is_ok_exit(&run.outcome.status) && !run.outcome.has_lost_terminal {
        run.outcome.status = ExitStatus::Exit(0);
    }

    let has_read_stdin = end.unread < end.written;
    if has_read_stdin {
        slot.record_stdin_read();
    } else if end.written > 0 {
        check_unread_task(slot, job, &mut run)?;
    }
    Ok(run)
}

/// What the process of an attempt needs.
struct Process<'a, 'capture> {
    slot: &'a Slot,
    job: &'a DeliveredTask,
    paths: Paths<'a>,
    buffer: &'a mut [u8],
    capture: &'a mut Capture<'capture>,
    read_delay: Duration,
}

struct ProcessEnd {
    pid: Pid,
    status: ExitStatus,
    /// How many bytes were written to stdin, and how many of those the process has not read.
    written: u64,
    unread: u64,
}

impl Process<'_, '_> {
    /// Runs the command for `inputs`. If this system finds a group too long, runs its halves in turn until one fails, because
    /// the group's sender cannot know the limit and the environment here.
    fn run_in_parts(&mut self, inputs: &[Input<'_>]) -> io::Result<ProcessEnd> {
        let may_split = inputs.len() > 1 && self.slot.command().may_split_groups();
        match self.run(inputs) {
            Err(error) if may_split && error.kind() == io::ErrorKind::ArgumentListTooLong => {}
            end => return end,
        }

        let (first, second) = inputs.split_at(inputs.len() / 2);
        let end = self.run_in_parts(first)?;
        if end.status != ExitStatus::Exit(0) && !self.slot.command().is_ok_exit(&end.status) {
            return Ok(end);
        }
        self.run_in_parts(second)
    }

    /// Starts the command for `inputs`, writes the task's body to its stdin, collects its output and reaps it.
    fn run(&mut self, inputs: &[Input<'_>]) -> io::Result<ProcessEnd> {
        let Self {
            slot,
            job,
            paths,
            read_delay,
            ..
        } = *self;
        let (buffer, capture) = (&mut *self.buffer, &mut *self.capture);
        let command = slot.command();
        let body = &job.task.body[..];

        // The worker retains the pipe's read end, so that it can count afterwards how much of the body was left unread.
        let stdin = if command.reads_body() && !body.is_empty() {
            Stdin::RetainedPipe
        } else {
            Stdin::File(command.dev_null())
        };
        let mut child = slot.spawn(job, inputs, paths, stdin, capture.inherited_stdout())?;
        let started = Instant::now();

        let (written, mut deadline) =
            exchange_until_exit(slot, &mut child, body, buffer, capture, read_delay);
        let unread = child.unread_input();

        // A command that traps TERM may exit with 0 just before the same signal reaches the worker. A brief wait keeps such
        // an exit from counting as a success.
        slot.allow_stop_signal_to_arrive(&child, started.elapsed());
        let pid = child.pid();
        let timed_out = deadline.timed_out();
        if command.is_shell_line() {
            remaining::await_processes(slot, pid, || {
                read_or_pause(&mut child, buffer, capture);
                deadline.enforce(slot.control());
            });
        }

        let status = child.reap(slot.control());
        read_late_output(slot, child, buffer, capture);
        Ok(ProcessEnd {
            pid,
            status: timed_out.unwrap_or(status),
            written,
            unread,
        })
    }
}

/// Whether `input` begins with a dash, and names a file in the command's directory. Any other such input may be meant
/// as an option.
fn is_file_with_dash(input: &[u8], paths: Paths<'_>) -> bool {
    let directory = paths.directory.unwrap_or(Path::new("."));
    input.starts_with(b"-")
        && directory
            .join(OsStr::from_bytes(input))
            .symlink_metadata()
            .is_ok()
}

/// Handles a command that has read nothing of the body on its stdin. Fails if a mistake in the command is the cause.
fn check_unread_task(
    slot: &Slot,
    job: &DeliveredTask,
    run: &mut RunOutput,
) -> Result<(), CannotRun> {
    if slot.command().has_body_in_arguments() {
        return Ok(());
    }

    fail_on_unfilled_placeholder(slot, job.task.item(), &run.outcome)?;
    // The user gets a note if the command has succeeded without seeing its task.
    run.has_ignored_task = run.outcome.status == ExitStatus::Exit(0);
    Ok(())
}

/// Decides when the output of a running command is read.
struct ReadSchedule {
    /// When to read next. `None` means as soon as there is output.
    postponed_until: Option<Instant>,
    has_warned_of_no_room: bool,
}

impl ReadSchedule {
    fn new(slot: &Slot, read_delay: Duration) -> Self {
        // With `--log-dir`, read without delay. A log file needs stdout and stderr in their original order, which only
        // immediate reads of both pipes preserve.
        let postponed_until = if slot.has_logs() {
            None
        } else {
            Some(Instant::now() + read_delay)
        };
        Self {
            postponed_until,
            has_warned_of_no_room: false,
        }
    }

    /// Reads the output of `child` if that is due. If it is due but not possible yet, postpones it.
    fn read_if_due(
        &mut self,
        slot: &Slot,
        child: &mut Child,
        buffer: &mut [u8],
        capture: &mut Capture<'_>,
        deadline: &mut Deadline,
    ) {
        let now = Instant::now();
        if self.postponed_until.is_some_and(|at| now < at) {
            return;
        }

        // The output must not overtake the line that announces the task's start.
        if slot.awaits_start_line() {
            self.postponed_until = Some(now + SHORT_READ_DELAY);
            return;
        }

        if let Err(reason) = capture.make_room() {
            if !self.has_warned_of_no_room {
                self.has_warned_of_no_room = true;
                slot.outbox()
                    .warn_always(reason + "; the command is blocked until there is room");
            }
            self.postponed_until = Some(now + DISK_RETRY_INTERVAL);
            return;
        }

        // Behind a slow reader, the command refills its pipe while each piece is written.
        let pid = child.pid();
        read_pieces(child, buffer, capture, || {
            deadline.enforce_if_running(pid, slot.control());
        });
        self.postponed_until = None;
    }
}

/// Writes `body` to the `child` and reads its output, until the child has exited. Returns how many bytes were written,
/// and the deadline that was enforced.
fn exchange_until_exit(
    slot: &Slot,
    child: &mut Child,
    body: &[u8],
    buffer: &mut [u8],
    capture: &mut Capture<'_>,
    read_delay: Duration,
) -> (u64, Deadline) {
    let mut deadline = Deadline::for_task(slot.command().limits(), slot.control());
    let mut reads = ReadSchedule::new(slot, read_delay);
    let mut unwritten = body;

    while !child.has_exited() {
        unwritten = child.write(unwritten);
        if unwritten.is_empty() {
            child.close_stdin();
        }

        reads.read_if_due(slot, child, buffer, capture, &mut deadline);
        deadline.enforce_if_running(child.pid(), slot.control());

        // Wait until the command exits or accepts input, or a timer is due. New output ends the wait too, unless
        // reading is postponed.
        let mut interest = PollFlags::OUT;
        interest.set(PollFlags::IN, reads.postponed_until.is_none());
        let next_timer = deadline
            .due()
            .into_iter()
            .chain(reads.postponed_until)
            .min();
        child.poll(interest, next_timer);
    }

    // If the line that announces the task's start is still not printed, the output must wait for it in the buffer.
    if slot.awaits_start_line() {
        capture.buffer_all();
    }
    // Under `--transfer`, the outcome may come only after the lines of the slot's next command.
    if slot.command().transfer().is_none() {
        capture.end_live_output();
    }

    // The command has exited, so all its own output is in the pipes. Read that without waiting for the end of the
    // pipes, which its background processes may keep open for long.
    read_output(child, buffer, capture);
    ((body.len() - unwritten.len()) as u64, deadline)
}

/// Fails if a command did not get its task because the user forgot `--fields` or `--colsep`, so that its placeholders
/// were not filled. The error stops the worker, which would otherwise use up all other tasks in the same way.
fn fail_on_unfilled_placeholder(
    slot: &Slot,
    body: &[u8],
    outcome: &Outcome,
) -> Result<(), CannotRun> {
    if slot.command_has_read_stdin() || slot.control().is_interrupted() {
        return Ok(());
    }
    let Some(Unfilled {
        placeholder,
        option,
    }) = slot.command().unfilled_placeholder(body)
    else {
        return Ok(());
    };

    // If the command has failed, blame the unfilled placeholder only if stderr quotes it. A correct command may also
    // fail before it reads stdin, as `ssh HOST jq '{name}'` does when the host is down.
    let is_mistake = match outcome.status {
        ExitStatus::Exit(0) => true,
        ExitStatus::Exit(_) => memmem::find(&outcome.stderr, placeholder.as_bytes()).is_some(),
        _ => false,
    };
    if !is_mistake {
        return Ok(());
    }

    let Some(option) = option else {
        // The apparent placeholder is inside a script, where the braces may be meant literally, so only warn. A correct
        // script may succeed without reading stdin, as `test -e out || jq '{name}'` does.
        slot.warn_always_once(BRACES_IN_SCRIPT);
        return Ok(());
    };

    let text = format!(
        "the command did not get its task: it did not read stdin, and `{placeholder}` is a \
         placeholder only with {option}; add that option, or `-I {{}}` if the braces are meant \
         literally"
    );
    Err(CannotRun::Ever(Fault::new(Kind::Config, text)))
}

/// Reads the output of the processes that an exited command has left, or waits briefly if there is none.
fn read_or_pause(child: &mut Child, buffer: &mut [u8], capture: &mut Capture<'_>) {
    if capture.make_room().is_err() {
        thread::sleep(SPAWN_TIME);
    } else if child.await_late_output(SPAWN_TIME) {
        read_output(child, buffer, capture);
    }
}

/// Reads what the command's background processes write after the command has exited, such as the `tee` of
/// `exec > >(tee log)`.
fn read_late_output(slot: &Slot, mut child: Child, buffer: &mut [u8], capture: &mut Capture<'_>) {
    let has_warned = slot.has_warned(LATE_OUTPUT);
    // Only `worker run` waits long, and only until the warning about late output has been printed.
    let waits_long = capture.is_for_run() && !has_warned && !slot.control().is_interrupted();
    let limit = if waits_long {
        LATE_OUTPUT_TIMEOUT
    } else {
        SPAWN_TIME
    };

    let LateOutput { waited, has_output } = await_end_of_output(&mut child, buffer, capture, limit);

    if !child.has_open_output() {
        let has_waited_in_vain = !has_output && waited > LATE_OUTPUT_TIMEOUT / 2;
        if has_waited_in_vain {
            slot.warn_once(NEEDLESS_WAIT);
        }
    } else if waits_long {
        slot.warn_always_once(LATE_OUTPUT);
    } else if !has_warned && !slot.control().is_interrupted() {
        warn_if_process_is_left(slot, &child);
    }

    child.close();
}

/// The result of waiting for the output of a command's background processes.
struct LateOutput {
    waited: Duration,
    has_output: bool,
}

/// Reads the output of an exited command until its pipes end, `limit` has passed, or there is no room for more.
fn await_end_of_output(
    child: &mut Child,
    buffer: &mut [u8],
    capture: &mut Capture<'_>,
    limit: Duration,
) -> LateOutput {
    let mut waited = Duration::ZERO;
    let mut has_output = false;
    while child.has_open_output() && waited < limit && capture.make_room().is_ok() {
        let start = Instant::now();
        if child.await_late_output(SPAWN_TIME) {
            has_output = true;
            read_output(child, buffer, capture);
        }

        // Count at most twice the poll timeout as time waited. An iteration takes longer only if the worker and the
        // command's background processes were suspended, and a suspension must not use up the time limit.
        waited += start.elapsed().min(2 * SPAWN_TIME);
    }
    LateOutput { waited, has_output }
}

/// Warns that later output is dropped, if `child` has really left a process behind. After a short wait, an open pipe
/// does not prove that, because the machine may just be busy.
fn warn_if_process_is_left(slot: &Slot, child: &Child) {
    let has_leftovers = session::members(&[child.pid()].into()).next().is_some();
    if has_leftovers {
        slot.warn_once(LATE_OUTPUT);
    }
}

fn read_output(child: &mut Child, buffer: &mut [u8], capture: &mut Capture<'_>) {
    read_pieces(child, buffer, capture, || {});
}

fn read_pieces(
    child: &mut Child,
    buffer: &mut [u8],
    capture: &mut Capture<'_>,
    mut after_piece: impl FnMut(),
) {
    child.read_stdout(buffer, |bytes| {
        capture.stdout(bytes);
        after_piece();
    });
    if capture.has_lost_reader() {
        // The reader of the worker's stdout is gone. Closing the pipe gives the command SIGPIPE, as if it had written
        // to the worker's stdout itself.
        child.close_stdout();
    }

    child.read_stderr(buffer, |bytes| {
        capture.stderr(bytes);
        after_piece();
    });
}
