//! `--resume COMMAND`: finds the job of the line, and decides whether anything is left to run.

use super::feed::{Content, Feed, too_long};
use super::later_list::LaterList;
use super::{resume, start};
use crate::run::job::broker::Broker;
use crate::run::job::destination;
use crate::run::job::ledger::matching::Matcher;
use crate::run::job::ledger::{Ledger, Order};
use crate::run::job::line_lock::LineLock;
use crate::run::job::lookup::{self, Reach};
use crate::run::job::record::Record;
use crate::run::job::source::Source;
use crate::run::job::store::Job;
use crate::run::job::word::{Word, display};
use crate::run::line::dry_run::print_commands;
use crate::run::line::name::{Name, is_among, is_internal};
use crate::run::line::request::Request;
use crate::run::line::spellings::is_program;
use crate::run::output::joblog;
use work_queue::base::{ExitCode, Fault, Kind, counted, working_directory};
use work_queue::cli::Common;
use work_queue::new_task::joblog::has_content;
use work_queue::output::Report;
use work_queue::queues::QueueName;

pub fn run(request: &Request, common: &Common, report: &mut Report) -> anyhow::Result<ExitCode> {
    let (name, common) = &select(request, common, report)?;
    let (name, broker) = (
        name.as_ref(),
        Broker::offline(common, &request.given, report)?,
    );
    let here = Record {
        directory: working_directory()?.as_path().into(),
        ..Record::default()
    };
    let named = name.map(|name| lookup::job_of_line(Some(name), &here, &broker.store));
    let request = &match named.transpose()?.flatten() {
        Some(_) if request.list.is_missing && !request.is_dry_run => {
            return resume::resume(request, common, report);
        }
        Some(job) if !request.has_command() => completed(request, &job.record),
        _ => request.clone(),
    };
    if name.is_none() {
        check_first_word(request)?;
    }
    let (plan, mut record) = start::prepare(request, report)?;
    record.keeps_ledger = true;
    let Some(list) = &plan.list else {
        report.note(start::NO_INPUT);
        return Ok(ExitCode::DONE);
    };
    let line_lock = (!request.is_dry_run).then(|| LineLock::take(name, &record));
    let line_lock = line_lock.transpose()?;
    let job = lookup::job_of_line(name, &record, &broker.store)?;
    // Such a job has nothing left, and cannot tell what it has done.
    let is_obsolete = |job: &Job| job.record.source.is_none() && job.record.end.is_some();
    let Some(job) = job.filter(|job| name.is_some() || !is_obsolete(job)) else {
        check_new_job(request, name, &record)?;
        let mut feed = Feed::open(list, request.output.keeps_order, Matcher::default(), report)?;
        let ledger = Ledger::new(Order::AsFinished);
        if request.is_dry_run {
            return print_commands(&plan.worker.command, feed.into_work(&ledger, report));
        }
        if feed.read_ahead(&ledger, report)? == Content::Empty {
            report.note("the list is empty");
            return Ok(ExitCode::DONE);
        }
        if name.is_none() {
            note_unfinished(report)?;
        }
        let new = start::NewJob {
            name,
            plan,
            record,
            feed,
            line_lock,
        };
        return new.run(request, common, report);
    };
    line_lock.into_iter().for_each(LineLock::release);
    if request.is_dry_run {
        check_job(&job, request, &record, &broker)?;
        let ledger = job.read_ledger()?;
        let feed = Feed::open(
            list,
            request.output.keeps_order,
            job.matcher(&ledger)?,
            report,
        )?;
        return print_commands(&plan.worker.command, feed.into_work(&ledger, report));
    }
    let (Some(lock), Some(job)) = (job.lock()?, job.reload()?) else {
        return Err(broker.is_running(&job).into());
    };
    check_job(&job, request, &record, &broker)?;
    let ledger = job.read_ledger()?;
    destination::report_losses(&job, ledger.totals(), report);
    let mut feed = Feed::open(
        list,
        request.output.keeps_order,
        job.matcher(&ledger)?,
        report,
    )?;
    let content = feed.read_ahead(&ledger, report)?;
    let totals = ledger.totals();
    drop(ledger);
    if content == Content::Empty {
        let left = feed
            .inputs_before()
            .saturating_sub(totals.inputs.done + totals.inputs.unlisted);
        let left = (left > 0).then(|| format!(", with {} left", counted(left, "input")));
        report.note(&format!(
            "the list is empty, so job {} stays as it is{}",
            job.name,
            left.unwrap_or_default()
        ));
        return Ok(ExitCode::DONE);
    }
    // Tasks that the job's own tasks have added are in no list.
    let is_shared = totals.is_shared || plan.worker.passes_url();
    let needs_broker = content == Content::Work || (is_shared && job.record.end.is_none());
    if name.is_some() {
        compare_lines(&job, &record, needs_broker, report)?;
    }
    record.joblog = request
        .output
        .joblog
        .as_deref()
        .map(joblog::checked)
        .transpose()?;
    let later = LaterList {
        job,
        lock,
        line: record,
        feed,
    };
    if needs_broker {
        later.send(request, common, report)
    } else {
        later.conclude(&broker, report)
    }
}

/// The job's name, if one is given, and the broker. `--job` also chooses the broker that has the job.
fn select(
    request: &Request,
    common: &Common,
    report: &Report,
) -> Result<(Option<QueueName>, Common), Fault> {
    let Some(name) = &request.selected_job else {
        return Ok((request.name.clone(), common.clone()));
    };
    let Some((job, reach)) = lookup::find_job(name, common, report)? else {
        return Ok((
            (!lookup::is_last(name)).then(|| name.clone()),
            common.clone(),
        ));
    };
    lookup::announce(name, &job, report);
    let common = match reach {
        Reach::OtherMachine => common.clone(),
        _ => lookup::reach_job(&job, reach, common, &request.given, report)?,
    };
    Ok((Some(job.name), common))
}

/// A line without a command gets the job's, and each of its options that it does not give itself.
fn completed(request: &Request, record: &Record) -> Request {
    let mut work = record.work();
    work.options.retain(|it| !is_internal(it));
    work.override_with(&request.given);
    let mut request = request.clone();
    let reading = record.source.iter().flat_map(Source::reading_options);
    let mut inherited: Vec<_> = work
        .options
        .into_iter()
        .filter(|it| !Name::Null.matches(it))
        .collect();
    inherited.extend(reading);
    inherited.retain(|it| !is_among(it, &request.given));
    request.given.extend(inherited);
    request.output.keeps_order |= record.keep_order && !request.output.is_json;
    request.words.splice(..0, work.command);
    request
}

/// Fails if the command begins with the name of a job, and that is no program.
fn check_first_word(request: &Request) -> Result<(), Fault> {
    let word = request.words.first().cloned().unwrap_or_default();
    let name = word.to_string_lossy().parse().ok().filter(lookup::is_job);
    match name.filter(|it| !is_program(it.as_str().as_ref())) {
        Some(name) => Err(Fault::new(
            Kind::Config,
            format!(
                "`{name}` is a job, not a program; before a list, write: --resume {}",
                name.as_option("-q")
            ),
        )),
        None => Ok(()),
    }
}

/// Fails if the line was probably meant for another job.
fn check_new_job(
    request: &Request,
    name: Option<&QueueName>,
    record: &Record,
) -> Result<(), Fault> {
    check_joblog(request, None)?;
    match lookup::jobs_here()?
        .first()
        .filter(|_| name.is_none() && !request.has_command())
    {
        Some(job) if job.record.command != record.command => {
            let text = format!(
                "COMMAND is missing; to give job {} this list, add {}; if the inputs are commands, write {{}} as COMMAND",
                job.name,
                job.name.as_option("-q")
            );
            Err(Fault::new(Kind::Config, text))
        }
        _ => Ok(()),
    }
}

/// Fails if the list of `line` cannot be matched against `job`.
fn check_job(job: &Job, request: &Request, line: &Record, broker: &Broker) -> Result<(), Fault> {
    let name = &job.name;
    if !job.has_digests() {
        let reason = match job.record.source {
            Some(_) => too_long(job),
            None => {
                format!("job {name} is from an earlier release, which did not remember its inputs")
            }
        };
        let mut commands = vec![broker.job_hint("delete --yes", name)];
        let mut advice = "to start anew, discard it";
        if job.record.end.is_none() {
            commands.insert(0, broker.resume_hint(name));
            advice = "continue it without a command, or discard it";
        }
        return Err(
            Fault::new(Kind::Config, format!("{reason}; {advice}:")).with_commands(commands)
        );
    }
    let group = |record: &Record| record.source.as_ref().and_then(Source::group);
    if group(&job.record) != group(line) {
        let size = group(&job.record).map_or("no -n".to_owned(), |size| format!("-n {size}"));
        let text = format!("job {name} has {size}, and other groups would run its lines again");
        return Err(Fault::new(Kind::Config, text));
    }
    check_joblog(request, Some(job))
}

/// Says how the `line` differs from that of the job which it names. Fails if it only seems to be the same.
fn compare_lines(job: &Job, line: &Record, has_work: bool, report: &Report) -> Result<(), Fault> {
    let (name, old) = (&job.name, &job.record);
    if old.command != line.command {
        report.note(&format!(
            "job {name} gets another command than {}",
            display(&old.command)
        ));
    } else if has_work && old.end.is_none() {
        // The line that a run has printed may be pasted outside its script.
        old.needs.check(name)?;
    }
    if !old.runs_in(&line.directory()) {
        report.warn_always(&format!(
            "job {name} has run in {}; a name that has succeeded there counts as done here too",
            old.directory().display()
        ));
    }
    Ok(())
}

/// Fails if `--joblog` names a file whose content is not from `job`.
fn check_joblog(request: &Request, job: Option<&Job>) -> Result<(), Fault> {
    let Some(path) = request
        .output
        .joblog
        .as_deref()
        .filter(|path| has_content(path))
    else {
        return Ok(());
    };
    let owns = |job: &Job| {
        job.record
            .joblog()
            .is_some_and(|it| it.canonicalize().ok() == path.canonicalize().ok())
    };
    if job.is_some_and(owns) {
        return Ok(());
    }
    let log = display(&[Word::from(path)]);
    let text = match lookup::jobs_here()?.into_iter().find(owns) {
        Some(Job { name, .. }) => format!(
            "the job log {log} belongs to job {name}; to continue that job, give {}, or else choose another file",
            name.as_option("-q")
        ),
        None => format!(
            "the job log {log} exists, and belongs to no job; remove it, or choose another file"
        ),
    };
    Err(Fault::new(Kind::Config, text))
}

/// The user may have corrected a command, and expect its job to go on.
fn note_unfinished(report: &Report) -> Result<(), Fault> {
    let is_open = |job: &Job| job.record.end.is_none() && job.has_digests() && !job.is_running();
    if let Some(Job { name, record, .. }) = lookup::jobs_here()?.into_iter().find(is_open) {
        report.note(&format!(
            "starting a new job; if this line corrects job {name} ({}), give {} to skip what that has done",
            display(&record.command),
            name.as_option("-q")
        ));
    }
    Ok(())
}
