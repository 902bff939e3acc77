//! Refuses a line such as `'wc -l {} > counts'`, in which each command would empty the file of the one before.

use crate::consume::refusals::TypedLine;
use crate::run::line::job_args::JobArgs;
use std::env;
use std::path::{Path, PathBuf};
use wq_base::Fault;
use wq_job::record::work::Work;
use wq_slots::functions_in;
use wq_template::fixed_redirections;

const SAME_FILE: &str = "every command would empty the same file with `>`, so the output of only one would remain; if \
    you mean that, write `>|`; otherwise redirect `worker run` itself, put a placeholder in the file's name, or append \
    with `>>`";

/// Returns the error for the typed `line` in case that it makes several commands.
pub fn refusal(work: &Work, args: &JobArgs, line: &TypedLine) -> Option<Fault> {
    // Under `--transfer`, each command has a directory of its own. A search that halts needs only one result.
    if work.transfers() || args.run.halts_on_success() {
        return None;
    }

    let command = &args.worker.command;
    let words = line.command();
    let functions = functions_in(words.join(" ".as_ref())).into_values();
    let bodies: Vec<_> = functions.map(|(_, body)| body).collect();

    let mut found = fixed_redirections(words, command.is_line(), &bodies, &command.syntax());
    found.retain(|redirection| is_regular(&redirection.file, work));
    let appending = found.into_iter().next()?.appending;
    Some(line.clone().with_command(appending).refusal(SAME_FILE))
}

/// Whether `file` is a regular file, or would become one.
fn is_regular(file: &Path, work: &Work) -> bool {
    // What a name such as `/dev/stdout` or `/dev/tcp/HOST/PORT` means depends on the process that opens it.
    let is_special = ["/dev", "/proc", "/sys"]
        .iter()
        .any(|top| file.starts_with(top));
    if is_special && !file.starts_with("/dev/shm") {
        return false;
    }

    let path = if let Ok(rest) = file.strip_prefix("~") {
        PathBuf::from(env::var_os("HOME").unwrap_or_default()).join(rest)
    } else {
        let workdir = work.local_workdir().unwrap_or_default();
        workdir.unwrap_or_default().join(file)
    };
    path.is_file() || !path.exists()
}
