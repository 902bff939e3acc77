//! The command and the options of a job, and the worker's command line that follows from them.

use super::name::{Name, is_among};
use super::options::RunOptions;
use super::scope::{IMPLIED_OPTIONS, Scope, within};
use crate::consumer::WorkerArgs;
use std::ffi::OsString;
use std::path::{self, Path, PathBuf};
use work_queue::cli::{GivenOption, parse_options};

/// What a job runs for each task.
#[derive(Clone, Debug)]
pub struct Work {
    pub command: Vec<OsString>,
    pub options: Vec<GivenOption>,
}

impl Work {
    pub fn has(&self, option: Name) -> bool {
        option.is_in(&self.options)
    }

    pub fn has_hosts(&self) -> bool {
        !within(&self.options, &[Scope::Hosts]).is_empty()
    }

    /// Prepares `--workdir` for a job without hosts. The option takes effect only with `-S`, so this adds `-S :` (the
    /// local host) and makes the path absolute. If the path is the current directory, drops the option instead.
    pub(super) fn settle_workdir(&mut self) -> Result<(), String> {
        let Some(typed) = Name::Workdir.value(&self.options) else {
            return Ok(());
        };

        let name = typed.to_string_lossy();
        if name.contains('{') && name.contains('}') {
            return Err(
                "--workdir takes no placeholders; change the directory in the command, as in: 'cd {//} && \
                 make'".to_owned(),
            );
        }

        let directory = path::absolute(typed);
        let directory = directory.map_err(|error| format!("cannot use --workdir: {error}"))?;

        Name::Workdir.remove_from(&mut self.options);
        if directory.canonicalize().ok() != Path::new(".").canonicalize().ok() {
            self.options.push(Name::Sshlogin.with_value(":"));
            self.options.push(Name::Workdir.with_value(directory));
        }
        Ok(())
    }

    /// Applies the `given` options that a job records, replacing any options of the same name. New hosts replace all
    /// earlier hosts.
    pub fn override_with(&mut self, given: &[GivenOption]) {
        let given = within(given, &Scope::RECORDED);
        self.options.retain(|old| !is_among(old, &given));

        let hosts = within(&given, &[Scope::Hosts]);
        if matches!(&hosts[..], [only] if only.value() == ":") {
            Name::Workdir.remove_from(&mut self.options);
        }
        if !hosts.is_empty() {
            self.options.retain(|old| !Scope::Hosts.has(&old.name));
        }

        self.options.extend(given);
    }

    pub fn run_options(&self) -> Result<RunOptions, String> {
        RunOptions::parse(&within(&self.options, &[Scope::Run]))
    }

    /// Builds the worker's arguments, including the `further` options of this call. Fails with a usage error.
    pub fn worker(&self, further: &[GivenOption]) -> Result<WorkerArgs, String> {
        let options = self.worker_options(&[further, &self.shell_options()].concat())?;
        let args = parse_options(&options, &self.command)?;
        checked(args, options)
    }

    /// Like [`Self::worker`], for a worker on this machine that runs its commands in `directory`. It gets no
    /// [`Self::shell_options`]: it inherits all functions, and another host may have a program that is missing here.
    pub fn local_worker(
        &self,
        further: &[GivenOption],
        directory: PathBuf,
    ) -> Result<WorkerArgs, String> {
        let options = self.worker_options(further)?;
        let mut args: WorkerArgs = parse_options(&options, &self.command)?;
        args.remote.set_workdir(directory);
        checked(args, options)
    }

    /// Returns the worker's options as words, in which form hosts get them.
    fn worker_options(&self, further: &[GivenOption]) -> Result<Vec<GivenOption>, String> {
        let mut options = within(&self.options, &Scope::OF_WORKERS);
        options.extend_from_slice(further);

        // With `--halt`, the user wants to learn of a failure early, so retries are off by default.
        if self.run_options()?.may_halt() && !self.has(Name::Retries) {
            options.push(Name::Retries.with_value("0"));
        }
        options.extend(IMPLIED_OPTIONS.map(GivenOption::flag));
        if !Name::Concurrency.is_in(&options) {
            options.push(Name::Concurrency.with_value("100%"));
        }
        Ok(options)
    }
}

/// Lets `args` keep the `options` that they were parsed from. Fails with a usage error.
fn checked(mut args: WorkerArgs, options: Vec<GivenOption>) -> Result<WorkerArgs, String> {
    args.keep_options(|| options);
    args.mistake().map_or(Ok(args), Err)
}
