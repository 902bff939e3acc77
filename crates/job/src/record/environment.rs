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
        let mut named: Vec<_> = texts
            .flat_map(|text| variables_in(&text.to_string_lossy()))
            .collect();
        named.retain(|variable| is_inherited(&variable.name, work));

        let checksums = named
            .iter()
            .filter_map(|Variable { name, .. }| Some((name.clone(), checksum(name)?)));
        let needed = named
            .iter()
            .filter(|variable| !variable.has_default && env::var_os(&variable.name).is_some());
        Self {
            checksums: checksums.collect(),
            variables: needed.map(|variable| variable.name.clone()).collect(),
            functions: functions.into_keys().collect(),
        }
    }

    /// Returns the first variable that had another value in the `earlier` call.
    pub fn changed_since(&self, earlier: &Self) -> Option<String> {
        let has_changed = |(name, checksum): &(&String, &u16)| {
            earlier
                .checksums
                .get(*name)
                .is_some_and(|old| old != *checksum)
        };
        self.checksums
            .iter()
            .find(has_changed)
            .map(|(name, _)| name.clone())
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

/// Whether the command of `work` would get the variable `name` from the current environment, if it is set.
fn is_inherited(name: &str, work: &Work) -> bool {
    let is_set_by_worker = name.starts_with("TASK_") || name == "WORKER_SLOT";
    if is_set_by_worker {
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

/// Returns a checksum of the value of the variable `name`, unless the name suggests a secret. An unset variable counts as
/// empty.
fn checksum(name: &str) -> Option<u16> {
    let upper_case = name.to_ascii_uppercase();
    let has_secret_word = upper_case
        .split('_')
        .any(|word| SECRET_WORDS.contains(&word));
    if has_secret_word || SECRET_NAMES.iter().any(|part| upper_case.contains(part)) {
        return None;
    }

    // The shell sets `_` for each command.
    if name == "_" {
        return None;
    }

    let [low, high, ..] = digest_of(env::var_os(name).unwrap_or_default().as_encoded_bytes());
    Some(u16::from_le_bytes([low, high]))
}

struct Variable {
    name: String,
    /// Whether the text handles an unset variable, as in `${A:-a}`.
    has_default: bool,
}

/// Returns the variables after `$` and `${` in `text`.
fn variables_in(text: &str) -> Vec<Variable> {
    text.split('$')
        .skip(1)
        .filter_map(leading_variable)
        .collect()
}

/// Returns the variable with which `text`, the text after a `$`, begins.
fn leading_variable(text: &str) -> Option<Variable> {
    let braced = text
        .strip_prefix('{')
        .map(|inner| inner.trim_start_matches('#'));
    let rest = braced.unwrap_or(text);
    let after = rest.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
    let name = &rest[..rest.len() - after.len()];

    let operator = after.strip_prefix(':').unwrap_or(after);
    let has_default = braced.is_some() && operator.starts_with(['-', '=', '+']);
    (!name.is_empty()).then(|| Variable {
        name: name.to_owned(),
        has_default,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_with_a_default_is_not_needed() {
        let line = "cp $A/x ${B}y ${C:-c} ${D-d} ${E:=e} ${F:+f} ${G%.x} ${#H} $I-i ${J:1} $(k) $";
        let needed = variables_in(line)
            .into_iter()
            .filter(|variable| !variable.has_default);
        assert_eq!(
            Vec::from_iter(needed.map(|variable| variable.name)),
            ["A", "B", "G", "H", "I", "J"]
        );
    }
}
