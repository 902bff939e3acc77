//! `--resume` without an input list: continues a job with the tasks that its broker still has.

use super::outdated_job::Finding;
use super::signals::Signals;
use super::sink::LedgerSink;
use super::{Origin, Session};
use crate::run::client::{BrokerClient, given_url};
use crate::run::line::command::replace_command;
use crate::run::line::job_args::JobArgs;
use crate::run::line::refusals;
use crate::run::line::request::RunRequest;
use crate::run::reporting::joblog;
use crate::run::selection::select_job;
use work_queue::cli::Common;
use wq_admin::{self as admin, Selection};
use wq_base::outdated::Resolution;
use wq_base::output::Report;
use wq_base::{ExitCode, Fault, Kind, counted, interrupt_handle, working_directory};
use wq_job::broker::{Broker, admin_config, with_connection};
use wq_job::directory::{exec_in_directory, relocate};
use wq_job::lookup::choice::{self, Choice};
use wq_job::next_step::{changed_list, check_not_outdated, warn_if_paused};
use wq_job::progress::other_jobs;
use wq_job::record::environment::Needs;
use wq_job::record::place::Place;
use wq_job::record::transition::{Correction, Transition};
use wq_job::record::word::display;
use wq_job::record::work::Work;
use wq_job::shown_command::after_colon;
use wq_job::store::{Job, Lock};
use wq_job::{destination, power_cut};
use wq_observer::observe::Leftovers;
use wq_options::GivenOption;
use wq_options::name::Name;
use wq_queue::queues::QueueName;

/// Continues the job that `request` selects. If `request` has a command, it replaces the job's command.
pub fn resume(
    request: &RunRequest,
    common: &Common,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    let (name, common) = &select(request, common, report)?;
    let (client, choice) = find(name.as_ref(), request, common, report)?;
    let broker = &client.broker;
    let leftovers = choice.leftovers;

    let accepted = check_earlier_work(&choice.job, request, broker)?;
    if choice.job.record.has_succeeded() {
        forget_lost_stdout(&choice.job, accepted.as_ref());
        report_done(&choice.job, leftovers.unwrap_or_default(), broker, report)?;
        return Ok(ExitCode::DONE);
    }

    let (mut job, lock) = lock_chosen_job(choice, broker, report)?;
    let given = relocate(&mut job, &request.given)?;

    // The commands must run in the job's directory. From elsewhere, this process replaces itself with
    // `worker run --resume=NAME` in that directory, and continues here only if that fails.
    if !is_in_directory(&job, broker)? {
        drop(lock);
        let call = [
            "run".into(),
            Name::Resume.with_value(job.name.as_str()).word,
        ];
        let url = given_url(common);
        let exec_failure = exec_in_directory(&job, &call, &given, &request.words, url.as_deref());
        return Err(exec_failure.into());
    }

    warn_about_changes(&job, report)?;
    let Some(leftovers) = leftovers else {
        return Err(conclude_without_queue(&job, broker, report)?.into());
    };

    let earlier_options = job.record.options.clone();
    let args = apply_options(&mut job, request, &given, report)?;
    if accepted.is_some() {
        job.advance(Transition::VariablesAccepted(Needs::of(&job.record.work())))?;
        forget_lost_stdout(&job, accepted.as_ref());
    }

    let signals = Signals::install()?;
    if leftovers.dead > 0 {
        replay_dead_letters(&job, &client, &signals, report)?;
    }

    let origin = Origin::Resumed { earlier_options };
    Session::new(job, lock, &client, &signals).run(args, origin, None, report)
}

/// Returns the name of the job, if the request has one, and the options that lead to its broker.
fn select(
    request: &RunRequest,
    common: &Common,
    report: &mut Report,
) -> anyhow::Result<(Option<QueueName>, Common)> {
    let Some(name) = &request.selected_job else {
        return Ok((request.name.clone(), common.clone()));
    };
    let (job, common) = select_job(name, common, &request.given, report)?;
    Ok((Some(job.name), common))
}

/// Opens the broker, and finds the job `name` on it, or else this directory's latest job.
fn find(
    name: Option<&QueueName>,
    request: &RunRequest,
    common: &Common,
    report: &Report,
) -> anyhow::Result<(BrokerClient, Choice)> {
    let offline = BrokerClient::offline(common, request.call(), report)?;
    choice::check_store(name, &offline.broker, given_url(common).as_deref(), report)?;

    let client = BrokerClient::for_job(common, request.call(), report)?;
    let broker = &client.broker;
    let (_handle, never) = interrupt_handle();
    let connector = client.connector(admin::RETRY_FOR, &never, None)?;
    let choice = with_connection(&connector, report, |connection| {
        let choice = match name {
            Some(name) => choice::named(name, broker, connection, report)?,
            None => choice::latest(broker, connection, report)?,
        };
        warn_if_paused(&choice.job, broker, connection, report);
        Ok(choice)
    })?;

    choice.job.name.hint_as_job();
    warn_about_changed_list(&choice.job, broker, report);
    Ok((client, choice))
}

/// Fails if the finished inputs of `job` are outdated. Returns the cause instead if the `request` accepts it.
fn check_earlier_work(
    job: &Job,
    request: &RunRequest,
    broker: &Broker,
) -> Result<Option<Finding>, Fault> {
    if job.is_running() {
        return Ok(None);
    }

    // The variables of this shell matter only if something is left to run. Of a command with a mistake, a later step reports
    // that mistake.
    let mut line = job.record.clone();
    let mut work = line.work();
    if request.has_command() && replace_command(&mut work, &request.words).is_ok() {
        line.set_work(work.clone());
    }
    if line.end.is_none() {
        line.needs = Needs::of(&work);
    }

    let Some(finding) = Finding::of(job, &line, job.read_ledger()?.totals())? else {
        return Ok(None);
    };
    finding.remember(job);
    if finding.cause.resolve(request.on_change) == Resolution::Accept {
        return Ok(Some(finding));
    }

    // The broker has no tasks for finished inputs.
    let error = finding.error();
    Err(match broker.whole_line(job) {
        Some(line) => {
            let text = format!("{error}; `--changed run` needs the job's list");
            broker.fault_with_line(error.kind, &text, line, job)
        }
        None => error,
    })
}

fn forget_lost_stdout(job: &Job, accepted: Option<&Finding>) {
    if accepted.is_some_and(|finding| finding.has_lost_stdout) {
        destination::forget(job);
    }
}

/// Locks the chosen job, and returns it with its current record. Fails if another process is running it.
fn lock_chosen_job(choice: Choice, broker: &Broker, report: &Report) -> Result<(Job, Lock), Fault> {
    let job = choice.job;
    if let Some(newer) = choice.finished_since
        && !job.is_running()
    {
        choice::announce_old_job(&job, &newer, report);
    }

    let lock = job.lock_with_note(report)?;
    job.reload()?
        .zip(lock)
        .ok_or_else(|| broker.already_running_fault(&job))
}

/// Whether this process is in the directory in which `job` continues. Fails if that directory is gone.
fn is_in_directory(job: &Job, broker: &Broker) -> Result<bool, Fault> {
    if !job.record.list_directory().is_dir() {
        return Err(directory_is_gone(job, broker));
    }
    Ok(working_directory().is_ok_and(|directory| job.record.continues_in(&directory)))
}

/// Warns of what has happened to the job's directory, line and output since its last run.
fn warn_about_changes(job: &Job, report: &Report) -> Result<(), Fault> {
    power_cut::recover(job, report);
    warn_about_changed_link(job, report);
    other_jobs::warn_if_superseded(job, report);
    destination::report_losses(job, job.read_ledger()?.totals(), report);
    Ok(())
}

fn replay_dead_letters(
    job: &Job,
    client: &BrokerClient,
    signals: &Signals,
    report: &Report,
) -> Result<(), Fault> {
    let connector = client.connector(admin::RETRY_FOR, &signals.first, None)?;
    let config = admin_config(&connector, &job.name)?;

    admin::replay_letters(&config, &Selection::default(), report)
}

/// Gives the job the `given` options, and any command or job log of the `request`. Returns the job's options.
/// Fails if no worker could start.
fn apply_options(
    job: &mut Job,
    request: &RunRequest,
    given: &[GivenOption],
    report: &Report,
) -> Result<JobArgs, Fault> {
    let unusable = |text| Fault::new(Kind::Config, text);
    let mut work = job.record.work();
    work.override_with(given);
    work.check_transfer().map_err(unusable)?;

    let (args, correction) = if request.has_command() {
        let args = replace_command(&mut work, &request.words).map_err(unusable)?;
        let correction = Correction {
            needs: Needs::of(&work),
            keeps_ledger: job.has_digests(),
        };
        (args, Some(correction))
    } else {
        // The old command stays, so this shell must have the variables and functions that it uses.
        job.record.needs.require_in_environment(&job.name)?;
        (JobArgs::of_record(&work)?, None)
    };

    let worker = &args.worker;
    refusals::check_work(request, &work, &args)?;
    if job.record.sent != Some(1)
        && let Some(fault) = refusals::redirection::refusal(&work, &args, &request.typed_line())
    {
        return Err(fault);
    }
    announce(job, &work, report);
    if request.has_command()
        && let Some(warning) = worker.command.unreplaced_out_warning()
    {
        report.warn_always(warning);
    }

    // Check the program before dead letters are replayed, so that they keep their causes if it cannot run.
    worker.check_program()?;

    let joblog = joblog::for_session(request.output.joblog.as_deref(), &job.record, report)?;
    job.advance(Transition::Resumed {
        work,
        correction,
        joblog,
    })?;
    Ok(args)
}

fn announce(job: &Job, work: &Work, report: &Report) {
    let mut shown = job.record.clone();
    shown.set_work(work.clone());

    let line = [shown.typed_options(), shown.command].concat();
    report.note(&format!("resuming job {}{}", job.name, after_colon(&line)));
}

fn warn_about_changed_list(job: &Job, broker: &Broker, report: &Report) {
    if let Some((file, line)) = changed_list(job, broker) {
        let text = format!(
            "{} has changed, but job {} keeps its earlier list; to use the new list",
            file.display(),
            job.name
        );
        report.warn_always(&format!("{} {line}", broker.introduce(&text, &line, job)));
    }
}

/// Warns if a symbolic link has changed, so that the rest of the list would run in a different directory than before.
fn warn_about_changed_link(job: &Job, report: &Report) {
    let record = &job.record;
    let (place, path) = match record.workdir_place().zip(record.workdir()) {
        Some(workdir) => workdir,
        None => (record.place(), working_directory().unwrap_or_default()),
    };

    let earlier = place.latest();
    let now = Place::of(&path).latest();
    if earlier != now {
        report.warn_always(&format!(
            "the list of job {} is from {}, but {} now leads to {}, where the remaining inputs run; to use the earlier \
             directory, add --workdir {}",
            job.name,
            earlier.display(),
            path.display(),
            now.display(),
            display(&[earlier.as_path().into()])
        ));
    }
}

/// Says that nothing is left to run. Fails if the job's latest list had outdated inputs.
fn report_done(
    job: &Job,
    leftovers: Leftovers,
    broker: &Broker,
    report: &Report,
) -> Result<(), Fault> {
    check_not_outdated(job, broker)?;

    let name = &job.name;
    report.note(&format!(
        "job {name} is done{}",
        after_colon(&job.record.command)
    ));

    let added = leftovers.tasks + leftovers.dead;
    if added > 0 && !job.record.queues.has_stale_tasks {
        report.warn_always(&format!(
            "the job's queue has {} added later, which --resume does not run; see: {}",
            counted(added, "task"),
            broker.job_hint("status", name)
        ));
    }
    Ok(())
}

/// Handles a job whose queue no longer exists: prints its stored output, and returns the error to show to the user.
fn conclude_without_queue(job: &Job, broker: &Broker, report: &Report) -> Result<Fault, Fault> {
    let args = JobArgs::of_record(&job.record.work())?;
    let sink = LedgerSink::open_without_workers(job, &args, None, report)?;
    sink.finish();
    if let Some(fault) = sink.close() {
        return Ok(fault);
    }

    let text = format!("the queue of job `{}` is gone", job.name);
    Ok(match broker.whole_line(job) {
        Some(line) => {
            broker.fault_with_line(Kind::Queue, &(text + "; to run what is left"), line, job)
        }
        None => Fault::new(Kind::Queue, text),
    })
}

fn directory_is_gone(job: &Job, broker: &Broker) -> Fault {
    let text = format!(
        "the directory {} of job {} is gone; if it has moved:",
        job.record.list_directory().display(),
        job.name
    );
    let hint = broker.resume_hint(&job.name) + " --workdir DIR";
    Fault::new(Kind::Config, text).with_commands(vec![hint])
}
