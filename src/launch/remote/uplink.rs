//! The sink of a worker that `worker run -S` has started. Outcomes go to the launcher through stdout, and its
//! notices arrive from the agent through a pipe, as JSON lines.

use super::job::Hosted;
use crate::base::{Fault, Kind, spawn};
use crate::output::marked::{NOTICES_VARIABLE, Tag};
use crate::output::sink::{Notice, OutcomeSink, Receipt, TaskOutcome, Waker};
use crate::output::{Report, SpillBuffer, Verbosity};
use crossbeam_channel::{Receiver, Sender, unbounded};
use std::cell::RefCell;
use std::env;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Write as _};
use std::ops::Range;
use std::os::fd::RawFd;

pub struct Uplink {
    batch: String,
    wants_attempts: bool,
    /// An acknowledgement follows its outcome through the same stream, so it needs no receipt.
    is_tunnelled: bool,
    report: Report,
    finished: RefCell<Vec<Range<u64>>>,
    /// The pipe, until the worker subscribes.
    pipe: RefCell<Option<BufReader<File>>>,
    notices: (Sender<Notice>, Receiver<Notice>),
}

impl Uplink {
    /// Waits for the list of finished inputs. Returns `None` in the worker of a plain `worker -S`.
    pub fn open(hosted: &Hosted, report: &Report) -> Result<Option<Self>, Fault> {
        let Some(batch) = hosted.batch.clone() else {
            return Ok(None);
        };
        let lost = |why: String| Fault::new(Kind::Lost, format!("cannot hear the launcher: {why}"));
        let mut pipe = BufReader::new(open_pipe().map_err(|error| lost(error.to_string()))?);
        let mut finished = Vec::new();
        loop {
            match read_notice(&mut pipe) {
                Some(Notice::Finished(positions)) => finished.extend(positions),
                Some(_) => break,
                None => return Err(lost("the session has ended".to_owned())),
            }
        }
        Ok(Some(Self {
            batch,
            wants_attempts: hosted.wants_attempts,
            is_tunnelled: hosted.is_tunnelled,
            report: report.for_thread(Verbosity::Quiet),
            finished: RefCell::new(finished),
            pipe: RefCell::new(Some(pipe)),
            notices: unbounded(),
        }))
    }

    fn write(&self, outcome: &TaskOutcome, output: &SpillBuffer) -> io::Result<()> {
        let mut stdout = BufWriter::new(io::stdout().lock());
        let outcome = serde_json::to_string(outcome)?;
        writeln!(stdout, "{}", self.report.tagged(Tag::Task, &outcome))?;
        output.write(&mut stdout)?;
        writeln!(stdout, "{}", self.report.tagged(Tag::End, ""))?;
        stdout.flush()
    }
}

impl OutcomeSink for Uplink {
    fn batch(&self) -> &str {
        &self.batch
    }

    fn wants_attempts(&self) -> bool {
        self.wants_attempts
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

    fn record(&self, outcome: &TaskOutcome, stdout: &SpillBuffer) -> Receipt {
        match self.write(outcome, stdout) {
            Ok(()) if self.is_tunnelled => return Receipt::Recorded,
            Ok(()) => {}
            Err(_) => drop(self.notices.0.send(Notice::Closed)),
        }
        Receipt::Pending
    }

    fn on_added_task(&self) {
        self.report.tell_launcher(Tag::Added, "");
    }
}

/// Opens the inherited pipe anew, so that commands do not inherit it.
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
