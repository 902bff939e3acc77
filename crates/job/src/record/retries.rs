//! Decides whether a job retries failed inputs although it has no `--retries`.
//!
//! A retry can find what the failed attempt has left, and then succeed with half the work done, or do some of it twice.

use super::work::Work;
use wq_options::GivenOption;
use wq_options::name::{Name, is_one_of};
use wq_options::scope::{Scope, within};

/// The options that make sense only with retries.
const RETRY_OPTIONS: [Name; 5] = [
    Name::Backoff,
    Name::BackoffMax,
    Name::CircuitBreaker,
    Name::FatalExit,
    Name::OnFailure,
];

impl Work {
    pub fn retries_by_default(&self) -> bool {
        self.keeps_retries
            || self.options.iter().any(asks_for_retries)
            || self.has_given_hosts()
            || self.discards_failed_attempts()
    }

    /// Whether the user has given hosts, one of which may be broken. A `--workdir` without `-S` is recorded with `-S :`.
    fn has_given_hosts(&self) -> bool {
        match &within(&self.options, &[Scope::Hosts])[..] {
            [] => false,
            [only] if only.value() == ":" => !self.has(Name::Workdir),
            _ => true,
        }
    }

    /// Whether the command's work goes into `{out}`, so that a failed attempt leaves nothing behind.
    fn discards_failed_attempts(&self) -> bool {
        let command = self.command.join(" ".as_ref());
        self.has(Name::Output) && !has_only_marker(&command.to_string_lossy())
    }
}

fn asks_for_retries(option: &GivenOption) -> bool {
    let is_off = Name::CircuitBreaker.matches(option) && option.value() == "off";
    is_one_of(option, &RETRY_OPTIONS) && !is_off
}

/// Whether `command` makes its output only to mark that other commands have done their work.
fn has_only_marker(command: &str) -> bool {
    let parts = command.split([';', '&', '|', '(', '\n']);
    let mut writers = parts.filter(|part| part.contains("{out")).peekable();
    writers.peek().is_some() && writers.all(makes_marker)
}

fn makes_marker(command: &str) -> bool {
    let mut words = command.split_whitespace();
    let Some(first) = words.find(|word| !["{", "then", "else"].contains(word)) else {
        return false;
    };

    // The program may have a path, or stand at the end of `"$(…)"`.
    match first.trim_end_matches([')', '"']).rsplit('/').next() {
        Some("touch" | "mkdir" | ":" | "true" | "date" | "hostname") => true,
        Some("echo" | "printf") => !command.replace("$?", "").contains(['$', '`']),
        _ => first.starts_with('>') && words.all(|word| word.contains("{out}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn retries(options: &str, command: &str) -> bool {
        let options = options.split_whitespace();
        let work = Work {
            command: vec![command.into()],
            options: options
                .map(|word| GivenOption::from_word(word.into()))
                .collect(),
            keeps_retries: false,
        };
        work.retries_by_default()
    }

    #[test]
    fn hosts_and_retry_options_turn_retries_on() {
        for options in [
            "--sshlogin=a",
            "--sshloginfile=f",
            "--backoff=1s",
            "--fatal-exit=3",
            "--circuit-breaker=1m",
        ] {
            assert!(retries(options, "import {}"), "{options}");
        }
        for options in [
            "",
            "--timeout=1s",
            "--circuit-breaker=off",
            "--sshlogin=: --workdir=/data",
        ] {
            assert!(!retries(options, "import {}"), "{options}");
        }
    }

    #[test]
    fn an_output_turns_retries_on_unless_it_is_a_marker() {
        for command in [
            "convert {} {out}",
            "convert {} {out} && touch -r {} {out}",
            "echo $(fetch {}) > {out}",
            "page=$(fetch {}); echo \"$page\" > {out}",
            "> {out} sort {}",
            "mkdir {out} && split {} {out}/part",
        ] {
            assert!(retries("--output=x", command), "{command}");
        }
        for command in [
            "import {} && touch {out}",
            "if import {}; then : > {out}; fi",
            "import {} && > {out}",
            "import {} && /usr/bin/touch {out}",
            "import {} && echo \"$(date)\" > {out}",
            "import {} && echo ok > {out}",
            "sh -c import \"$1\" && touch \"$2\" sh {} {out}",
        ] {
            assert!(!retries("--output=x", command), "{command}");
        }
    }
}
