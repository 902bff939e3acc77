//! Keeps the private broker's data usable, and advises the user if the broker cannot open that data all the same.

use crate::names::{DATA_DIRECTORY, STATE_FILE};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use wq_base::{Fault, Kind, now_ms, quoted};

const CONSEQUENCES: &str = "Moving the data loses the tasks of `new_task`, dead letters, results and histories. Jobs \
    remember their finished inputs; to continue a job, run the command line that `worker jobs` prints for it. That \
    command line needs the job's whole list again, even if the list came from a pipe. You can remove the moved data \
    later";

/// How far the time of a file may lag behind the clock.
const TIME_SLACK: Duration = Duration::from_secs(2);

/// The files that the user must move aside to get a working broker.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unusable {
    /// Only RabbitMQ's data directory must be moved. `state.json` stays, so the broker keeps its URL.
    Data,
    DataAndState,
}

pub(super) fn has_data(directory: &Path) -> bool {
    entries(&directory.join(DATA_DIRECTORY)).next().is_some()
}

/// Builds an error that tells the user how to move the broker's unusable files aside and get a new, empty broker. The
/// message continues `text` with ", move the broker's data aside", so `text` must end with a phrase such as "to start
/// anew".
pub(super) fn with_remedy(kind: Kind, text: &str, directory: &Path, what: Unusable) -> Fault {
    let word = |path: PathBuf| quoted(path.as_os_str().as_encoded_bytes());
    let aside = word(directory.join(format!("old-{}", now_ms() / 1000)));

    let names: &[&str] = match what {
        Unusable::Data => &[DATA_DIRECTORY],
        Unusable::DataAndState => &[DATA_DIRECTORY, STATE_FILE],
    };
    let paths = names.iter().map(|name| directory.join(name));
    let moves = paths.filter(|path| path.exists());
    let mut steps = vec!["worker broker stop".to_owned(), format!("mkdir {aside}")];
    steps.extend(moves.map(|path| format!("mv {} {aside}", word(path))));

    let text =
        format!("{text}, move the broker's data aside with the lines below. {CONSEQUENCES}:");
    Fault::new(kind, text).with_commands(steps)
}

/// Removes the index files of RabbitMQ streams that lack their segment (data) file, which happens when the broker runs
/// out of file descriptors. Such an index describes no message, but RabbitMQ would try for ever to open its stream, and
/// use a whole CPU. The broker must not be running.
pub(super) fn remove_stray_indexes(directory: &Path) {
    let nodes = entries(&directory.join(DATA_DIRECTORY));
    let streams = nodes.flat_map(|node| entries(&node.join("stream")));
    for file in streams.flat_map(|stream| entries(&stream)) {
        let is_index = file
            .extension()
            .is_some_and(|extension| extension == "index");
        if is_index && matches!(file.with_extension("segment").try_exists(), Ok(false)) {
            let _ = fs::remove_file(file);
        }
    }
}

/// Moves away what a first start has written before it was cut off, because RabbitMQ may be unable to open such data. An
/// earlier release may have used the data since, so it is not deleted.
pub(super) fn set_aside_unused_data(directory: &Path) {
    let data = directory.join(DATA_DIRECTORY);
    if data.exists() {
        let aside = data.with_extension("unused");
        let _ = fs::remove_dir_all(&aside);
        let _ = fs::rename(data, aside);
    }
}

/// Syncs the files that RabbitMQ has written `since` it began to start. It does not sync all of them itself, and cannot
/// start again if a power cut empties one.
pub(super) fn sync_data(directory: &Path, since: SystemTime) {
    let mut pending = vec![directory.join(DATA_DIRECTORY)];
    while let Some(path) = pending.pop() {
        let Ok(file) = path.symlink_metadata() else {
            continue;
        };

        if file.modified().is_ok_and(|time| time + TIME_SLACK >= since) {
            sync(&path);
        }
        if file.is_dir() {
            pending.extend(entries(&path));
        }
    }
}

pub(super) fn describe_failed_sync(directory: &Path) -> String {
    format!(
        "the private broker has failed to sync its data, so a power cut may lose tasks; search {} for `cannot sync`, \
         and restart the broker once the cause is fixed",
        directory.join("log").display()
    )
}

/// Errors are ignored, because the running broker may remove a file, and some file systems cannot sync a directory.
pub(super) fn sync(path: &Path) {
    let _ = File::open(path).and_then(|file| file.sync_all());
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}
