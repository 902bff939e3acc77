//! What each option of `worker run` applies to, which follows from where the option is declared.

use super::options::RunOptions;
use crate::consumer::WorkerArgs;
use clap::{Arg, Args as _, Command, ValueHint};
use std::collections::HashMap;
use std::sync::LazyLock;
use work_queue::cli::{Common, GivenOption};

/// The sender's options for reading a list.
pub const LIST_OPTIONS: [&str; 9] = [
    "file",
    "csv",
    "csv-separator",
    "csv-header",
    "csv-columns",
    "csv-no-quotes",
    "group",
    "keep-empty",
    "null",
];

/// The worker's options that always apply.
pub const IMPLIED_OPTIONS: [&str; 3] = ["until-done", "fail", "history"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// How the sender reads the list.
    List,
    /// How the job is created.
    Creation,
    /// How the command gets its input.
    Format,
    /// Which hosts run the tasks.
    Hosts,
    /// How else the tasks are run.
    Tasks,
    /// What the run does with outputs and outcomes.
    Run,
    /// A file with which this call reaches the broker.
    Credentials,
    /// How else this call reaches the broker, and what it prints.
    Call,
    /// The option needs neither to be passed on nor recorded.
    Nothing,
}

static DECLARED_SCOPES: LazyLock<HashMap<String, Scope>> = LazyLock::new(declared_scopes);

impl Scope {
    /// The scopes that a job passes to its workers.
    pub const OF_WORKERS: [Self; 3] = [Self::Format, Self::Hosts, Self::Tasks];

    /// The scopes that a job records.
    pub const RECORDED: [Self; 4] = [Self::Format, Self::Hosts, Self::Tasks, Self::Run];

    /// The scopes that cannot change when a job is resumed.
    pub const FIXED: [Self; 3] = [Self::List, Self::Creation, Self::Format];

    /// The scope of the option with this long name.
    pub fn of(name: &str) -> Self {
        match name {
            _ if LIST_OPTIONS.contains(&name) => Self::List,
            _ if IMPLIED_OPTIONS.contains(&name) => Self::Nothing,
            "resume" | "joblog" | "no-run-if-empty" | "bar" => Self::Nothing,
            "dry-run" => Self::Creation,
            "retry-for" => Self::Call,
            "stdin" | "internal-shell" | "internal-lists" => Self::Format,
            // The other options of `worker run` itself describe a new job.
            _ => DECLARED_SCOPES.get(name).copied().unwrap_or(Self::Creation),
        }
    }
}

/// The `options` that have one of these `scopes`.
pub fn within(options: &[GivenOption], scopes: &[Scope]) -> Vec<GivenOption> {
    let chosen = options
        .iter()
        .filter(|option| scopes.contains(&Scope::of(&option.name)));
    chosen.cloned().collect()
}

pub fn find<'a>(options: &'a [GivenOption], name: &str) -> Option<&'a GivenOption> {
    options.iter().find(|option| option.name == name)
}

fn declared_scopes() -> HashMap<String, Scope> {
    let common = Common::augment_args(Command::new("common"));
    let mut worker = WorkerArgs::augment_args(Command::new("worker"));
    // Building adds each option to its groups.
    worker.build();
    let is_in = |group: &str, arg: &Arg| {
        let group = worker.get_groups().find(|it| it.get_id() == group);
        group.is_some_and(|it| it.get_args().any(|id| id == arg.get_id()))
    };
    let scope = |arg: &Arg| match common.get_arguments().find(|it| *it == arg) {
        Some(arg) if arg.get_help_heading() == Some("Queue") => Scope::Creation,
        Some(arg) if arg.get_value_hint() == ValueHint::FilePath => Scope::Credentials,
        Some(_) => Scope::Call,
        None if is_in("task_format", arg) => Scope::Format,
        None if is_in("hosts", arg) => Scope::Hosts,
        None => Scope::Tasks,
    };
    let options = worker.get_arguments();
    options
        .filter_map(|arg| Some((arg.get_long()?.to_owned(), scope(arg))))
        .chain(
            RunOptions::names()
                .into_iter()
                .map(|name| (name, Scope::Run)),
        )
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_has_the_scope_of_its_declaration() {
        for (scope, names) in [
            (Scope::List, "file null group"),
            (Scope::Creation, "keep-order queue queue-type"),
            (Scope::Format, "fields colsep replace lines json-lines"),
            (Scope::Hosts, "sshlogin sshloginfile"),
            (Scope::Tasks, "concurrency workdir log-dir retries"),
            (Scope::Credentials, "password-file cacert cert key"),
            (Scope::Call, "url heartbeat retry-for log-format quiet"),
            (Scope::Nothing, "history fail resume"),
        ] {
            for name in names.split(' ') {
                assert_eq!(Scope::of(name), scope, "{name}");
            }
        }
    }
}
