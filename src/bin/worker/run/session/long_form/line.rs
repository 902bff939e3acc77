//! Completes a command line from the job that it names, and compares the line with that job.

use crate::run::client::given_url;
use crate::run::line::job_args::JobArgs;
use crate::run::line::request::RunRequest;
use crate::run::selection::options_to_reach;
use work_queue::cli::Common;
use wq_base::output::Report;
use wq_base::{Fault, escape};
use wq_job::lookup::{self, Reach};
use wq_job::record::Record;
use wq_job::record::source::Source;
use wq_job::shown_command::shown;
use wq_job::store::Job;
use wq_options::name::{Name, is_among, is_internal, is_one_of};
use wq_queue::queues::QueueName;

/// Returns the job's name, if the request gives a name, and the options for reaching the broker. `--job` also selects
/// the broker that has the job.
pub fn select(
    request: &RunRequest,
    common: &Common,
    report: &Report,
) -> Result<(Option<QueueName>, Common), Fault> {
    let Some(name) = &request.selected_job else {
        return Ok((request.name.clone(), common.clone()));
    };
    let url = given_url(common);
    let Some((job, reach)) = lookup::find_job(name, url.as_deref(), report)? else {
        let new_name = if lookup::is_last(name) {
            None
        } else {
            Some(name.clone())
        };
        return Ok((new_name, common.clone()));
    };

    lookup::announce(name, &job, report);
    let common = match reach {
        Reach::OtherMachine => common.clone(),
        _ => options_to_reach(&job, reach, common, &request.given, report)?,
    };
    Ok((Some(job.name), common))
}

/// Completes a `request` that has no command. It gets the command from the job's `record`, and each recorded option
/// that the request does not give itself.
pub fn with_recorded_command(request: &RunRequest, record: &Record) -> RunRequest {
    let mut work = record.work();
    let earlier_rules = [Name::InternalFormat15, Name::InternalFormat16];
    work.options
        .retain(|option| !is_internal(option) || is_one_of(option, &earlier_rules));
    // These options were meant for the earlier list.
    work.options
        .retain(|option| !is_one_of(option, &[Name::Force, Name::Changed]));
    work.override_with(&request.given);

    let reading = record.source.iter().flat_map(Source::reading_options);
    let mut inherited: Vec<_> = work
        .options
        .into_iter()
        .filter(|option| !Name::Null.matches(option))
        .collect();
    inherited.extend(reading);
    inherited.retain(|option| !is_among(option, &request.given));

    let mut request = request.clone();
    request.given.extend(inherited);
    request.output.keeps_order |= record.keep_order && !request.output.is_json;
    request.words.splice(..0, work.command);
    request
}

/// Gives a corrected command that writes to `{out}` the `--output` of the job's `record`. Returns `None` if the `request`
/// has its own `--output`, or needs none.
pub fn with_output_of(request: &RunRequest, record: &Record) -> Option<RunRequest> {
    if Name::Output.is_in(&request.given) || record.output().is_none() {
        return None;
    }

    let work = record.work();
    let template = JobArgs::parse(&work, &[]).ok()?.worker.command.output()?;
    if !request
        .words
        .iter()
        .any(|word| template.is_written_by(word))
    {
        return None;
    }

    let mut inherited = work.options;
    inherited.retain(|option| is_one_of(option, &[Name::Output, Name::ExtraFiles]));
    inherited.retain(|option| !is_among(option, &request.given));

    let mut request = request.clone();
    request.given.extend(inherited);
    Some(request)
}

/// Prints how `line`, the current command line, differs from the command line recorded for `job`. Fails if the job's
/// unchanged command has inputs left to run, but the environment lacks a variable or function that it needs.
pub fn compare_lines(
    job: &Job,
    line: &Record,
    has_work: bool,
    report: &Report,
) -> Result<(), Fault> {
    let name = &job.name;
    let old = &job.record;

    if old.command != line.command {
        report.note(&match shown(&old.command) {
            Some(command) => format!("the command of job {name} changes; it was: {command}"),
            None => format!("the command of job {name} changes"),
        });
    } else if has_work && old.end.is_none() {
        // Check the environment, because the user may have pasted a suggested `--resume` command into a shell that
        // lacks the job's variables or functions.
        old.needs.require_in_environment(name)?;
    }

    // For a finished job, the user has had to decide.
    if old.output() != line.output() && old.end.is_none() {
        let earlier = old.output().map_or("none".to_owned(), |template| {
            format!("`{}`", escape(template.as_encoded_bytes()))
        });
        report.warn_always(&format!(
            "the --output of job {name} changes; it had {earlier}; an input that has succeeded is skipped, \
             so to make all files, run the line without --resume and -q"
        ));
    }

    if !old.runs_in(&line.directory()) {
        report.warn_always(&format!(
            "job {name} has run in {}; an input that has succeeded there counts as done here too",
            old.directory().display()
        ));
    }
    Ok(())
}
