//! What a command finds in its environment: the worker's own, and what it may want to know of its task.
//!
//! The worker's own is made once. To copy it for each task would take longer than all else that the
//! worker does to start a command.

use crate::cli::CONCEALED;
use crate::task::{TRACE_CONTEXT, is_sound_trace};
use crate::worker::core::{Job, messages};
use std::collections::BTreeMap;
use std::ffi::{CString, OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

/// They may hold a password or lead to one, and the command has no business with the broker; or they would
/// speak for the worker.
const NOT_PASSED_ON: [&str; 8] = [
    "AMQP_URL",
    "AMQP_MANAGEMENT_URL",
    "CREDENTIALS_DIRECTORY",
    "WORKER_OPTIONS",
    CONCEALED,
    "NOTIFY_SOCKET",
    "WATCHDOG_USEC",
    "WATCHDOG_PID",
];

/// The value of a variable for a task, if it has one.
type Value = fn(&Job) -> Option<u64>;

/// The numbers that describe a task.
const NUMBERS: [(&str, Value); 5] = [
    ("TASK_NUMBER", |job| job.task.number()),
    ("TASK_ATTEMPT", |job| Some(messages::attempt(&job.task))),
    ("TASK_REDELIVERED", |job| Some(job.redelivered.into())),
    ("TASK_PRIORITY", |job| {
        job.task.properties.priority().map(u64::from)
    }),
    ("TASK_TIMESTAMP", |job| job.task.properties.timestamp()),
];

/// What holds a header begins with this.
const HEADER: &str = "TASK_HEADER_";

/// What the commands for the tasks of `queue` have in common, where the worker itself has `own`. They are told
/// `url`, if they may send tasks.
pub(super) fn in_common(
    own: impl Iterator<Item = (OsString, OsString)>,
    queue: &str,
    url: Option<&str>,
) -> Vec<CString> {
    let own = own.filter(|(name, _)| is_passed_on(name));
    let own = own.map(|(name, value)| variable(name, value));
    let own = own.chain([variable("TASK_QUEUE", queue)]);
    let url = url.map(|url| variable("AMQP_URL", url));
    own.chain(url).collect()
}

/// What describes the worker's own task is not passed on, if it runs for one: nor is its trace.
fn is_passed_on(name: &OsStr) -> bool {
    let name = name.as_bytes();
    let traces = TRACE_CONTEXT.into_iter().map(|(_, variable)| variable);
    let of_task = traces.chain(["TASK_ID", "TASK_QUEUE", "WORKER_SLOT"]);
    let mut others = of_task.chain(NUMBERS.map(|of| of.0)).chain(NOT_PASSED_ON);
    !(name.starts_with(HEADER.as_bytes()) || others.any(|other| other.as_bytes() == name))
}

/// The variables of a slot, and of the task that runs there, if the command is for it alone.
pub(super) fn of_run(slot: usize, job: Option<&Job>) -> Vec<CString> {
    let mut all = vec![variable("WORKER_SLOT", (slot + 1).to_string())];
    let Some(job) = job else { return all };
    all.push(variable("TASK_ID", job.task.id()));
    for (name, value) in NUMBERS {
        all.extend(value(job).map(|number| variable(name, number.to_string())));
    }
    // Of headers that differ in case, the last counts.
    let headers = job.task.properties.headers();
    let headers = headers.filter(|(name, _)| !messages::is_ours(name));
    let headers: BTreeMap<_, _> = headers.map(|(of, is)| (header_variable(of), is)).collect();
    all.extend(headers.iter().map(|(name, value)| variable(name, value)));
    for (header, name) in TRACE_CONTEXT {
        // Commands put it into headers of their own, which a line end would add to.
        let value = job.task.properties.header(header);
        let sound = value.filter(|value| is_sound_trace(value));
        all.extend(sound.map(|value| variable(name, value)));
    }
    all
}

/// `TASK_HEADER_` and the header's name in upper case, with `_` for what is no letter or digit.
fn header_variable(header: &str) -> String {
    let upper = header.chars().map(|c| match c {
        c if c.is_ascii_alphanumeric() => c.to_ascii_uppercase(),
        _ => '_',
    });
    format!("{HEADER}{}", upper.collect::<String>())
}

/// A variable ends at a NUL, so it cannot hold one.
fn variable(name: impl AsRef<OsStr>, value: impl AsRef<OsStr>) -> CString {
    let mut text = [name.as_ref().as_bytes(), b"=", value.as_ref().as_bytes()].concat();
    text.retain(|byte| *byte != 0);
    CString::new(text).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_names_become_variables() {
        assert_eq!(
            header_variable("content-kind.2"),
            "TASK_HEADER_CONTENT_KIND_2"
        );
        assert_eq!(header_variable("ü="), "TASK_HEADER___");
    }

    #[test]
    fn what_is_not_the_command_s_is_not_passed_on() {
        let own = |name: &str| (name.into(), "x".into());
        let names = [
            "PATH",
            "AMQP_URL",
            "TASK_ID",
            "TASK_NUMBER",
            "TASK_HEADER_X",
            "WORKER_SLOT",
            "CREDENTIALS_DIRECTORY",
            "WORKER_OPTIONS",
        ];
        let names = names
            .into_iter()
            .chain(["TRACEPARENT", "NOTIFY_SOCKET", "TASK_DB"])
            .chain(["WATCHDOG_USEC", "WATCHDOG_PID"]);
        let all = in_common(names.map(own), "q", None);
        assert_eq!(all, [c"PATH=x", c"TASK_DB=x", c"TASK_QUEUE=q"]);
    }

    #[test]
    fn of_two_with_the_same_name_the_last_counts() {
        let mut task = crate::worker::core::testing::task("x");
        for (name, value) in [("A", "1"), ("b", "2"), ("a", "3\0 4")] {
            task.properties = task.properties.with_header(name, value.to_owned());
        }
        let mut all = of_run(0, Some(&Job::new(task, false)));
        all.retain(|variable| variable.to_bytes().starts_with(HEADER.as_bytes()));
        assert_eq!(all, [c"TASK_HEADER_A=3 4", c"TASK_HEADER_B=2"]);
    }
}
