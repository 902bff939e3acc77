//! Answers one request of a host.

use super::claims::Progress;
use super::dispatch::Ticket;
use super::{HostFiles, Server};
use crate::output_file::{
    Attempt, AttemptEnd, CannotStart, CommandEnd, ExtraFiles, Fit, OutputSettings, Skip, Start,
    Target, Warning,
};
use crate::transfer::error::TransferError;
use crate::transfer::job::{ListedInput, Listing};
use crate::transfer::link::Stream;
use crate::transfer::messages::{CommandReport, Reply, Request, Success, Verdict};
use crate::transfer::missing::Journey;
use crate::transfer::names::{self, below_directory};
use crate::transfer::settings::OutputUse;
use crate::transfer::tree::{Destination, Source, receive_files, send_files, size_of_tree};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use wq_base::disk::RoomWait;
use wq_base::{disk, lock};

/// How often a complete output checks whether its host has got its lease back.
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(50);

const NOT_LISTED: &str = "--transfer sends files only for the inputs that the job has recorded from its list, and \
    this task is not among them";

const WITHOUT_CLAIM: &str = "its output belongs to another input";

const SPECIAL_FILE: &str = "sockets, pipes and devices have no content";

pub(super) struct Exchange<'a> {
    pub server: &'a Server,
    pub stream: Stream,
    pub files: &'a HostFiles,
    /// The input's place on its host, once it has one.
    pub ticket: Option<Ticket>,
    /// How far the input has got, once this exchange has claimed it.
    pub progress: Progress,
}

impl Exchange<'_> {
    pub(super) fn serve(mut self) {
        // The host has been told of any error that it can still hear of, and reports that error with its input.
        let _ = self.answer().and_then(|()| self.stream.flush());
        self.leave_host();
    }

    fn answer(&mut self) -> Result<(), TransferError> {
        let server = self.server;
        let request = self.stream.receive()?;
        let body = match server.requests.receive(&mut self.stream) {
            Err(TransferError::Failed(reason)) => return self.stream.send(&Reply::Failed(reason)),
            body => body?,
        };

        match request {
            Request::Run { position, room } => {
                lock(&server.dispatch).on_request(
                    self.files.session,
                    position,
                    room,
                    Instant::now(),
                );
                self.run(ListedInput {
                    position,
                    body: &body.bytes,
                })
            }
            Request::Control => self.serve_control(),
            Request::Base => {
                self.stream.carried = Arc::clone(&self.files.base_sent);
                // Every input needs the base files, so they count as the smallest file.
                self.stream.announce(1);
                self.send_files(&names::outermost(server.settings.base()))
            }
        }
    }

    /// Answers a host that wants to run `input`. Only an input from the job's list gets its files.
    fn run(&mut self, input: ListedInput<'_>) -> Result<(), TransferError> {
        let server = self.server;
        let listing = match server.list.look_up(input) {
            Ok(Listing::Unknown) => return self.refuse(NOT_LISTED.to_owned()),
            Ok(listing) => listing,
            Err(error) => {
                let reason = format!("cannot read the job's list of inputs: {error}");
                return self.stream.send(&Reply::Failed(reason));
            }
        };

        let session = self.files.session;
        let Some(progress) = server.claims.claim(input.position, session) else {
            return self.stream.send(&Reply::Elsewhere);
        };
        self.progress = progress;
        server.look_for_companions(input.body);

        let result = match &server.settings.output {
            Some(settings) => self.run_with_output(input, listing, settings),
            None => self.run_without_output(input),
        };
        server
            .claims
            .release(input.position, session, self.progress);
        result
    }

    /// Whether the input is back although its command has printed something and succeeded. Its host was then lost before
    /// that stdout arrived, so the command must run again.
    fn has_lost_stdout(&self) -> bool {
        matches!(
            self.progress,
            Progress::Succeeded {
                has_stdout: true,
                ..
            }
        )
    }

    fn run_with_output(
        &mut self,
        input: ListedInput<'_>,
        listing: Listing,
        settings: &OutputSettings,
    ) -> Result<(), TransferError> {
        let mut settings = settings.clone();
        settings.is_forced |= self.has_lost_stdout();
        let target = match Target::new(&settings, input.body) {
            Ok(target) => target,
            Err(reason) => return self.refuse(reason),
        };

        // If the output belongs to another input, this input may be skipped, but must never write that output.
        let is_foreign_output = listing == Listing::WithoutClaim;
        if is_foreign_output && !target.is_skipped() {
            return self.refuse(WITHOUT_CLAIM.to_owned());
        }

        let mut warnings = Vec::new();
        let result = self.make(&target, input, &mut warnings);
        for warning in &warnings {
            self.server.advice().warn(warning);
        }
        result
    }

    fn run_without_output(&mut self, input: ListedInput<'_>) -> Result<(), TransferError> {
        let named = self.server.settings.syntax.named_paths(input.body);
        if let Some(Success { has_stdout, .. }) = self.run_on_host(input, named, None)? {
            self.progress = Progress::Succeeded {
                session: self.files.session,
                has_stdout,
            };
            self.stream.send(&Verdict::Accepted)?;
        }
        Ok(())
    }

    /// Lets the host make the output of `target`, unless that output is up to date.
    fn make(
        &mut self,
        target: &Target<'_>,
        input: ListedInput<'_>,
        warnings: &mut Vec<Warning>,
    ) -> Result<(), TransferError> {
        let attempt = match self.start(target, warnings) {
            Ok(attempt) => attempt,
            Err(Reply::Skip(_)) if self.progress != Progress::Open => {
                return self.stream.send(&Reply::Done);
            }
            Err(reply) => return self.stream.send(&reply),
        };

        let has_stdout = match self.obtain_output(target, input, &attempt) {
            Ok(Obtained::Output { has_stdout }) => has_stdout,
            other => {
                attempt.discard();
                return match other? {
                    Obtained::Nothing(Some(verdict)) => self.stream.send(&verdict),
                    _ => Ok(()),
                };
            }
        };

        let end = attempt.finish(CommandEnd::Succeeded, warnings);
        if matches!(
            end,
            AttemptEnd::Created | AttemptEnd::Replaced | AttemptEnd::Overtaken { .. }
        ) {
            self.progress = Progress::Succeeded {
                session: self.files.session,
                has_stdout,
            };
        }
        self.stream.send(&Verdict::Ended(end))
    }

    /// Starts an attempt at `target`. Fails with the reply that says why no command runs.
    fn start<'t>(
        &self,
        target: &'t Target<'t>,
        warnings: &mut Vec<Warning>,
    ) -> Result<Box<Attempt<'t>>, Reply> {
        let is_forced = self
            .server
            .settings
            .output
            .as_ref()
            .is_some_and(|output| output.is_forced);

        let start = |wait: RoomWait<'_>| Attempt::start_with_room(target, wait, warnings);
        match self.waiting(start) {
            Ok(Start::Run(attempt)) => Ok(attempt),
            Ok(Start::Skip(Skip::InPlace)) if is_forced => {
                warnings.retain(|warning| !matches!(warning, Warning::InPlaceWithForce(_)));
                Err(Reply::Impossible(describe_own_input(target)))
            }
            Ok(Start::Skip(skip)) => Err(Reply::Skip(skip)),
            Err(CannotStart::Refused(reason)) => Err(Reply::Impossible(reason)),
            Err(CannotStart::Disk(error)) => Err(Reply::Failed(format!(
                "cannot write beside its output `{target}`: {error}"
            ))),
            Err(CannotStart::NoRoom(end)) => {
                self.server.on_no_room(end);
                Err(Reply::NoRoom)
            }
        }
    }

    /// Lets the host run `input`, and receives its output into the directory of `attempt`.
    fn obtain_output(
        &mut self,
        target: &Target<'_>,
        input: ListedInput<'_>,
        attempt: &Attempt<'_>,
    ) -> Result<Obtained, TransferError> {
        // A command that gets its older output would add to that file twice.
        if self.has_lost_stdout() {
            let files = self.existing_files(input, Vec::new(), Some(target.path()));
            if attempt.replaces_input() || files.iter().any(|file| file == target.path()) {
                self.refuse(format!(
                    "its output `{target}` is complete, but its stdout was lost with its host, and no later call prints it"
                ))?;
                return Ok(Obtained::Nothing(None));
            }
        }

        // On the host, the input and the output would be one file.
        if attempt.replaces_input() {
            self.refuse(describe_own_input(target))?;
            return Ok(Obtained::Nothing(None));
        }

        let Some(success) = self.run_on_host(input, attempt.sources(), Some(target.path()))? else {
            return Ok(Obtained::Nothing(None));
        };

        match self.receive_with_room(target, attempt.path(), &success) {
            Ok(()) => {
                self.await_right_to_commit(input.position)?;
                Ok(Obtained::Output {
                    has_stdout: success.has_stdout,
                })
            }
            Err(error) => Ok(Obtained::Nothing(Some(self.verdict_after(
                error,
                target,
                success.size,
            )?))),
        }
    }

    /// Calls `work` with the means to wait for room on this machine's disk for as long as the host waits too.
    fn waiting<T>(&self, work: impl FnOnce(RoomWait<'_>) -> T) -> T {
        work(RoomWait {
            must_stop: &|| !self.stream.is_open() || !self.server.may_commit(),
            warn: &|text| self.server.advice().report.warn_always(&text),
        })
    }

    /// Receives the output of a `success` into `staged`. While the disk is full, the output waits on its host.
    fn receive_with_room(
        &mut self,
        target: &Target<'_>,
        staged: &Path,
        success: &Success,
    ) -> Result<(), TransferError> {
        match self.waiting(|wait| target.await_room_for(success.size, wait)) {
            Ok(Fit::Fits) => self.receive_output(staged, success),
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
            TransferError::Disk(_) if target.is_disk_full() && target.take_excuse() => {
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

    /// Sends the files of `input`, whose `values` may name files, and waits until its command has ended. Returns `None` if the
    /// input has not succeeded, and the host knows that.
    fn run_on_host(
        &mut self,
        input: ListedInput<'_>,
        values: Vec<PathBuf>,
        output: Option<&Path>,
    ) -> Result<Option<Success>, TransferError> {
        let server = self.server;
        let existing = self.existing_files(input, values, output);
        let names = match self.travelling_names(input, &existing) {
            Ok(names) => names,
            Err(reason) => return self.refuse(reason).map(|()| None),
        };

        let journey = Journey {
            directory: &server.directory,
            syntax: &server.settings.syntax,
            body: input.body,
            has_output: output.is_some(),
            sent: names::outermost(names.iter().chain(server.settings.base())),
        };
        server.warn_of_files_outside(&existing);

        let size = names
            .iter()
            .map(|name| size_of_tree(&server.directory.join(name)))
            .sum();
        let reply = self.place(input.position, size)?;
        self.stream.send(&reply)?;
        if reply != Reply::Run(size) {
            return Ok(None);
        }

        self.stream.announce(size);
        self.send_files(&names)?;
        self.stream.announce(0);
        self.await_command(&journey)
    }

    /// Waits until the command has ended. Returns `None` if it has not succeeded, and the host knows that.
    fn await_command(&mut self, journey: &Journey<'_>) -> Result<Option<Success>, TransferError> {
        let success = match self.stream.receive()? {
            CommandReport::Succeeded(success) => success,
            CommandReport::Failed { stderr } => {
                self.server.advice().on_failure(journey, &stderr);
                let gets_more_room = disk::mentions_full_disk(&stderr) && self.grant_more_room();
                let verdict = if gets_more_room {
                    Verdict::Elsewhere
                } else {
                    Verdict::Accepted
                };
                return self.stream.send(&verdict).map(|()| None);
            }
        };
        lock(&self.server.dispatch).on_output(success.size);

        // A pipeline succeeds even if its first command has missed a file.
        let missed = journey.missed(&success.complaints);
        if !missed.is_empty() && !self.server.may_change_directory() {
            let reason = format!("the command has missed {}", journey.describe(&missed));
            return self.stream.send(&Verdict::Missed(reason)).map(|()| None);
        }

        self.server
            .advice()
            .on_complaints(journey, &success.complaints);
        Ok(Some(success))
    }

    /// Returns those of the `named` files of `input` that exist, with its companions and any older `output` that it needs.
    fn existing_files(
        &self,
        input: ListedInput<'_>,
        mut named: Vec<PathBuf>,
        output: Option<&Path>,
    ) -> Vec<PathBuf> {
        let Server {
            settings,
            directory,
            ..
        } = self.server;

        named.extend(settings.companions_of(input.body));
        if settings.output_use == OutputUse::Appending {
            named.extend(output.map(Path::to_owned));
        }

        named.retain(|name| directory.join(name).symlink_metadata().is_ok());
        named
    }

    /// Returns the names under which the `existing` files of `input` travel. Fails if one that must travel cannot.
    fn travelling_names(
        &self,
        input: ListedInput<'_>,
        existing: &[PathBuf],
    ) -> Result<Vec<PathBuf>, String> {
        let companions = self.server.settings.companions_of(input.body);
        let is_stranded =
            |name: &&PathBuf| existing.contains(name) && below_directory(name).is_none();

        match companions.iter().find(is_stranded) {
            Some(name) => Err(names::cannot_travel(name)),
            None => names::of_input(existing, input.body),
        }
    }

    /// Receives the output into `staged`, and its extra files beside it.
    fn receive_output(&mut self, staged: &Path, success: &Success) -> Result<(), TransferError> {
        let keeps_extras = self.server.settings.extra_files == Some(ExtraFiles::Keep);
        let is_wanted = |name: &OsStr| {
            Some(name) == staged.file_name() || (keeps_extras && names::is_extra_of(name, staged))
        };
        let source = Source::Host {
            is_wanted: &is_wanted,
            ran: &success.ran,
        };
        receive_files(&mut self.stream, staged.parent().unwrap_or(staged), source).map(drop)
    }

    /// Waits until the output of the input at `position` may be committed, and fails if it never may.
    fn await_right_to_commit(&self, position: u64) -> Result<(), TransferError> {
        // Without a lease, the input may be running on another host by now.
        let has_claim = || self.server.claims.is_held_by(position, self.files.session);
        while self.stream.is_open() && has_claim() && self.server.may_commit() {
            if (self.files.has_lease)() {
                return Ok(());
            }
            thread::sleep(LEASE_POLL_INTERVAL);
        }
        Err(TransferError::Closed)
    }

    fn send_files(&mut self, names: &[PathBuf]) -> Result<(), TransferError> {
        let sent = send_files(
            &mut self.stream,
            &self.server.directory,
            names,
            Destination::Host,
        )?;
        self.server
            .advice()
            .on_left_out(&sent.left_out, SPECIAL_FILE);
        Ok(())
    }

    fn refuse(&mut self, reason: String) -> Result<(), TransferError> {
        self.stream.send(&Reply::Impossible(reason))
    }
}

enum Obtained {
    Output {
        has_stdout: bool,
    },
    /// No output has arrived. The host waits for this verdict, if there is one.
    Nothing(Option<Verdict>),
}

fn describe_own_input(target: &Target<'_>) -> String {
    format!(
        "its output `{target}` is its own input, and --transfer never changes an input; give --output another name"
    )
}
