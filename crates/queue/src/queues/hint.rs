//! Builds the command lines that messages suggest to the user. Each names its queue, so that it works when pasted.

use super::name::{DEFAULT_QUEUE, QueueName};
use std::sync::OnceLock;
use wq_base::quoted;

/// The queue of the `worker run` job that this process works on, if any. Messages that suggest a `worker` command line
/// name this queue with `--job` instead of `-q`. The value is global because such messages are built in many places.
static JOB: OnceLock<QueueName> = OnceLock::new();

impl QueueName {
    /// Records that this queue belongs to a `worker run` job. When a message then suggests a `worker` command line for
    /// the queue, it uses `--job` instead of `-q`, because `-q` would not find the job's broker.
    pub fn hint_as_job(&self) {
        JOB.get_or_init(|| self.clone());
    }

    /// Returns a command line, to suggest to the user, that runs `program` on this queue with
    /// `arguments`. The `arguments` must already be quoted for a shell.
    pub fn hint(&self, program: &str, arguments: &str) -> String {
        if program == "worker" && JOB.get() == Some(self) {
            return format!("{program} {arguments} {}", self.as_option("--job"));
        }

        let default = std::env::var_os("TASK_QUEUE");
        if self.as_str() == DEFAULT_QUEUE && default.is_none_or(|name| name == DEFAULT_QUEUE) {
            return format!("{program} {arguments}");
        }
        format!("{program} {} {arguments}", self.as_option("-q"))
    }

    /// Returns a command line, to suggest to the user, that runs `worker SUBCOMMAND` on this queue.
    /// It includes `--dead-letter-queue` unless `dead_letters` has the default name.
    pub fn dead_letter_hint(&self, dead_letters: &Self, subcommand: &str) -> String {
        let hint = self.hint("worker", subcommand);
        if *dead_letters == self.dead_letters() {
            return hint;
        }
        format!("{hint} {}", dead_letters.as_option("--dead-letter-queue"))
    }

    /// Formats `option` with this queue name as its value, quoted for a shell.
    pub fn as_option(&self, option: &str) -> String {
        let name = self.as_str();
        // A name that starts with a dash is joined with `=`, because as a separate word it would look like an option.
        let separator = if name.starts_with('-') { '=' } else { ' ' };
        format!("{option}{separator}{}", quoted(name.as_bytes()))
    }
}
