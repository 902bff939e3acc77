//! Rebuilds the command line that continues a job with its whole input list.

use super::record::word::display;
use super::shown_command::{PLACEHOLDER, or_placeholder};
use super::store::Job;
use wq_base::working_directory;
use wq_options::name::Name;

/// Returns a `worker run` command line that repeats the command and the input list of `job`. Returns `None` if
/// the job has not stored the hashes of its inputs, without which that line cannot skip finished inputs. The line
/// includes `access_options` (the broker's URL and credentials, each after a space), and ends in `redirection`.
pub(crate) fn whole_line(job: &Job, access_options: &str, redirection: &str) -> Option<String> {
    let record = &job.record;
    let source = record.source.as_ref()?;
    if !job.has_digests() {
        return None;
    }

    let mut options = record.typed_options();
    // The next call may need another decision about outdated inputs.
    options.retain(|option| !Name::Changed.matches(&option.to_option()));
    // Append the options of the list, without repeating any.
    options.retain(|option| !source.options().contains(option));
    options.extend_from_slice(source.options());

    // Only a job that was named with `-q` ignores the outcomes of other jobs.
    let was_named = !record.consults_others;
    let name = if was_named {
        format!(" {}", job.name.as_option("-q"))
    } else {
        String::new()
    };
    let resume = if has_ended_with_outdated_outputs(job) {
        ""
    } else {
        " --resume"
    };
    let run = format!("worker run{resume}{name}{access_options}");
    let options = display(&options);
    // Leaving the command out would be unsafe: if the job is gone, that line runs the inputs as commands.
    let command = or_placeholder(&record.command);
    let mut parts = vec![&run, &options, "--", &command, source.lists()];
    parts.retain(|part| !part.is_empty());
    let line = parts.join(" ");

    // From another directory, the line first changes to the job's directory, in a subshell.
    if working_directory().is_ok_and(|directory| record.continues_in(&directory)) {
        return Some(line + redirection);
    }
    let directory = display(&[record.list_directory().as_path().into()]);
    Some(format!("(cd {directory} && {line}){redirection}"))
}

/// Says what the user must type in place of each placeholder of `line`, which continues `job`.
pub(crate) fn explain_placeholders(line: &str, job: &Job, access_options: &str) -> Vec<String> {
    let mut sentences = Vec::new();

    let mut lists = ["<INPUTS>", "<LIST>"].into_iter();
    if let Some(list) = lists.find(|placeholder| line.contains(placeholder)) {
        sentences.push(format!(
            "replace {list} with the job's whole list, which the job does not keep"
        ));
    }

    if line.contains(PLACEHOLDER) {
        let selection = job.name.as_option("--job");
        sentences.push(format!(
            "replace {PLACEHOLDER} with the job's command, which `worker jobs {selection}{access_options}` shows"
        ));
    }
    sentences
}

/// Returns the words that introduce `line` in a message: `text`, the explanation of any placeholders, and a colon.
pub(crate) fn introduce(text: &str, line: &str, job: &Job, access_options: &str) -> String {
    let sentences = explain_placeholders(line, job, access_options);
    if sentences.is_empty() {
        format!("{text}:")
    } else {
        format!("{text} ({}):", sentences.join("; "))
    }
}

/// Whether `job` has ended, and its line has found outdated outputs. That line is repeated without `--resume`, which would
/// trust the ledger even if an output is deleted later. An open job needs `--resume` for its queue and its job log.
fn has_ended_with_outdated_outputs(job: &Job) -> bool {
    let has_outdated_outputs = || {
        job.read_ledger()
            .is_ok_and(|ledger| ledger.totals().inputs.outdated > 0)
    };
    job.record.has_succeeded() && !job.record.keeps_ledger && has_outdated_outputs()
}
