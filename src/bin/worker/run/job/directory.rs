//! Executes this program again in the working directory of a job.

use super::store::Job;
use crate::run::line::name::{Name, is_one_of};
use crate::run::line::scope::Scope;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::{env, io, path};
use work_queue::base::{Fault, Kind};
use work_queue::cli::{CONCEALED, Common, GivenOption};

/// Replaces this process with a new instance of this program in the working directory of `job`, so that the job's
/// commands inherit the right `PWD`. The new arguments are `call` (such as `run --resume=NAME`), then the `given`
/// options, then the command in `words`, if any. Returns only on failure.
pub fn restart_in_directory(
    job: &Job,
    call: &[OsString],
    given: &[GivenOption],
    words: &[OsString],
    common: &Common,
) -> Fault {
    let directory = job.record.list_directory();
    let mut work = job.record.work();
    work.override_with(given);
    let is_local_path = |option: &GivenOption| {
        // With `--workdir`, a relative `--log-dir` starts at that directory, so it must not be made absolute here.
        (Name::LogDir.matches(option) && !work.has(Name::Workdir))
            || is_one_of(option, &[Name::Sshloginfile, Name::Joblog])
            || Scope::Credentials.has(&option.name)
    };
    let restart = || -> io::Result<io::Error> {
        let mut command = Command::new(env::current_exe()?);
        command.args(call);
        for option in given {
            if is_local_path(option) {
                let path = path::absolute(option.value())?;
                command.arg(GivenOption::with_value(&option.name, path).word);
            } else if !is_one_of(option, &[Name::Resume, Name::Queue, Name::Url]) {
                command.arg(&option.word);
            }
        }
        if !words.is_empty() {
            command.arg("--").args(words);
        }
        command.envs(common.has_url().then(|| ("AMQP_URL", common.url())));
        command.env_remove(CONCEALED).env("PWD", &directory);
        Ok(command.current_dir(&directory).exec())
    };
    let (Ok(error) | Err(error)) = restart();
    let text = format!(
        "cannot run job {} in {}: {error}",
        job.name,
        directory.display()
    );
    Fault::new(Kind::Config, text)
}
