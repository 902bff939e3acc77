//! Turns the command line of `worker run` into those of the sender and the worker.

use super::args::RunArgs;
use super::habits;
use super::scope::{Scope, within};
use crate::cli::{GivenOption, parse_options};
use crate::launch::remote::HOST_LIST_TIP;
use crate::new_task::NewTaskArgs;
use crate::queues::QueueName;
use crate::worker::WorkerArgs;
use std::ffi::OsString;

/// The worker's options that always apply.
pub(super) const IMPLIED_OPTIONS: [&str; 3] = ["until-done", "fail", "history"];

/// A broker that blocks the sender for a while, as during a memory alarm, must not cut the list short.
const CONFIRM_TIMEOUT: &str = "1year";

/// What a job runs for each task.
#[derive(Clone, Debug)]
pub(super) struct Work {
    pub command: Vec<OsString>,
    pub options: Vec<GivenOption>,
}

/// A new job.
pub(super) struct Plan {
    pub work: Work,
    /// `None` if no word follows `:::`.
    pub list: Option<NewTaskArgs>,
    pub name: Option<QueueName>,
    /// The worker's command line, without the broker and the queue.
    pub worker: WorkerArgs,
}

impl RunArgs {
    /// A usage error that clap cannot detect.
    pub fn mistake(&self) -> Option<String> {
        let mut names = self.given.iter().map(|option| format!("--{}", option.name));
        let refused = names.find_map(|name| Some(format!("{name}: {}", habits::tip(&name)?)));
        refused.or_else(|| match self.resume {
            Some(_) => Plan::check_resume(self).err(),
            None => Plan::new(self).err(),
        })
    }
}

impl Plan {
    /// Fails with a usage error.
    pub fn new(args: &RunArgs) -> Result<Self, String> {
        let (command, inputs) = habits::split(&args.words)?;
        if command.is_empty() {
            return Err("COMMAND is missing, as in: worker run gzip -k ::: *.log".to_owned());
        }
        let has = |name| find(&args.given, name).is_some();
        if has("group") && !has("stdin") {
            let tip = habits::tip("-N").unwrap_or_default();
            return Err(format!(
                "-n needs --stdin, because an argument holds one input; {tip}"
            ));
        }
        if args.keep_order && find(&args.given, "log-format").is_some_and(|it| it.value() == "json")
        {
            return Err("--keep-order applies to text output, not to JSON events".to_owned());
        }
        let mut work = Work {
            command: command.to_vec(),
            options: within(&args.given, &Scope::RECORDED),
        };
        let format = within(&args.given, &[Scope::Format]);
        if has("csv") && format.iter().all(|option| option.name == "stdin") {
            work.options.push(GivenOption::flag("fields"));
        }
        if has("null") && has("lines") {
            work.options.push(GivenOption::flag("null"));
        }
        let worker = work.worker(&[])?;
        if command
            .first()
            .is_some_and(|word| worker.remote.is_next_host(&word.to_string_lossy()))
        {
            return Err(HOST_LIST_TIP.to_owned());
        }
        habits::check_command(&worker.command)?;
        if let Some(placeholder) = worker.command.missing_placeholder() {
            if has("colsep") {
                return Err(
                    "with --colsep, name the columns in the command, as in {1} {2}".to_owned(),
                );
            }
            work.command.push(placeholder.into());
        }
        let name = find(&args.given, "queue").map(|it| it.value().to_string_lossy().parse());
        Ok(Self {
            worker: work.worker(&[])?,
            work,
            list: list(&args.given, inputs)?,
            name: name.transpose()?,
        })
    }

    /// Fails if `--resume` comes with something that cannot change during a job.
    pub fn check_resume(args: &RunArgs) -> Result<(), String> {
        if !args.words.is_empty() {
            return Err(
                "--resume takes no command, because the job has recorded its own; write: \
                        worker run --resume [NAME]"
                    .to_owned(),
            );
        }
        match within(&args.given, &Scope::FIXED).first() {
            Some(option) if option.name == "queue" => {
                Err("to name the job, write: worker run --resume NAME".to_owned())
            }
            Some(option) => Err(format!(
                "--{} cannot change when a job is resumed",
                option.name
            )),
            None => Ok(()),
        }
    }
}

impl Work {
    /// Replaces the options that are among `given` too.
    pub fn override_with(&mut self, given: &[GivenOption]) {
        let given = within(given, &Scope::RECORDED);
        self.options.retain(|old| find(&given, &old.name).is_none());
        let hosts = within(&given, &[Scope::Hosts]);
        if matches!(&hosts[..], [only] if only.value() == ":") {
            self.options.retain(|old| old.name != "workdir");
        }
        if !hosts.is_empty() {
            self.options
                .retain(|old| Scope::of(&old.name) != Scope::Hosts);
        }
        self.options.extend(given);
    }

    /// The worker's command line, with the `further` options of this call. Fails with a usage error.
    pub fn worker(&self, further: &[GivenOption]) -> Result<WorkerArgs, String> {
        let mut options = [&self.options, further].concat();
        options.extend(IMPLIED_OPTIONS.map(GivenOption::flag));
        if find(&options, "concurrency").is_none() {
            options.push(GivenOption::with_value("concurrency", "100%"));
        }
        let mut args: WorkerArgs = parse_options(&options, &self.command)?;
        args.keep_options(|| options);
        args.mistake().map_or(Ok(args), Err)
    }
}

pub(super) fn find<'a>(options: &'a [GivenOption], name: &str) -> Option<&'a GivenOption> {
    options.iter().find(|option| option.name == name)
}

/// The sender's command line, without the broker and the queue.
fn list(given: &[GivenOption], inputs: Option<&[OsString]>) -> Result<Option<NewTaskArgs>, String> {
    let mut options = within(given, &[Scope::List]);
    let file = find(given, "file").or(find(given, "csv"));
    match (inputs, file) {
        (Some(_), Some(file)) => {
            return Err(format!(
                "the inputs come from `:::` or from --{}, not both",
                file.name
            ));
        }
        (Some([]), None) => return Ok(None),
        (Some(inputs), None) => {
            // Words are taken as they are. Only a group needs them as lines.
            let are_lines = find(given, "group").is_some() && find(given, "null").is_none();
            options.retain(|option| !["null", "keep-empty"].contains(&&*option.name));
            options.push(GivenOption::flag("keep-empty"));
            options.extend((!are_lines).then(|| GivenOption::flag("null")));
            for input in inputs {
                let mut option = GivenOption::with_value("each", input);
                // The sender drops one carriage return from the end of a line.
                if are_lines && input.as_encoded_bytes().ends_with(b"\r") {
                    option.word.push("\r");
                }
                options.push(option);
            }
        }
        (None, Some(_)) => {}
        (None, None) => options.push(GivenOption::with_value("file", "-")),
    }
    options.push(GivenOption::flag("history"));
    options.push(GivenOption::with_value("confirm-timeout", CONFIRM_TIMEOUT));
    parse_options(&options, &[]).map(Some)
}
