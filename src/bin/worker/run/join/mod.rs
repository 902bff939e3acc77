//! `worker --job NAME`: works on a running job, beside the workers of its run.
//!
//! This extra worker takes its command from the job's record. It does not write the ledger: `sink` prints each
//! output, and records the successes in a file that the job's `worker run` reads. The worker can outlive that run, so
//! `watch` polls the record for changes.

mod sink;
mod watch;

pub(super) use watch::{DEPARTURE_TIME, is_same_work};

use super::client::{BrokerClient, Call, given_url};
use super::line::job_args::JobArgs;
use super::selection::options_to_reach;
use crate::consume;
use wq_job::broker::{Broker, admin_config};
use wq_job::directory::exec_in_directory;
use wq_job::lookup::{announce, find_job, no_job};
use wq_job::progress::added_workers::AddedWorkers;
use wq_job::record::work::Work;
use wq_job::shown_command::after_colon;
use wq_job::store::Job;
use wq_options::name::{Name, is_one_of};
use wq_options::scope::{Scope, within};

use crate::consume::JobEnd;
use sink::{PrintingSink, Results};
use std::cell::RefCell;
use wq_admin::{self as admin, ProgressDisplay};
use wq_base::terms;

use watch::Sequel;
use work_queue::cli::Common;
use wq_base::output::Report;
use wq_base::{
    ExitCode, Fault, Kind, SignalEscalation, WhenInterrupted, keep_hangup_ignored, on_signal,
    working_directory,
};
use wq_options::GivenOption;
use wq_queue::queues::QueueName;

/// The categories of options that the user may give with `worker --job`. All other options come from the job.
const FREE: [Scope; 5] = [
    Scope::Hosts,
    Scope::Tasks,
    Scope::Credentials,
    Scope::Call,
    Scope::Nothing,
];

/// Returns a usage error if any of the `given` options must be the same for all workers of a job.
pub fn join_mistake(given: &[GivenOption]) -> Option<String> {
    let is_free = |option: &&GivenOption| FREE.iter().any(|scope| scope.has(&option.name));
    let fixed = given.iter().find(|option| !is_free(option))?;
    Some(format!(
        "--{} cannot change with --job, because an added worker must run inputs in the same way as the job",
        fixed.name
    ))
}

/// Works on the job `name` until it is done.
pub fn join(
    name: &QueueName,
    call: Call<'_>,
    common: &Common,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    // Both settings affect the whole process, and must precede any thread or message.
    keep_hangup_ignored();
    terms::use_for_job(report);

    let given = call.given;
    let found = find_job(name, given_url(common).as_deref(), report)?;
    let (job, reach) = found.ok_or_else(|| no_job(name))?;
    // `name` may be `last`. If so, print which job that is, and use the job's own name below.
    announce(name, &job, report);
    let common = &options_to_reach(&job, reach, common, given, report)?;

    let name = &job.name;
    if job.record.has_succeeded() {
        report.note(&format!("job {name} is done"));
        return Ok(ExitCode::DONE);
    }
    if !job.is_running() {
        let client = BrokerClient::offline(common, call, report)?;
        return Err(not_running_fault(&job, &client.broker).into());
    }

    // The commands must run in the job's directory. From elsewhere, this process replaces itself with
    // `worker --job NAME` in that directory, and continues here only if that fails.
    let is_in_directory =
        working_directory().is_ok_and(|directory| job.record.continues_in(&directory));
    if !is_in_directory {
        let arguments = [GivenOption::with_value("job", name.as_str()).word];
        let url = given_url(common);
        let exec_failure = exec_in_directory(&job, &arguments, given, &[], url.as_deref());
        return Err(exec_failure.into());
    }

    // Fail if this shell lacks a variable or an exported function that the job's command uses.
    job.record.needs.require_in_environment(name)?;

    let client = BrokerClient::open(common, call, report)?;
    work_on(&job, &client, given, report)
}

fn not_running_fault(job: &Job, broker: &Broker) -> Fault {
    let line = broker.next_line(job, job.record.sent.is_none());
    let text = format!("job {} is not running; to resume it", job.name);
    broker.fault_with_line(Kind::NotAccepted, &text, line, job)
}

/// Runs this process as an added worker of `job`, until the job ends or the worker must leave. Then prints the worker's
/// totals, and returns its exit code.
fn work_on(
    job: &Job,
    client: &BrokerClient,
    given: &[GivenOption],
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    let options = own_options(job, client, given)?;
    options.worker.check_program()?;
    let results = RefCell::new(Results::new(job)?);
    announce_arrival(job, report);

    let interrupt = on_signal(SignalEscalation::BESIDE_WORKER, || {})?;
    let connector = client.connector(admin::RETRY_FOR, &interrupt, None)?;
    let config = admin_config(&connector, &job.name)?;
    let progress = ProgressDisplay::start(config, options.worker.has_hosts(), report);

    let end = work_in_rounds(
        job.clone(),
        &options,
        &client.broker,
        &results,
        &interrupt,
        report,
    );
    drop(progress);

    let has_failures = results.into_inner().finish(job, report)?;
    Ok(match end? {
        JobEnd::Finished if !has_failures => ExitCode::DONE,
        JobEnd::Finished | JobEnd::Doubtful => ExitCode::FAILURE,
        JobEnd::Stopped => ExitCode::NOT_ACCEPTED,
    })
}

fn announce_arrival(job: &Job, report: &Report) {
    report.note(&format!(
        "joining job {}{}",
        job.name,
        after_colon(&job.record.command)
    ));
    report.note(
        "the output of this worker's inputs is printed here, and not by the job's `worker run`",
    );
}

/// Runs the worker until the queue is empty, and again whenever the job's run may have sent more tasks.
fn work_in_rounds(
    mut job: Job,
    options: &JobArgs,
    broker: &Broker,
    results: &RefCell<Results>,
    interrupt: &WhenInterrupted,
    report: &mut Report,
) -> anyhow::Result<JobEnd> {
    loop {
        let line = broker.next_line(&job, true);
        let resume_advice = format!("{} {line}", broker.introduce("to resume it", &line, &job));
        let sink = PrintingSink::new(&job, &options.run, resume_advice, results, report)?;
        match consume::run_job(&options.worker, &sink, report)? {
            JobEnd::Finished => drop(sink),
            end => return Ok(end),
        }

        AddedWorkers::of(&job).announce_verdict();
        match watch::await_run(&job, interrupt, report) {
            Sequel::MoreWork(current) => job = *current,
            Sequel::End(end) => return Ok(end),
        }
    }
}

/// Returns the options of a worker that joins `job`: those `given`, and those of the job unless they suit only the
/// workers that `worker run` starts itself.
fn own_options(job: &Job, client: &BrokerClient, given: &[GivenOption]) -> Result<JobArgs, Fault> {
    let mut work = inherited_work(job);
    if Name::Transfer.is_in(given) && !work.transfers() {
        let text = "--transfer cannot be added with --job, because an added worker must run inputs in the same way as \
            the job";
        return Err(Fault::new(Kind::Config, text));
    }

    // The host `:` is this machine.
    let given_hosts = within(given, &[Scope::Hosts]);
    let has_remote_hosts = given_hosts.iter().any(|host| host.value() != ":");
    if has_remote_hosts {
        work.override_with(given);
        workers_of(&work, client, &job.name)
    } else {
        local_options(work, given, client, &job.name)
    }
}

/// Returns the command and the options that an added worker takes over from `job`.
fn inherited_work(job: &Job) -> Work {
    let mut work = job.record.work();

    // An added worker retries like the others, even without the job's hosts.
    work.keeps_retries = work.retries_by_default();

    // These options suit only the workers that `worker run` starts itself.
    work.options
        .retain(|option| !is_one_of(option, &[Name::MaxTasks, Name::Metrics]));

    // `worker concurrency` may have changed the number of slots since the job started.
    if let Some(slots) = AddedWorkers::of(job).slots() {
        work.override_with(&[Name::Concurrency.with_value(slots.to_string())]);
    }
    work
}

/// Returns the options of an added worker that does the `work` of the job `name` only on this machine.
fn local_options(
    mut work: Work,
    given: &[GivenOption],
    client: &BrokerClient,
    name: &QueueName,
) -> Result<JobArgs, Fault> {
    let job_workdir = work
        .local_workdir()
        .map_err(|text| Fault::new(Kind::Config, text))?;

    // Drop the job's hosts, and the options that are meant for those hosts.
    work.options
        .retain(|option| !Scope::Hosts.has(&option.name) && !Name::Workdir.matches(option));
    let has_own_hosts = !within(given, &[Scope::Hosts]).is_empty();
    if !has_own_hosts {
        Name::Env.remove_from(&mut work.options);
    }
    work.override_with(given);

    // The job's `--workdir` does not apply if this worker was given its own. Nor does it under `--transfer`, where it
    // is only a place for scratch directories on the job's hosts.
    let ignores_job_workdir = work.has(Name::Workdir) || work.transfers();
    if ignores_job_workdir {
        return workers_of(&work, client, name);
    }

    let Some(directory) = job_workdir else {
        return workers_of(&work, client, name);
    };
    let mut args = JobArgs::of_record(&work)?;
    args.prepare_workers_in(directory, &work, &client.options, name)?;
    Ok(args)
}

fn workers_of(work: &Work, client: &BrokerClient, name: &QueueName) -> Result<JobArgs, Fault> {
    let mut args = JobArgs::of_record(work)?;
    args.prepare_workers(work, &client.options, name)?;
    Ok(args)
}
