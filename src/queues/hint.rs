//! Command lines that messages suggest. Each names its queue, so that it works when pasted.

use super::name::{DEFAULT_QUEUE, QueueName};
use crate::base::quoted;
use std::sync::OnceLock;

/// The queue of the job that this process works on. Like `TASK_QUEUE`, the setting applies to the whole process.
static JOB: OnceLock<QueueName> = OnceLock::new();

impl QueueName {
    /// Makes later hints name this queue with `--job`, because `-q` would not find its broker.
    pub fn hint_as_job(&self) {
        JOB.get_or_init(|| self.clone());
    }

    /// Returns the command line that runs `program` on this queue with `arguments`, which are already quoted.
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

    /// Builds a command line like [`Self::hint`], for a `subcommand` of `worker` that reads the queue `dead_letters`.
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
        // A separate word that starts with a dash would be taken for another option.
        let separator = if name.starts_with('-') { '=' } else { ' ' };
        format!("{option}{separator}{}", quoted(name.as_bytes()))
    }
}
