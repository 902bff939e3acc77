//! Assigns each file of `--output` to one input, its *owner*. A second input with the same output would otherwise
//! find that file up to date, and be skipped.
//!
//! `owners` has the rules, `real_parents` resolves names for them, and `case` extends them to disks that ignore case.
//! This module stores the owners in the job's state directory, because the job may be resumed with a list in another
//! order.

mod case;
mod owners;
mod real_parents;

use super::store::Job;
use owners::{Claim, Owners};
use rangemap::RangeSet;
use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _, SeekFrom, Write as _};
use std::mem;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use wq_base::{Fault, Kind};
use wq_files::output_file::OutputSettings;
use wq_ledger::matching::Digest;
use wq_ledger::{Ledger, MAX_DIGESTS};
use wq_sender::ListRecord;
use wq_template::OUT_COLUMN;

/// The size of a stored [`Claim`]: the hash of the file's name, the hash of the input, and the input's position in
/// little-endian order.
const CLAIM_SIZE: u64 = 32;

/// Which input of a job may create which `--output` file.
pub struct Outputs {
    owners: Owners,
    /// The claims that are not stored yet. A list is judged before its job exists.
    unsaved: Vec<u8>,
    file: Option<File>,
    has_checked_columns: bool,
}

impl Outputs {
    /// Starts without any owner. The commands run in `workdir`.
    pub fn new(settings: OutputSettings, workdir: &Path) -> Self {
        Self {
            owners: Owners::new(settings, workdir),
            unsaved: Vec::new(),
            file: None,
            has_checked_columns: false,
        }
    }

    /// Loads the owners from the earlier runs of `job`, which has this `ledger`. The caller must hold the job's lock.
    pub fn restore(&mut self, job: &Job, ledger: &Ledger) -> Result<(), Fault> {
        let restore = |claim: Claim| {
            self.owners
                .restore(claim, ledger.has_succeeded(claim.position));
        };
        open_claims(job, restore)
            .map(drop)
            .map_err(|error| job.cannot_write(&error))
    }

    /// Returns the name of the file at `path`, which is the same however its directory is spelled.
    pub fn canonical_name(&mut self, path: &Path) -> Option<PathBuf> {
        self.owners.canonical_name(path)
    }

    /// Whether `record` would replace a file that may come later in the list. If so, it should be claimed together with the
    /// rest of the list.
    pub fn may_replace_later_input(&self, record: &ListRecord) -> bool {
        self.owners.may_replace_later_input(record)
    }

    /// Reserves the `--output` file of each input in `records`. Marks the records whose
    /// file another input has reserved. Fails if the input list has a column named `out`.
    pub fn claim(&mut self, records: &mut VecDeque<ListRecord>) -> Result<(), Fault> {
        self.check_columns(records)?;

        // The stored reservations are needed only to resume the job with a new input list, which a job of over
        // `MAX_DIGESTS` inputs does not support.
        for claim in self.owners.claim_all(records) {
            if claim.position <= MAX_DIGESTS {
                self.unsaved.extend(claim.output);
                self.unsaved.extend(claim.input);
                self.unsaved.extend(claim.position.to_le_bytes());
            }
        }
        Ok(())
    }

    /// Stores the new reservations with `job`.
    pub fn save(&mut self, job: &Job) -> Result<(), Fault> {
        if self.unsaved.is_empty() {
            return Ok(());
        }
        self.append(job).map_err(|error| job.cannot_write(&error))
    }

    fn append(&mut self, job: &Job) -> io::Result<()> {
        let mut file = match self.file.take() {
            Some(file) => file,
            None => open_claims(job, |_| {})?,
        };

        // Sync now, because the reservation of an output file must be on disk before the input's success is recorded.
        file.write_all(&mem::take(&mut self.unsaved))?;
        self.file.insert(file).sync_data()
    }

    fn check_columns(&mut self, records: &VecDeque<ListRecord>) -> Result<(), Fault> {
        let Some(first) = records.front() else {
            return Ok(());
        };
        if !self.has_checked_columns && self.owners.template().hides_field(&first.body) {
            return Err(Fault::new(Kind::Config, OUT_COLUMN));
        }

        self.has_checked_columns = true;
        Ok(())
    }
}

/// The positions of the inputs that own their outputs. It follows the job's file of claims as that grows.
pub struct ClaimedPositions {
    path: PathBuf,
    /// How many claims of the file have been read.
    count: u64,
    positions: RangeSet<u64>,
}

impl ClaimedPositions {
    pub fn of(job: &Job) -> Self {
        Self {
            path: claims_path(job),
            count: 0,
            positions: RangeSet::new(),
        }
    }

    pub fn contains(&mut self, position: u64) -> io::Result<bool> {
        if !self.positions.contains(&position) {
            self.read_new_claims()?;
        }
        Ok(self.positions.contains(&position))
    }

    fn read_new_claims(&mut self) -> io::Result<()> {
        let mut file = File::open(&self.path)?;
        let count = file.metadata()?.len() / CLAIM_SIZE;
        file.seek(SeekFrom::Start(self.count * CLAIM_SIZE))?;

        let mut reader = BufReader::new(file);
        while self.count < count {
            let position = read_claim(&mut reader)?.position;
            if (1..=MAX_DIGESTS).contains(&position) {
                self.positions.insert(position..position + 1);
            }
            self.count += 1;
        }
        Ok(())
    }
}

/// Returns the digest of each input's output by the input's position. Inputs that own no output are left out.
pub fn by_position(job: &Job) -> Result<HashMap<u64, Digest>, Fault> {
    // An input claims its output after the directories above it.
    let mut outputs = HashMap::new();
    open_claims(job, |claim| {
        outputs.insert(claim.position, claim.output);
    })
    .map_err(|error| job.cannot_write(&error))?;
    Ok(outputs)
}

/// Deletes the claims of a `job` that another job has replaced in its state directory.
pub fn remove_claims(job: &Job) {
    let _ = std::fs::remove_file(claims_path(job));
}

fn claims_path(job: &Job) -> PathBuf {
    // The batch ID distinguishes jobs that have the same name.
    job.file(&format!("outputs-{}", job.record.batch))
}

/// Opens the job's file of claims for appending, and passes each stored claim to `restore`.
fn open_claims(job: &Job, mut restore: impl FnMut(Claim)) -> io::Result<File> {
    let file = File::options()
        .read(true)
        .append(true)
        .create(true)
        .mode(0o600)
        .open(claims_path(job))?;

    // Cut off any incomplete claim at the end.
    let count = file.metadata()?.len() / CLAIM_SIZE;
    file.set_len(count * CLAIM_SIZE)?;

    let mut reader = BufReader::new(&file);
    for _ in 0..count {
        // Positions start at 1, so a claim of zeros, as a power cut may leave, is not valid.
        let claim = read_claim(&mut reader)?;
        if claim.position > 0 {
            restore(claim);
        }
    }
    Ok(file)
}

fn read_claim(from: &mut impl Read) -> io::Result<Claim> {
    let mut claim = Claim::default();
    let mut position = [0; 8];
    for field in [&mut claim.output[..], &mut claim.input, &mut position] {
        from.read_exact(field)?;
    }

    claim.position = u64::from_le_bytes(position);
    Ok(claim)
}
