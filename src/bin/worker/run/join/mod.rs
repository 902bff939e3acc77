//! `worker --job NAME`: works on a running job, beside the workers of its run.
//!
//! This extra worker takes its command from the job's record. It stores no outcomes, because the job's `worker run`
//! reads them from the history stream on the broker, so `sink` only prints. The worker can outlive that `worker run`,
//! so `watch` polls the record for changes.

mod sink;
mod watch;

pub(super) use watch::{DEPARTURE_TIME, is_same_work};

use super::job::broker::{Broker, admin_config};
use super::job::directory::restart_in_directory;
use super::job::lookup::{announce, find_job, no_job, reach_job};
use super::job::record::word::display;
use super::job::store::Job;
use super::line::name::{Name, is_one_of};
use super::line::scope::{Scope, within};
use super::line::work::Work;
use crate::admin::{self, ProgressDisplay};
use crate::consumer::{self, JobEnd};
use crate::terms;
use sink::PrintingSink;
use std::cell::RefCell;
use std::env;
use std::path::{Path, PathBuf};
use watch::Sequel;
use work_queue::base::{
    ExitCode, Fault, Kind, SignalEscalation, keep_hangup_ignored, on_signal, working_directory,
};
use work_queue::cli::{Common, GivenOption};
use work_queue::output::Report;
use work_queue::queues::QueueName;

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
    given: &[GivenOption],
    common: &Common,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    keep_hangup_ignored();
    terms::use_for_job(report);
    let (job, reach) = find_job(name, common, report)?.ok_or_else(|| no_job(name))?;
    announce(name, &job, report);
    let (name, common) = (&job.name, &reach_job(&job, reach, common, given, report)?);
    if job.record.has_succeeded() {
        report.note(&format!("job {name} is done"));
        return Ok(ExitCode::DONE);
    }
    if !job.is_running() {
        let broker = Broker::offline(common, given, report)?;
        let line = broker.next_line(&job, job.record.sent.is_none());
        let text = format!("job {name} is not running; to resume it:");
        let fault = Fault::new(Kind::NotAccepted, text);
        return Err(fault.with_commands(vec![line]).into());
    }
    if !working_directory().is_ok_and(|directory| job.record.continues_in(&directory)) {
        let call = [GivenOption::with_value("job", name.as_str()).word];
        return Err(restart_in_directory(&job, &call, given, &[], common).into());
    }
    job.record.needs.check(name)?;
    work_on(&job, &Broker::open(common, given, report)?, given, report)
}

fn work_on(
    job: &Job,
    broker: &Broker,
    given: &[GivenOption],
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    let unusable = |text| Fault::new(Kind::Config, text);
    let work = own_work(job.record.work(), given);
    let mut options = broker.options.clone();
    options.push(Name::Queue.with_value(job.name.as_str()));
    let worker = work.worker(&options).map_err(unusable)?;
    worker.check_program()?;
    let run_options = work.run_options().map_err(unusable)?;
    report.note(&format!(
        "joining job {}: {}",
        job.name,
        display(&job.record.command)
    ));
    report.note(
        "the output of this worker's inputs is printed here, and not by the job's `worker run`",
    );
    let interrupt = on_signal(SignalEscalation::BESIDE_WORKER, || {})?;
    let connector = broker.connector(admin::RETRY_FOR, &interrupt, None)?;
    let config = admin_config(&connector, &job.name)?;
    let progress = ProgressDisplay::start(config, worker.has_hosts(), report);
    let (tally, mut job) = (RefCell::default(), job.clone());
    let end = loop {
        let resume_line = broker.next_line(&job, true);
        let sink = PrintingSink::new(&job, &run_options, resume_line, &tally, report)?;
        match consumer::run_job(&worker, &sink, report) {
            Ok(JobEnd::Finished) => drop(sink),
            end => break end,
        }
        match watch::await_run(&job, &interrupt, report) {
            Sequel::MoreWork(current) => job = *current,
            Sequel::End(end) => break Ok(end),
        }
    };
    drop(progress);
    let has_failures = tally.into_inner().finish(report)?;
    Ok(match end? {
        JobEnd::Finished if !has_failures => ExitCode::DONE,
        JobEnd::Finished | JobEnd::Doubtful => ExitCode::FAILURE,
        JobEnd::Stopped => ExitCode::NOT_ACCEPTED,
    })
}

/// Adapts `work`, a job's command and options, for a worker that joins the job with `--job`. Applies the `given`
/// options, and removes the options that suit only the workers that `worker run` starts itself.
fn own_work(mut work: Work, given: &[GivenOption]) -> Work {
    work.options
        .retain(|option| !is_one_of(option, &[Name::MaxTasks, Name::Metrics]));
    let hosts = within(given, &[Scope::Hosts]);
    if hosts.iter().any(|host| host.value() != ":") {
        work.override_with(given);
        return work;
    }
    let workdir = local_workdir(&work);
    work.options
        .retain(|option| !Scope::Hosts.has(&option.name) && !Name::Workdir.matches(option));
    if workdir.is_none() && hosts.is_empty() {
        Name::Env.remove_from(&mut work.options);
    }
    work.override_with(given);
    if let Some(workdir) = workdir.filter(|_| !work.has(Name::Workdir)) {
        // On this machine, `--workdir` is applied through `-S :`, which names the local host.
        if hosts.is_empty() {
            work.options.push(Name::Sshlogin.with_value(":"));
        }
        work.options.push(Name::Workdir.with_value(workdir));
    }
    work
}

/// Returns the directory that the job's `--workdir` means on this machine. Over ssh, a relative name starts at the
/// home directory.
fn local_workdir(work: &Work) -> Option<PathBuf> {
    let workdir = Path::new(Name::Workdir.value(&work.options)?);
    let is_local = |option: &GivenOption| {
        let hosts = option.value().to_string_lossy();
        hosts.split(',').any(|host| host.ends_with(':'))
    };
    let has_local_host = within(&work.options, &[Scope::Hosts]).iter().any(is_local);
    let home = env::var_os("HOME").filter(|_| !has_local_host && workdir != Path::new("."));
    Some(PathBuf::from(home.unwrap_or_default()).join(workdir))
}
