//! The options that only `worker run` has, such as `--tag` and `--halt`. They are stored in the job's record.

use clap::Args;
use wq_queue::task::Batches;
use wq_sender::{Halt, HaltMode};
use wq_slots::sink::{JobSettings, Live, WantedFiles};
use wq_template::Tag;

#[derive(Args, Clone, Debug)]
pub struct RunOptions {
    /// Start each line of output with the input and a tab
    #[arg(long)]
    tag: bool,

    /// Like --tag, but start each line with STR, which may contain placeholders
    #[arg(
        long,
        alias = "tag-string",
        value_name = "STR",
        allow_hyphen_values = true
    )]
    tagstring: Option<String>,

    /// Print each line of output at once, even if its attempt fails later
    ///
    /// If a command is interrupted, --resume runs it again, so its lines are printed twice. With -k, only the
    /// oldest running command prints at once, and the output of the other commands waits. This option is the
    /// default if only one command runs at a time and stdout is a terminal.
    #[arg(long, aliases = ["lb", "linebuffer", "line-buffered", "ungroup"])]
    line_buffer: bool,

    /// Stop early, as in `soon,fail=1`; `now` also ends running commands
    ///
    /// WHEN is `soon` or `now`, followed by `,fail=N`, `,success=N` or `,done=N`: stop once N inputs have failed,
    /// succeeded or finished. N may be a percentage. `soon` lets running commands finish, and `now` terminates
    /// them. `--halt 1` is short for `soon,fail=1`, and `--halt 2` for `now,fail=1`.
    ///
    /// The remaining inputs stay in the job for --resume. A run that stops because of a success does not read the
    /// rest of a long list, so --resume then needs the list again. With --halt, the default of --retries is 0.
    #[arg(long, alias = "halt-on-error", value_name = "WHEN")]
    halt: Option<Halt>,

    /// Like --xargs, but with -j, spread a short list over the slots
    #[arg(short = 'X', long)]
    pub spread: bool,
}

impl RunOptions {
    pub fn halt(&self) -> Halt {
        self.halt.unwrap_or_default()
    }

    pub fn may_halt(&self) -> bool {
        self.halt().mode != HaltMode::Never
    }

    pub fn halts_on_success(&self) -> bool {
        self.halt().counts_successes()
    }

    /// Builds the settings that the run passes to its workers. `has_terminal` says whether a person watches stdout.
    pub fn settings(&self, batches: Batches, has_terminal: bool) -> JobSettings {
        JobSettings {
            batches,
            tag: match &self.tagstring {
                Some(template) => Some(Tag::Template(template.clone())),
                None if self.tag => Some(Tag::Input),
                None => None,
            },
            live: match (self.line_buffer, has_terminal) {
                (true, _) => Live::Always,
                (false, true) => Live::WithOneSlot,
                (false, false) => Live::Never,
            },
            halts_on_success: self.halts_on_success(),
            halts_on_failure: self.halt().counts_failures(),
            wants_attempts: false,
            wants_starts: false,
            wanted_files: WantedFiles::None,
            is_joined: false,
        }
    }
}
