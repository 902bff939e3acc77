//! Assigns each file of `--output` to one input, its *owner*. A second input with the same output would otherwise
//! find that file up to date, and be skipped.
//!
//! The first input in a list that names an output file owns that file. The owners are stored in the job's state
//! directory, because the job may be resumed with a list in another order. An owner from an earlier run keeps its file
//! if that input has succeeded or if the file exists.
//!
//! One input's output may not be a directory that contains another input's output: once created as a parent, the
//! directory would count as up to date. To detect this, the first input whose output is below a directory also owns
//! that directory, which is stored under its name plus a final slash.

use super::ledger::MAX_DIGESTS;
use super::store::Job;
use crate::template::{OUT_COLUMN, OutputTemplate};
use ring::digest::{SHA256, digest};
use std::cell::OnceCell;
use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io::{self, BufReader, Read as _, Write as _};
use std::num::NonZeroU64;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{self, Component, Path, PathBuf};
use work_queue::base::{Fault, Kind};
use work_queue::new_task::ListRecord;

/// The on-disk record of which input may create an `--output` file. It holds the hash of the file's name, the hash of
/// the input, and the input's position in little-endian order.
type Entry = [u8; 32];

type OutputDigest = [u8; 16];

#[derive(Clone, Copy)]
struct Owner {
    /// The digest of the input. Equal inputs share their output.
    input: [u8; 8],
    position: u64,
    /// Whether this input reserved its `--output` file in an earlier run of the job, and has not succeeded. The file
    /// may exist nevertheless, if it was made just before a crash.
    is_unfinished: bool,
}

/// Maps each `--output` file to the one input that may create it.
pub struct Owners {
    template: OutputTemplate,
    by_name: HashMap<OutputDigest, Owner>,
    /// The directory in which the commands run.
    workdir: PathBuf,
    real_workdir: OnceCell<PathBuf>,
    /// The parent directory of the previous output file, as written and as resolved. It is cached because the next
    /// output is usually in the same directory.
    latest_parent: Option<(PathBuf, PathBuf)>,
}

impl Owners {
    pub fn new(template: OutputTemplate) -> Self {
        Self {
            template,
            by_name: HashMap::new(),
            workdir: ".".into(),
            real_workdir: OnceCell::new(),
            latest_parent: None,
        }
    }

    /// Reserves the `--output` file of the input `record` for that input, and returns the entries to store on disk. If
    /// another input has reserved the file, sets `record.same_output_as` to that input's position and returns no
    /// entries.
    pub fn claim(&mut self, record: &mut ListRecord) -> Vec<Entry> {
        // If the input has no valid output name, the worker reports the error.
        let Some(name) = self.name_of(&record.body) else {
            return Vec::new();
        };
        let own = Owner {
            input: short_digest(&record.body),
            position: record.number,
            is_unfinished: false,
        };
        let parents = || {
            name.ancestors()
                .skip(1)
                .filter(|it| it.file_name().is_some())
        };
        let output = as_output(&name);
        let rivals = [(output, &*name), (as_parent(&name), &*name)].into_iter();
        let mut rivals = rivals.chain(parents().map(|it| (as_output(it), it)));
        let exists = |name| self.workdir.join(name).symlink_metadata().is_ok();
        let rival = rivals.find_map(|(digest, name)| {
            let owner = self.by_name.get(&digest)?;
            (owner.input != own.input && (!owner.is_unfinished || exists(name))).then_some(owner)
        });
        if let Some(rival) = rival {
            record.same_output_as = NonZeroU64::new(rival.position);
            return Vec::new();
        }
        let mut entries = Vec::new();
        for digest in parents().map(as_parent).chain([output]) {
            let is_free = self.by_name.get(&digest).is_none_or(|it| it.is_unfinished);
            if is_free {
                self.by_name.insert(digest, own);
            }
            if is_free || digest == output {
                let entry = [&digest[..], &own.input, &own.position.to_le_bytes()].concat();
                entries.extend(Entry::try_from(entry));
            }
        }
        entries
    }

    /// Returns the canonical name of an input's output, which is the same however the path is spelled. The name is
    /// relative to the working directory if possible, because that directory may move.
    fn name_of(&mut self, body: &[u8]) -> Option<PathBuf> {
        let path = self.template.path(body).ok()?;
        let (parent, file) = (path.parent()?, path.file_name()?);
        let workdir = self.real_workdir.get_or_init(|| resolve(&self.workdir));
        let known = self.latest_parent.take().filter(|(it, _)| it == parent);
        let resolved = known.unwrap_or_else(|| (parent.to_owned(), resolve(&workdir.join(parent))));
        let real = self.latest_parent.insert(resolved).1.join(file);
        Some(real.strip_prefix(workdir).unwrap_or(&real).to_owned())
    }
}

/// The [`Owners`] of a job's `--output` files (which input may create which file), with the file that stores them.
pub struct Outputs {
    owners: Owners,
    job: Job,
    file: File,
    has_checked_columns: bool,
}

impl Outputs {
    /// Opens the file that records which input may create each `--output` file, and loads the entries of earlier runs.
    pub fn open(job: &Job, template: OutputTemplate) -> Result<Self, Fault> {
        let ledger = job.read_ledger()?;
        let mut owners = Owners::new(template);
        owners.workdir = job.record.workdir().unwrap_or(owners.workdir);
        let mut restore = || {
            // The batch ID distinguishes jobs that have the same name.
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
                let is_free = owners
                    .by_name
                    .get(&output)
                    .is_none_or(|it| it.is_unfinished);
                if position > 0 && is_free {
                    let is_unfinished = !ledger.has_succeeded(position);
                    owners.by_name.insert(
                        output,
                        Owner {
                            input,
                            position,
                            is_unfinished,
                        },
                    );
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

    /// Reserves the `--output` file of each input in `records`, and stores the reservations. Marks the records whose
    /// file another input has reserved. Fails if the input list has a column named `out`.
    pub fn claim(&mut self, records: &mut VecDeque<ListRecord>) -> Result<(), Fault> {
        if let Some(first) = records.front().filter(|_| !self.has_checked_columns) {
            self.has_checked_columns = true;
            if self.owners.template.hides_field(&first.body) {
                return Err(Fault::new(Kind::Config, OUT_COLUMN));
            }
        }
        let mut entries = Vec::new();
        for record in records {
            // Store the reservations of `--output` files only for the first `MAX_DIGESTS` inputs. They are needed only
            // to resume the job with a new input list, which a longer job does not support.
            let claimed = self.owners.claim(record);
            if record.number <= MAX_DIGESTS {
                entries.extend(claimed);
            }
        }
        if entries.is_empty() {
            return Ok(());
        }
        // Sync now, because the reservation of an output file must be on disk before the input's success is recorded.
        let written = self.file.write_all(entries.as_flattened());
        let synced = written.and_then(|()| self.file.sync_data());
        synced.map_err(|error| self.job.cannot_write(&error))
    }
}

/// Returns the absolute path of `directory` without links and `..`. The directory need not exist.
fn resolve(directory: &Path) -> PathBuf {
    let directory = path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    let mut existing = directory.ancestors().filter_map(|ancestor| {
        Some((
            ancestor.canonicalize().ok()?,
            directory.strip_prefix(ancestor).ok()?,
        ))
    });
    let (mut real, rest) = existing.next().unwrap_or((PathBuf::new(), &directory));
    for component in rest.components() {
        if component == Component::ParentDir {
            real.pop();
        } else {
            real.push(component);
        }
    }
    real
}

fn as_output(name: &Path) -> OutputDigest {
    short_digest(name.as_os_str().as_encoded_bytes())
}

fn as_parent(name: &Path) -> OutputDigest {
    as_output(&name.join(""))
}

fn short_digest<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let hash = digest(&SHA256, bytes);
    hash.as_ref().first_chunk().copied().unwrap_or([0; N])
}
