//! Runs an administrative command on a queue, or on a job of `worker run`.

use super::args::EntryArgs;
use super::likely_job::{self, Guess, Presence};
use crate::run::{self, given_url};
use serde_json::json;
use work_queue::cli::Common;
use wq_admin::management::Address;
use wq_admin::{self as admin, AdminAction, Config, Refresh, Steering};
use wq_amqp::connector::RetryFor;
use wq_base::output::Report;
use wq_base::{ExitCode, Fault, Kind, SignalEscalation, on_signal, terms};
use wq_job::broker::{Broker, declare_unused_queue};
use wq_job::cleanup::delete::{delete_if_elsewhere, delete_queue};
use wq_job::lookup::has_jobs;
use wq_job::next_step::{
    Advice, add_job_details, check_not_outdated, note_if_done, warn_of_useless_pause,
};
use wq_job::overview::note_next_step;
use wq_job::progress::added_workers::AddedWorkers;
use wq_job::store::Job;

const JOBS_NOTE: &str =
    "for a job of `worker run`, add `--job last` or `--job NAME`; `worker jobs` lists them";

pub(super) fn administer(
    action: AdminAction,
    args: &EntryArgs,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    let common = &args.worker.common;
    let name = match (&args.job, likely_job::guess(&action, args, report)) {
        (Some(name), _) => name.clone(),
        (None, Guess::Job(name)) => name,
        (None, guess) => return Ok(on_queue(action, args, guess == Guess::Hinted, report)?),
    };

    if let AdminAction::Delete(consent) = action
        && delete_if_elsewhere(&name, consent, given_url(common).as_deref(), report)?
    {
        return Ok(ExitCode::DONE);
    }

    let (job, common) = run::select_job(&name, common, &args.given, report)?;
    terms::use_for_job(report);
    let is_wait = matches!(action, AdminAction::Wait(_));
    let code = on_job(action, &job, args, &common, report)?;

    // An outdated input leaves nothing in the queues.
    if is_wait
        && code == ExitCode::DONE
        && let Some(job) = job.reload()?
    {
        check_not_outdated(
            &job,
            &Broker::new(given_url(&common).as_deref(), &args.given, report)?,
        )?;
    }
    Ok(code)
}

/// Runs `action` on a plain queue. If the broker or the queue is not found, the user may have meant a job of
/// `worker run`, so a note suggests `--job`. The note is omitted if there are no jobs, or if `has_hint` says that
/// `--job` was already suggested. A note also follows the default queue's state if this directory has an unfinished job.
fn on_queue(
    action: AdminAction,
    args: &EntryArgs,
    has_hint: bool,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let common = &args.worker.common;
    let config = prepare_config(args, common, &action, report)?;
    let should_suggest_job = || !has_hint && has_jobs();

    // The note that suggests `--job` normally follows a connection error. A subcommand that retries for ever never
    // returns that error, so print the note in advance if the default broker is unreachable.
    let retries_forever = matches!(config.connector.retry_for, RetryFor::Forever);
    let uses_default_broker = !common.has_url();
    if retries_forever && uses_default_broker && should_suggest_job() {
        let presence = Presence::of(&config.queue.name, &config.connector);
        if presence == Presence::NoBroker {
            report.note(JOBS_NOTE);
        }
    }

    let may_hide_job = !has_hint && likely_job::may_hide_job(&action, args, report);
    let is_pause = matches!(action, AdminAction::Steer(Steering::Pause));
    let is_not_found = |fault: &Fault| fault.is_outage() || fault.kind == Kind::Queue;
    match carry_out(action, &config, common, report) {
        Err(fault) if is_not_found(&fault) && should_suggest_job() => {
            // Print the error here rather than in the caller, so that the note comes after it.
            let code = fault.exit_code();
            report.error(&fault.into());
            report.note(JOBS_NOTE);
            Ok(code)
        }
        Ok(code) if is_pause => {
            // `-q` also reaches the queue of a job on this broker.
            let job = Broker::new(Some(&common.url()), &args.given, report)
                .and_then(|broker| broker.store.find(&config.queue.name));
            if let Ok(Some(job)) = job {
                warn_of_useless_pause(&job, report);
            }
            Ok(code)
        }
        Ok(code) if may_hide_job => {
            likely_job::note_unfinished_job(args, report);
            Ok(code)
        }
        result => result,
    }
}

/// Runs `action` on `job`, and advises the user on the next step if the job has stopped. `common` holds the
/// job's queue and broker.
fn on_job(
    action: AdminAction,
    job: &Job,
    args: &EntryArgs,
    common: &Common,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let mut config = prepare_config(args, common, &action, report)?;
    add_job_details(&mut config, job);
    declare_unused_queue(job, &config.connector, report)?;

    // Errors are ignored, because advice must not change the exit code.
    let print_next_step = |advice, report: &Report| {
        let connector = config.connector.without_retries();
        let url = given_url(common);
        let _ = note_next_step(job, advice, url.as_deref(), &args.given, &connector, report);
    };

    // A job that is done may still have tasks of a replaced list, which never run. Do not wait for them.
    if matches!(action, AdminAction::Wait(_)) {
        let is_done = note_if_done(job, &config.connector, report);
        if is_done {
            return report_idle(job, report);
        }
    }
    // `--watch` runs until it is interrupted, so its advice comes first.
    if matches!(action, AdminAction::Status(Refresh::Watch)) {
        print_next_step(Advice::NextStep, report);
    }
    store_concurrency_change(&action, job);

    let advice = advice_after(&action);
    let is_pause = matches!(action, AdminAction::Steer(Steering::Pause));
    let lacks_queue = || Presence::of(&job.name, &config.connector) == Presence::NoQueue;
    match carry_out(action, &config, common, report) {
        Ok(code) => {
            if let Some(advice) = advice {
                note_if_done(job, &config.connector, report);
                print_next_step(advice, report);
            }
            if is_pause {
                warn_of_useless_pause(job, report);
            }
            Ok(code)
        }
        Err(fault) if fault.kind == Kind::Queue && lacks_queue() => {
            print_next_step(Advice::NextStep, report);
            Err(missing_job(job))
        }
        result => result,
    }
}

/// Returns what the user needs to hear after `action`, if the job has stopped.
fn advice_after(action: &AdminAction) -> Option<Advice> {
    match action {
        AdminAction::Status(Refresh::Once) | AdminAction::Wait(_) => {
            Some(Advice::CausesAndNextStep)
        }
        // Neither the end of a pause nor a replay starts a worker.
        AdminAction::Steer(Steering::Resume)
        | AdminAction::ReplayDead(_)
        | AdminAction::SummarizeDead(_)
        | AdminAction::ListDead(_) => Some(Advice::NextStep),
        _ => None,
    }
}

/// If `action` sets the concurrency of all workers, stores the number for the workers that join `job` later.
fn store_concurrency_change(action: &AdminAction, job: &Job) {
    let AdminAction::Steer(Steering::Concurrency { slots, workers }) = action else {
        return;
    };

    let is_for_all_workers = workers.is_empty();
    if is_for_all_workers {
        // An error is ignored, because it does not concern the workers that the user can see.
        let _ = AddedWorkers::of(job).set_slots(*slots);
    }
}

fn missing_job(job: &Job) -> Fault {
    let name = &job.name;
    let hint = name.hint("worker", "jobs");
    let text = format!("the broker no longer has job {name}; `{hint}` shows its totals");
    Fault::new(Kind::Queue, text)
}

/// Ends a `worker wait` for a `job` that is already done.
fn report_idle(job: &Job, report: &mut Report) -> Result<ExitCode, Fault> {
    report.json_event("idle", || json!({ "queue": job.name.as_str(), "dead": 0 }));
    report.flush();
    report.result().map(|()| ExitCode::DONE)
}

fn carry_out(
    action: AdminAction,
    config: &Config,
    common: &Common,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    match action {
        AdminAction::Delete(consent) => delete_queue(config, consent, &common.url(), report),
        action => admin::run(action, config, report),
    }
}

/// Builds the settings for `action`. This also installs the signal handlers and reads the password file.
fn prepare_config(
    args: &EntryArgs,
    common: &Common,
    action: &AdminAction,
    report: &Report,
) -> Result<Config, Fault> {
    let interrupt = on_signal(SignalEscalation::FIRST, || {})?;

    let management = match action {
        AdminAction::Status(_) | AdminAction::Wait(_) => Address::given(args.management())?,
        _ => None,
    };

    let default_retry_for = match action {
        AdminAction::Wait(_) | AdminAction::Status(Refresh::Watch) => RetryFor::Forever,
        _ => admin::RETRY_FOR,
    };
    let retry_for = args.worker.retry_for.unwrap_or(default_retry_for);

    let connection_name = format!("worker {}", report.worker_id());
    let management_scheme = management.as_ref().map(Address::scheme);
    let connector = common.connector(connection_name, retry_for, interrupt, management_scheme)?;
    if matches!(action, AdminAction::Status(_) | AdminAction::Wait(_)) {
        connector.prefer_responsive_node();
    }

    let queues = args.worker.job_queues(common)?;
    let mut config = Config::new(common.work_queue(), queues, connector, management.as_ref())?;
    // Only on the private broker can a stream that does not respond be deleted by force.
    if matches!(action, AdminAction::Delete(_))
        && wq_private_broker::saved_url(report) == Some(common.url())
    {
        config.delete_stream = Some(wq_private_broker::delete_stream);
    }
    Ok(config)
}
