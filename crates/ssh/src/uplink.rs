//! Reports the task outcomes of a worker that `worker run -S` has started on a host. The worker writes the outcomes to
//! its stdout. Messages in the other direction, from `worker run`, arrive as JSON lines on an inherited pipe.

use crossbeam_channel::{Receiver, Sender, unbounded};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::env;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::ops::Range;
use std::os::fd::RawFd;
use wq_base::output::marked::{NOTICES_VARIABLE, Tag};
use wq_base::output::{Report, Verbosity};
use wq_base::{Fault, Kind, spawn};
use wq_files::transfer::InputCheck;
use wq_slots::sink::{
    Hosted, JobSettings, Live, Notice, OutcomeSink, Output, Progress, Receipt, TaskOutcome, Waker,
};

/// The header that a remote worker sends to `worker run` before a piece of a task's output.
#[derive(Deserialize, Serialize)]
pub(super) enum Message {
    Progress(Progress),
    Outcome(TaskOutcome),
}

pub struct Uplink {
    settings: JobSettings,
    needs_receipts: bool,
    report: Report,
    finished: RefCell<Vec<Range<u64>>>,
    /// The pipe on which the messages of `worker run` arrive. `None` once `subscribe` has moved it to a reading thread.
    pipe: RefCell<Option<BufReader<File>>>,
    notices: (Sender<Notice>, Receiver<Notice>),
}

impl Uplink {
    /// Opens this remote worker's channel to `worker run`, and waits for the list of finished inputs. Returns `None` if
    /// the worker was started by a plain `worker -S`.
    pub fn open(hosted: &Hosted, report: &Report) -> Result<Option<Self>, Fault> {
        let Some(mut settings) = hosted.run.clone() else {
            return Ok(None);
        };

        let receive_error = |why: String| {
            Fault::new(
                Kind::Lost,
                format!("cannot receive from `worker run`: {why}"),
            )
        };
        let mut pipe =
            BufReader::new(open_pipe().map_err(|error| receive_error(error.to_string()))?);

        // The list arrives in parts. The first notice of another kind only marks its end.
        let mut finished = Vec::new();
        loop {
            match read_notice(&mut pipe) {
                Some(Notice::Finished(positions)) => finished.extend(positions),
                Some(_) => break,
                None => return Err(receive_error("the session has ended".to_owned())),
            }
        }

        // With several hosts, tasks run in parallel even if this worker has only one slot.
        if hosted.has_peers && settings.live == Live::WithOneSlot {
            settings.live = Live::Never;
        }
        Ok(Some(Self {
            needs_receipts: Hosted::needs_receipts(hosted.is_tunnelled, &settings),
            settings,
            report: report.for_thread(Verbosity::Quiet),
            finished: RefCell::new(finished),
            pipe: RefCell::new(Some(pipe)),
            notices: unbounded(),
        }))
    }

    fn write(&self, message: &Message, output: &Output) -> io::Result<()> {
        let mut stdout = BufWriter::new(io::stdout().lock());
        let message = serde_json::to_string(message)?;
        writeln!(stdout, "{}", self.report.tagged(Tag::Task, &message))?;

        output.stdout.copy_to(&mut stdout)?;
        if !output.stderr.is_empty() {
            writeln!(stdout, "{}", self.report.tagged(Tag::Stderr, ""))?;
            output.stderr.copy_to(&mut stdout)?;
        }

        writeln!(stdout, "{}", self.report.tagged(Tag::End, ""))?;
        stdout.flush()
    }
}

impl OutcomeSink for Uplink {
    fn settings(&self) -> &JobSettings {
        &self.settings
    }

    fn finished(&self) -> Vec<Range<u64>> {
        self.finished.take()
    }

    fn subscribe(&self, wake: Waker) -> Receiver<Notice> {
        let (sender, notices) = self.notices.clone();
        if let Some(mut pipe) = self.pipe.take() {
            let reading = spawn("notices", move || {
                for notice in std::iter::from_fn(|| read_notice(&mut pipe)).chain([Notice::Closed])
                {
                    let _ = sender.send(notice);
                    wake();
                }
            });
            if reading.is_err() {
                let _ = self.notices.0.send(Notice::Closed);
            }
        }
        notices
    }

    fn record(&self, outcome: &TaskOutcome, output: &Output) -> Receipt {
        match self.write(&Message::Outcome(outcome.clone()), output) {
            Ok(()) if !self.needs_receipts => return Receipt::Recorded,
            Ok(()) => {}
            Err(_) => drop(self.notices.0.send(Notice::Closed)),
        }
        Receipt::Pending
    }

    fn report(&self, progress: &Progress, output: &Output) {
        // The error is ignored, because `record` gets the same error at the next outcome and handles it.
        let _ = self.write(&Message::Progress(progress.clone()), output);
    }

    fn input_check(&self) -> Option<InputCheck> {
        None
    }
}

/// Opens the inherited pipe on which the messages of `worker run` arrive. The pipe is reopened and the original
/// descriptor closed, so that the tasks' commands do not inherit the pipe.
fn open_pipe() -> io::Result<File> {
    let number = env::var(NOTICES_VARIABLE).map_err(io::Error::other)?;
    let descriptor: RawFd = number.parse().map_err(io::Error::other)?;
    let pipe = File::open(format!("/dev/fd/{descriptor}"))?;
    nix::unistd::close(descriptor)?;
    Ok(pipe)
}

fn read_notice(pipe: &mut BufReader<File>) -> Option<Notice> {
    serde_json::from_str(&pipe.lines().next()?.ok()?).ok()
}
