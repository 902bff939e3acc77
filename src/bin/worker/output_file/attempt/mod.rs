//! One attempt to make an output: the checks before the command starts, and the `commit` or the cleanup after it.

mod commit;

use super::inventory::Inventory;
use super::leftovers::{self, Leftovers, Obstacle};
use super::mark::Mark;
use super::rules::{self, Decision, Disposal, Facts, Found, Refusal, Remains, Skip};
use super::staging::{self, Staging};
use super::target::{Survey, Target};
use super::warning::Warning;
use super::{parent, tree};
use crate::disk::{self, NoRoom, RoomWait};
use commit::CommitError;
use memchr::memmem;
use std::io;
use std::path::{Path, PathBuf};

pub enum Start<'a> {
    Skip(Skip),
    Run(Box<Attempt<'a>>),
}

#[derive(Debug)]
pub enum CannotStart {
    /// The input cannot run until the user has acted, for this reason.
    Blocked(String),
    /// The attempt's directory cannot be created.
    Disk(io::Error),
    /// The output's disk has stayed full.
    NoRoom(NoRoom),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CommandEnd {
    Succeeded,
    Failed,
}

#[derive(Debug, serde::Deserialize, PartialEq, Eq, serde::Serialize)]
pub enum AttemptEnd {
    Created,
    Replaced,
    /// Another attempt has completed the output in the meantime.
    Superseded,
    Failed {
        /// Why the output of a successful command was not committed.
        reason: Option<String>,
        /// What the user must deal with before the input can run again.
        obstacle: Option<String>,
    },
}

pub struct Attempt<'a> {
    target: &'a Target<'a>,
    staging: Staging,
    leftovers: Leftovers,
    inventory: Inventory,
    before: Survey,
    /// What had the output's name when the attempt started, and when that directory entry was modified.
    found: Found,
    found_time: Option<i128>,
}

impl<'a> Attempt<'a> {
    /// Like [`Self::start`], but waits while the output's disk is full.
    pub fn start_with_room(
        target: &'a Target<'a>,
        wait: RoomWait<'_>,
        warnings: &mut Vec<Warning>,
    ) -> Result<Start<'a>, CannotStart> {
        // A disk that takes no output may still take an attempt's directory.
        if disk::is_room_awaited() {
            target.await_room(wait).map_err(CannotStart::NoRoom)?;
        }

        match Self::start(target, warnings) {
            Err(CannotStart::Disk(error)) if disk::is_full(&error) => {
                target.await_room(wait).map_err(CannotStart::NoRoom)?;
                Self::start(target, warnings)
            }
            started => started,
        }
    }

    /// Decides whether the command must run for `target`, and if so, prepares its directory. The caller must
    /// [`finish`](Self::finish) the attempt.
    pub fn start(
        target: &'a Target<'a>,
        warnings: &mut Vec<Warning>,
    ) -> Result<Start<'a>, CannotStart> {
        // Look at the input's files as they are before the command, and at what earlier attempts have left.
        let before = target.survey();
        let leftovers = Leftovers::inspect(target, &before, warnings).map_err(|obstacle| {
            CannotStart::Blocked(format!("after an earlier attempt, {obstacle}"))
        })?;

        let facts = target.facts(&before);
        match rules::judge(facts) {
            Decision::Make => {}
            Decision::Refuse(refusal) => {
                return Err(CannotStart::Blocked(explain(refusal, target)));
            }
            Decision::Skip(skip) => {
                warnings.extend(warning_for(skip, target));
                let size = before.output.map_or(0, |output| output.version.size);
                target.settings.sizes.on_output(size);

                leftovers.remove();
                staging::remove_hidden_directory_if_unused(&target.path);
                return Ok(Start::Skip(skip));
            }
        }

        // Create the attempt's directory, and take an inventory that later shows whether an input file was lost.
        let staging = Staging::create(&target.path, before.count()).map_err(CannotStart::Disk)?;
        let inventory_path = staging::inventory_of(staging.directory());
        let inventory = match Inventory::take(&before, &inventory_path) {
            Ok(inventory) => inventory,
            Err(error) => {
                staging::remove(staging.directory());
                leftovers.remove();
                staging::remove_hidden_directory_if_unused(&target.path);
                return Err(CannotStart::Disk(error));
            }
        };

        Ok(Start::Run(Box::new(Self {
            target,
            staging,
            leftovers,
            inventory,
            before,
            found: facts.found,
            found_time: leftovers::modified(&target.path),
        })))
    }

    /// Returns the temporary path that the command writes to.
    pub fn path(&self) -> &Path {
        self.staging.path()
    }

    /// Returns the files and directories that the input named when the attempt started, without the output.
    pub fn sources(&self) -> Vec<PathBuf> {
        let sources = self.before.sources.iter();
        sources.map(|source| source.path.clone()).collect()
    }

    /// Whether the output would replace a file that the command reads.
    pub fn replaces_input(&self) -> bool {
        !self.before.own_inputs.is_empty()
    }

    /// Returns the command's error `text` with the output's directory in place of the attempt's directory, whose name
    /// means nothing to the user and differs for each attempt.
    pub fn with_final_names(&self, text: &[u8]) -> Vec<u8> {
        let temporary = self.staging.directory().as_os_str().as_encoded_bytes();
        let directory = parent(&self.target.path).as_os_str().as_encoded_bytes();

        let mut result = Vec::new();
        let mut rest = text;
        while let Some(start) = memmem::find(rest, temporary) {
            result.extend_from_slice(&rest[..start]);
            rest = &rest[start + temporary.len()..];
            match rest.strip_prefix(b"/") {
                Some(name) if directory == b"." => rest = name,
                _ => result.extend_from_slice(directory),
            }
        }

        result.extend_from_slice(rest);
        result
    }

    /// Ends the attempt, and returns how it has ended. Commits the output of a successful `command`, unless another
    /// attempt has completed that output first (has superseded this attempt). Removes what is no longer needed.
    pub fn finish(self, command: CommandEnd, warnings: &mut Vec<Warning>) -> AttemptEnd {
        let after = self.target.survey();
        if command == CommandEnd::Failed || self.is_superseded() {
            return self.finish_uncommitted(None, &after, warnings);
        }

        let had_older_output = matches!(self.found, Found::File | Found::Directory);
        match self.commit(&after, warnings) {
            Ok(()) if had_older_output => AttemptEnd::Replaced,
            Ok(()) => AttemptEnd::Created,
            Err(error) => self.finish_uncommitted(Some(error), &after, warnings),
        }
    }

    /// Ends an attempt that has not committed its output, and cleans up. `commit_error` is `None` if no commit was
    /// tried.
    fn finish_uncommitted(
        &self,
        commit_error: Option<CommitError>,
        after: &Survey,
        warnings: &mut Vec<Warning>,
    ) -> AttemptEnd {
        // Another attempt may have finished at any time, even while this attempt tried to commit.
        let end = if self.is_superseded() {
            self.dispose(after, Output::Complete, warnings);
            AttemptEnd::Superseded
        } else {
            self.fail(commit_error, after, warnings)
        };

        self.leftovers.remove();
        staging::remove_hidden_directory_if_unused(&self.target.path);
        end
    }

    /// Disposes of the attempt's directory after the command or the commit has failed. Returns the failure, with any
    /// obstacle that the user must remove before the input can run again.
    fn fail(
        &self,
        commit_error: Option<CommitError>,
        after: &Survey,
        warnings: &mut Vec<Warning>,
    ) -> AttemptEnd {
        let (reason, file_in_the_way) = match commit_error {
            None => (None, None),
            Some(CommitError::Other(text)) => (Some(text), None),
            Some(CommitError::InTheWay(file)) => {
                let text = format!("cannot store its output `{}`", self.target);
                (Some(text), Some(Obstacle::InTheWay(file)))
            }
        };

        let stray_output = self.mark_stray_output();
        let kept_directory = match self.dispose(after, Output::Missing, warnings) {
            Disposal::KeepAndBlock => Some(leftovers::block(self.staging.directory(), self.target)),
            Disposal::Keep | Disposal::Delete => None,
        };

        // Only one obstacle is reported.
        let obstacle = kept_directory.or(stray_output).or(file_in_the_way);
        AttemptEnd::Failed {
            reason,
            obstacle: obstacle.map(|obstacle| obstacle.to_string()),
        }
    }

    /// Ends an attempt whose command has had only copies of the input files, and has not delivered its output. Nothing in
    /// the attempt's directory can be the only copy of anything.
    pub fn discard(self) {
        staging::remove(self.staging.directory());
        self.leftovers.remove();
        staging::remove_hidden_directory_if_unused(&self.target.path);
    }

    /// Whether another attempt has completed the output since this attempt started.
    fn is_superseded(&self) -> bool {
        if !self.staging.is_superseded() && !self.staging.is_evicted() {
            return false;
        }

        // Under `--force` the older output is up to date too, so an eviction alone proves nothing.
        let is_new = self.staging.is_superseded()
            || leftovers::modified(&self.target.path) != self.found_time;
        is_new && matches!(self.judge_unforced(), Decision::Skip(_))
    }

    fn judge_unforced(&self) -> Decision {
        rules::judge(Facts {
            is_forced: false,
            ..self.target.facts(&self.target.survey())
        })
    }

    /// Applies the rule for deleting to the attempt's directory. Blocking the input is left to the caller.
    fn dispose(&self, after: &Survey, output: Output, warnings: &mut Vec<Warning>) -> Disposal {
        let directory = self.staging.directory();
        let disposal = rules::dispose(Remains {
            has_files: staging::has_files(directory),
            loss: self.inventory.loss(after, &self.target.path),
            is_output_complete: output == Output::Complete,
        });

        match disposal {
            Disposal::Delete => staging::remove(directory),
            Disposal::Keep => warnings.push(Warning::KeptAttempt(leftovers::keep(
                directory,
                self.target,
            ))),
            Disposal::KeepAndBlock => {}
        }
        disposal
    }

    /// Records for later attempts if the failed command has written to the final name, where it may have left half a
    /// file. If it was another attempt that wrote the file, that attempt removes the record.
    fn mark_stray_output(&self) -> Option<Obstacle> {
        let output = &self.target.path;
        let time = leftovers::modified(output).filter(|time| Some(*time) != self.found_time)?;

        let is_committed = self.target.facts(&self.target.survey()).origin.is_some();
        if is_committed || tree::is_empty(output) {
            return None;
        }

        staging::create_marked(output, Mark::Stray(time)).ok()?;
        Some(Obstacle::StrayOutput(output.clone()))
    }
}

/// The state of the output when an attempt ends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Output {
    Complete,
    Missing,
}

fn warning_for(skip: Skip, target: &Target<'_>) -> Option<Warning> {
    match skip {
        Skip::UpToDate | Skip::OtherCommand => None,
        Skip::InPlace => Some(Warning::InPlace(target.path.clone())),
        Skip::StaleDirectory => Some(Warning::StaleDirectory(target.path.clone())),
    }
}

fn explain(refusal: Refusal, target: &Target<'_>) -> String {
    let reason = match refusal {
        Refusal::InputGone => "a file from which it was made is gone",
        Refusal::UnstampedDirectory => "nothing shows that --output has made this directory",
        Refusal::HoldsInput => "this directory contains the input",
    };
    format!("--force does not replace `{target}`, because {reason}; to make it again, move it away")
}
