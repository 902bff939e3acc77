//! Gives a shell line the guards that end it when a command fails before a pipe, and recognizes that end.

use crate::environment::variable;
use crate::lookup::functions_in;
use crate::{ExitStatus, Outcome};
use rustix::process::Signal;
use std::env;
use std::ffi::{CString, OsStr};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use wq_template::{
    Dialect, EXECUTABLE_VARIABLE, Line, UNNAMED_PIPE_FAILURE, Variable, guard, take_pipe_failure,
};

/// The signal with which a guard ends the shells of its script.
pub(super) const GUARD_SIGNAL: Signal = Signal::VTALARM;

pub(super) enum Guards {
    /// The command's line has its guards already, which need these environment variables.
    InLine(Vec<CString>),
    /// Each input is a script, which gets its guards when it starts.
    PerInput(Dialect),
}

impl Guards {
    /// Guards `line`, which a shell of this `dialect` will run.
    pub(super) fn add_to(line: &mut Line, dialect: Dialect) -> Self {
        if line.is_input() {
            return Self::PerInput(dialect);
        }

        let functions = named_functions(&line.without_placeholders(), dialect);
        Self::InLine(environment(&line.guard(&functions, dialect)))
    }

    /// Prepares a task whose shell has the arguments `words`. Returns the environment variables that its guards need.
    pub(super) fn prepare(&self, words: &mut [CString]) -> Vec<CString> {
        let dialect = match self {
            Self::InLine(variables) => return variables.clone(),
            Self::PerInput(dialect) => *dialect,
        };
        let Some(script) = words.last_mut() else {
            return Vec::new();
        };

        let functions = named_functions(script.as_bytes(), dialect);
        if let Some(guarded) = guard(script.as_bytes(), &functions, dialect)
            && let Ok(text) = CString::new(guarded.text)
        {
            *script = text;
            return environment(&guarded.variables);
        }
        Vec::new()
    }
}

/// If a guard has ended the shell line, replaces its signal in `outcome` by the cause.
pub(super) fn explain(outcome: &mut Outcome) {
    let ExitStatus::Signal(signal) = outcome.status else {
        return;
    };

    let cause = if signal == GUARD_SIGNAL.as_raw() {
        take_pipe_failure(&mut outcome.stderr).or_else(|| Some(UNNAMED_PIPE_FAILURE.to_owned()))
    } else if signal == Signal::KILL.as_raw() {
        // The shell may have replaced itself with a program.
        take_pipe_failure(&mut outcome.stderr)
    } else {
        None
    };
    if let Some(cause) = cause {
        outcome.status = ExitStatus::Refused(cause);
    }
}

fn named_functions(script: &[u8], dialect: Dialect) -> Vec<Variable> {
    if dialect != Dialect::Bash {
        return Vec::new();
    }

    let functions = functions_in(OsStr::from_bytes(script).to_owned()).into_values();
    functions
        .map(|(name, body)| (name, body.into_vec()))
        .collect()
}

/// Returns the `variables` of a guarded script, and the path with which its guards start the worker as their helper.
fn environment(variables: &[Variable]) -> Vec<CString> {
    let mut environment: Vec<CString> = variables
        .iter()
        .map(|(name, value)| variable(name, OsStr::from_bytes(value)))
        .collect();

    if !environment.is_empty()
        && let Ok(path) = env::current_exe()
    {
        environment.push(variable(EXECUTABLE_VARIABLE, path));
    }
    environment
}
