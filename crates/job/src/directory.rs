//! Continues a job in its working directory: executes this program again there, or records that the directory has
//! moved (`--resume --workdir DIR`).

use super::record::transition::Transition;
use super::store::Job;
use crate::record::work::Work;
use std::convert::Infallible;
use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{self, Path, PathBuf};
use std::process::Command;
use wq_base::helper::own_executable;
use wq_base::{CONCEALED, Fault, Kind, working_directory};
use wq_options::GivenOption;
use wq_options::name::{Name, is_one_of};
use wq_options::scope::{Scope, within};

/// Replaces this process with a new instance of this program in the working directory of `job`, so that the job's
/// commands inherit the right `PWD`. The new arguments are `call` (such as `run --resume=NAME`), then the `given`
/// options, then the command in `words`, if any. The broker's `url` travels in the environment. Returns only on
/// failure.
pub fn exec_in_directory(
    job: &Job,
    call: &[OsString],
    given: &[GivenOption],
    words: &[OsString],
    url: Option<&str>,
) -> Fault {
    let directory = job.record.list_directory();

    let exec = || -> io::Result<Infallible> {
        let mut command = Command::new(own_executable()?);
        command.args(call).args(options_to_pass_on(job, given)?);
        if !words.is_empty() {
            command.arg("--").args(words);
        }

        if let Some(url) = url {
            command.env("AMQP_URL", url);
        }
        command.env_remove(CONCEALED).env("PWD", &directory);
        Err(command.current_dir(&directory).exec())
    };

    let Err(error) = exec();
    let text = format!(
        "cannot run job {} in {}: {error}",
        job.name,
        directory.display()
    );
    Fault::new(Kind::Config, text)
}

/// Returns the `given` options as arguments for a process in the directory of `job`. Makes local paths absolute, and
/// leaves out the options that select the job and its broker, because the caller passes those in another way.
fn options_to_pass_on(job: &Job, given: &[GivenOption]) -> io::Result<Vec<OsString>> {
    let mut work = job.record.work();
    work.override_with(given);
    let is_local_path = |option: &GivenOption| {
        // With `--workdir`, a relative `--log-dir` starts at that directory, so it must not be made absolute here.
        (Name::LogDir.matches(option) && !work.has(Name::Workdir))
            || is_one_of(option, &[Name::Sshloginfile, Name::Joblog])
            || Scope::Credentials.has(&option.name)
    };

    let mut arguments = Vec::new();
    for option in given {
        if is_local_path(option) {
            let path = path::absolute(option.value())?;
            arguments.push(GivenOption::with_value(&option.name, path).word);
        } else if !is_one_of(option, &[Name::Resume, Name::Queue, Name::Url]) {
            arguments.push(option.word.clone());
        }
    }
    Ok(arguments)
}

/// Records the job's new working directory, if `--workdir` names one. Returns the `given` options that are left to
/// apply.
///
/// If the job runs on hosts (`-S`), `--workdir` normally names the directory on those hosts. For such a job, a new
/// local working directory is recorded only if the old local directory is gone.
pub fn relocate(job: &mut Job, given: &[GivenOption]) -> Result<Vec<GivenOption>, Fault> {
    let Some(workdir) = Name::Workdir.value(given).map(Path::new) else {
        return Ok(given.to_vec());
    };

    let hosts = hosts_when_resumed(job, given);
    if !hosts.is_empty() && job.record.list_directory().is_dir() {
        return Ok(given.to_vec());
    }

    // The host `:` is this machine.
    let has_remote_hosts = hosts.iter().any(|host| host.value() != ":");
    if has_remote_hosts {
        replace_lost_directory(job, workdir)?;
        return Ok(given.to_vec());
    }

    // `--workdir` becomes the job's directory, so it is no longer an option to apply.
    move_local_job(job, workdir)?;
    let mut other_options = given.to_vec();
    Name::Workdir.remove_from(&mut other_options);
    Ok(other_options)
}

/// Returns the options that name the hosts of `job`, once the `given` options are applied.
fn hosts_when_resumed(job: &Job, given: &[GivenOption]) -> Vec<GivenOption> {
    let mut work = job.record.work();
    work.override_with(given);
    within(&work.options, &[Scope::Hosts])
}

/// Gives a job with remote hosts a new local directory: the hosts' `workdir` if this machine has it too, and otherwise
/// the current directory.
fn replace_lost_directory(job: &mut Job, workdir: &Path) -> Result<(), Fault> {
    let directory = if workdir.is_absolute() && workdir.is_dir() {
        workdir.to_owned()
    } else {
        working_directory()?
    };

    let work = job.record.work();
    record_directory(job, directory, work)
}

/// Makes `workdir` the directory of a job that runs only on this machine.
fn move_local_job(job: &mut Job, workdir: &Path) -> Result<(), Fault> {
    let directory = canonical_directory(workdir)?;

    let mut work = job.record.work();
    move_workdir(&mut work, &job.record.directory(), &directory);
    record_directory(job, directory, work)
}

/// Records that `job` now does `work` in `directory`. A `--joblog` file inside the old directory moves with it.
fn record_directory(job: &mut Job, directory: PathBuf, work: Work) -> Result<(), Fault> {
    let old_directory = job.record.directory();
    let moved = |path: PathBuf| match path.strip_prefix(&old_directory) {
        Ok(relative) => directory.join(relative),
        Err(_) => path,
    };
    let joblog = job.record.joblog().map(moved);

    job.advance(Transition::Relocated {
        directory: directory.into_os_string().into(),
        work,
        joblog: joblog.map(|path| path.into_os_string().into()),
    })
}

/// If `work` has a `--workdir` below the directory `from`, rewrites it to the same relative path below `to`.
fn move_workdir(work: &mut Work, from: &Path, to: &Path) {
    let options = work.options.iter_mut();
    for option in options.filter(|option| Name::Workdir.matches(option)) {
        if let Ok(rest) = Path::new(option.value()).strip_prefix(from) {
            *option = Name::Workdir.with_value(to.join(rest));
        }
    }
}

/// Returns the canonical path of `directory`, a job's new working directory, or fails if it does not exist. A missing
/// directory is not created, because it would lack the job's input files.
fn canonical_directory(directory: &Path) -> Result<PathBuf, Fault> {
    let found = directory.canonicalize().and_then(|path| {
        if path.is_dir() {
            Ok(path)
        } else {
            Err(io::ErrorKind::NotADirectory.into())
        }
    });

    found.map_err(|error| {
        let text = format!("cannot use --workdir {}: {error}", directory.display());
        Fault::new(Kind::Config, text)
    })
}
