//! The names of the options that `worker run` looks up or rewrites, on its command line or in a job's record.

use crate::GivenOption;
use std::ffi::OsStr;

/// The long name of an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumIter, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Name {
    ArgFile,
    Backoff,
    BackoffMax,
    BodyAsCode,
    Changed,
    CircuitBreaker,
    Cleanup,
    Colsep,
    Concurrency,
    Csv,
    CsvHeader,
    CsvQuotes,
    Env,
    ExtraFiles,
    FatalExit,
    Fields,
    File,
    Force,
    Group,
    /// A hidden flag that gives the placeholders the meaning that they had up to format 15.
    #[strum(serialize = "internal-format-15")]
    InternalFormat15,
    /// A hidden flag that gives the placeholders the meaning that they had in format 16.
    #[strum(serialize = "internal-format-16")]
    InternalFormat16,
    /// A hidden flag that says that the tasks are groups, whose inputs become separate arguments.
    InternalGroups,
    /// A hidden option whose value is the number of input lists that each contribute one value to an input.
    InternalLists,
    /// A hidden flag that makes the worker run the command through a shell.
    InternalShell,
    Joblog,
    JsonLines,
    KeepEmpty,
    Lines,
    Link,
    LogDir,
    LogFormat,
    MaxTasks,
    Metrics,
    Null,
    OnFailure,
    Output,
    PassUrl,
    ProcessSlotVar,
    Progress,
    Queue,
    QueueType,
    Replace,
    Resume,
    Retries,
    Return,
    /// The long name of `-X`, which implies `--xargs`.
    Spread,
    Sshlogin,
    Sshloginfile,
    Stdin,
    Tagstring,
    Transfer,
    Transferfile,
    Trc,
    Url,
    Workdir,
    Xargs,
}

impl Name {
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// Whether `option` has this name.
    pub fn matches(self, option: &GivenOption) -> bool {
        option.name == self.as_str()
    }

    /// Returns the value of the first of the `options` that has this name. The value of a flag is empty.
    pub fn value(self, options: &[GivenOption]) -> Option<&OsStr> {
        let found = options.iter().find(|option| self.matches(option));
        found.map(GivenOption::value)
    }

    pub fn is_in(self, options: &[GivenOption]) -> bool {
        self.value(options).is_some()
    }

    pub fn remove_from(self, options: &mut Vec<GivenOption>) {
        options.retain(|option| !self.matches(option));
    }

    pub fn flag(self) -> GivenOption {
        GivenOption::flag(self.as_str())
    }

    pub fn with_value(self, value: impl AsRef<OsStr>) -> GivenOption {
        GivenOption::with_value(self.as_str(), value)
    }
}

/// Whether `option` has one of these `names`.
pub fn is_one_of(option: &GivenOption, names: &[Name]) -> bool {
    names.iter().any(|name| name.matches(option))
}

/// Whether `option` is one of the hidden options that `worker run` adds to tell the worker how to interpret the
/// command.
pub fn is_internal(option: &GivenOption) -> bool {
    option.name.starts_with("internal-")
}

/// Whether any of the `options` has the same name as `option`.
pub fn is_among(option: &GivenOption, options: &[GivenOption]) -> bool {
    options.iter().any(|other| other.name == option.name)
}
