//! Says what to write for a subcommand that a user has guessed from other tools.

const RETRY: &str = "`worker run --resume` continues a job and runs its failed inputs again; for a plain queue, use \
    `worker dead replay`";

/// Returns a tip if `word` is a likely guess for a command that exists under another name.
pub(super) fn tip(word: &str, subcommand: Option<&str>) -> Option<&'static str> {
    Some(match (subcommand, word) {
        (
            None | Some("dead"),
            "retry" | "rerun" | "requeue" | "replay" | "restart" | "continue" | "--resume",
        ) => RETRY,
        (None, "failed" | "failures" | "errors") => "`worker dead` shows what has failed, and why",
        (None | Some("jobs"), "list" | "queues") => "`worker jobs` lists the jobs",
        (None, "progress" | "stats") => "`worker status` shows the progress",
        (None, "top" | "watch" | "monitor") => {
            "`worker status --watch` shows the workers and their tasks"
        }
        (_, "help") => "write `help` first, as in `worker help` or `worker help dead`",
        (Some("broker"), "start" | "up" | "url") => {
            "`worker broker` alone starts the broker, and prints its URL"
        }
        (Some("broker"), "restart") => "write `worker broker stop`, and then `worker broker`",
        _ => return None,
    })
}
