//! The variables and functions that a job's command takes from the environment. Their values are not recorded.

use super::work::Work;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::env;
use wq_base::{Fault, Kind};
use wq_ledger::matching::digest_of;
use wq_options::name::Name;
use wq_options::scope::{Scope, within};
use wq_queue::queues::QueueName;
use wq_slots::{exported_function, functions_in};
use wq_template::is_shell;

/// The parts of a variable's name that suggest a secret. Nothing is derived from the value of such a variable.
const SECRET_NAMES: [&str; 7] = ["AUTH", "CRED", "KEY", "PASS", "PWD", "SECRET", "TOKEN"];

/// Further signs of a secret. They are so short that they count only as a whole word of a name, between underscores.
const SECRET_WORDS: [&str; 3] = ["OTP", "PIN", "PW"];

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Needs {
    variables: BTreeSet<String>,
    functions: BTreeSet<String>,
    /// A checksum of each variable's value. Sixteen bits show a change, but fit far too many values to reveal one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    checksums: BTreeMap<String, u16>,
    /// The variables whose change a warning has reported. A date, for example, changes with every call.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reported: BTreeSet<String>,
}

impl Needs {
    /// Collects the variables and exported functions that `work` uses from the current environment.
    pub fn of(work: &Work) -> Self {
        let has_shell = work
            .command
            .iter()
            .any(|word| is_shell(word.as_encoded_bytes()));
        if !work.runs_in_shell() && !has_shell {
            return Self::default();
        }

        let line = work.command.join(" ".as_ref());
        let functions = functions_in(line.clone());
        let texts = functions.values().map(|(_, body)| body).chain([&line]);
        let mut variables: BTreeSet<_> = texts
            .flat_map(|text| variables_in(&text.to_string_lossy()))
            .collect();

        variables.retain(|name| is_inherited(name, work));

        let checksums = variables
            .iter()
            .filter_map(|name| Some((name.clone(), checksum(name)?)));
        Self {
            checksums: checksums.collect(),
            variables,
            functions: functions.into_keys().collect(),
            reported: BTreeSet::new(),
        }
    }

    /// Returns the variables that had another value in the `earlier` call, and that no warning has reported.
    pub fn changed_since(&self, earlier: &Self) -> Vec<String> {
        let mut changed = Vec::new();
        for (name, checksum) in &self.checksums {
            let differs = earlier
                .checksums
                .get(name)
                .is_some_and(|old| old != checksum);
            if differs && !self.reported.contains(name) {
                changed.push(name.clone());
            }
        }
        changed
    }

    /// Fails if the environment lacks a variable or function that the command of `job` needs.
    pub fn require_in_environment(&self, job: &QueueName) -> Result<(), Fault> {
        match self.missing() {
            Some(missing) => Err(Fault::new(
                Kind::Config,
                format!("job {job} has started with {missing}"),
            )),
            None => Ok(()),
        }
    }

    fn missing(&self) -> Option<String> {
        let mut functions = self.functions.iter();
        if let Some(name) = functions.find(|name| exported_function(name).is_none()) {
            return Some(format!(
                "the function `{name}`, which is not exported now; define it and run `export -f {name}`"
            ));
        }

        let name = self
            .variables
            .iter()
            .find(|name| env::var_os(name).is_none())?;
        Some(format!(
            "the variable {name}, which is not set now; export it, or set it to nothing with `{name}=`"
        ))
    }
}

/// Whether the command of `work` would get the variable `name` from the current environment.
fn is_inherited(name: &str, work: &Work) -> bool {
    let is_set_by_worker = name.starts_with("TASK_") || name == "WORKER_SLOT";
    if is_set_by_worker || env::var_os(name).is_none() {
        return false;
    }

    // The host `:` is this machine.
    let hosts = within(&work.options, &[Scope::Hosts]);
    let is_local = hosts.iter().all(|host| host.value() == ":");
    if is_local {
        return true;
    }

    // Remote hosts get only the variables named with `--env`.
    work.options
        .iter()
        .any(|option| Name::Env.matches(option) && option.value() == name)
}

/// Returns a checksum of the value of the variable `name`, unless the name suggests a secret.
fn checksum(name: &str) -> Option<u16> {
    let upper_case = name.to_ascii_uppercase();
    let has_secret_word = upper_case
        .split('_')
        .any(|word| SECRET_WORDS.contains(&word));
    if has_secret_word || SECRET_NAMES.iter().any(|part| upper_case.contains(part)) {
        return None;
    }

    let [low, high, ..] = digest_of(env::var_os(name)?.as_encoded_bytes());
    Some(u16::from_le_bytes([low, high]))
}

/// Returns the variable names after `$` and `${` in `text`, except where the text handles an unset variable, as in
/// `${A:-a}`.
fn variables_in(text: &str) -> Vec<String> {
    text.split('$')
        .skip(1)
        .filter_map(leading_variable)
        .collect()
}

/// Returns the name of the variable with which `text`, the text after a `$`, begins, unless it has a default.
fn leading_variable(text: &str) -> Option<String> {
    let braced = text
        .strip_prefix('{')
        .map(|inner| inner.trim_start_matches('#'));
    let rest = braced.unwrap_or(text);
    let after = rest.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
    let name = &rest[..rest.len() - after.len()];

    let operator = after.strip_prefix(':').unwrap_or(after);
    let has_default = braced.is_some() && operator.starts_with(['-', '=', '+']);
    if name.is_empty() || has_default {
        return None;
    }
    Some(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_with_a_default_is_not_needed() {
        let line = "cp $A/x ${B}y ${C:-c} ${D-d} ${E:=e} ${F:+f} ${G%.x} ${#H} $I-i ${J:1} $(k) $";
        assert_eq!(variables_in(line), ["A", "B", "G", "H", "I", "J"]);
    }
}
