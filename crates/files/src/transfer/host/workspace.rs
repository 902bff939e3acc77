//! The directory in which one attempt's command runs on a host.

use super::arrival::Arrival;
use super::base::{self, Base};
use super::contents::Contents;
use super::parcel::Parcel;
use super::results::{Results, Selection};
use crate::output_file::{move_tree, shown};
use crate::transfer::error::TransferError;
use crate::transfer::messages::{CommandReport, Success};
use crate::transfer::names::below_directory;
use crate::transfer::settings::{OutputUse, TransferSettings};
use crate::transfer::tree::modified;
use memchr::memmem;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

pub struct Workspace<'a> {
    settings: &'a TransferSettings,
    arrival: Arrival,
    /// The input's files when the command started.
    own_files: Contents,
    /// The base files, and the contents of this attempt's copy of them.
    base: Option<(Arc<Base>, Contents)>,
    started_at: i128,
    /// Whether a process of the command has outlived it, and may still change this copy of the base files.
    pub is_still_in_use: bool,
}

impl<'a> Workspace<'a> {
    /// Prepares for the command: makes places for the output, and puts the input's files into a copy of the `base` files.
    pub(super) fn new(
        settings: &'a TransferSettings,
        arrival: Arrival,
        base: Option<Arc<Base>>,
    ) -> Result<Self, TransferError> {
        let cannot_write = |error| TransferError::cannot_write(Path::new("."), &error);
        let directory = &arrival.directory;
        let work = directory.work();
        let own_name = arrival.output.as_deref().and_then(below_directory);

        // The disk's own clock dates the new directory.
        fs::create_dir(directory.out()).map_err(cannot_write)?;
        let started_at = modified(&directory.out().metadata().map_err(cannot_write)?);
        if let Some(parent) = own_name.as_deref().and_then(Path::parent) {
            fs::create_dir_all(work.join(parent))
                .map_err(|error| TransferError::cannot_write(parent, &error))?;
        }
        let own_files = Contents::of(&work);

        let base = match base {
            Some(base) => {
                let arrived = directory.path().join("in");
                fs::rename(&work, &arrived).map_err(cannot_write)?;
                let contents = base.lend_copy(&work)?;
                merge(&arrived, &work).map_err(cannot_write)?;
                Some((base, contents))
            }
            None => None,
        };

        // An older output may have arrived inside another directory. One that the user has sent by name stays.
        let own_name = own_name.filter(|name| !arrival.names.contains(name));
        if let (Some(name), OutputUse::OwnName) = (&own_name, settings.output_use) {
            if let Some(file) = settings.base().find(|file| file.starts_with(name)) {
                return Err(TransferError::Impossible(format!(
                    "its output would replace the base file `{}`; make the command write to {{out}}",
                    shown(file)
                )));
            }
            base::remove(&work.join(name))
                .map_err(|error| TransferError::cannot_write(name, &error))?;
        }

        Ok(Self {
            settings,
            arrival,
            own_files,
            base,
            started_at,
            is_still_in_use: false,
        })
    }

    /// Returns the directory in which the command runs.
    pub fn work(&self) -> PathBuf {
        self.arrival.directory.work()
    }

    /// Returns the path that replaces `{out}`.
    pub fn staged(&self) -> Option<PathBuf> {
        let name = self.arrival.output.as_ref()?.file_name()?;
        Some(self.arrival.directory.out().join(name))
    }

    /// Returns the command's error `text` with the user's names in place of those in the scratch directory.
    pub fn with_final_names(&self, text: &[u8]) -> Vec<u8> {
        let text = replaced(text, &self.work().join(""), Path::new(""));

        let output = self.arrival.output.as_deref();
        let parent = output.and_then(Path::parent).unwrap_or(Path::new(""));
        replaced(
            &text,
            &self.arrival.directory.out().join(""),
            &parent.join(""),
        )
    }

    /// Ends an attempt whose command has failed with this `stderr`.
    pub fn fail(mut self, stderr: &[u8]) -> Parcel {
        if let Some((base, lent)) = self.take_reusable_base() {
            base.take_back(&self.work(), lent, &Contents::of(&self.work()));
        }

        let stderr = stderr.to_vec();
        Parcel::new(
            self.arrival,
            Selection::default(),
            CommandReport::Failed { stderr },
        )
    }

    /// Ends an attempt whose command has succeeded, and gathers what must return to the user's machine. `complaints` are
    /// the lines of its stderr about files that do not exist.
    pub fn succeed(mut self, complaints: &[u8]) -> Result<Parcel, TransferError> {
        if let Some(name) = self.base.as_ref().and_then(|(base, _)| base.changed_file()) {
            return Err(TransferError::Failed(format!(
                "a command on this host has changed the base file `{}`, which all inputs share",
                shown(name)
            )));
        }

        let after = Contents::of(&self.work());
        let gathered = self.gather(&after);
        let success = Success {
            complaints: String::from_utf8_lossy(&self.with_final_names(complaints)).into_owned(),
            ran: self.started_at..self.disk_time(),
            ..Success::default()
        };

        if let Some((base, lent)) = self.take_reusable_base() {
            // What has been gathered is no longer in the copy.
            let mut now = after;
            let moved = gathered.iter().flat_map(|selection| &selection.from_work);
            for path in moved {
                now.0.retain(|other, _| !other.starts_with(path));
            }
            if gathered.is_ok() {
                base.take_back(&self.work(), lent, &now);
            }
        }

        Ok(Parcel::new(
            self.arrival,
            gathered?,
            CommandReport::Succeeded(success),
        ))
    }

    fn take_reusable_base(&mut self) -> Option<(Arc<Base>, Contents)> {
        if self.is_still_in_use {
            None
        } else {
            self.base.take()
        }
    }

    /// Chooses the files that return, and moves them all into the directory of `{out}`. `after` is what the working
    /// directory holds.
    fn gather(&self, after: &Contents) -> Result<Selection, TransferError> {
        let no_base = Contents::default();
        let base_files = self.base.as_ref().map_or(&no_base, |(_, lent)| lent);
        let out = self.arrival.directory.out();

        let results = Results {
            settings: self.settings,
            work: after,
            changes: after.changes_since(&[&self.own_files, base_files]),
            out: &Contents::of(&out),
            is_input: &|path| {
                self.arrival.names.iter().any(|name| name == path)
                    || base_files.0.contains_key(path)
            },
        };
        let selection = results.select(self.arrival.output.as_deref())?;

        for path in &selection.from_work {
            let moved = move_tree(
                &self.work().join(path),
                &out.join(path.file_name().unwrap_or_default()),
            );
            moved.map_err(|error| TransferError::cannot_write(path, &error))?;
        }
        Ok(selection)
    }

    /// Returns the time by the clock of the disk, which may be a server's.
    fn disk_time(&self) -> i128 {
        let probe = self.arrival.directory.path().join("end");
        let created = fs::create_dir(&probe).and_then(|()| probe.metadata());
        created.map_or(self.started_at, |directory| modified(&directory))
    }
}

/// Moves the entries of the directory `from` into the directory `to`, where they replace any files of the same name.
fn merge(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let destination = to.join(entry.file_name());

        let is_directory = destination
            .symlink_metadata()
            .is_ok_and(|other| other.is_dir());
        if is_directory && entry.file_type()?.is_dir() {
            // An input's directory may be read-only.
            fs::set_permissions(entry.path(), destination.metadata()?.permissions())?;
            merge(&entry.path(), &destination)?;
        } else {
            move_tree(&entry.path(), &destination)?;
        }
    }
    Ok(())
}

fn replaced(text: &[u8], part: &Path, replacement: &Path) -> Vec<u8> {
    let part = part.as_os_str().as_encoded_bytes();
    let mut result = Vec::new();
    let mut rest = text;
    while let Some(start) = memmem::find(rest, part) {
        result.extend_from_slice(&rest[..start]);
        result.extend_from_slice(replacement.as_os_str().as_encoded_bytes());
        rest = &rest[start + part.len()..];
    }

    result.extend_from_slice(rest);
    result
}
