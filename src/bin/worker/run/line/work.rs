//! The command and the options of a job, as the words that its record stores.

use crate::consume::RemoteArgs;
use std::ffi::OsString;
use std::path::{self, Path, PathBuf};
use work_queue::cli::parse_options;
use wq_options::GivenOption;
use wq_options::name::{Name, is_among};
use wq_options::scope::{Scope, within};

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

    pub fn transfers(&self) -> bool {
        self.has(Name::Transfer)
    }

    /// Returns the directory of the job's files, if `--workdir` names one. Under `--transfer`, the files are in the
    /// working directory, and that option only places the scratch directories.
    pub fn workdir(&self) -> Option<&Path> {
        if self.transfers() {
            return None;
        }
        Name::Workdir.value(&self.options).map(Path::new)
    }

    /// Returns the directory that `--workdir` means on this machine. Fails with a usage error.
    pub fn local_workdir(&self) -> Result<Option<PathBuf>, String> {
        let mut options = within(&self.options, &[Scope::Hosts]);
        let workdir = self
            .options
            .iter()
            .find(|option| Name::Workdir.matches(option));
        options.extend(workdir.cloned());

        let remote: RemoteArgs = parse_options(&options, &[])?;
        Ok(remote.local_workdir())
    }

    /// Fails with a usage error if files are to travel, but there are no hosts.
    pub fn check_transfer(&self) -> Result<(), String> {
        if self.transfers() && !self.has_hosts() {
            return Err("--transfer sends files to other machines, so it needs -S".to_owned());
        }
        Ok(())
    }

    /// Prepares `--workdir` for a job without hosts. The option takes effect only with `-S`, so this adds `-S :` (the
    /// local host) and makes the path absolute. If the path is the current directory, drops the option instead.
    pub(super) fn normalize_local_workdir(&mut self) -> Result<(), String> {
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
}
