//! Explains an empty dead-letter queue during a job: retries join the end of the work queue.

use crate::admin::config::Config;
use crate::observe::Observer;
use crate::terms::Term;
use work_queue::base::counted;
use work_queue::output::Report;

/// Points to `worker status` if tasks may be in retry. Prints nothing if that cannot be observed.
pub(super) fn point_to_retries(config: &Config, report: &Report) {
    if report.is_quiet() {
        return;
    }
    let connector = config.connector.without_retries();
    let Ok(mut connection) = connector.connect() else {
        return;
    };
    let snapshot = Observer::new(&config.job_queues(), &connector).snapshot(&mut connection);
    let _ = connection.close();
    let Some(snapshot) = snapshot.ok().filter(|snapshot| snapshot.remaining() > 0) else {
        return;
    };
    // A worker that has left takes its count with it, so 0 proves nothing.
    let reason = match snapshot.total(|worker| worker.failed) {
        0 => format!(
            "{} only after its last retry",
            Term(
                "a failed task becomes a dead letter",
                "an input counts as failed"
            )
        ),
        failed => format!("{} may still be retried", counted(failed, "failed attempt")),
    };
    let status = config.queue.name.hint("worker", "status");
    report.note(&format!("{reason}; `{status}` shows the latest errors"));
}
