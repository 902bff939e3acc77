//! The file that stores the outcomes of a job's inputs (its ledger). Apart from its header, it is only
//! appended to, or replaced as a whole.

use crate::checkpoint::{Checkpoint, HEADER_SIZE};
use crate::format::Size;
use crate::reserve::{allocate, disable_copy_on_write};
use crate::results::ResultFiles;
use crate::syncer::Syncer;
use crate::{Entry, Ledger, digests, format, legacy};
use rangemap::RangeSet;
use rustix::io::Errno;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek as _, SeekFrom, Write};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::NamedTempFile;
use wq_base::disk;
use wq_base::number_map::NumberMap;
use wq_base::outcome::Output;

const FILE: &str = "ledger";

/// The number of bytes by which a job's file of outcomes may exceed twice its necessary size before it is compacted.
const SLACK: u64 = 1024 * 1024;

/// The minimum number of bytes that are preallocated after the end of a job's file of outcomes. When the disk is full,
/// that is room to record the outcomes of about three thousand running tasks.
const RESERVE: u64 = 64 * 1024;

pub struct Journal {
    directory: PathBuf,
    file: Arc<File>,
    /// The offset at which the last complete entry ends.
    end: u64,
    /// The offset up to which disk space has been preallocated for the file.
    allocated: u64,
    /// The file size at which compacting the file is next considered.
    limit: u64,
    /// Maps a task's position (its number in the job) to the file offset of the entry that stores its output. Each
    /// offset is stored plus one, so that zero can mean that the task has no such entry.
    offsets: NumberMap<u64>,
    /// The total size in bytes of the task outputs in the file that have not been printed yet.
    held_bytes: u64,
    syncer: Syncer,
}

impl Journal {
    /// Applies the stored entries of the job in `directory` to `ledger`, without changing any file.
    pub fn read(directory: &Path, batch: &str, ledger: &mut Ledger) -> io::Result<()> {
        match File::open(directory.join(FILE)) {
            Ok(file) => restore(&file, directory, ledger, |_, _| {}).map(drop),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                legacy::read(directory, batch, |entry, _, _| {
                    ledger.apply(entry);
                    Ok(())
                })
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the last checkpoint of the job in `directory`, if the machine has restarted since.
    pub fn checkpoint_before_restart(directory: &Path) -> Option<Checkpoint> {
        Checkpoint::read_after_restart(&File::open(directory.join(FILE)).ok()?, directory)
    }

    /// Applies the stored entries of the job in `directory` to `ledger`, and opens their file for appending. Each
    /// checkpoint syncs the `results`. The caller must hold the job's lock.
    pub fn open(
        directory: &Path,
        batch: &str,
        mut results: ResultFiles,
        ledger: &mut Ledger,
    ) -> io::Result<Self> {
        let file = Arc::new(open_file(directory, batch)?);
        let header = Checkpoint::read(&file);

        let mut offsets = NumberMap::default();
        let end = restore(&file, directory, ledger, |position, offset| {
            // Offsets are stored plus one, because zero means that there is no entry.
            offsets.set(position, offset + 1);
        })?;
        // Cut off any incomplete entry at the end.
        file.set_len(end)?;

        // The last successes of a killed run still wait for a checkpoint. After a restart, `restore` has left them out.
        let of_this_boot = header.filter(Checkpoint::is_of_this_boot);
        let safe_end = of_this_boot.map_or(end, |header| header.safe_end.min(end));

        results.files.push(directory.join(digests::FILE));
        let mut journal = Self {
            directory: directory.to_owned(),
            syncer: Syncer::start(Arc::clone(&file), directory, (safe_end, end), results)?,
            file,
            end,
            allocated: end,
            limit: 2 * end + SLACK,
            offsets,
            held_bytes: 0,
        };

        // A rewrite adds a missing header, and removes the entries that were left out.
        if header.is_some_and(|header| header.is_of_this_boot() || header.safe_end >= end) {
            Checkpoint::now(safe_end).write(&journal.file)?;
            journal.count_held_bytes(ledger)?;
        } else {
            journal.rewrite(ledger)?;
        }
        Ok(journal)
    }

    /// Adds the size of each output in `ledger` that is still to be printed to `held_bytes`.
    fn count_held_bytes(&mut self, ledger: &Ledger) -> io::Result<()> {
        for entry in ledger.entries() {
            if let Entry::Held(position, _) = entry {
                let (_, size) = self.held(position)?;
                self.held_bytes += size.total;
            }
        }
        Ok(())
    }

    /// Deletes the outcomes and the input hashes that an earlier job has stored in `directory`.
    pub fn remove(directory: &Path) {
        for name in [FILE, digests::FILE] {
            let _ = std::fs::remove_file(directory.join(name));
        }
        legacy::remove(directory);
    }

    /// Appends `entry` to the file. For an `Entry::Held`, the task's `output` is stored with it, to be printed later.
    pub fn append(&mut self, entry: &Entry, output: &Output) -> io::Result<()> {
        let written = match entry {
            Entry::Held(position, _) => {
                let stderr = output.stderr.size()?;
                let size = Size {
                    total: output.stdout.size()? + stderr,
                    stderr,
                };

                let mut file = &*self.file;
                file.seek(SeekFrom::Start(self.end))?;
                let mut to = BufWriter::new(file);
                write_entry(&mut to, entry, size, |to| {
                    output.stdout.copy_to(to)?;
                    output.stderr.copy_to(to)
                })?;
                to.flush()?;

                // Offsets are stored plus one, because zero means that there is no entry.
                self.offsets.set(*position, self.end + 1);
                self.held_bytes += size.total;
                let line_length = format::line(entry, size).len() as u64;
                line_length + size.total + format::END_OF_OUTPUT.len() as u64
            }
            Entry::Settled(..) | Entry::Failed(_) | Entry::NewList(_) | Entry::Listed(_) => {
                let line = format::line(entry, Size::default());
                self.file.write_all_at(line.as_bytes(), self.end)?;
                line.len() as u64
            }
        };

        self.end += written;
        self.syncer.on_append(self.end);
        Ok(())
    }

    /// Returns a reader for the stored output of the task at `position`, and the size of that output.
    pub fn held(&self, position: u64) -> io::Result<(impl Read + use<'_>, Size)> {
        let damaged = || io::Error::new(io::ErrorKind::InvalidData, "held output is missing");
        let offset = self.offsets.get(position).checked_sub(1);
        let mut file = &*self.file;
        file.seek(SeekFrom::Start(offset.ok_or_else(damaged)?))?;

        let mut reader = BufReader::new(file);
        let (_, size) = format::read_line(&mut reader)?.ok_or_else(damaged)?;
        Ok((reader.take(size.total), size))
    }

    /// Records that a stored output of this `size` has been printed, so that it is no longer needed in the file.
    pub fn release(&mut self, size: Size) {
        self.held_bytes = self.held_bytes.saturating_sub(size.total);
    }

    /// Compacts the file of outcomes if it has grown too much, and preallocates space for the next entries. Fails if the
    /// disk has no room for them, or if a sync has failed. `ledger` must be up to date with the file, because compacting
    /// rewrites the file from it.
    pub fn maintain(&mut self, ledger: &Ledger) -> io::Result<()> {
        // A new file would void the checkpoint that is being taken.
        if self.end > self.limit && !self.syncer.is_taking_checkpoint() {
            self.compact(ledger, SLACK);
        }

        if self.allocated < self.end + RESERVE {
            match allocate(&self.file, self.end, 2 * RESERVE) {
                Err(error @ (Errno::NOSPC | Errno::DQUOT)) => return Err(error.into()),
                // Other errors are ignored, because not every file system can preallocate space.
                _ => self.allocated = self.end + 2 * RESERVE,
            }
        }

        self.syncer.check()
    }

    /// Waits until the input hashes and all entries are on disk. This is no checkpoint, so it makes no success safe.
    pub fn sync(&self) -> io::Result<()> {
        // The files are opened anew, because each open file reports a failure once, and the syncer must learn of it too.
        for name in [digests::FILE, FILE] {
            if let Ok(file) = File::open(self.directory.join(name)) {
                disk::sync(&file)?;
            }
        }
        Ok(())
    }

    /// Returns the size that stdout had before the output of the successes that no checkpoint covers.
    pub fn safe_stdout_size(&self) -> u64 {
        self.syncer.safe_stdout_size()
    }

    /// Frees the reserved space, takes the last checkpoint, and compacts the file. After a
    /// [`SyncFailure`](crate::SyncFailure), the file has lost the successes since the last checkpoint, unlike `ledger`.
    pub fn close(&mut self, ledger: &Ledger) -> io::Result<()> {
        let freed = self.file.set_len(self.end);
        self.allocated = self.end;
        self.syncer.finish().and(freed)?;

        self.compact(ledger, RESERVE);
        Ok(())
    }

    /// Rewrites the file if that frees most of it. Without room for a copy, the file stays as it is.
    fn compact(&mut self, ledger: &Ledger, slack: u64) {
        if self.end > 2 * self.held_bytes + slack {
            let _ = self.rewrite(ledger);
            self.limit = 2 * self.end + SLACK;
        }
    }

    /// Replaces the file with the entries of `ledger`. The successes that no checkpoint covers yet come last.
    pub fn rewrite(&mut self, ledger: &Ledger) -> io::Result<()> {
        let unsynced = self.unsynced_positions()?;
        let mut safe_end = 0;

        let file = replace(&self.directory, |to| {
            to.seek(SeekFrom::Start(HEADER_SIZE))?;
            for entry in ledger.entries() {
                self.write_all(to, split(entry, &unsynced).synced)?;
            }

            safe_end = to.stream_position()?;
            for entry in ledger.entries() {
                self.write_all(to, split(entry, &unsynced).unsynced)?;
            }
            Checkpoint::now(safe_end).write(to.get_ref())
        })?;

        self.file = Arc::new(file);
        self.end = self.file.metadata()?.len();
        self.allocated = self.end;
        self.syncer
            .on_rewrite(Arc::clone(&self.file), (safe_end, self.end));
        self.index()
    }

    /// Returns the positions of the tasks that have got results since the last checkpoint.
    fn unsynced_positions(&self) -> io::Result<RangeSet<u64>> {
        let safe_end = self.syncer.safe_end();
        let mut unsynced = RangeSet::new();

        format::replay(&mut BufReader::new(&*self.file), |entry, offset| {
            if offset >= safe_end {
                unsynced.extend(entry.with_results().filter(|range| !range.is_empty()));
            }
        })?;
        Ok(unsynced)
    }

    /// Writes `entries` to a new file, each with the output that is stored for it.
    fn write_all(&self, to: &mut impl Write, entries: Vec<Entry>) -> io::Result<()> {
        entries.into_iter().try_for_each(|entry| match entry {
            Entry::Held(position, _) => {
                let (mut output, size) = self.held(position)?;
                write_entry(to, &entry, size, |to| io::copy(&mut output, to).map(drop))
            }
            _ => to.write_all(format::line(&entry, Size::default()).as_bytes()),
        })
    }

    /// Rebuilds `offsets`, the table that locates the stored task outputs, by reading the file after it was rewritten.
    /// This is a separate pass to save memory: the rewrite still needs the old table, so both would exist at once.
    fn index(&mut self) -> io::Result<()> {
        self.offsets = NumberMap::default();
        self.held_bytes = 0;

        let mut reader = BufReader::new(&*self.file);
        let mut offset = reader.seek(SeekFrom::Start(HEADER_SIZE))?;
        while let Some((entry, size)) = format::read_line(&mut reader)? {
            let start = offset;
            offset += format::line(&entry, size).len() as u64;
            if let Entry::Held(position, _) = entry {
                self.offsets.set(position, start + 1);
                self.held_bytes += size.total;
                offset += size.total + 1;
                reader.seek_relative((size.total + 1).try_into().map_err(io::Error::other)?)?;
            }
        }
        Ok(())
    }
}

/// Opens the ledger's file in `directory`, or creates it with a header.
fn open_file(directory: &Path, batch: &str) -> io::Result<File> {
    let path = directory.join(FILE);
    if !path.try_exists()? && legacy::exists(directory) {
        convert_legacy(directory, batch)?;
    }
    legacy::remove(directory);

    let mut options = File::options();
    options.read(true).write(true).create(true).mode(0o600);
    let file = options.open(path)?;
    disable_copy_on_write(&file);

    if file.metadata()?.len() == 0 {
        Checkpoint::now(HEADER_SIZE).write(&file)?;
    }
    Ok(file)
}

/// Applies the entries of `file`, which is in `directory`, to `ledger`, and returns where they end. Calls `on_held` with
/// the position and the offset of each stored output.
fn restore(
    file: &File,
    directory: &Path,
    ledger: &mut Ledger,
    mut on_held: impl FnMut(u64, u64),
) -> io::Result<u64> {
    let checkpoint = Checkpoint::read_after_restart(file, directory);
    let trusted_end = checkpoint.map_or(u64::MAX, |checkpoint| checkpoint.safe_end);

    format::replay(&mut BufReader::new(file), |entry, offset| {
        if offset >= trusted_end {
            return ledger.apply_unsynced(entry);
        }

        ledger.apply(entry);
        if let Entry::Held(position, _) = entry {
            on_held(*position, offset);
        }
    })
}

/// The parts of an entry that a checkpoint covers, and the parts that it does not cover.
#[derive(Default)]
struct Parts {
    synced: Vec<Entry>,
    unsynced: Vec<Entry>,
}

/// Splits `entry` at the positions whose results are `unsynced`.
fn split(entry: Entry, unsynced: &RangeSet<u64>) -> Parts {
    let mut parts = Parts::default();
    match entry {
        Entry::Settled(all, ending) if ending.is_success() => {
            let part = |positions| Entry::Settled(positions, ending);
            parts.synced.extend(unsynced.gaps(&all).map(part));

            let overlaps = unsynced.overlapping(&all);
            let inside = overlaps.map(|range| range.start.max(all.start)..range.end.min(all.end));
            parts.unsynced.extend(inside.map(part));
        }
        Entry::Held(position, _) if unsynced.contains(&position) => parts.unsynced.push(entry),
        _ => parts.synced.push(entry),
    }
    parts
}

/// Writes a ledger file with the outcomes that release 0.4.0 has stored in `directory`.
fn convert_legacy(directory: &Path, batch: &str) -> io::Result<File> {
    replace(directory, |to| {
        legacy::read(directory, batch, |entry, total, output| {
            let size = Size { total, stderr: 0 };
            write_entry(to, entry, size, |to| io::copy(output, to).map(drop))
        })
    })
}

fn write_entry<W: Write>(
    to: &mut W,
    entry: &Entry,
    size: Size,
    write_output: impl FnOnce(&mut W) -> io::Result<()>,
) -> io::Result<()> {
    to.write_all(format::line(entry, size).as_bytes())?;
    if matches!(entry, Entry::Held(..)) {
        write_output(to)?;
        to.write_all(format::END_OF_OUTPUT)?;
    }
    Ok(())
}

/// Replaces the ledger's file in one step, so that a crash leaves the old or the new one.
fn replace(
    directory: &Path,
    write: impl FnOnce(&mut BufWriter<&File>) -> io::Result<()>,
) -> io::Result<File> {
    let new = NamedTempFile::new_in(directory)?;
    disable_copy_on_write(new.as_file());

    let mut to = BufWriter::new(new.as_file());
    write(&mut to)?;
    to.flush()?;
    drop(to);

    disk::sync(new.as_file())?;
    let file = new.persist(directory.join(FILE))?;
    // The error is ignored, because some file systems cannot sync a directory.
    let _ = File::open(directory).and_then(|directory| directory.sync_all());
    Ok(file)
}
