//! The metrics of a run, for `node_exporter`'s textfile collector (`--metrics-file`).

use crate::counts::SendCounts;
use crate::option_files::{directory_of, write_error};
use prometheus::{Gauge, Opts, Registry, TextEncoder};
use std::fs::{self, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tempfile::NamedTempFile;
use wq_base::Fault;

const LAST_SUCCESS: &str = "last_success_timestamp_seconds";

/// The gauges' names and help texts. Timestamps are in Unix seconds.
const GAUGES: [(&str, &str); 7] = [
    ("tasks_sent", "Tasks that were tried"),
    ("tasks_confirmed", "Tasks that the broker has confirmed"),
    ("tasks_failed", "Tasks that were tried and not confirmed"),
    ("tasks_not_sent", "Tasks that were never tried"),
    ("duration_seconds", "How long the last run took"),
    ("last_run_timestamp_seconds", "When the last run ended"),
    (LAST_SUCCESS, "When a run last ended with exit code 0"),
];

/// Replaces the metrics file atomically. After a failed run, the time of the last success is copied from the old file.
pub(crate) fn write(
    path: &Path,
    queue: &str,
    counts: SendCounts,
    elapsed: Duration,
    is_success: bool,
) -> Result<(), Fault> {
    text(path, queue, counts, elapsed, is_success)
        .and_then(|text| replace(path, &text))
        .map_err(|error| write_error("--metrics-file", path, &error))
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    let mut file = temporary_sibling(path)?;
    file.write_all(text.as_bytes())?;
    file.persist(path).map_err(|error| error.error)?;
    Ok(())
}

/// Returns the new content of the metrics file at `path`. After a failed run, the time of the last success is carried
/// over from the existing file.
fn text(
    path: &Path,
    queue: &str,
    counts: SendCounts,
    elapsed: Duration,
    is_success: bool,
) -> io::Result<String> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = now.unwrap_or_default().as_secs_f64();
    let last_success_at = if is_success {
        Some(now)
    } else {
        last_success(path)
    };

    // The values are in the order of `GAUGES`.
    let values = [
        Some(counts.sent as f64),
        Some(counts.confirmed as f64),
        Some(counts.failed as f64),
        Some(counts.not_sent as f64),
        Some(elapsed.as_secs_f64()),
        Some(now),
        last_success_at,
    ];

    let registry = Registry::new();
    for ((name, help), value) in GAUGES.into_iter().zip(values) {
        let Some(value) = value else { continue };
        let options = Opts::new(name, help).namespace("new_task");
        let gauge =
            Gauge::with_opts(options.const_label("queue", queue)).map_err(io::Error::other)?;
        gauge.set(value);
        registry
            .register(Box::new(gauge))
            .map_err(io::Error::other)?;
    }

    let text = TextEncoder::new().encode_to_string(&registry.gather());
    text.map_err(io::Error::other)
}

/// Reads the time of the last successful run from the existing metrics file.
fn last_success(path: &Path) -> Option<f64> {
    let text = fs::read_to_string(path).ok()?;
    let mut lines = text.lines();
    let line = lines.find(|line| line.starts_with(&format!("new_task_{LAST_SUCCESS}{{")))?;
    let (_, time) = line.rsplit_once(' ')?;
    time.parse().ok()
}

/// Fails if the metrics file cannot be written, so that the problem is found before any task is sent.
pub(crate) fn check(path: &Path) -> Result<(), Fault> {
    let usable = if path.is_dir() {
        Err(io::ErrorKind::IsADirectory.into())
    } else {
        temporary_sibling(path).map(drop)
    };
    usable.map_err(|error| write_error("--metrics-file", path, &error))
}

/// Creates a temporary file in the directory of `path`.
fn temporary_sibling(path: &Path) -> io::Result<NamedTempFile> {
    let directory = directory_of(path);
    fs::metadata(directory)?;

    // The mode is 0666, less the umask, because `node_exporter` reads the file as another user.
    let made = tempfile::Builder::new()
        .prefix(".new_task.")
        .permissions(Permissions::from_mode(0o666))
        .tempfile_in(directory);
    // Only the error's kind is kept, because its message would name the temporary file.
    made.map_err(|error| error.kind().into())
}
