//! Runs an administrative command, and points to the user's jobs if it finds nothing.

use super::args::EntryArgs;
use crate::admin::management::Address;
use crate::admin::{self, Action, Config, Refresh};
use crate::run;
use work_queue::amqp::Connection;
use work_queue::amqp::connector::RetryFor;
use work_queue::base::{ExitCode, Fault, Kind, SignalEscalation, on_signal};
use work_queue::cli::Common;
use work_queue::output::Report;

const JOBS_NOTE: &str =
    "for a job of `worker run`, add `--job last` or `--job NAME`; `worker jobs` lists them";

/// `common` has the queue and the broker, which `--job` may have chosen.
pub(super) fn administer(
    action: Action,
    args: &EntryArgs,
    common: &Common,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let config = config(args, common, &action, report)?;
    let may_mean_job = || args.job.is_none() && run::has_jobs();
    // A command that retries for ever has no error for the note to follow.
    let never_fails = matches!(config.connector.retry_for, RetryFor::Forever);
    if never_fails && !common.has_url() && may_mean_job() && lacks_broker(&config) {
        report.note(JOBS_NOTE);
    }
    let result = match action {
        Action::Delete(consent) => run::delete_queue(&config, consent, common, report),
        action => admin::run(action, &config, report),
    };
    match result {
        Err(fault) if (fault.is_outage() || fault.kind == Kind::Queue) && may_mean_job() => {
            let code = fault.exit_code();
            report.error(&fault.into());
            report.note(JOBS_NOTE);
            Ok(code)
        }
        result => result,
    }
}

fn lacks_broker(config: &Config) -> bool {
    let close = |mut connection: Connection| {
        let _ = connection.close();
        Ok(())
    };
    let connector = config.connector.without_retries();
    let attempt = connector.connect_with(None, close, |_| {});
    attempt.is_err_and(|fault| fault.is_outage())
}

/// The settings for `action`. Installs the signal handlers, and reads the password file.
fn config(
    args: &EntryArgs,
    common: &Common,
    action: &Action,
    report: &Report,
) -> Result<Config, Fault> {
    let interrupt = on_signal(SignalEscalation::FIRST, || {})?;
    let management = match action {
        Action::StatusLine(_) | Action::Status(_) | Action::Wait(_) => {
            Address::given(args.management())?
        }
        _ => None,
    };
    let retry_for = args.worker.retry_for.unwrap_or(match action {
        Action::Wait(_) | Action::Status(Refresh::Watch) => RetryFor::Forever,
        _ => admin::RETRY_FOR,
    });
    let name = format!("worker {}", report.worker_id());
    let scheme = management.as_ref().map(Address::scheme);
    let connector = common.connector(name, retry_for, interrupt, scheme)?;
    if matches!(action, Action::Status(_) | Action::Wait(_)) {
        connector.prefer_responsive_node();
    }
    let queues = args.worker.job_queues(common)?;
    Config::new(common.work_queue(), queues, connector, management.as_ref())
}
