//! Records where a job's output was written, and notices if that output may have been lost.

use super::record::word::{Word, display};
use super::store::Job;
use rustix::fs::{OFlags, fcntl_getfl};
use serde::{Deserialize, Serialize};
use std::io::{IsTerminal as _, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{env, fs, io};
use wq_base::open_line::is_stdout_in_log;
use wq_base::output::{Report, is_stdout_piped, stdout_file};
use wq_base::{counted, quoted, replace_file};
use wq_ledger::matching::digest_of;
use wq_ledger::{Ledger, Totals};

const FILE: &str = "stdout.json";

static WAS_EMPTY: LazyLock<bool> =
    LazyLock::new(|| stdout_file().is_some_and(|file| is_empty(file.metadata())));

#[derive(Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Destination {
    File(Word),
    Pipe,
    Terminal,
    Other,
}

#[derive(Deserialize, Serialize)]
struct Output {
    to: Destination,
    /// The number of successful inputs whose output the job had already printed when it began to print to `to`.
    after: u64,
    /// The positions of those inputs. Release 1.2.0 and earlier have not stored them.
    #[serde(default)]
    earlier: Vec<Range<u64>>,
    /// Whether stdout was opened for appending, as with `>>`.
    #[serde(default)]
    is_appended: bool,
    /// Recognises the first output in a file. Release 1.1.0 and earlier have not stored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sample: Option<Sample>,
    /// Whether a run has found the file emptied, and the user has not decided yet what happens to its inputs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_emptied: bool,
}

/// The hash of the bytes before the position `end` of a file.
#[derive(Deserialize, PartialEq, Serialize)]
struct Sample {
    end: u64,
    hash: Vec<u8>,
}

impl Sample {
    const SIZE: u64 = 256;

    /// Takes the sample from the file at `path`, or from as much as the file has of those bytes.
    fn of(path: &Path, end: u64) -> io::Result<Self> {
        let start = end.saturating_sub(Self::SIZE);
        let mut file = fs::File::open(path)?;
        file.seek(SeekFrom::Start(start))?;

        let mut bytes = Vec::new();
        file.take(end - start).read_to_end(&mut bytes)?;
        let hash = digest_of(&bytes).to_vec();
        Ok(Self { end, hash })
    }

    fn of_stdout() -> Option<Self> {
        let end = stdout_file()?.metadata().ok()?.len();
        Self::of(&stdout_path()?, end).ok()
    }
}

impl Output {
    /// Counts the successful inputs whose output went to this destination. `totals` covers the whole job.
    fn inputs_printed(&self, totals: Totals) -> u64 {
        printed(totals).saturating_sub(self.after)
    }

    /// Whether the file at `path`, to which the output went, has lost that output to `>` or to Slurm. `>>` never truncates
    /// a file. Log rotation does, but keeps a copy.
    fn was_emptied(&self, path: &Path) -> bool {
        let is_requeued = is_requeued();
        if self.is_only_appended_to() && !is_requeued {
            return false;
        }

        // This run may already have written to its own stdout, so for that file the size at startup counts too.
        let is_own = self.is_current_stdout();
        if (is_own && *WAS_EMPTY) || is_empty(path.metadata()) {
            return true;
        }

        // A script may have written to the file since it was emptied. It may also rewrite a file of results, as by sorting
        // it, but hardly its own log or a file that it has opened with `>`.
        let Some(old) = &self.sample else {
            return false;
        };
        let has_shrunk = path.metadata().is_ok_and(|file| file.len() < old.end);
        let must_be_intact =
            is_own && ((is_requeued && is_stdout_in_log()) || !is_stdout_appended());
        (is_requeued && has_shrunk)
            || (must_be_intact && Sample::of(path, old.end).is_ok_and(|new| new != *old))
    }

    /// Whether the latest run that has printed to the file has used `>>`, and this run does too if it has opened the file.
    fn is_only_appended_to(&self) -> bool {
        self.is_appended && (is_stdout_appended() || !self.is_current_stdout())
    }

    fn is_current_stdout(&self) -> bool {
        self.to == Destination::of_stdout()
    }
}

impl Destination {
    fn of_stdout() -> Self {
        match stdout_path() {
            Some(path) => Self::File(path.as_path().into()),
            None if is_stdout_piped() => Self::Pipe,
            None if io::stdout().is_terminal() => Self::Terminal,
            None => Self::Other,
        }
    }
}

/// Remembers whether stdout is an empty file at the start of this process. Call this before printing anything, even to
/// stderr, which may go to the same file.
pub fn note_size() {
    LazyLock::force(&WAS_EMPTY);
}

/// A file that held the output of finished inputs, and has been emptied.
pub struct EmptiedFile {
    pub path: PathBuf,
    /// The number of those inputs.
    pub count: u64,
    /// The positions of the finished inputs whose output went elsewhere, in ascending order.
    pub unaffected: Vec<Range<u64>>,
}

pub fn emptied_file(job: &Job, totals: Totals) -> Option<EmptiedFile> {
    let mut output = read(job)?;
    let count = output.inputs_printed(totals);
    let Destination::File(stored) = &output.to else {
        return None;
    };

    let path = after_move(stored.to_path(), job);
    output.to = Destination::File(path.as_path().into());
    (count > 0 && (output.is_emptied || output.was_emptied(&path))).then(|| EmptiedFile {
        path: relative(&path).to_owned(),
        count,
        unaffected: output.earlier,
    })
}

/// Returns where the file at `path` is now, if it has moved here with the directory of `job`.
fn after_move(path: PathBuf, job: &Job) -> PathBuf {
    match (
        path.strip_prefix(job.record.place().latest()),
        env::current_dir(),
    ) {
        (Ok(name), Ok(here)) if !path.exists() => here.join(name),
        _ => path,
    }
}

/// Makes [`emptied_file`] return the job's file until [`forget`] is called, even if a later call appends to that file.
pub fn remember_as_emptied(job: &Job) {
    if let Some(output) = read(job) {
        write(
            job,
            &Output {
                is_emptied: true,
                ..output
            },
        );
    }
}

/// Forgets where the output of `job` went, once its loss has been dealt with.
pub fn forget(job: &Job) {
    let _ = fs::remove_file(job.file(FILE));
}

/// Warns if an unfinished `job` has printed to a pipe, or has printed to a file and now prints to the terminal.
pub fn report_losses(job: &Job, totals: Totals, report: &Report) {
    warn_about_lost_redirection(job, report);
    warn_about_pipe(job, totals, report);
}

fn warn_about_lost_redirection(job: &Job, report: &Report) {
    let has_lost_redirection = job.record.stdout.is_some() && io::stdout().is_terminal();
    if has_lost_redirection && job.record.end.is_none() {
        report.warn(&format!(
            "the rest of the output goes to the terminal; to append it to the job's output file instead, interrupt \
             this run and repeat the command with `{}`",
            redirection(job).trim_start()
        ));
    }
}

/// Warns, only once, if earlier runs of an unfinished `job` have printed to a pipe.
fn warn_about_pipe(job: &Job, totals: Totals, report: &Report) {
    let output = read(job).filter(|output| output.to == Destination::Pipe);
    let Some(count @ 1..) = output.map(|output| output.inputs_printed(totals)) else {
        return;
    };

    if job.record.end.is_none() {
        report.warn(&format!(
            "the output of {} went to a pipe, and is not printed again; it is lost unless the program after the pipe has \
             saved it",
            counted(count, "finished input")
        ));
    }
    forget(job);
}

/// Records where this process has just printed its first output, in a file in the state directory of `job`.
pub fn remember(job: &Job, ledger: &Ledger) {
    let to = Destination::of_stdout();
    let is_appended = is_stdout_appended();

    let (after, earlier) = match read(job).filter(|earlier| earlier.to == to) {
        Some(earlier) if earlier.is_appended == is_appended => return,
        Some(same) => (same.after, same.earlier),
        None => (printed(ledger.totals()), ledger.delivered()),
    };

    let output = Output {
        to,
        after,
        earlier,
        is_appended,
        sample: Sample::of_stdout(),
        is_emptied: false,
    };
    write(job, &output);
}

/// An error is ignored, because the ledger is in the same directory, and reports that it cannot be written.
fn write(job: &Job, output: &Output) {
    let json = serde_json::to_vec(output).unwrap_or_default();
    let _ = replace_file(&job.file(FILE), &json);
}

/// Warns if repeating the command line would truncate the file to which stdout is redirected.
pub fn warn_about_overwriting(report: &Report) {
    // If stderr goes to the same file as stdout, the file is a log rather than a result, and needs no warning.
    if stdout_file().is_some() && !is_stdout_appended() && !is_stdout_in_log() {
        report.warn_always(
            "repeating this command line would empty the file after `>`, and print only the remaining output; append \
             with `>>`",
        );
    }
}

/// Returns the shell redirection that appends to the output file of `job`, or an empty string if it has no such file.
pub(crate) fn redirection(job: &Job) -> String {
    let file = job.record.stdout.as_ref();
    file.map_or_else(String::new, |path| appending_to(&path.to_path()))
}

/// Returns the shell redirection that appends to this process's stdout file, or else to that of `job`, if any.
pub fn latest_redirection(job: &Job) -> String {
    match stdout_file() {
        Some(_) => current_redirection(),
        None => redirection(job),
    }
}

/// Returns the shell redirection that appends to this process's stdout file, or an empty string if stdout is not a
/// file.
pub fn current_redirection() -> String {
    if stdout_file().is_none() {
        return String::new();
    }
    appending_to(&stdout_path().unwrap_or_else(|| "FILE".into()))
}

fn appending_to(path: &Path) -> String {
    format!(
        " >> {}",
        quoted(relative(path).as_os_str().as_encoded_bytes())
    )
}

/// Returns `path` without the working directory at its start.
fn relative(path: &Path) -> &Path {
    path.strip_prefix(env::current_dir().unwrap_or_default())
        .unwrap_or(path)
}

/// Returns the path of stdout if it is a regular file. This reads `/proc`, so it works only on Linux.
pub fn stdout_path() -> Option<PathBuf> {
    fs::read_link("/proc/self/fd/1")
        .ok()
        .filter(|path| path.is_file())
}

/// Returns the message that `worker logs` prints for an input of `job` that has no log file.
pub(crate) fn instead_of_log(job: &Job) -> String {
    let place = match read(job).map(|output| output.to) {
        Some(Destination::File(path)) => display(&[path]),
        Some(Destination::Pipe) => "a pipe".to_owned(),
        Some(Destination::Terminal) => "the terminal".to_owned(),
        Some(Destination::Other) | None => "the stdout of `worker run`".to_owned(),
    };
    let latest = if read(job).is_some_and(|output| output.after > 0) {
        "latest "
    } else {
        ""
    };

    format!(
        "the job's {latest}output went to {place}; next time, add --log-dir DIR to keep a log for each input"
    )
}

/// Whether Slurm has started the batch script again.
pub fn is_requeued() -> bool {
    env::var_os("SLURM_RESTART_COUNT").is_some()
}

fn is_empty(metadata: io::Result<fs::Metadata>) -> bool {
    metadata.is_ok_and(|metadata| metadata.len() == 0)
}

/// Whether stdout is a regular file that collects the results of several calls: it is opened for appending, and is not
/// the log.
pub fn is_stdout_collected() -> bool {
    stdout_file().is_some() && is_stdout_appended() && !is_stdout_in_log()
}

fn is_stdout_appended() -> bool {
    fcntl_getfl(io::stdout()).is_ok_and(|flags| flags.contains(OFlags::APPEND))
}

fn read(job: &Job) -> Option<Output> {
    serde_json::from_slice(&fs::read(job.file(FILE)).ok()?).ok()
}

fn printed(totals: Totals) -> u64 {
    totals.inputs.done - totals.held_successes
}
