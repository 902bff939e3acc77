//! Checks that the `--output` files of remote hosts arrive on this machine.
//!
//! A host that has not mounted a share makes its files on its own disk. That is a mistake: the host's files are
//! *misplaced*, and their inputs are not done. Only if the job has `--workdir` and no host's files arrive, the user may mean
//! to fetch them later, so they are merely reported as missing.

use super::added_workers::AddedWorkers;
use crate::store::Job;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::mem;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use wq_base::output::Report;
use wq_base::{counted, escape};
use wq_ledger::Ledger;
use wq_slots::sink::StoredFile;

/// How far the time of a file may lag behind the clock, in milliseconds.
const CLOCK_TICK_MS: u64 = 20;

/// How far the time of a file may lag behind the clock, in milliseconds, if its file system stores only whole seconds.
const COARSE_CLOCK_TICK_MS: u64 = 2000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Arrival {
    Here,
    Missing,
    Misplaced,
}

/// The output files that this machine cannot see.
#[derive(Clone, Default)]
pub struct MissingFiles {
    by_host: BTreeMap<String, OfHost>,
    first: Option<StoredFile>,
    has_warned: bool,
}

#[derive(Clone, Default)]
struct OfHost {
    /// The missing files whose inputs count as done, by the positions of those inputs.
    done: BTreeMap<u64, StoredFile>,
    /// The number of inputs whose success was revoked.
    revoked: u64,
}

pub struct Arrivals {
    job: Job,
    /// The directory on this machine that corresponds to the commands' working directory.
    directory: OnceCell<PathBuf>,
    sharing_hosts: BTreeSet<String>,
    left_out: BTreeSet<String>,
    /// The positions of the inputs whose files the job's state directory lists as missing.
    remembered: BTreeSet<u64>,
    pub missing: MissingFiles,
}

impl Arrivals {
    pub fn new(job: &Job) -> Self {
        Self {
            job: job.clone(),
            directory: OnceCell::new(),
            sharing_hosts: BTreeSet::new(),
            left_out: BTreeSet::new(),
            remembered: BTreeSet::new(),
            missing: MissingFiles::default(),
        }
    }

    /// Like [`Self::new`], for the job's run, which takes over the files that earlier runs have found missing.
    pub fn resume(job: &Job, ledger: &Ledger, report: &Report) -> Self {
        let mut arrivals = Self::new(job);
        for (position, file) in AddedWorkers::of(job).missing_files() {
            arrivals.remembered.insert(position);

            // A file that is here by now says nothing about its host, because the user may have fetched it.
            if ledger.has_succeeded(position) && !arrivals.is_here(&file) {
                arrivals.missing.add(position, &file);
                arrivals.missing.first.get_or_insert(file);
            }
        }

        arrivals.forget_settled();
        arrivals.missing.warn(report);
        arrivals
    }

    /// Tells later runs that the `file` of the input at `position` is missing. Call this before recording the success.
    pub fn remember(&mut self, position: u64, file: &StoredFile) {
        self.remembered.insert(position);
        AddedWorkers::of(&self.job).set_missing_file(position, Some(file.clone()));
    }

    /// Tells later runs which files have been seen, or belong to inputs that no longer count as done. Call this after
    /// revoking those inputs.
    pub fn forget_settled(&mut self) {
        for position in mem::take(&mut self.remembered) {
            if self.missing.contains(position) {
                self.remembered.insert(position);
            } else {
                AddedWorkers::of(&self.job).set_missing_file(position, None);
            }
        }
    }

    /// Judges the `file` of the input at `position`, whose task is not acknowledged yet. If the file is misplaced, the
    /// caller must leave its host out, and let the input run elsewhere.
    pub fn check(&mut self, position: u64, file: &StoredFile, report: &Report) -> Arrival {
        if self.look_for(file) {
            return Arrival::Here;
        }
        self.missing.warn(report);

        if self.expects_files_of(&file.host) {
            self.left_out.insert(file.host.clone());
            Arrival::Misplaced
        } else {
            self.missing.add(position, file);
            Arrival::Missing
        }
    }

    /// Looks for the `file` of the input at `position`, whose task is already acknowledged.
    pub(crate) fn check_late(&mut self, position: u64, file: &StoredFile) {
        if !self.look_for(file) {
            self.missing.add(position, file);
        }
    }

    /// Returns the positions of the inputs that count as done, but whose files have turned out to be misplaced. The
    /// caller must revoke their successes.
    pub fn take_misplaced(&mut self) -> Vec<u64> {
        let mut by_host = mem::take(&mut self.missing.by_host);
        let mut positions = Vec::new();

        for (host, files) in &mut by_host {
            if !files.done.is_empty() && self.expects_files_of(host) {
                // On a slow share, a file may have arrived since the first look.
                files.done.retain(|_, file| !self.is_here(file));

                files.revoked += files.done.len() as u64;
                positions.extend(mem::take(&mut files.done).into_keys());
            }
        }

        by_host.retain(|_, files| !files.done.is_empty() || files.revoked > 0);
        self.missing.by_host = by_host;
        positions
    }

    /// Returns whether `file` is on this machine, and remembers what that says about its host.
    fn look_for(&mut self, file: &StoredFile) -> bool {
        if !self.is_here(file) {
            self.missing.first.get_or_insert_with(|| file.clone());
            return false;
        }

        // An older file may be a copy that the user has fetched from a host that shares nothing.
        let path = self.local_path(&file.path);
        let is_known = self.sharing_hosts.contains(&file.host);
        if !is_known && has_changed_since(&path, self.job.record.started_ms) {
            self.sharing_hosts.insert(file.host.clone());
            AddedWorkers::of(&self.job).add_sharing_host(&file.host);
        }
        true
    }

    /// Whether `file` is on this machine, even if a network file system has cached something else.
    fn is_here(&self, file: &StoredFile) -> bool {
        let path = self.local_path(&file.path);
        let is_current = || {
            path.symlink_metadata()
                .is_ok_and(|metadata| !is_older(&metadata, file))
        };
        if is_current() {
            return true;
        }

        // Opening a directory makes NFS ask the server whether it has changed, and then drop what it knows of its entries.
        // The missing entry may be one of the directories, so begin at the top.
        let directories: Vec<_> = path.ancestors().skip(1).collect();
        for directory in directories.into_iter().rev() {
            let _ = File::open(directory.join("."));
        }
        is_current()
    }

    fn local_path(&self, path: &[u8]) -> PathBuf {
        let directory = self.directory.get_or_init(|| local_directory(&self.job));
        directory.join(OsStr::from_bytes(path))
    }

    /// Whether the files of `host` must arrive on this machine.
    fn expects_files_of(&self, host: &str) -> bool {
        self.job.record.workdir().is_none() || self.has_sharing_host_besides(host)
    }

    fn has_sharing_host_besides(&self, host: &str) -> bool {
        let known = AddedWorkers::of(&self.job).sharing_hosts();
        known
            .iter()
            .any(|other| other != host && !self.left_out.contains(other))
    }
}

impl MissingFiles {
    fn add(&mut self, position: u64, file: &StoredFile) {
        let files = self.by_host.entry(file.host.clone()).or_default();
        files.done.insert(position, file.clone());
    }

    fn contains(&self, position: u64) -> bool {
        self.by_host
            .values()
            .any(|files| files.done.contains_key(&position))
    }

    pub fn extend(&mut self, other: &Self) {
        self.first = self.first.take().or_else(|| other.first.clone());

        for (host, more) in &other.by_host {
            let files = self.by_host.entry(host.clone()).or_default();
            files.done.extend(more.done.clone());
            files.revoked += more.revoked;
        }
    }

    /// Warns about the first missing file, once.
    pub fn warn(&mut self, report: &Report) {
        let Some(file) = &self.first else {
            return;
        };

        if !self.has_warned {
            self.has_warned = true;
            report.warn_always(&format!(
                "{} has made `{}`, but that file is not on this machine; if its directory should be shared, mount it \
                 on that host; otherwise add --transfer to fetch the outputs, or --workdir DIR to leave them on the hosts",
                escape(file.host.as_bytes()),
                escape(&file.path)
            ));
        }
    }

    /// Returns the number of inputs that are not done because their files are misplaced.
    pub fn revoked(&self) -> u64 {
        self.by_host.values().map(|files| files.revoked).sum()
    }

    /// Returns a remark for the summary about each host.
    pub fn remarks(&self) -> impl Iterator<Item = String> {
        self.by_host.iter().map(|(host, files)| {
            let outputs = counted(files.done.len() as u64 + files.revoked, "output");
            format!(
                "{outputs} only on {}, not on this machine",
                escape(host.as_bytes())
            )
        })
    }
}

pub(super) fn local_directory(job: &Job) -> PathBuf {
    let workdir = job.record.work().local_workdir().ok().flatten();
    job.record
        .list_directory()
        .join(workdir.unwrap_or_default())
}

/// Whether the file at `path` has appeared or changed since `start_ms`, in milliseconds since 1970.
fn has_changed_since(path: &Path, start_ms: u64) -> bool {
    let Ok(metadata) = path.symlink_metadata() else {
        return false;
    };

    let seconds = u64::try_from(metadata.ctime()).unwrap_or(0);
    let nanoseconds = u64::try_from(metadata.ctime_nsec()).unwrap_or(0);
    let changed_ms = seconds
        .saturating_mul(1000)
        .saturating_add(nanoseconds / 1_000_000);

    changed_ms >= start_ms.saturating_sub(tick_ms(nanoseconds))
}

/// Whether the `local` file is an earlier output in the place of the host's `file`. A shared file has the same time on both
/// machines, whatever their clocks say.
fn is_older(local: &Metadata, file: &StoredFile) -> bool {
    let local = local
        .modified()
        .ok()
        .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    let Some((local, of_host)) = local.zip(file.modified) else {
        return false;
    };
    local + Duration::from_millis(tick_ms(local.subsec_nanos().into())) < of_host
}

/// Returns how far a file's time with these `nanoseconds` may lag behind the clock, in milliseconds.
fn tick_ms(nanoseconds: u64) -> u64 {
    if nanoseconds == 0 {
        COARSE_CLOCK_TICK_MS
    } else {
        CLOCK_TICK_MS
    }
}
