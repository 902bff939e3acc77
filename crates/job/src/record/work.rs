//! The command and the options of a job, as the words that its record stores.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::path::{self, Path, PathBuf};
use std::str::FromStr as _;
use wq_options::GivenOption;
use wq_options::name::{Name, is_among};
use wq_options::scope::{Scope, within};
use wq_slots::functions_in;
use wq_ssh::{Host, HostList, parse_workdir};

/// What a job runs for each task.
#[derive(Clone, Debug)]
pub struct Work {
    pub command: Vec<OsString>,
    pub options: Vec<GivenOption>,
    /// Whether retries are on by default, whatever the command and the options are.
    pub keeps_retries: bool,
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

    /// Returns the directory that `--workdir` means on this machine. Over ssh, a relative name starts at the home
    /// directory. Fails with a usage error.
    pub fn local_workdir(&self) -> Result<Option<PathBuf>, String> {
        let names_this_machine = self.names_this_machine()?;
        let Some(value) = Name::Workdir.value(&self.options) else {
            return Ok(None);
        };
        if !self.has_hosts() {
            return Err("--workdir needs -S".to_owned());
        }

        let workdir = PathBuf::from(parse_value(Name::Workdir, value, parse_workdir)?);
        if names_this_machine || workdir == Path::new(".") {
            return Ok(Some(workdir));
        }

        let home = env::var_os("HOME").unwrap_or_default();
        Ok(Some(Path::new(&home).join(workdir)))
    }

    /// Whether `-S` has the host `:`. Fails with a usage error.
    fn names_this_machine(&self) -> Result<bool, String> {
        let mut hosts = Vec::new();
        for option in &self.options {
            if Name::Sshlogin.matches(option) {
                hosts.extend(parse_value(Name::Sshlogin, option.value(), HostList::from_str)?.0);
            }
        }
        Ok(hosts.iter().any(Host::is_local))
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
    pub fn normalize_local_workdir(&mut self) -> Result<(), String> {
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

    pub fn runs_in_shell(&self) -> bool {
        self.has(Name::InternalShell)
    }

    pub fn first_word(&self) -> OsString {
        let first = self.command.first().cloned().unwrap_or_default();
        match first.to_string_lossy().split_whitespace().next() {
            Some(word) if self.runs_in_shell() => word.into(),
            _ => first.clone(),
        }
    }

    /// Returns the variables that the hosts need for those functions of this call's environment that a shell command
    /// names.
    pub fn function_variables(&self) -> Vec<String> {
        if !self.runs_in_shell() || !self.has_hosts() {
            return Vec::new();
        }

        let functions = functions_in(self.command.join(" ".as_ref())).into_values();
        functions.map(|(variable, _)| variable).collect()
    }
}

/// Parses the stored `value` of the option `name`. Fails with a usage error.
fn parse_value<T, E: Display>(
    name: Name,
    value: &OsStr,
    parse: fn(&str) -> Result<T, E>,
) -> Result<T, String> {
    let name = name.as_str();
    let text = value
        .to_str()
        .ok_or_else(|| format!("the job's --{name} is not UTF-8"))?;
    parse(text).map_err(|why| format!("the job's --{name} is invalid: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn local_workdir(options: &[&str]) -> Result<Option<PathBuf>, String> {
        let options = options
            .iter()
            .map(|word| GivenOption::from_word(word.into()));
        let work = Work {
            command: Vec::new(),
            options: options.collect(),
            keeps_retries: false,
        };
        work.local_workdir()
    }

    #[test]
    fn a_relative_workdir_starts_at_home_unless_this_machine_is_a_host() {
        let home = PathBuf::from(env::var_os("HOME").unwrap_or_default());
        for (hosts, workdir, expected) in [
            ("--sshlogin=node1", "--workdir=data", home.join("data")),
            (
                "--sshloginfile=hosts",
                "--workdir=~/data",
                home.join("data"),
            ),
            ("--sshlogin=node1", "--workdir=/data", "/data".into()),
            ("--sshlogin=node1", "--workdir=.", ".".into()),
            ("--sshlogin=node1,2/:", "--workdir=data", "data".into()),
        ] {
            assert_eq!(
                local_workdir(&[hosts, workdir]),
                Ok(Some(expected)),
                "{hosts} {workdir}"
            );
        }
        assert_eq!(local_workdir(&["--sshlogin=node1"]), Ok(None));
    }

    #[test]
    fn no_workdir_is_guessed_from_invalid_options() {
        assert!(local_workdir(&["--sshlogin=x/node1", "--workdir=data"]).is_err());
        assert!(local_workdir(&["--sshlogin=node1", "--workdir=..."]).is_err());
        assert!(local_workdir(&["--workdir=data"]).is_err());
    }
}
