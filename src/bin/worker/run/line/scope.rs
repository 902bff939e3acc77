//! The scope of each option of `worker run`. The scope decides whether a job records the option, whether workers get
//! it, and whether it can change when the job is resumed.

use work_queue::cli::GivenOption;

/// The long names of all options, by scope. Moving an option to another scope can change what jobs store.
const SCOPES: [(Scope, &str); 9] = [
    (
        Scope::List,
        "file csv csv-separator csv-header csv-columns csv-no-quotes group keep-empty null",
    ),
    (
        Scope::Creation,
        "arg-file link dry-run keep-order queue queue-type job",
    ),
    (
        Scope::Format,
        "stdin colsep fields replace lines json-lines output internal-shell internal-lists",
    ),
    (Scope::Hosts, "sshlogin sshloginfile"),
    (
        Scope::Tasks,
        "concurrency rate prefetch max-load min-memory max-tasks grace workdir env \
         body-as-code pass-url process-slot-var log-dir metrics internal-hosted \
         ok-exit fatal-exit timeout kill-after on-failure retries backoff backoff-max \
         circuit-breaker max-redeliveries",
    ),
    (Scope::Run, "tag tagstring line-buffer halt"),
    (Scope::Credentials, "password-file cacert cert key"),
    (
        Scope::Call,
        "url retry-for connect-timeout heartbeat log-format quiet verbose color generate generate-to",
    ),
    (
        Scope::Nothing,
        "resume joblog no-run-if-empty bar until-done fail history",
    ),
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
    /// How the tasks are run, apart from the choice of hosts.
    Tasks,
    /// What the run does with outputs and outcomes.
    Run,
    /// A file with which this call reaches the broker.
    Credentials,
    /// How this call reaches the broker, apart from credentials, and what it prints.
    Call,
    /// The option needs neither to be passed on nor recorded.
    Nothing,
}

impl Scope {
    /// The scopes that a job passes to its workers.
    pub const OF_WORKERS: [Self; 3] = [Self::Format, Self::Hosts, Self::Tasks];

    /// The scopes that a job records.
    pub const RECORDED: [Self; 4] = [Self::Format, Self::Hosts, Self::Tasks, Self::Run];

    /// The scopes that cannot change when a job is resumed.
    pub const FIXED: [Self; 3] = [Self::List, Self::Creation, Self::Format];

    /// Whether the option with this long name has this scope.
    pub fn has(self, name: &str) -> bool {
        let own = SCOPES.iter().filter(|(scope, _)| *scope == self);
        own.flat_map(|(_, names)| names.split(' '))
            .any(|it| it == name)
    }
}

/// Returns the `options` that have one of these `scopes`.
pub fn within(options: &[GivenOption], scopes: &[Scope]) -> Vec<GivenOption> {
    let chosen = options
        .iter()
        .filter(|option| scopes.iter().any(|scope| scope.has(&option.name)));
    chosen.cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::RunArgs;
    use clap::{Arg, Args as _, Command};

    #[test]
    fn each_option_has_one_declared_scope() {
        let run = RunArgs::augment_args(Command::new("run"));
        let options = run.get_arguments();
        let mut accepted: Vec<_> = options.filter_map(Arg::get_long).collect();
        let names = SCOPES.iter().flat_map(|(_, names)| names.split(' '));
        let mut declared: Vec<_> = names.collect();
        accepted.sort_unstable();
        declared.sort_unstable();
        assert_eq!(accepted, declared);
    }
}
