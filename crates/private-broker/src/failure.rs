//! Explains why RabbitMQ has exited.

use crate::flags::Flag;
use crate::installation::Installation;
use crate::node::OUTPUT_FILE;
use crate::resources::{lack_of_memory, lack_of_space};
use crate::state::load;
use rustix::process::{Resource, getrlimit};
use std::fs;
use std::path::Path;
use wq_base::redact;
use wq_base::stderr::error_line;

/// The maximum number of characters of a RabbitMQ error that are shown, because an Erlang term can fill many screens.
const MAX_CHARS: usize = 300;

/// The text that `halts.erl` prints before its reason for halting the broker.
const HALTED: &str = "Halted: ";

/// If the output of a failed start contains one of these texts, the cause is the disk, a setting, a port, a permission
/// or a signal, and not damaged data.
const OTHER_CAUSES: [&str; 9] = [
    "its disk was full",
    "failed_to_prepare_configuration",
    "failed_to_parse_",
    "eaddrinuse",
    "dist_port_already_used",
    "failed to open log file",
    "eacces",
    "Killed",
    "Terminated",
];

const KILLED_BY_SLURM: &str = "was killed, probably because Slurm has ended another job on this node, which had started \
    the broker; to avoid that, give each job its own XDG_STATE_HOME";

/// Returns a sentence that explains why the broker has died after a successful start.
pub(super) fn explain_exit(directory: &Path, host: &str) -> String {
    let Ok(Some(state)) = load(directory, host) else {
        return "the private broker has exited".to_owned();
    };

    let output = read_output(directory, &state.password);
    // Erlang prints a "Crash dump" line when it crashes. A broker that was killed prints nothing after its start
    // banner.
    let crash = output.lines().find(|line| line.starts_with("Crash dump"));
    let last = crash.and(
        output
            .lines()
            .rfind(|line| !line.is_empty() && Some(*line) != crash),
    );
    let halt = output.lines().find_map(|line| line.split_once(HALTED));
    let cause = match (halt, last) {
        (Some((_, reason)), _) => format!("has stopped, because {reason}"),
        (None, Some(line)) => format!("has crashed: {}", shorten(line)),
        (None, None) if std::env::var_os("SLURM_JOB_ID").is_some() => KILLED_BY_SLURM.to_owned(),
        (None, None) => "was killed, perhaps for lack of memory".to_owned(),
    };

    let mut parts = vec![format!("the private broker {cause}")];
    parts.extend(lack_of_memory());
    parts.extend(lack_of_space(directory));
    parts.join("; ")
}

/// Why the broker has failed to start.
pub(super) struct Explanation {
    /// The error that RabbitMQ printed, followed by the remedies that may apply.
    pub text: String,
    /// Whether damaged data may have caused the failed start. This is assumed if nothing points to a problem with the
    /// machine or the settings.
    pub may_be_damage: bool,
}

/// Explains a failed start from the broker's output in `directory` and from the machine's limits. `password` is
/// redacted from that output.
pub(super) fn explain(
    directory: &Path,
    installation: &Installation,
    password: &str,
) -> Explanation {
    let output = read_output(directory, password);
    let cause = first_error(&output).or_else(|| {
        error_line(output.as_bytes()).map(|line| String::from_utf8_lossy(&line).into_owned())
    });
    let cause = cause.as_deref().unwrap_or("it printed nothing");

    let mut hints = Vec::new();
    if installation.has_space() {
        hints.push(format!(
            "its scripts cannot run from a path with a space, so replace {} with an installation \
             elsewhere on PATH",
            installation.prefix.display()
        ));
    } else if Flag::CannotRun.is_set(directory) {
        hints.push(format!(
            "the RabbitMQ in {} cannot run Erlang: put the directory of a working `erl` first on PATH, and not that \
             of a version manager's shims",
            installation.prefix.display()
        ));
    }
    if output.contains("Failed to create") && output.contains("thread") {
        hints.push("the limit on processes (`ulimit -u`) may be too low".to_owned());
    }
    if let Some(bytes) = getrlimit(Resource::As).current {
        let kib = bytes / 1024;
        hints.push(format!(
            "`ulimit -v` is {kib}, and Erlang reserves several GB of virtual memory"
        ));
    }
    hints.extend(lack_of_memory());
    hints.extend(lack_of_space(directory));

    // Suspect damaged data only if nothing else explains the failure.
    let has_other_cause = OTHER_CAUSES.iter().any(|sign| output.contains(sign));
    let may_be_damage = hints.is_empty() && !has_other_cause;

    let mut parts = vec![shorten(cause)];
    parts.extend(hints);
    Explanation {
        may_be_damage,
        text: parts.join("; "),
    }
}

fn read_output(directory: &Path, password: &str) -> String {
    let output = fs::read(directory.join(OUTPUT_FILE)).unwrap_or_default();
    let secret = [(password.to_owned(), "***".to_owned())];
    redact(String::from_utf8_lossy(&output).into_owned(), &secret)
}

fn shorten(cause: &str) -> String {
    let cause = cause.trim_end_matches('.');
    cause.chars().take(MAX_CHARS).collect()
}

/// Returns the first error in the `output` of RabbitMQ's boot. Later errors are consequences of the first.
fn first_error(output: &str) -> Option<String> {
    let lines = output.lines();
    let lines = lines.skip_while(|line| !line.contains("[error]") && *line != "BOOT FAILED");

    // A log line begins with `TIME [LEVEL] <PROCESS>`.
    let texts = lines.map(|line| match line.split_once("] <") {
        Some((_, rest)) => rest.split_once('>').map_or(rest, |(_, text)| text).trim(),
        None => line.trim(),
    });
    let mut texts =
        texts.filter(|text| text.contains(char::is_alphabetic) && *text != "BOOT FAILED");
    let mut error = texts.next()?.to_owned();

    // A line that ends with a colon or a comma is incomplete: the message or Erlang term continues on the next line.
    while error.ends_with([':', ',']) && error.len() < MAX_CHARS {
        let Some(next) = texts.next() else {
            break;
        };
        error = format!("{error} {next}");
    }
    Some(error)
}
