//! The file of confirmed bodies (`--skip-sent`), with one escaped body per line.
//!
//! A body is appended only after its confirm, so a crash can repeat a task but never skip one. An
//! exclusive lock makes overlapping runs take turns.

use crate::bounded_line;
use crate::bounded_line::{LineEnd, MAX_LINE, without_boms};
use crate::input::Chunk;
use crate::option_files::write_error;
use rustix::fs::{FlockOperation, flock};
use rustix::io::{Errno, retry_on_intr};
use std::collections::HashSet;
use std::fs::{File, OpenOptions};
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, BufReader, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use wq_base::output::Report;
use wq_base::{BOM, Fault, Kind, WhenInterrupted, interruptible, strip_bom};
use wq_queue::task;

/// The text that is appended to the last line of the `--skip-sent` file if a crash cut that line short. The partial
/// line could otherwise equal another task's body, and that task would be skipped. The tab prevents this, because tabs
/// in bodies are written escaped.
const INCOMPLETE: &[u8] = b"\t(incomplete)\n";

/// The bodies to skip, as 128-bit fingerprints so that memory use does not depend on their length.
/// Among a billion bodies, the chance of any collision is below 1 in 10^20.
#[derive(Default)]
pub(crate) struct SentBodies {
    fingerprints: HashSet<[u64; 2]>,
    hashers: [RandomState; 2],
}

impl SentBodies {
    /// Removes from `chunk` the tasks whose body was sent by an earlier run, or occurred earlier in this list.
    pub(crate) fn skip_sent(&mut self, chunk: &mut Chunk) {
        let before = chunk.records.len();
        chunk
            .records
            .retain(|record| self.insert(&encode(&record.body)));
        chunk.skipped += (before - chunk.records.len()) as u64;
    }

    /// Adds `entry`, an escaped task body, to the set. Returns whether it was new.
    fn insert(&mut self, entry: &[u8]) -> bool {
        let fingerprint = self.hashers.each_ref().map(|hasher| hasher.hash_one(entry));
        self.fingerprints.insert(fingerprint)
    }
}

/// The `--skip-sent` file, locked and open for appending.
pub(crate) struct SentLog {
    path: PathBuf,
    file: BufWriter<File>,
    /// The first write error. Nothing is written after it, because the next entry would be joined to a partial line.
    fault: Option<Fault>,
}

impl SentLog {
    /// Opens or creates the `--skip-sent` file, waits for its lock, and loads the task bodies that it lists.
    pub(crate) fn open(
        path: &Path,
        when_interrupted: &WhenInterrupted,
        report: &Report,
    ) -> Result<(Self, SentBodies), Fault> {
        let file = open_regular(path).map_err(|error| unusable(path, &error))?;

        // Try the lock without blocking first, in order to tell the user about a wait.
        let lock_attempt = flock(&file, FlockOperation::NonBlockingLockExclusive);
        if lock_attempt == Err(Errno::WOULDBLOCK) {
            let path = path.display();
            report.note(&format!(
                "another new_task is using {path}; waiting (--skip-sent)"
            ));
        }

        // Wait for the lock in a way that Ctrl+C can interrupt.
        let load = move || Ok(lock_and_load(file));
        let loaded =
            interruptible(when_interrupted, load)?.map_err(|error| unusable(path, &error))?;

        if let Some(line) = loaded.unterminated_line {
            report.warn_always(&format!(
                "the last line of {} has no newline, as after a crash, so `{line}` does not count \
                 as sent (--skip-sent)",
                path.display()
            ));
        }

        let log = Self {
            path: path.to_owned(),
            file: BufWriter::new(loaded.file),
            fault: None,
        };
        Ok((log, loaded.bodies))
    }

    /// Appends the body of a confirmed task to the file. The write is buffered until `flush`.
    pub(crate) fn add(&mut self, body: &[u8]) -> Result<(), Fault> {
        let mut line = encode(body);
        line.push(b'\n');
        self.write(|file| file.write_all(&line))
    }

    pub(crate) fn flush(&mut self) -> Result<(), Fault> {
        self.write(BufWriter::flush)
    }

    fn write(
        &mut self,
        operation: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
    ) -> Result<(), Fault> {
        if self.fault.is_none() {
            let error = operation(&mut self.file).err();
            self.fault = error.map(|error| write_error("--skip-sent", &self.path, &error));
        }
        self.fault.clone().map_or(Ok(()), Err)
    }
}

fn open_regular(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new()
        .read(true)
        .append(true)
        .create(true)
        .open(path)?;
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    Ok(file)
}

/// The locked `--skip-sent` file and its content.
struct LoadedLog {
    file: File,
    bodies: SentBodies,
    /// The last line, escaped for display, if it has no newline. It is not among the `bodies`.
    unterminated_line: Option<String>,
}

/// Locks the `--skip-sent` file and reads it. A last line without a newline is marked as incomplete in the file.
fn lock_and_load(mut file: File) -> io::Result<LoadedLog> {
    retry_on_intr(|| flock(&file, FlockOperation::LockExclusive))?;

    let mut bodies = SentBodies::default();
    let mut input = BufReader::new(&file);
    let mut line = Vec::new();
    for number in 1_u64.. {
        line.clear();
        match bounded_line::read(&mut input, b'\n', MAX_LINE, &mut line)? {
            LineEnd::Separator => line.pop(),
            LineEnd::EndOfInput => break,
            LineEnd::TooLong => {
                let text = format!("line {number} is longer than {} MiB", MAX_LINE >> 20);
                return Err(io::Error::other(text));
            }
        };

        add_line(&mut bodies, &line, number)?;
    }

    // `line` now holds whatever follows the file's last newline.
    let unterminated = without_boms(&line);
    let unterminated_line = if unterminated.is_empty() {
        None
    } else {
        file.write_all(INCOMPLETE)?;
        Some(task::line(unterminated))
    };

    Ok(LoadedLog {
        file,
        bodies,
        unterminated_line,
    })
}

/// Adds `line`, which is line `number` of the `--skip-sent` file without its newline, to `bodies`.
fn add_line(bodies: &mut SentBodies, line: &[u8], number: u64) -> io::Result<()> {
    if number == 1 {
        fail_if_utf16(line)?;
    }

    // An editor may have added a carriage return and a byte order mark.
    let body = without_boms(line.strip_suffix(b"\r").unwrap_or(line));

    // Reserve first, so that running out of memory is an error instead of an abort.
    bodies.fingerprints.try_reserve(1)?;
    bodies.insert(body);
    Ok(())
}

/// Fails if a file's `first_line` starts with a UTF-16 byte order mark.
fn fail_if_utf16(first_line: &[u8]) -> io::Result<()> {
    strip_bom(first_line).map_err(io::Error::other)?;
    Ok(())
}

/// Escapes a task's body as one line of the `--skip-sent` file. Different bodies always give different lines.
fn encode(body: &[u8]) -> Vec<u8> {
    let mut entry = Vec::with_capacity(body.len() + 1);
    if body.starts_with(BOM) || strip_bom(body).is_err() {
        // This body starts like a byte order mark. A leading backslash keeps it from being removed on reading.
        entry.push(b'\\');
    }

    for &byte in body {
        match byte {
            b'\\' | b'\n' | b'\r' | b'\t' => entry.extend(byte.escape_ascii()),
            _ => entry.push(byte),
        }
    }
    entry
}

fn unusable(path: &Path, error: &io::Error) -> Fault {
    let text = format!("cannot use {}: {error} (--skip-sent)", path.display());
    Fault::new(Kind::InputOutput, text)
}
