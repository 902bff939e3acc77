//! Gives each file of `--output` to one input. A second input would otherwise find that file up to date.
//!
//! The first input of a list owns its output. A later list may have another order, so the job's directory
//! remembers the owners, and an input that has succeeded keeps its output.

use super::ledger::MAX_DIGESTS;
use super::store::Job;
use crate::template::{OUT_COLUMN, OutputTemplate};
use ring::digest::{SHA256, digest};
use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io::{self, BufReader, Read as _, Write as _};
use std::num::NonZeroU64;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Component, PathBuf};
use work_queue::base::{Fault, Kind};
use work_queue::new_task::Record;

/// Stored data: the digest of an output, that of its input, and the input's position in little-endian order.
type Entry = [u8; 32];

type OutputDigest = [u8; 16];

#[derive(Clone, Copy)]
struct Owner {
    /// Equal inputs share their output.
    input: [u8; 8],
    position: u64,
}

/// The input of each output. No I/O.
pub struct Owners {
    template: OutputTemplate,
    owners: HashMap<OutputDigest, Owner>,
}

impl Owners {
    pub fn new(template: OutputTemplate) -> Self {
        Self {
            template,
            owners: HashMap::new(),
        }
    }

    /// Marks `record` if another input owns its output. Otherwise returns the entry that makes it the owner.
    pub fn claim(&mut self, record: &mut Record) -> Option<Entry> {
        // The worker reports an input that has no output.
        let path = self.template.path(&record.body).ok()?;
        let path: PathBuf = path
            .components()
            .filter(|it| *it != Component::CurDir)
            .collect();
        let output = short_digest(path.as_os_str().as_encoded_bytes());
        let own = Owner {
            input: short_digest(&record.body),
            position: record.number,
        };
        let owner = self.owners.entry(output).or_insert(own);
        if owner.input != own.input {
            record.same_output_as = NonZeroU64::new(owner.position);
            return None;
        }
        let entry = [&output[..], &own.input, &own.position.to_le_bytes()].concat();
        entry.try_into().ok()
    }
}

/// The [`Owners`] of a job, with the file that remembers them.
pub struct Outputs {
    owners: Owners,
    job: Job,
    file: File,
    has_checked_columns: bool,
}

impl Outputs {
    /// Restores the owners that have succeeded.
    pub fn open(job: &Job, template: OutputTemplate) -> Result<Self, Fault> {
        let ledger = job.read_ledger()?;
        let mut owners = Owners::new(template);
        let mut restore = || {
            // The batch tells jobs of one name apart.
            let path = job.file(&format!("outputs-{}", job.record.batch));
            let mut options = File::options();
            options.read(true).append(true).create(true).mode(0o600);
            let file = options.open(path)?;
            let count = file.metadata()?.len() / size_of::<Entry>() as u64;
            file.set_len(count * size_of::<Entry>() as u64)?;
            let mut reader = BufReader::new(&file);
            for _ in 0..count {
                let (mut output, mut input, mut position) = ([0; 16], [0; 8], [0; 8]);
                for field in [&mut output[..], &mut input, &mut position] {
                    reader.read_exact(field)?;
                }
                let position = u64::from_le_bytes(position);
                if position > 0 && ledger.has_succeeded(position) {
                    let owner = Owner { input, position };
                    owners.owners.entry(output).or_insert(owner);
                }
            }
            io::Result::Ok(file)
        };
        Ok(Self {
            file: restore().map_err(|error| job.cannot_write(&error))?,
            owners,
            job: job.clone(),
            has_checked_columns: false,
        })
    }

    /// Marks the `records` whose output has another owner. Fails if the list has a column named `out`.
    pub fn claim(&mut self, records: &mut VecDeque<Record>) -> Result<(), Fault> {
        if let Some(first) = records.front().filter(|_| !self.has_checked_columns) {
            self.has_checked_columns = true;
            if self.owners.template.hides_field(&first.body) {
                return Err(Fault::new(Kind::Config, OUT_COLUMN));
            }
        }
        let mut entries = Vec::new();
        for record in records {
            // No later list can continue a longer job.
            let entry = self.owners.claim(record);
            entries.extend(entry.filter(|_| record.number <= MAX_DIGESTS));
        }
        if entries.is_empty() {
            return Ok(());
        }
        // The disk must have an owner before the ledger has its success.
        let written = self.file.write_all(entries.as_flattened());
        let synced = written.and_then(|()| self.file.sync_data());
        synced.map_err(|error| self.job.cannot_write(&error))
    }
}

fn short_digest<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let hash = digest(&SHA256, bytes);
    hash.as_ref().first_chunk().copied().unwrap_or([0; N])
}
