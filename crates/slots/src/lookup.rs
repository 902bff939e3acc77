//! Finds a command's executable, or explains why it cannot run.

use rustix::fs::Access;
use std::collections::BTreeMap;
use std::env;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use wq_base::command_text::{Destination, Part};
use wq_base::output::marked::MARK_VARIABLE;
use wq_base::{Fault, Kind, escape};

/// The advice for a user who passed a whole command line as one argument, as GNU parallel allows.
const NO_SHELL: &str = "COMMAND is not run by a shell; pass its words as separate arguments, or \
    write sh -c 'gzip < \"$1\" > \"$1.gz\"' sh {}";

/// Resolves `name` along `PATH`, as a shell would.
pub fn find_program(name: &OsStr) -> Result<PathBuf, Fault> {
    let candidates = candidates(name);
    if let Some(program) = candidates
        .iter()
        .find(|path| check_executable(path).is_ok())
    {
        return Ok(program.clone());
    }

    let reason = why_unusable(name, &candidates);
    let name = Part::Program.describe(name.as_bytes(), 1, Destination::Stderr);
    Err(Fault::new(
        Kind::Config,
        format!("cannot run {name}: {reason}"),
    ))
}

fn is_path(name: &OsStr) -> bool {
    name.as_bytes().contains(&b'/')
}

/// Returns the paths at which a shell would look for the program `name`, in order.
fn candidates(name: &OsStr) -> Vec<PathBuf> {
    if is_path(name) {
        return vec![name.into()];
    }

    let path = env::var_os("PATH").unwrap_or_else(|| OsString::from("/usr/bin:/bin"));
    env::split_paths(&path)
        .map(|directory| directory.join(name))
        .collect()
}

/// Explains why none of the `candidates` for the program `name` can run, and what to do about it.
fn why_unusable(name: &OsStr, candidates: &[PathBuf]) -> String {
    // Find the file that the user has probably meant, and the reason why it cannot run.
    let is_path = is_path(name);
    let meant = candidates.iter().find(|path| is_path || path.is_file());
    let path_and_reason = meant.and_then(|path| {
        let reason = check_executable(path).err()?;
        Some((path, reason))
    });

    match path_and_reason {
        // The file exists, but is not executable.
        Some((path, reason)) if is_path && path.exists() => reason,
        Some((path, reason)) if path.exists() => {
            format!(
                "{}: {reason}",
                path.with_file_name(in_advice(name)).display()
            )
        }
        // No such file exists. A name with a space is probably a whole command line.
        _ if name.as_bytes().contains(&b' ') => NO_SHELL.to_owned(),
        Some((_, reason)) if Path::new(name).is_relative() && is_on_ssh_host() => {
            format!(
                "{reason}; `worker run --transfer` sends the program and the inputs to the hosts"
            )
        }
        Some((_, reason)) => reason,
        None => why_not_in_path(name),
    }
}

/// Explains what to do about a program `name` that is in no directory of `PATH`.
fn why_not_in_path(name: &OsStr) -> String {
    let shown = in_advice(name);

    if exported_function(&name.to_string_lossy()).is_some() {
        format!(
            "it is an exported bash function, which only bash can run; write: bash -c '{shown} \"$1\"' bash {{}}"
        )
    } else if Path::new(name).is_file() {
        format!("not found in PATH; for the one in this folder, write ./{shown}")
    } else if is_on_ssh_host() {
        // The message is shown on the user's own machine, so "this machine" does not mean the SSH host.
        format!(
            "not found in PATH; to use this machine's, add --env PATH; a function needs `export -f {shown}`"
        )
    } else {
        format!(
            "not found in PATH; an alias cannot run, and a function needs `export -f {shown}` in bash"
        )
    }
}

/// Returns the program's `name` for a piece of advice, or a stand-in if the message may not quote it.
fn in_advice(name: &OsStr) -> String {
    if Part::Program.may_quote(name.as_bytes(), Destination::Stderr) {
        escape(name.as_bytes())
    } else {
        "NAME".to_owned()
    }
}

/// Whether this worker runs on an SSH host of `worker -S`.
fn is_on_ssh_host() -> bool {
    env::var_os(MARK_VARIABLE).is_some()
}

/// Returns the name and value of the environment variable in which `export -f` has stored the function `name`.
pub fn exported_function(name: &str) -> Option<(String, OsString)> {
    // The suffix depends on the distribution's build of bash.
    let variables = ["%%", "()"].map(|suffix| format!("BASH_FUNC_{name}{suffix}"));
    variables
        .into_iter()
        .find_map(|variable| env::var_os(&variable).map(|value| (variable, value)))
}

/// Returns the exported functions that `line` names, directly or through other functions. Each name maps to the
/// function's environment variable and its body.
pub fn functions_in(line: OsString) -> BTreeMap<String, (String, OsString)> {
    let mut functions = BTreeMap::new();
    let mut texts = vec![line];

    while let Some(text) = texts.pop() {
        let text = text.to_string_lossy();
        for name in text.split(|c: char| !c.is_alphanumeric() && !"_-.:".contains(c)) {
            if functions.contains_key(name) {
                continue;
            }
            if let Some((variable, body)) = exported_function(name) {
                texts.push(body.clone());
                functions.insert(name.to_owned(), (variable, body));
            }
        }
    }

    functions
}

fn check_executable(path: &Path) -> Result<(), String> {
    let metadata = std::fs::metadata(path).map_err(|error| error.to_string())?;
    if metadata.is_dir() {
        return Err("it is a directory".to_owned());
    }
    rustix::fs::access(path, Access::EXEC_OK).map_err(|_| "it is not executable".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_found_or_refused() {
        assert!(find_program(OsStr::new("sh")).is_ok());
        for (name, reason) in [
            ("no-such-program-here", "not found in PATH"),
            ("/etc", "directory"),
            ("/etc/passwd", "not executable"),
            ("/no/such", "No such file"),
            ("gzip x > y/z", "not run by a shell"),
            ("gzip x", "not run by a shell"),
        ] {
            let fault = find_program(OsStr::new(name)).unwrap_err();
            assert_eq!(fault.kind, Kind::Config);
            assert!(fault.to_string().contains(reason), "{fault}");
        }
    }
}
