//! The command and the options of a job, and the worker's command line that follows from them.

use super::options::RunOptions;
use super::scope::{IMPLIED_OPTIONS, Scope, find, within};
use crate::consumer::WorkerArgs;
use std::ffi::OsString;
use std::path::{self, Path};
use work_queue::cli::{GivenOption, parse_options};

/// What a job runs for each task.
#[derive(Clone, Debug)]
pub struct Work {
    pub command: Vec<OsString>,
    pub options: Vec<GivenOption>,
}

impl Work {
    pub fn has(&self, option: &str) -> bool {
        find(&self.options, option).is_some()
    }

    pub fn has_hosts(&self) -> bool {
        !within(&self.options, &[Scope::Hosts]).is_empty()
    }

    /// Makes `--workdir` work without hosts: `-S :` then runs the tasks there.
    pub(super) fn settle_workdir(&mut self) -> Result<(), String> {
        let Some(option) = find(&self.options, "workdir") else {
            return Ok(());
        };
        let name = option.value().to_string_lossy();
        if name.contains('{') && name.contains('}') {
            return Err(
                "--workdir takes no placeholders; write as in: 'cd {//} && make'".to_owned(),
            );
        }
        let directory = path::absolute(option.value());
        let directory = directory.map_err(|error| format!("cannot use --workdir: {error}"))?;
        self.options.retain(|option| option.name != "workdir");
        if directory.canonicalize().ok() != Path::new(".").canonicalize().ok() {
            self.options.push(GivenOption::with_value("sshlogin", ":"));
            self.options
                .push(GivenOption::with_value("workdir", directory));
        }
        Ok(())
    }

    /// Replaces the options that are among `given` too.
    pub fn override_with(&mut self, given: &[GivenOption]) {
        let given = within(given, &Scope::RECORDED);
        self.options.retain(|old| find(&given, &old.name).is_none());
        let hosts = within(&given, &[Scope::Hosts]);
        if matches!(&hosts[..], [only] if only.value() == ":") {
            self.options.retain(|old| old.name != "workdir");
        }
        if !hosts.is_empty() {
            self.options.retain(|old| !Scope::Hosts.has(&old.name));
        }
        self.options.extend(given);
    }

    pub fn run_options(&self) -> Result<RunOptions, String> {
        RunOptions::parse(&within(&self.options, &[Scope::Run]))
    }

    /// The worker's command line, with the `further` options of this call. Fails with a usage error.
    pub fn worker(&self, further: &[GivenOption]) -> Result<WorkerArgs, String> {
        let own = within(&self.options, &Scope::OF_WORKERS);
        let mut options = [&own, further, &self.shell_options()].concat();
        // Whoever asks to halt wants to know early.
        if self.run_options()?.may_halt() && !self.has("retries") {
            options.push(GivenOption::with_value("retries", "0"));
        }
        options.extend(IMPLIED_OPTIONS.map(GivenOption::flag));
        if find(&options, "concurrency").is_none() {
            options.push(GivenOption::with_value("concurrency", "100%"));
        }
        let mut args: WorkerArgs = parse_options(&options, &self.command)?;
        args.keep_options(|| options);
        args.mistake().map_or(Ok(args), Err)
    }
}
