//! The environment of a command: the worker's own, plus variables that describe the slot and the task.
//!
//! The common part is built once. Copying it per task would cost more than the rest of starting a command.

use crate::DeliveredTask;
use crate::config::EnvironmentConfig;
use std::collections::BTreeMap;
use std::ffi::{CStr, CString, OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use wq_base::output::marked::{MARK_VARIABLE, NOTICES_VARIABLE};
use wq_base::{CONCEALED, systemd};
use wq_files::transfer::FILES_VARIABLE;
use wq_queue::task::{TRACE_CONTEXT, headers, is_valid_trace_value};

/// The worker's environment variables that commands do not inherit. Some may reveal the broker's password. The others
/// would let a command pose as the worker to the `worker -S` that started it.
const WITHHELD: [&str; 7] = [
    "AMQP_URL",
    "AMQP_MANAGEMENT_URL",
    "WORKER_OPTIONS",
    CONCEALED,
    MARK_VARIABLE,
    NOTICES_VARIABLE,
    FILES_VARIABLE,
];

/// A function that returns the value of an environment variable for a task, or `None` if the variable stays unset.
type Value = fn(&DeliveredTask) -> Option<u64>;

/// The numeric environment variables that describe a task to its command.
const NUMBERS: [(&str, Value); 5] = [
    ("TASK_NUMBER", |job| job.task.number()),
    ("TASK_ATTEMPT", |job| Some(headers::attempt(&job.task))),
    ("TASK_REDELIVERED", |job| Some(job.redelivered.into())),
    ("TASK_PRIORITY", |job| {
        job.task.properties.priority().map(u64::from)
    }),
    ("TASK_TIMESTAMP", |job| job.task.properties.timestamp()),
];

/// The prefix of the environment variables that pass a task's message headers to its command.
const HEADER_PREFIX: &str = "TASK_HEADER_";

/// The environment variables of a task that came through a named exchange.
const EXCHANGE: &str = "TASK_EXCHANGE";
const ROUTING_KEY: &str = "TASK_ROUTING_KEY";

/// The environment of commands, as `NAME=value` strings.
pub(super) struct Environment {
    common: Vec<CString>,
    /// The user's own [`EXCHANGE`] and [`ROUTING_KEY`], which a command gets unless its task has these values.
    own_origin: Vec<CString>,
    slot_variable: Option<String>,
}

impl Environment {
    /// Derives the environment of commands from the worker's own, `inherited` variables.
    pub(crate) fn new(
        inherited: impl Iterator<Item = (OsString, OsString)>,
        config: EnvironmentConfig,
    ) -> Self {
        let mut common = Vec::new();
        let mut own_origin = Vec::new();
        let mut is_nested = false;

        for (name, value) in inherited {
            is_nested |= name == "TASK_ID";
            if is_withheld(&name.to_string_lossy(), &value, &config) {
                continue;
            }

            if name == EXCHANGE || name == ROUTING_KEY {
                own_origin.push(variable(name, value));
            } else {
                common.push(variable(name, value));
            }
        }

        // A worker that a task has started has the values of that task.
        if is_nested {
            own_origin.clear();
        }

        common.push(variable("TASK_QUEUE", config.queue));
        common.extend(config.url.map(|url| variable("AMQP_URL", url)));

        Self {
            common,
            own_origin,
            slot_variable: config.slot_variable,
        }
    }

    /// Returns the variables that all commands get, with `replacements` in place of those of the same names.
    pub(crate) fn common_with<'a>(&'a self, replacements: &'a [CString]) -> Vec<&'a CStr> {
        let mut variables: Vec<&CStr> = self.common.iter().map(CString::as_c_str).collect();
        for replacement in replacements {
            let mut parts = replacement.as_bytes().split_inclusive(|byte| *byte == b'=');
            let name = parts.next().unwrap_or_default();
            variables.retain(|variable| !variable.to_bytes().starts_with(name));
            variables.push(replacement);
        }
        variables
    }

    /// Returns the environment variables that describe `slot` and the task `job`. `job` is `None` for a persistent
    /// command, which is started once for many tasks.
    pub(crate) fn specific(&self, slot: usize, job: Option<&DeliveredTask>) -> Vec<CString> {
        let mut all = vec![variable("WORKER_SLOT", (slot + 1).to_string())];
        if let Some(name) = &self.slot_variable {
            all.push(variable(name, slot.to_string()));
        }
        if let Some(job) = job {
            all.extend(job_variables(job));
        }

        match job.and_then(|job| job.task.origin()) {
            Some(origin) => {
                all.push(variable(EXCHANGE, origin.exchange));
                all.push(variable(ROUTING_KEY, origin.routing_key));
            }
            None => all.extend_from_slice(&self.own_origin),
        }
        all
    }
}

/// Whether `name` is one of the environment variables that describe a task. Commands never inherit these from the
/// worker, which has them set if it was itself started by a task.
pub fn is_task_variable(name: &str) -> bool {
    name.starts_with(HEADER_PREFIX)
        || ["TASK_ID", "TASK_QUEUE", "WORKER_SLOT"].contains(&name)
        || NUMBERS.iter().any(|(variable, _)| *variable == name)
        || TRACE_CONTEXT.iter().any(|(_, variable)| *variable == name)
}

fn is_withheld(name: &str, value: &OsStr, config: &EnvironmentConfig) -> bool {
    if name == "CREDENTIALS_DIRECTORY" {
        return config
            .secret_files
            .iter()
            .any(|file| is_inside(file, Path::new(value)));
    }

    WITHHELD.contains(&name)
        || systemd::VARIABLES.contains(&name)
        || is_task_variable(name)
        || config.slot_variable.as_deref() == Some(name)
}

/// Whether `file` is below `directory`. If `file` is a symbolic link, both the link and its target count.
fn is_inside(file: &Path, directory: &Path) -> bool {
    let resolve = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let directory = resolve(directory);
    file.ancestors()
        .take(2)
        .any(|path| resolve(path).starts_with(&directory))
}

fn job_variables(job: &DeliveredTask) -> Vec<CString> {
    let mut all = vec![variable("TASK_ID", job.task.id())];
    for (name, value) in NUMBERS {
        all.extend(value(job).map(|number| variable(name, number.to_string())));
    }

    // If the names of several headers map to the same variable name, the last header wins.
    let headers: BTreeMap<_, _> = job
        .task
        .properties
        .headers()
        .filter(|(name, _)| !headers::is_ours(name))
        .map(|(name, value)| (header_variable(name), value))
        .collect();
    all.extend(headers.iter().map(|(name, value)| variable(name, value)));

    for (header, name) in TRACE_CONTEXT {
        // Drop an invalid tracing value: commands copy it into HTTP headers, where a newline would inject another
        // header.
        let value = job.task.properties.header(header);
        let sound = value.filter(|value| is_valid_trace_value(value));
        all.extend(sound.map(|value| variable(name, value)));
    }
    all
}

/// Returns the variable name for `header`: `TASK_HEADER_` and the header's name in upper case, with `_` for anything
/// but letters and digits.
fn header_variable(header: &str) -> String {
    let upper = header.chars().map(|c| match c {
        c if c.is_ascii_alphanumeric() => c.to_ascii_uppercase(),
        _ => '_',
    });
    format!("{HEADER_PREFIX}{}", upper.collect::<String>())
}

/// Builds `NAME=value`, dropping NUL bytes, which a variable cannot hold.
pub(super) fn variable(name: impl AsRef<OsStr>, value: impl AsRef<OsStr>) -> CString {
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
    fn private_variables_are_withheld() {
        let own = |name: &str| (name.into(), "x".into());
        let names = [
            "PATH",
            "AMQP_URL",
            "TASK_ID",
            "TASK_NUMBER",
            "TASK_HEADER_X",
            "WORKER_SLOT",
            "WORKER_OPTIONS",
        ];
        let names = names
            .into_iter()
            .chain(["TRACEPARENT", "NOTIFY_SOCKET", "TASK_DB"])
            .chain(["WATCHDOG_USEC", "WATCHDOG_PID"]);
        let config = EnvironmentConfig {
            queue: "q".to_owned(),
            ..EnvironmentConfig::default()
        };
        let all = Environment::new(names.map(own), config).common;
        assert_eq!(
            all,
            [c"PATH=x", c"TASK_DB=x", c"TASK_QUEUE=q"].map(CString::from)
        );
    }

    #[test]
    fn the_last_header_of_a_name_wins() {
        let mut task = crate::testing::task("x");
        for (name, value) in [("A", "1"), ("b", "2"), ("a", "3\0 4")] {
            task.properties = task.properties.with_header(name, value.to_owned());
        }
        let mut all = job_variables(&DeliveredTask::new(task, false));
        all.retain(|variable| variable.to_bytes().starts_with(HEADER_PREFIX.as_bytes()));
        assert_eq!(
            all,
            [c"TASK_HEADER_A=3 4", c"TASK_HEADER_B=2"].map(CString::from)
        );
    }
}
