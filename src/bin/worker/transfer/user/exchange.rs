//! Answers one request of a host.

use super::{Server, hint};
use crate::disk::RoomWait;
use crate::output_file::{
    Attempt, AttemptEnd, CannotStart, CommandEnd, Delivery, ExtraFiles, Fit, Start, Target, Warning,
};
use crate::sink::{ListedInput, Listing};
use crate::transfer::error::TransferError;
use crate::transfer::link::Stream;
use crate::transfer::messages::{CommandReport, Reply, Request, Verdict};
use crate::transfer::names;
use crate::transfer::tree::{Destination, Source, receive_files, send_files};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

/// The maximum size of an input. No broker takes a larger task.
const MAX_BODY: usize = 512 * 1024 * 1024;

/// How often a complete output checks whether its host has got its lease back.
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(50);

const NOT_LISTED: &str = "--transfer sends files only for the inputs that the job has recorded from its list, and \
    this task is not among them";

const WITHOUT_CLAIM: &str = "its output belongs to another input";

pub(super) struct Exchange<'a> {
    pub server: &'a Server,
    pub stream: Stream<'a>,
    pub has_lease: &'a dyn Fn() -> bool,
}

impl Exchange<'_> {
    pub fn serve(mut self) {
        // The host has been told of any error that it can still hear of, and reports that error with its input.
        let _ = self.answer().and_then(|()| self.stream.flush());
    }

    fn answer(&mut self) -> Result<(), TransferError> {
        match self.stream.receive()? {
            Request::Run(position) => {
                let body = self.receive_body()?;
                self.run(ListedInput {
                    position,
                    body: &body,
                })
            }
            Request::Check(position) => {
                let body = self.receive_body()?;
                let must_run = self.must_run(ListedInput {
                    position,
                    body: &body,
                });
                self.stream.send(&must_run)
            }
            Request::Base => self.send_files(&names::outermost(self.server.settings.base())),
        }
    }

    fn receive_body(&mut self) -> Result<Vec<u8>, TransferError> {
        let mut body = Vec::new();
        while body.len() <= MAX_BODY {
            let block = self.stream.receive_block()?;
            if block.is_empty() {
                return Ok(body);
            }
            body.extend(block);
        }
        Err(TransferError::invalid())
    }

    fn must_run(&self, input: ListedInput<'_>) -> bool {
        let is_listed = matches!((self.server.look_up_input)(input), Ok(Listing::Listed));
        match &self.server.settings.output {
            Some(settings) if is_listed => {
                Target::new(settings, input.body).is_ok_and(|target| !target.is_skipped())
            }
            _ => is_listed,
        }
    }

    /// Answers a host that wants to run `input`. Only an input from the job's list gets its files.
    fn run(&mut self, input: ListedInput<'_>) -> Result<(), TransferError> {
        let listing = match (self.server.look_up_input)(input) {
            Ok(Listing::Unknown) => return self.refuse(NOT_LISTED.to_owned()),
            Ok(listing) => listing,
            Err(error) => {
                let reason = format!("cannot read the job's list of inputs: {error}");
                return self.stream.send(&Reply::Failed(reason));
            }
        };

        let server = self.server;
        let Some(settings) = &server.settings.output else {
            return self.run_without_output(input.body);
        };
        let target = match Target::new(settings, input.body) {
            Ok(target) => target,
            Err(reason) => return self.refuse(reason),
        };

        // If the output belongs to another input, this input may be skipped, but must never write that output.
        let is_foreign_output = listing == Listing::WithoutClaim;
        if is_foreign_output && !target.is_skipped() {
            return self.refuse(WITHOUT_CLAIM.to_owned());
        }

        let mut warnings = Vec::new();
        let result = self.make(&target, input.body, &mut warnings);
        for warning in &warnings {
            server.warn(warning);
        }
        result
    }

    fn run_without_output(&mut self, body: &[u8]) -> Result<(), TransferError> {
        let mut existing = self.server.settings.syntax.named_paths(body);
        existing.retain(|name| self.server.directory.join(name).exists());

        match names::of_input(&existing, body) {
            Ok(names) => self.run_on_host(&names).map(drop),
            Err(reason) => self.refuse(reason),
        }
    }

    /// Lets the host make the output of `target`, unless that output is up to date.
    fn make(
        &mut self,
        target: &Target<'_>,
        body: &[u8],
        warnings: &mut Vec<Warning>,
    ) -> Result<(), TransferError> {
        // An earlier attempt has had only copies of the input files, so it cannot have taken any.
        let start =
            |wait: RoomWait<'_>| Attempt::start_with_room(target, Delivery::First, wait, warnings);
        let attempt = match self.waiting(start) {
            Err(CannotStart::NoRoom(end)) => {
                self.server.on_no_room(end);
                return self.stream.send(&Reply::NoRoom);
            }
            Ok(Start::Run(attempt)) => attempt,
            Ok(Start::Skip(skip)) => return self.stream.send(&Reply::Skip(skip)),
            Err(CannotStart::Refused(reason)) => return self.refuse(reason),
            Err(CannotStart::Disk(error)) => {
                let reason = format!("cannot write beside its output `{target}`: {error}");
                return self.stream.send(&Reply::Failed(reason));
            }
        };

        // On the host, the input and the output would be one file.
        if attempt.replaces_input() {
            attempt.discard();
            return self.refuse(format!(
                "its output `{target}` is its own input, and --transfer never changes an input; give --output another name"
            ));
        }

        let names = match names::of_input(&attempt.sources(), body) {
            Ok(names) => names,
            Err(reason) => {
                attempt.discard();
                return self.refuse(reason);
            }
        };

        let Ok(Some(size)) = self.run_on_host(&names) else {
            // The host reports a failed command or a broken transfer itself, so no reply is due.
            attempt.discard();
            return Ok(());
        };

        // Receive and commit the output, and tell the host how that has ended.
        let verdict = match self.receive_with_room(target, attempt.path(), size) {
            Ok(()) => Verdict::Ended(attempt.finish(CommandEnd::Succeeded, warnings)),
            Err(error) => {
                attempt.discard();
                self.verdict_after(error, target, size)?
            }
        };
        self.stream.send(&verdict)
    }

    /// Calls `work` with the means to wait for room on this machine's disk for as long as the host waits too.
    fn waiting<T>(&self, work: impl FnOnce(RoomWait<'_>) -> T) -> T {
        work(RoomWait {
            must_stop: &|| !self.stream.is_open(),
            warn: &|text| self.server.warn_always(&text),
        })
    }

    /// Receives an output of this `size` into `staged`. While the disk is full, the output waits on its host.
    fn receive_with_room(
        &mut self,
        target: &Target<'_>,
        staged: &Path,
        size: u64,
    ) -> Result<(), TransferError> {
        match self.waiting(|wait| target.await_room_for(size, wait)) {
            Ok(Fit::Fits) => self.receive_output(staged),
            Ok(Fit::TooLarge(reason)) => Err(TransferError::Impossible(reason)),
            Err(end) => {
                self.server.on_no_room(end);
                Err(TransferError::NoRoomForOutput)
            }
        }
    }

    /// Returns what the host is told if the output of `target`, which has this `size`, has not arrived because of
    /// `error`.
    fn verdict_after(
        &self,
        error: TransferError,
        target: &Target<'_>,
        size: u64,
    ) -> Result<Verdict, TransferError> {
        let (reason, obstacle) = match error {
            TransferError::Disk(_) if target.is_disk_full(true) => {
                if let Err(end) = self.waiting(|wait| target.await_room(wait)) {
                    self.server.on_no_room(end);
                }
                return Ok(Verdict::NoRoom);
            }
            TransferError::NoRoomForOutput => return Ok(Verdict::NoRoom),
            TransferError::Disk(reason) => {
                target.on_misfit(size);
                (reason, None)
            }
            TransferError::Impossible(reason) => (reason, Some("make room for it".to_owned())),
            TransferError::Failed(reason) | TransferError::Shortage(reason) => (reason, None),
            other => return Err(other),
        };

        let reason = Some(format!("cannot bring back its output `{target}`: {reason}"));
        Ok(Verdict::Ended(AttemptEnd::Failed { reason, obstacle }))
    }

    /// Sends the input's files with these `names`, and waits until its command has ended. Returns the size of the
    /// output that follows, or `None` if the command has failed.
    fn run_on_host(&mut self, names: &[PathBuf]) -> Result<Option<u64>, TransferError> {
        self.stream.send(&Reply::Run)?;
        self.send_files(names)?;

        let stderr = match self.stream.receive()? {
            CommandReport::Succeeded { size } => return Ok(Some(size)),
            CommandReport::Failed { stderr } => stderr,
        };
        let sent = names::outermost(names.iter().chain(self.server.settings.base()));
        if let Some(name) = hint::missed_file(&stderr, &self.server.directory, &sent) {
            self.server.suggest_base_file(name);
        }
        Ok(None)
    }

    /// Receives the output into `staged`, and its extra files beside it. Returns once they may be committed.
    fn receive_output(&mut self, staged: &Path) -> Result<(), TransferError> {
        let keeps_extras = self.server.settings.extra_files == Some(ExtraFiles::Keep);
        let is_wanted = |name: &OsStr| {
            Some(name) == staged.file_name() || (keeps_extras && names::is_extra_of(name, staged))
        };
        let directory = staged.parent().unwrap_or(staged);
        receive_files(&mut self.stream, directory, Source::Host(&is_wanted))?;

        // Without a lease, the input may be running on another host by now.
        while self.stream.is_open() {
            if (self.has_lease)() {
                return Ok(());
            }
            thread::sleep(LEASE_POLL_INTERVAL);
        }
        Err(TransferError::Closed)
    }

    fn send_files(&mut self, names: &[PathBuf]) -> Result<(), TransferError> {
        let directory = &self.server.directory;
        send_files(&mut self.stream, directory, names, Destination::Host)
    }

    fn refuse(&mut self, reason: String) -> Result<(), TransferError> {
        self.stream.send(&Reply::Impossible(reason))
    }
}
