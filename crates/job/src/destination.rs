//! Records where a job's output was written, and warns if that output may have been lost.

use super::record::word::{Word, display};
use super::store::Job;
use rustix::fs::{OFlags, fcntl_getfl};
use serde::{Deserialize, Serialize};
use std::io::{IsTerminal as _, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{env, fs, io};
use wq_base::open_line::is_stdout_in_log;
use wq_base::output::{Report, is_stdout_piped, stdout_file};
use wq_base::{counted, quoted, replace_file};
use wq_ledger::Totals;
use wq_ledger::matching::digest_of;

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
    /// Whether stdout was opened for appending, as with `>>`.
    #[serde(default)]
    is_appended: bool,
    /// Recognises the first output in a file. Release 1.1.0 and earlier have not stored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sample: Option<Sample>,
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

    /// Whether the output went to a pipe, or to a file that has been emptied since.
    fn may_be_lost(&self) -> bool {
        match &self.to {
            Destination::File(path) => {
                // This run may already have written to its own stdout, so for that file the size at startup counts too.
                let was_empty_at_startup = self.is_current_stdout() && *WAS_EMPTY;
                was_empty_at_startup || is_empty(path.to_path().metadata())
            }
            Destination::Pipe => true,
            Destination::Terminal | Destination::Other => false,
        }
    }

    /// Whether Slurm has emptied the file when it requeued the batch job. The batch script may have written to the file
    /// since then, so it need not be empty.
    fn was_emptied_by_requeue(&self) -> bool {
        let (Destination::File(path), Some(_)) = (&self.to, env::var_os("SLURM_RESTART_COUNT"))
        else {
            return false;
        };

        let Some(old) = &self.sample else {
            return self.may_be_lost();
        };

        // A script may rewrite a file of results, as by sorting it, but hardly its own log.
        let path = path.to_path();
        let has_shrunk = path.metadata().is_ok_and(|file| file.len() < old.end);
        let is_log = self.is_current_stdout() && is_stdout_in_log();
        has_shrunk || (is_log && Sample::of(&path, old.end).is_ok_and(|new| new != *old))
    }

    /// Whether the latest run that has opened the file, which may be this run, has used `>>`.
    fn was_last_opened_to_append(&self) -> bool {
        if self.is_current_stdout() {
            is_stdout_appended()
        } else {
            self.is_appended
        }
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

/// Warns if the output that earlier runs of `job` printed is lost or may be lost. That warning is printed only once.
/// Also warns if an unfinished job that wrote to a file now prints to the terminal.
pub fn report_losses(job: &Job, totals: Totals, report: &Report) {
    warn_about_lost_redirection(job, report);
    warn_about_lost_output(job, totals, report);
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

/// Warns, only once, if output of earlier runs of `job` may be lost, as in a pipe or in a file that was emptied since.
fn warn_about_lost_output(job: &Job, totals: Totals, report: &Report) {
    let Some(output) = read(job) else {
        return;
    };
    let printed_there = output.inputs_printed(totals);
    let is_requeued = output.was_emptied_by_requeue();
    if printed_there == 0 || !(is_requeued || output.may_be_lost()) {
        return;
    }

    let inputs = counted(printed_there, "finished input");
    let warn_of_emptied = |path: &Word, advice: &str| {
        report.warn_always(&format!(
            "{} has been emptied, so the output of {inputs} is gone, and finished inputs do not run again; \
             {advice}",
            display(std::slice::from_ref(path))
        ));
    };
    match &output.to {
        Destination::File(path) if !output.was_last_opened_to_append() => {
            warn_of_emptied(path, "next time, append with `>>`");
        }
        // `>>` never truncates a file. Slurm does, and so does log rotation, which needs no warning.
        Destination::File(path) if is_requeued => {
            warn_of_emptied(path, "if that is Slurm's output file, give sbatch --open-mode=append");
        }
        Destination::Pipe if job.record.end.is_none() => report.warn(&format!(
            "the output of {inputs} went to a pipe, and is not printed again; it is lost unless the program after \
             the pipe has saved it"
        )),
        _ => {}
    }

    // Forget the destination, so that the next run does not repeat the warning.
    let _ = fs::remove_file(job.file(FILE));
}

/// Records where this process has just printed its first output, in a file in the state directory of `job`. Errors are
/// ignored, because the information is used only in messages to the user.
pub fn remember(job: &Job, totals: Totals) {
    let to = Destination::of_stdout();
    let is_appended = is_stdout_appended();

    let after = match read(job).filter(|earlier| earlier.to == to) {
        Some(earlier) if earlier.is_appended == is_appended => return,
        Some(earlier) => earlier.after,
        None => printed(totals),
    };

    let output = Output {
        to,
        after,
        is_appended,
        sample: Sample::of_stdout(),
    };
    let json = serde_json::to_vec(&output).unwrap_or_default();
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
    let directory = env::current_dir().unwrap_or_default();
    let name = path.strip_prefix(directory).unwrap_or(path);
    format!(" >> {}", quoted(name.as_os_str().as_encoded_bytes()))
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
