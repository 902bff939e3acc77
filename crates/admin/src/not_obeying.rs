//! Names the workers that cannot read pauses and cancellations.

use wq_observer::requests::WorkerStatus;

/// The maximum number of workers that the warning names. Further workers are only counted.
const MAX_NAMES: usize = 3;

/// Returns one warning about all `workers` that cannot read pauses and cancellations, with the reason of the first such
/// worker. Returns `None` if no worker is affected. The text is not escaped.
pub(super) fn warning<'a>(workers: impl IntoIterator<Item = &'a WorkerStatus>) -> Option<String> {
    let affected: Vec<_> = workers
        .into_iter()
        .filter(|worker| !worker.stream_error.is_empty())
        .collect();
    let reason = &affected.first()?.stream_error;

    let mut names: Vec<_> = affected
        .iter()
        .take(MAX_NAMES)
        .map(|worker| format!("{}:{}", worker.host, worker.pid))
        .collect();
    if affected.len() > MAX_NAMES {
        names.push(format!("and {} more", affected.len() - MAX_NAMES));
    }

    let names = names.join(", ");
    Some(format!("not obeying pause and cancel: {names}: {reason}"))
}
