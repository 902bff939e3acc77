//! Continues a job.

use super::signals::Signals;
use super::{Origin, Session};
use crate::admin::{self, Action, Selection};
use crate::run::job::broker::{Broker, admin_config, with_connection};
use crate::run::job::choice::{self, Choice};
use crate::run::job::record::display;
use crate::run::job::relocation::relocate;
use crate::run::job::store::Job;
use crate::run::line::args::RunArgs;
use crate::run::line::scope::{Scope, find};
use crate::run::output::joblog;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::{env, io, path};
use work_queue::base::{ExitCode, Fault, Kind, counted, interrupt_handle, working_directory};
use work_queue::cli::{CONCEALED, Common, GivenOption};
use work_queue::output::{Report, Verbosity};
use work_queue::queues::QueueName;

pub fn resume(
    args: &RunArgs,
    name: Option<&QueueName>,
    common: &Common,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    let broker = Broker::for_job(common, &args.given, report)?;
    let (_handle, never) = interrupt_handle();
    let connector = broker.connector(admin::RETRY_FOR, &never, None)?;
    let Choice {
        job,
        leftovers,
        finished_since,
    } = with_connection(&connector, report, |connection| match name {
        Some(name) => choice::named(name, &broker, connection, report),
        None => choice::latest(&broker, connection, report),
    })?;
    let name = job.name.clone();
    name.hint_as_job();
    if job.record.has_succeeded() {
        report.note(&format!(
            "job {name} is done: {}",
            display(&job.record.command)
        ));
        if let added @ 1.. = leftovers.tasks + leftovers.dead {
            report.warn_always(&format!(
                "its queue has {} added later, which --resume does not run; see: {}",
                counted(added, "task"),
                broker.job_hint("status", &name)
            ));
        }
        return Ok(ExitCode::DONE);
    }
    if let Some(newer) = finished_since.filter(|_| !job.is_running()) {
        choice::announce_old_job(&job, &newer, report);
    }
    let lock = job.lock()?;
    let (Some(lock), Some(mut job)) = (lock, job.reload()?) else {
        let text = format!("job {name} is running; to watch it:");
        let hint = broker.job_hint("status --watch", &name);
        return Err(Fault::new(Kind::NotAccepted, text)
            .with_commands(vec![hint])
            .into());
    };
    let given = relocate(&mut job, &args.given)?;
    if !job.record.directory().is_dir() {
        return Err(directory_is_gone(&job, &broker).into());
    }
    if !working_directory().is_ok_and(|directory| job.record.runs_in(&directory)) {
        drop(lock);
        return Err(restart_in_directory(&job, &given, common).into());
    }
    let mut work = job.record.work();
    work.override_with(&given);
    let worker = work
        .worker(&[])
        .map_err(|text| Fault::new(Kind::Config, text))?;
    let earlier_options = job.record.options.clone();
    job.record.set_work(work);
    let line = job.record.typed_words();
    report.note(&format!("resuming job {name}: {}", display(&line)));
    // Dead letters keep their causes unless they can run.
    worker.check_program()?;
    if let Some(path) = &args.joblog {
        job.record.joblog = Some(joblog::checked(path)?);
    }
    job.save()?;
    let signals = Signals::install()?;
    if leftovers.dead > 0 {
        let connector = broker.connector(admin::RETRY_FOR, &signals.first, None)?;
        let replay = Action::ReplayDead(Selection::default());
        let mut silent = report.for_thread(Verbosity::Quiet);
        admin::run(replay, &admin_config(&connector, &name)?, &mut silent)?;
    }
    let origin = Origin::Resumed { earlier_options };
    Session::new(job, lock, &broker, &signals).run(origin, report)
}

fn directory_is_gone(job: &Job, broker: &Broker) -> Fault {
    let text = format!(
        "the directory {} of job {} is gone; if it has moved:",
        job.record.directory().display(),
        job.name
    );
    let hint = broker.resume_hint(&job.name) + " --workdir DIR";
    Fault::new(Kind::Config, text).with_commands(vec![hint])
}

/// Executes this command anew in the job's directory, so that commands inherit the right `PWD`. Returns
/// only on failure.
fn restart_in_directory(job: &Job, given: &[GivenOption], common: &Common) -> Fault {
    let directory = job.record.directory();
    let mut work = job.record.work();
    work.override_with(given);
    let is_local_path = |name: &str| match name {
        // With `--workdir`, the logs are below that directory.
        "log-dir" => find(&work.options, "workdir").is_none(),
        "sshloginfile" | "joblog" => true,
        _ => Scope::of(name) == Scope::Credentials,
    };
    let restart = || -> io::Result<io::Error> {
        let mut command = Command::new(env::current_exe()?);
        command.args([
            "run".into(),
            GivenOption::with_value("resume", job.name.as_str()).word,
        ]);
        for option in given {
            match &*option.name {
                "resume" | "url" => {}
                name if is_local_path(name) => {
                    command
                        .arg(GivenOption::with_value(name, path::absolute(option.value())?).word);
                }
                _ => drop(command.arg(&option.word)),
            }
        }
        command.envs(common.has_url().then(|| ("AMQP_URL", common.url())));
        command.env_remove(CONCEALED).env("PWD", &directory);
        Ok(command.current_dir(&directory).exec())
    };
    let (Ok(error) | Err(error)) = restart();
    let text = format!(
        "cannot run job {} in {}: {error}",
        job.name,
        directory.display()
    );
    Fault::new(Kind::Config, text)
}
