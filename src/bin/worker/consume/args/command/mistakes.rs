//! The usage errors and warnings about the command that clap cannot detect.

use super::CommandArgs;
use wq_files::output_file::ExtraFiles;
use wq_template::{
    ScriptMistake, group_mistake, lacks_positions, literal_placeholder_hint, script_mistake,
    unreplaced_out_warning,
};

impl CommandArgs {
    /// Returns a warning if the command seems to write to `{out}` although `--output` is not given.
    pub fn unreplaced_out_warning(&self) -> Option<&'static str> {
        unreplaced_out_warning(&self.command, &self.syntax())
    }

    /// Returns a warning about text that looks like a placeholder but is passed literally.
    pub fn hint(&self) -> Option<&'static str> {
        literal_placeholder_hint(&self.words_and_output(), &self.input_syntax())
    }

    /// Whether text such as `{1}` is passed literally, because an input has only one value.
    pub fn lacks_positions(&self) -> bool {
        lacks_positions(&self.words_and_output(), &self.input_syntax())
    }

    /// Returns a usage error that clap cannot detect, if these options have such an error.
    pub fn mistake(&self) -> Option<String> {
        self.group_mistake()
            .or_else(|| self.transfer_mistake())
            .or_else(|| self.output_mistake())
            .or_else(|| self.command_mistake())
    }

    /// Returns the usage error in a command that takes groups as arguments, if any.
    fn group_mistake(&self) -> Option<String> {
        if !self.takes_groups() {
            return None;
        }
        if let Some(mistake) = self.option_against_groups() {
            return Some(mistake);
        }

        let words = [self.command.get(..1)?, &self.arguments()].concat();
        let mistake = group_mistake(&words, self.shell, &self.syntax());
        if mistake.is_none() && self.line().is_ok() && !self.has_input_as_argument() {
            return Some("with -n or -X, COMMAND needs {} for the inputs; to give it a group on stdin, use -n with --stdin".to_owned());
        }
        mistake
    }

    /// Returns the usage error if an option rules out the groups of `-n` or `-X`.
    pub fn option_against_groups(&self) -> Option<String> {
        let reason = if self.output.is_some() {
            "--output names a file for each input"
        } else if self.transfer {
            "--transfer sends the files of single inputs"
        } else if self.is_persistent() {
            "a command of --lines or --json-lines takes one input at a time"
        } else if self.stdin && self.xargs {
            return Some(
                "-X passes a group as arguments, so it cannot be used with --stdin".to_owned(),
            );
        } else {
            return None;
        };
        Some(format!("{reason}, so it cannot be used with -n or -X"))
    }

    fn transfer_mistake(&self) -> Option<String> {
        match self.transfer_settings() {
            Some(settings) => settings.mistake(),
            None if self.is_given() && !self.transferfile.is_empty() => {
                Some("--transferfile works only with `worker run -S`".to_owned())
            }
            None if self.is_given() && !self.basefile.is_empty() => {
                Some("--basefile works only with --transfer".to_owned())
            }
            None => None,
        }
    }

    /// Returns the usage error in `--output` and its related options, if any.
    fn output_mistake(&self) -> Option<String> {
        let Some(template) = self.output() else {
            return self.missing_output_mistake();
        };

        if self.protocol().is_some() {
            let text = "--output needs a command per task, so it cannot be used with --lines or --json-lines";
            return Some(text.to_owned());
        }

        if let Some(mistake) = template.mistake() {
            return Some(mistake);
        }

        // In a scratch directory, the output's own name is as safe as `{out}`.
        if self.transfer {
            return None;
        }

        // Without a shell the first word is skipped, because placeholders are not replaced in the program's name.
        let skipped = usize::from(!self.shell);
        let mut words = self.command.iter().skip(skipped);
        let syntax = self.syntax();
        if words.any(|word| syntax.has_out(word.as_encoded_bytes())) {
            return None;
        }

        let text =
            "with --output, COMMAND must write to `{out}`, as in: --output {}.bak cp {} {out}";
        Some(text.to_owned())
    }

    /// Returns the usage error for an option that needs `--output`, if any. Assumes that `--output` is not given.
    fn missing_output_mistake(&self) -> Option<String> {
        // With `--transfer`, `--extra-files delete` makes sense even without `--output`.
        let discards_changes = self.transfer && self.extra_files == Some(ExtraFiles::Delete);
        let needs_output = self.force || (self.extra_files.is_some() && !discards_changes);

        if self.is_given() && needs_output {
            Some("--force and --extra-files work only with --output".to_owned())
        } else {
            None
        }
    }

    /// Returns the usage error in the way that COMMAND uses its placeholders, if any.
    fn command_mistake(&self) -> Option<String> {
        if self.protocol().is_some() {
            self.persistent_command_mistake()
        } else if self.shell {
            self.line().err()
        } else {
            self.shell_script_mistake()
        }
    }

    /// Returns a usage error if a persistent command has `{}` as an argument.
    fn persistent_command_mistake(&self) -> Option<String> {
        let has_placeholder = self.command.iter().any(|word| word == "{}");
        if !has_placeholder {
            return None;
        }

        let option = if self.lines {
            "--lines"
        } else {
            "--json-lines"
        };
        Some(format!(
            "with {option} COMMAND reads its tasks from stdin, so `{{}}` cannot be used"
        ))
    }

    /// Returns the usage error if a command such as `sh -c SCRIPT` would run a placeholder's value as code.
    fn shell_script_mistake(&self) -> Option<String> {
        let runs_task =
            |syntax| script_mistake(&self.command, &syntax) == Some(ScriptMistake::RunsTask);
        if self.body_as_code || !runs_task(self.syntax()) {
            return None;
        }

        // The message names the placeholder at fault. That is `{out}` if the mistake disappears once only the task's
        // own placeholders are considered.
        let is_caused_by_out = !runs_task(self.input_syntax());
        let placeholder = if is_caused_by_out {
            "{out}"
        } else {
            let default = if self.fields { "{name}" } else { "{}" };
            self.replace.as_deref().unwrap_or(default)
        };

        Some(format!(
            "`{placeholder}` in a shell's script would run the task's body as code; pass it as an argument, as in: \
             sh -c 'convert \"$1\"' sh {placeholder} (or allow it with --body-as-code)"
        ))
    }

    /// Whether the script of `sh -c` would miss the value that becomes its `$0`.
    pub fn lacks_script_name(&self) -> bool {
        let program = self.command.iter().take(1).cloned();
        let words: Vec<_> = program.chain(self.arguments()).collect();
        !self.shell && script_mistake(&words, &self.syntax()) == Some(ScriptMistake::LacksName)
    }
}
