//! The scope of each option of `worker run`. The scope decides whether a job records the option, whether workers get
//! it, and whether it can change when the job is resumed.

use crate::GivenOption;

/// The long names of all options of `worker run`, grouped by what they affect. An option's group decides whether it is
/// stored in a job's record, so moving an option to another group can change what is written to disk.
const SCOPES: [(Scope, &str); 9] = [
    (
        Scope::List,
        "file csv csv-separator csv-header csv-columns csv-no-quotes csv-quotes group keep-empty null",
    ),
    (
        Scope::Creation,
        "arg-file link dry-run keep-order queue queue-type job",
    ),
    (
        Scope::Format,
        "stdin xargs colsep fields replace lines json-lines output internal-shell internal-lists internal-groups \
         internal-format-15 internal-format-16",
    ),
    (Scope::Hosts, "sshlogin sshloginfile"),
    (
        Scope::Tasks,
        "concurrency rate prefetch max-load min-memory max-tasks grace workdir env \
         body-as-code force changed extra-files transfer transferfile basefile pass-url process-slot-var log-dir metrics \
         internal-hosted ok-exit fatal-exit timeout kill-after on-failure retries backoff backoff-max \
         circuit-breaker max-redeliveries",
    ),
    (Scope::Run, "tag tagstring line-buffer halt spread"),
    (Scope::Credentials, "password-file cacert cert key"),
    (
        Scope::Call,
        "url retry-for connect-timeout heartbeat log-format quiet verbose color generate generate-to",
    ),
    (
        Scope::Nothing,
        "resume joblog no-run-if-empty progress will-cite trc return cleanup until-done fail history",
    ),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Options for how the input list is read.
    List,
    /// Options for how the job is created.
    Creation,
    /// Options for how the command gets its input.
    Format,
    /// Options that choose the hosts that run the tasks.
    Hosts,
    /// Options for how the tasks are run, apart from the choice of hosts.
    Tasks,
    /// Options for what `worker run` itself does: how it sizes groups, and what happens to outputs and outcomes.
    Run,
    /// Options that name a password, certificate or key file for connecting to the broker.
    Credentials,
    /// Options for this invocation only: how it connects to the broker, apart from credentials, and what it prints.
    Call,
    /// Options that are neither passed on to workers nor stored with the job.
    Nothing,
}

impl Scope {
    /// The categories of options that a job passes to its workers.
    pub const OF_WORKERS: [Self; 3] = [Self::Format, Self::Hosts, Self::Tasks];

    /// The categories of options that are stored in a job's record.
    pub const RECORDED: [Self; 4] = [Self::Format, Self::Hosts, Self::Tasks, Self::Run];

    /// The categories of options that cannot change when a job is resumed.
    pub const FIXED: [Self; 3] = [Self::List, Self::Creation, Self::Format];

    /// Returns the long names of the options of all scopes.
    pub fn all_names() -> impl Iterator<Item = &'static str> {
        SCOPES.iter().flat_map(|(_, names)| names.split(' '))
    }

    /// Whether the option with the long name `name` belongs to this category.
    pub fn has(self, name: &str) -> bool {
        let own = SCOPES.iter().filter(|(scope, _)| *scope == self);
        own.flat_map(|(_, names)| names.split(' '))
            .any(|member| member == name)
    }
}

/// Returns the `options` that have one of these `scopes`.
pub fn within(options: &[GivenOption], scopes: &[Scope]) -> Vec<GivenOption> {
    let chosen = options
        .iter()
        .filter(|option| scopes.iter().any(|scope| scope.has(&option.name)));
    chosen.cloned().collect()
}
