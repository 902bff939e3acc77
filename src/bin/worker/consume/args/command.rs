//! The options that describe the command and how it receives its task.

use super::failures::exit_code;
use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, ValueHint};
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;
use work_queue::cli::{Choices, Common};
use wq_base::{Fault, Kind, duration};
use wq_files::output_file::{ExtraFiles, OutputSettings};
use wq_files::transfer::{Client, OutputUse, TransferSettings};
use wq_slots::{
    CommandConfig, EnvironmentConfig, Mode, Protocol, Shell, TimeLimits, find_program,
    is_task_variable,
};
use wq_template::{
    Arguments, CommandDisplay, Evaluation, Line, OutputTemplate, ScriptMistake, Syntax,
    literal_placeholder_hints, script_mistake, unreplaced_out_warning,
};

const EXTRA_FILES_ACTIONS: Choices<ExtraFiles> = Choices(&[
    (ExtraFiles::Keep, "keep", ""),
    (ExtraFiles::Delete, "delete", ""),
]);

#[derive(Args, Debug)]
#[command(group = ArgGroup::new("task_format").requires("command"))]
// The group `what_to_run` holds the arguments that supply a command. `--job` joins the group, because it takes the
// command from the job.
#[command(group = ArgGroup::new("what_to_run").arg("command").multiple(true))]
pub struct CommandArgs {
    /// Command to run for each task, with its arguments; exit code 0 means done
    #[arg(last = true, value_name = "COMMAND", value_hint = ValueHint::CommandWithArguments)]
    command: Vec<OsString>,

    /// Allow placeholders in a shell's `-c` script, although the shell then runs the task's body as code
    #[arg(long, requires = "command")]
    body_as_code: bool,

    /// Give COMMAND the task's body on stdin even if a placeholder also puts the body in its arguments
    #[arg(long, requires = "command")]
    stdin: bool,

    /// Keep COMMAND running; send it a line per task and read a line back
    ///
    /// Each slot has one process of COMMAND, which reads tasks on stdin and replies on stdout. The reply is the
    /// task's output. To fail the task, reply with the character NAK (octal 025) followed by the reason. If COMMAND
    /// crashes or writes more than one line for a task, the task fails and COMMAND is restarted. A stray line on
    /// stdout can be mistaken for a reply, so prefer --json-lines if a library might print to stdout.
    #[arg(long, group = "task_format", conflicts_with_all = ["body_as_code", "stdin"])]
    lines: bool,

    /// Keep COMMAND running; tasks and replies are JSON lines
    ///
    /// For each task, COMMAND reads a JSON object with the fields `id`, `body`, `attempt` and `headers`. COMMAND
    /// replies with an object that has the same `id`, and either `output` or `error`. Any other line on stdout is
    /// log output. Data that is not UTF-8 is in the fields `body_base64` and `output_base64` instead. A task
    /// that came through a named exchange also has `exchange` and `routing_key`.
    #[arg(long, group = "task_format", conflicts_with_all = ["body_as_code", "stdin", "null"])]
    json_lines: bool,

    /// With --lines: tasks and replies end with NUL and may contain newlines
    #[arg(short = '0', long, requires = "lines", conflicts_with_all = ["fields", "replace"])]
    null: bool,

    /// Split the task's body at STR into columns, `{1}`, `{2}` and so on
    ///
    /// `\t` is a tab, and quotes have no meaning.
    #[arg(long, value_name = "STR", value_parser = column_separator, group = "task_format")]
    colsep: Option<String>,

    /// Replace `{name}` in the arguments with that field of a JSON body
    ///
    /// `{a.b}` is a nested field. The modifiers of `{.}`, `{/}`, `{//}` and `{/.}` work too, as in `{file/.}`. If
    /// no field has exactly the given name, case is ignored. `{{` and `}}` are literal braces. A task that lacks
    /// the field becomes a dead letter (see `worker dead`).
    #[arg(long, group = "task_format")]
    fields: bool,

    /// Replace STR in the arguments with the body; no other placeholder except `{out}` is replaced
    #[arg(short = 'I', long, value_name = "STR", value_parser = NonEmptyStringValueParser::new(), group = "task_format")]
    replace: Option<String>,

    /// Name each task's output file, as in `{.}.mp4`; COMMAND writes to `{out}`
    ///
    /// COMMAND writes to the temporary path `{out}`, which is renamed to the output file only after COMMAND has
    /// succeeded. So the output file is either complete or absent.
    ///
    /// A task counts as done without running if its output file exists and no input file has changed. An input file is
    /// a file whose path is the task's body or one of the body's columns.
    #[arg(long, value_name = "TEMPLATE", requires = "command")]
    output: Option<OsString>,

    /// With --output: make every output file again, even if it is up to date
    #[arg(long, requires = "what_to_run")]
    force: bool,

    /// With --output: keep or delete the files that COMMAND writes beside `{out}`
    ///
    /// Kept files move beside the output file. Without this option, the files are deleted with a warning. With
    /// --transfer, `keep` brings back the files whose names begin with the output's stem, and `delete` also allows a
    /// command without --output to change files.
    #[arg(long, value_name = "ACTION", requires = "what_to_run", value_parser = EXTRA_FILES_ACTIONS)]
    extra_files: Option<ExtraFiles>,

    /// With `run -S`: send each input's files to its host, and bring back the file of --output
    ///
    /// The hosts need no shared disk. COMMAND runs in a scratch directory with copies of the files that its input
    /// names, of its program if a relative path names that, and of the files of --basefile. Only what is below the
    /// working directory travels. COMMAND may write to `{out}` or to the output's own name, and the output comes back
    /// whole or not at all. The scratch directories are in each host's cache directory, or in --workdir.
    #[arg(long, requires = "what_to_run", conflicts_with_all = ["lines", "json_lines"])]
    pub(super) transfer: bool,

    /// With --transfer: give every input the file or directory PATH too; may be repeated
    ///
    /// PATH is sent to each host once.
    #[arg(long, value_name = "PATH", requires = "what_to_run", value_hint = ValueHint::AnyPath)]
    basefile: Vec<PathBuf>,

    /// Like --transfer, and send each input's file TEMPLATE too, such as `{.}.srt`; may be repeated
    ///
    /// A file that does not exist is left out. The others count as input files for --output.
    #[arg(long, alias = "tf", value_name = "TEMPLATE", requires = "what_to_run")]
    transferfile: Vec<OsString>,

    /// Join the words of COMMAND, and run them in a shell
    #[arg(long = "internal-shell", hide = true, requires = "command")]
    shell: bool,

    /// Each body has a value from each of N lists, and the placeholders are those of `worker run`
    #[arg(
        long = "internal-lists",
        value_name = "N",
        hide = true,
        requires = "command"
    )]
    lists: Option<NonZeroUsize>,

    /// Set the environment variable VAR to the slot number, counted from 0
    #[arg(long, value_name = "VAR", value_parser = variable_name, requires = "what_to_run")]
    process_slot_var: Option<String>,

    /// Give COMMAND the broker's URL in `AMQP_URL`, so it can send tasks
    ///
    /// The URL includes the password, which is read when the worker starts: restart the worker after
    /// changing it.
    #[arg(long, requires = "command")]
    pub(super) pass_url: bool,

    /// Also write each attempt's stdout and stderr to a file in DIR
    ///
    /// The file is named ID.ATTEMPT.log, and is written as the output is produced. `worker status`, `worker history
    /// list` and `worker dead list` show its path. With this option, COMMAND's stdout is a pipe, never the
    /// terminal. Old files are not removed automatically.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, requires = "what_to_run")]
    pub log_dir: Option<PathBuf>,

    /// Print the command that a task with this body would run, quoted for a shell, then exit
    #[arg(long, value_name = "BODY", requires = "command")]
    pub dry_run: Option<OsString>,

    /// Treat these exit codes like 0, separated by commas, as in `--ok-exit 1` for grep
    #[arg(long, value_name = "CODES", value_delimiter = ',', value_parser = exit_code, requires = "what_to_run", conflicts_with_all = ["lines", "json_lines"], help_heading = "Failures")]
    ok_exit: Vec<u8>,

    /// After DUR, send TERM to COMMAND and its children; the task fails
    #[arg(value_parser = duration, long, value_name = "DUR", requires = "what_to_run", help_heading = "Failures")]
    timeout: Option<Duration>,

    /// Send KILL if COMMAND still runs DUR after TERM
    ///
    /// With --lines or --json-lines, DUR is also the time that COMMAND has to exit after its stdin is closed.
    #[arg(value_parser = duration, long, value_name = "DUR", default_value = "5s", help_heading = "Failures")]
    kill_after: Duration,
}

impl CommandArgs {
    /// Whether the user gave a command.
    pub fn is_given(&self) -> bool {
        !self.command.is_empty()
    }

    /// Returns the command and its arguments.
    pub fn words(&self) -> &[OsString] {
        &self.command
    }

    /// Replaces the command and its arguments.
    pub fn set_words(&mut self, words: Vec<OsString>) {
        self.command = words;
    }

    /// Makes a shell run the command.
    pub fn use_shell(&mut self) {
        self.shell = true;
    }

    /// Returns the number of input lists, if the placeholders `{1}`, `{2}` and so on stand for their values.
    pub fn lists(&self) -> Option<NonZeroUsize> {
        self.lists
    }

    /// Enables the placeholders `{1}`, `{2}` and so on for the values of `lists` input lists, and `{%}` for the slot.
    /// Does nothing if they are enabled already, or with `--fields`, `--lines` or `--json-lines`.
    pub fn number_values(&mut self, lists: usize) {
        if self.lists.is_some() || self.fields || self.is_persistent() {
            return;
        }

        // Drop `-I {}`, because `-I` would turn off all other placeholders. Users add this option out of habit from
        // xargs, and in GNU parallel it has no effect.
        if self.replace.as_deref() == Some("{}") {
            self.replace = None;
        }
        self.lists = NonZeroUsize::new(lists.max(1));
    }

    /// Returns the placeholder of `-I`, if that option is in effect.
    pub fn custom_placeholder(&self) -> Option<&str> {
        self.replace.as_deref()
    }

    /// Whether one process handles many tasks (`--lines`, `--json-lines`).
    pub fn is_persistent(&self) -> bool {
        self.protocol().is_some()
    }

    /// Whether `word` contains a placeholder.
    pub fn has_placeholder(&self, word: &OsString) -> bool {
        self.syntax().has_placeholder(word.as_encoded_bytes())
    }

    /// Returns the placeholder that the command lacks: the one for the whole body, `{}` or the value of `-I`. Returns
    /// `None` if the command already has a placeholder for its task, or if an option passes the task on stdin.
    pub fn missing_placeholder(&self) -> Option<&str> {
        let syntax = self.syntax();
        let has_placeholder =
            |word: &OsString| syntax.has_task_placeholder(word.as_encoded_bytes());
        if self.stdin || self.protocol().is_some() || self.command.iter().any(has_placeholder) {
            return None;
        }

        Some(self.replace.as_deref().unwrap_or("{}"))
    }

    /// Whether `{}` stands for the whole row of `--colsep`, so that the command gets all columns as one word.
    pub fn has_whole_row(&self) -> bool {
        matches!(self.input_syntax(), Syntax::Columns { .. })
    }

    /// Returns the parsed template of `--output`, if that option is given.
    pub fn output(&self) -> Option<OutputTemplate> {
        let text = self.output.as_ref()?.as_encoded_bytes();
        Some(OutputTemplate::new(text, self.input_syntax()))
    }

    /// Returns the settings of `--output`, if that option is given.
    pub fn output_settings(&self) -> Option<OutputSettings> {
        let mut settings = OutputSettings::new(self.output()?, &self.command);
        settings.is_forced = self.force;
        settings.extra_files = self.extra_files;
        settings.works_on_copies = self.transfer;
        settings.companions = self.companions();
        Some(settings)
    }

    fn companions(&self) -> Vec<OutputTemplate> {
        let parse =
            |text: &OsString| OutputTemplate::new(text.as_encoded_bytes(), self.input_syntax());
        self.transferfile.iter().map(parse).collect()
    }

    /// Returns the settings of `--transfer`, if that option is given.
    pub fn transfer_settings(&self) -> Option<TransferSettings> {
        if !self.transfer {
            return None;
        }

        let program = if self.shell {
            TransferSettings::program_of_line(&self.command.join(" ".as_ref()))
        } else {
            TransferSettings::program_of_command(&self.command)
        };
        Some(TransferSettings {
            syntax: self.input_syntax(),
            output: self.output_settings(),
            extra_files: self.extra_files,
            program,
            base_files: self.basefile.clone(),
            companions: self.companions(),
            command: self.command.clone(),
            output_use: match self.output() {
                Some(template) => OutputUse::of(&self.command, &template),
                None => OutputUse::Placeholder,
            },
        })
    }

    /// Returns a warning if the command seems to write to `{out}` although `--output` is not given.
    pub fn unreplaced_out_warning(&self) -> Option<&'static str> {
        unreplaced_out_warning(&self.command, &self.syntax())
    }

    /// Returns how long a persistent command (`--lines`, `--json-lines`) may take to exit after its last task. Returns
    /// zero for any other command.
    pub fn closing_time(&self) -> Duration {
        self.protocol().map_or(Duration::ZERO, |_| self.kill_after)
    }

    /// Compiles the command into a shell line. Returns `None` if no shell runs the command, and the text of a usage
    /// error if the line is invalid.
    pub fn line(&self) -> Result<Option<Line>, String> {
        if !self.shell {
            return Ok(None);
        }

        let evaluation = if self.body_as_code {
            Evaluation::Allowed
        } else {
            Evaluation::Refused
        };
        let text = self.command.join(" ".as_ref());
        Line::compile(text.as_encoded_bytes(), &self.syntax(), evaluation).map(Some)
    }

    /// Fails if the command cannot run on this machine.
    pub(super) fn check_program(&self) -> Result<(), Fault> {
        match (self.line().map_err(usage_fault)?, self.command.first()) {
            (Some(line), _) => Shell::for_line(&line, None).map(drop),
            (None, Some(program)) => find_program(program).map(drop),
            (None, None) => Ok(()),
        }
    }

    /// Builds the formatter that prints a task's command.
    pub fn display(&self) -> Result<CommandDisplay, Fault> {
        let line = self.line().map_err(usage_fault)?;
        let syntax = self.syntax();
        let arguments = self.command.get(1..).unwrap_or_default();

        Ok(CommandDisplay {
            program: self.command.first().filter(|_| line.is_none()).cloned(),
            arguments: match line {
                Some(line) => Arguments::of_line(line, &syntax),
                None => Arguments::parse(arguments, &syntax),
            },
        })
    }

    /// Builds the settings of the command. Returns `None` if the user gave no command.
    pub fn config(&self, common: &Common) -> Result<Option<CommandConfig>, Fault> {
        let Some((program, arguments)) = self.command.split_first() else {
            return Ok(None);
        };

        let line = self.line().map_err(usage_fault)?;
        let url = if self.pass_url {
            Some(common.url_with_password()?)
        } else {
            None
        };

        Ok(Some(CommandConfig {
            program: program.clone(),
            arguments: arguments.to_vec(),
            line,
            is_for_run: false,
            output: self.output_settings(),
            transfer: self.transfer_settings().map(Client::open).transpose()?,
            mode: match self.protocol() {
                Some(protocol) => Mode::Persistent(protocol),
                None => Mode::OneShot {
                    syntax: self.syntax(),
                    force_stdin: self.stdin,
                },
            },
            allows_body_as_code: self.body_as_code,
            ok_exit: self.ok_exit.clone(),
            limits: TimeLimits {
                timeout: self.timeout,
                kill_after: self.kill_after,
            },
            environment: EnvironmentConfig {
                queue: common.work_queue().name.as_str().to_owned(),
                url,
                slot_variable: self.process_slot_var.clone(),
                secret_files: secret_files(common),
            },
        }))
    }

    /// Returns warnings about arguments that look like placeholders but are passed literally.
    pub fn hints(&self) -> Vec<String> {
        let words = [&self.command, self.output.as_slice()].concat();
        literal_placeholder_hints(&words, &self.input_syntax())
    }

    /// Returns a usage error that clap cannot detect, if these options have such an error.
    pub fn mistake(&self) -> Option<String> {
        self.transfer_mistake()
            .or_else(|| self.output_mistake())
            .or_else(|| self.command_mistake())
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

    /// Returns the usage error in the placeholders of a command such as `sh -c SCRIPT`, if any.
    fn shell_script_mistake(&self) -> Option<String> {
        let mistake = script_mistake(&self.command, &self.syntax())?;

        // The message names the placeholder at fault. That is `{out}` if the mistake disappears once only the task's
        // own placeholders are considered.
        let is_caused_by_out = script_mistake(&self.command, &self.input_syntax()).is_none();
        let placeholder = if is_caused_by_out {
            "{out}"
        } else {
            let default = if self.fields { "{name}" } else { "{}" };
            self.replace.as_deref().unwrap_or(default)
        };
        let example = format!("sh -c 'convert \"$1\"' sh {placeholder}");

        match mistake {
            ScriptMistake::RunsTask if self.body_as_code => None,
            ScriptMistake::RunsTask => Some(format!(
                "`{placeholder}` in a shell's script would run the task's body as code; pass it as an \
                 argument, as in: {example} (or allow it with --body-as-code)"
            )),
            ScriptMistake::LacksName => Some(format!(
                "the first word after a shell's script becomes the script's name, `$0`; put `sh` before \
                 `{placeholder}`, as in: {example}"
            )),
        }
    }

    fn protocol(&self) -> Option<Protocol> {
        if self.json_lines {
            Some(Protocol::JsonLines)
        } else if self.lines {
            let terminator = if self.null { b'\0' } else { b'\n' };
            Some(Protocol::Lines { terminator })
        } else {
            None
        }
    }

    fn syntax(&self) -> Syntax {
        match self.output().filter(|_| self.protocol().is_none()) {
            Some(template) => Syntax::WithOutput(template.into()),
            None => self.input_syntax(),
        }
    }

    /// Returns the syntax of the placeholders that are filled from the task. That leaves out only `{out}`, the
    /// placeholder for the output file.
    pub fn input_syntax(&self) -> Syntax {
        if self.protocol().is_some() {
            Syntax::Literal
        } else if self.fields {
            Syntax::Fields
        } else if let Some(count) = self.lists {
            Syntax::Lists {
                count: count.get(),
                separator: self.colsep.clone(),
                custom: self.replace.clone(),
            }
        } else if let Some(placeholder) = self.replace.clone() {
            Syntax::Custom(placeholder)
        } else if let Some(separator) = self.colsep.clone() {
            Syntax::Columns { separator }
        } else {
            Syntax::Standard
        }
    }
}

fn usage_fault(text: String) -> Fault {
    Fault::new(Kind::Config, text)
}

/// Returns the files that may hold the broker's password or the client's private key. The file of `--cacert` is
/// left out, because a CA certificate is public.
fn secret_files(common: &Common) -> Vec<PathBuf> {
    common
        .files()
        .into_iter()
        .filter(|(option, _)| *option != "--cacert")
        .filter_map(|(_, path)| path.clone())
        .collect()
}

fn column_separator(text: &str) -> Result<String, &'static str> {
    // `\|` and `\.` are accepted for compatibility with GNU parallel, whose separator is a regular expression in which
    // these two characters need a backslash.
    let text = text
        .replace("\\t", "\t")
        .replace("\\|", "|")
        .replace("\\.", ".");

    if text.is_empty() || text.contains('\\') {
        return Err("it must be plain text, not a regular expression");
    }
    Ok(text)
}

fn variable_name(name: &str) -> Result<String, &'static str> {
    if name.is_empty() || name.contains('=') {
        return Err("it must be the name of a variable, without `=`");
    }
    if is_task_variable(name) || name == "AMQP_URL" {
        return Err("the worker sets this variable itself; choose another name");
    }
    Ok(name.to_owned())
}
