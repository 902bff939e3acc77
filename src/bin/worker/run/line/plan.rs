//! Turns the command line of `worker run` into the settings of the sender and the workers, and the words of the record.

use super::args::RunArgs;
use super::command::interpret;
use super::job_args::JobArgs;
use super::request::{Form, RunRequest};
use super::{advice, inputs, spellings, warnings};
use crate::consume::HOST_LIST_TIP;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use wq_base::{Fault, Kind};
use wq_job::record::work::Work;
use wq_options::name::{Name, is_one_of};
use wq_options::scope::{Scope, within};
use wq_sender::ListConfig;

const NO_COMMAND: &str = "COMMAND is missing, as in: worker run gzip -k ::: *.log";

/// The plan for a new job: what to send, and how to run it.
pub struct Plan {
    pub work: Work,
    pub args: JobArgs,
    /// How the inputs are read, or `None` if a `:::` has no word after it.
    pub list: Option<ListConfig>,
    pub warnings: Vec<String>,
}

impl RunArgs {
    /// Returns a usage error that clap cannot detect, unless it shows only in the [`Plan`].
    pub fn mistake(&self) -> Option<String> {
        let mut names = self.given.iter().map(|option| format!("--{}", option.name));
        if let Some(refusal) =
            names.find_map(|name| Some(format!("{name}: {}", advice::tip(&name)?)))
        {
            return Some(refusal);
        }

        if let Some(mistake) = self.copying_mistake() {
            return Some(mistake.to_owned());
        }

        let has_two_names = !self.resumes_unnamed_job() && Name::Queue.is_in(&self.given);
        let request = RunRequest::new(self);
        match request.form {
            Form::Short => Plan::check_resume(&request).err(),
            Form::Long if has_two_names => Some("the job is named twice; leave out -q".to_owned()),
            Form::Long | Form::New => None,
        }
    }
}

impl Plan {
    /// Builds the plan of a line as the user has typed it. Returns `None` if the command is to come from a job's record.
    pub fn of_typed_line(request: &RunRequest) -> Result<Option<Self>, Fault> {
        let names_job_only = !request.has_command() && request.name.is_some();
        match request.form {
            Form::Short => Ok(None),
            Form::Long if names_job_only => Ok(None),
            Form::Long | Form::New => match Self::new(request) {
                Ok(plan) => Ok(Some(plan)),
                Err(text) => Err(Fault::new(Kind::Usage, text)),
            },
        }
    }

    /// Builds the plan for `request`. Fails with a usage error.
    pub fn new(request: &RunRequest) -> Result<Self, String> {
        let (command, lists) = inputs::split(request)?;
        let mut work = work_of(request, command)?;

        let mut args = JobArgs::parse(&work, &request.given)?;
        check_options(&args, request, lists.len())?;
        interpret(&mut args.worker.command, &mut work, lists.len())?;

        let worker = &args.worker;
        if let Some(mistake) = worker.mistake() {
            return Err(mistake);
        }

        let program = work.first_word();
        if worker.remote.is_next_host(&program.to_string_lossy()) {
            return Err(HOST_LIST_TIP.to_owned());
        }
        let names_program = spellings::names_program(&request.given, &program);
        // Refuse a line such as `worker run -q gzip {}`, where `-q` has taken the program's name as its value. The
        // command would start with a placeholder, so the inputs would be run as programs.
        if names_program && worker.command.has_placeholder(&program) {
            return Err(spellings::QUOTE_TIP.to_owned());
        }

        let has_other_workdir = request.has_copying_spelling && work.has(Name::Workdir);
        let warnings = [
            names_program.then(|| spellings::QUOTE_TIP.to_owned()),
            has_other_workdir.then(|| spellings::WORKDIR_WARNING.to_owned()),
            warnings::about_empty_words(&lists).filter(|_| request.list.expects_no_empty_input),
            warnings::about_home(&work, &worker.command),
            warnings::about_placeholders(&worker.command),
            warnings::about_function(&worker.command).filter(|_| !work.runs_in_shell()),
        ];

        Ok(Self {
            work,
            list: inputs::list_config(&args, lists)?,
            args,
            warnings: warnings.into_iter().flatten().collect(),
        })
    }

    /// Whether each input is itself a shell command line to run, rather than an argument of a command.
    pub fn runs_inputs(&self) -> bool {
        let line = self.args.worker.command.line();
        line.is_ok_and(|line| line.is_some_and(|line| line.is_input()))
    }

    /// Returns the program after which the job is named.
    pub fn program(&self) -> OsString {
        match self.args.worker.command.line() {
            Ok(Some(line)) => OsStr::from_bytes(line.program().unwrap_or_default()).into(),
            _ => self.work.first_word(),
        }
    }

    /// Checks a `--resume` without a command. Fails if it comes with an option that cannot change during a job.
    pub fn check_resume(request: &RunRequest) -> Result<(), String> {
        match within(&request.given, &Scope::FIXED).first() {
            Some(option) if Name::Queue.matches(option) => {
                Err("to name the job, write: worker run --resume NAME; to give the job a list on stdin, \
                    also add the job's command".to_owned())
            }
            Some(option) => Err(format!(
                "--{} cannot change when a job is resumed, unless the command and the list are given again",
                option.name
            )),
            None => Ok(()),
        }
    }
}

/// Returns the command and the options that the job records, before the command is interpreted. Fails with a usage
/// error.
fn work_of(request: &RunRequest, command: &[OsString]) -> Result<Work, String> {
    let has = |name: Name| name.is_in(&request.given);
    let mut work = Work {
        command: command.to_vec(),
        options: within(&request.given, &Scope::RECORDED),
        keeps_retries: false,
    };

    // Add the worker's options that follow from the list's options: `--csv` implies `--fields` unless another option
    // sets the placeholders, and a group is for the arguments unless `--stdin` is given.
    let format = within(&request.given, &[Scope::Format]);
    let has_standard_placeholders = format.iter().all(|option| {
        is_one_of(
            option,
            &[
                Name::Stdin,
                Name::Xargs,
                Name::Output,
                Name::InternalFormat15,
                Name::InternalFormat16,
            ],
        )
    });
    if has(Name::Csv) && has_standard_placeholders {
        work.options.push(Name::Fields.flag());
    }
    if has(Name::Xargs) || (has(Name::Group) && !has(Name::Stdin)) {
        work.options.push(Name::InternalGroups.flag());
    }

    work.check_transfer()?;
    if !work.has_hosts() {
        // Local commands inherit the whole environment, so `--env` is not needed.
        Name::Env.remove_from(&mut work.options);
        work.normalize_local_workdir()?;
    }

    Ok(work)
}

/// Fails if the options do not fit the command as it was typed, or the number of `lists`.
fn check_options(args: &JobArgs, request: &RunRequest, lists: usize) -> Result<(), String> {
    let csv_option = args.list.csv.as_ref().map(|_| "--csv");
    let body_option = csv_option.or(args.worker.command.body_option());
    if !request.has_command() && (request.list.is_missing || body_option.is_some()) {
        return Err(NO_COMMAND.to_owned());
    }
    if let (Some(option), 2..) = (body_option, lists) {
        return Err(format!("{option} cannot be used with several lists"));
    }

    if args.list.group.is_some() || args.worker.command.takes_groups() {
        check_grouping(args)?;
    }

    if request.output.keeps_order && request.output.is_json {
        return Err("--keep-order applies to text output, not to JSON events".to_owned());
    }
    Ok(())
}

/// Fails if `-n` or `-X` does not fit the other options.
fn check_grouping(args: &JobArgs) -> Result<(), String> {
    if let Some(mistake) = args.worker.command.option_against_groups() {
        return Err(mistake);
    }
    if args.stdin_group().is_some() && args.list.csv.is_some() {
        return Err(
            "-n with --stdin makes groups of lines, so it cannot be used with --csv".to_owned(),
        );
    }
    Ok(())
}
