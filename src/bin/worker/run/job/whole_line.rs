//! Rebuilds a job's `worker run --resume` command line with its command and its input list. Such a line can finish the
//! job even if the broker has lost its tasks.

use super::store::Job;
use super::word::display;
use std::fs;
use std::path::{Path, PathBuf};
use work_queue::base::{quoted, working_directory};
use work_queue::output::stdout_file;

/// Returns a `worker run --resume` command line that repeats the command and the input list of `job`. Returns `None` if
/// the job has not stored the hashes of its inputs, without which that line cannot skip finished inputs. The line
/// includes `access_options` (the broker's URL and credentials, each after a space), and ends in `redirection`.
pub fn whole_line(job: &Job, access_options: &str, redirection: &str) -> Option<String> {
    let record = &job.record;
    let source = record.source.as_ref().filter(|_| job.has_digests())?;
    let mut options = record.typed_options();
    options.retain(|option| !source.options().contains(option));
    options.extend_from_slice(source.options());
    let name = (!record.consults_others).then(|| format!(" {}", job.name.as_option("-q")));
    let run = format!(
        "worker run --resume{}{access_options}",
        name.unwrap_or_default()
    );
    let (options, command) = (display(&options), display(&record.command));
    let mut parts = vec![&run, &options, "--", &command, source.lists()];
    parts.retain(|part| !part.is_empty());
    let line = parts.join(" ");
    Some(
        if working_directory().is_ok_and(|it| record.continues_in(&it)) {
            line + redirection
        } else {
            let directory = display(&[record.list_directory().as_path().into()]);
            format!("(cd {directory} && {line}){redirection}")
        },
    )
}

/// Returns the shell redirection that appends to this process's stdout file, or an empty string if stdout is not a
/// file.
pub fn redirection() -> String {
    if stdout_file().is_none() {
        return String::new();
    }
    appending_to(&stdout_path().unwrap_or_else(|| "FILE".into()))
}

pub fn appending_to(path: &Path) -> String {
    let directory = std::env::current_dir().unwrap_or_default();
    let name = path.strip_prefix(directory).unwrap_or(path);
    format!(" >> {}", quoted(name.as_os_str().as_encoded_bytes()))
}

/// Returns the path of stdout if it is a regular file. This reads `/proc`, so it works only on Linux.
pub fn stdout_path() -> Option<PathBuf> {
    fs::read_link("/proc/self/fd/1")
        .ok()
        .filter(|it| it.is_file())
}
