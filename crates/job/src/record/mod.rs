//! The record of a job, which stores its command, its options and its state. The outcomes are in the job's ledger,
//! and the tasks are in the broker. Only a `transition` changes a stored record.
//!
//! A record holds each `word` of the command and of its `options`, the names that the command takes from the `environment`, the `source` of
//! the list, and the `place` in which the job runs. The command and the options together are the job's `work`,
//! which decides on `retries`. `migrate` has what differs in the records of earlier releases.

pub mod environment;
mod migrate;
pub mod place;
mod retries;
pub mod source;
pub mod transition;
pub mod word;
pub mod work;

use environment::Needs;
use place::Place;
use serde::{Deserialize, Serialize};
use source::Source;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;
use word::Word;
use work::Work;
use wq_base::now_ms;
use wq_files::output_file::portable_digest;
use wq_ledger::matching::Grouping;
use wq_options::name::{Name, is_internal, is_one_of};
use wq_options::scope::{Scope, within};
use wq_queue::task::Batches;

/// The record of a job. It is stored on disk, so later releases must still be able to read it. It holds no URL, no
/// input and no value of an environment variable.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Record {
    /// The format under whose rules the job got its command. Records of release 1.2.0 and earlier lack it, and have 0.
    #[serde(default, rename = "format")]
    pub format_number: u32,
    pub name: String,
    /// When the job started or was last resumed with an input list, in milliseconds since 1970.
    pub started_ms: u64,
    /// The machine on which the job started or was last resumed with an input list.
    pub host: String,
    /// The working directory in which the job got its latest input list, as the shell named it (links are not
    /// resolved).
    pub directory: Word,
    /// The job's working directory and its `--workdir`, with symbolic links resolved. Records of release 0.6.0 and
    /// earlier lack this field.
    #[serde(default)]
    pub places: Places,
    pub command: Vec<Word>,
    /// The worker's options.
    #[serde(deserialize_with = "migrate::read_options")]
    pub options: Vec<Word>,
    pub keep_order: bool,
    /// The absolute path of `--joblog`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub joblog: Option<Word>,
    /// The `--joblog` files of the job's earlier runs, to which a later run may append again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_joblogs: Vec<Word>,
    /// The batch ID of the tasks of the job's first input list. It also distinguishes jobs that have the same name.
    pub batch: String,
    /// The total number of the job's inputs, or `None` until its latest input list has been sent completely.
    pub sent: Option<u64>,
    /// How many inputs had succeeded at the end of the job's latest run, not counting runs that were killed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub successes: Option<u64>,
    /// How many inputs of the latest list are outdated, because their files or their groups have changed since a success.
    #[serde(default)]
    pub changed_inputs: u64,
    /// Whether the latest call of the job's line has run nothing, because the job's earlier work was outdated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_refused: bool,
    /// Whether the job's latest list got groups of arguments from a release that never tears those of `-n`. Records of release
    /// 2.0.0 and earlier lack this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_groups_whole: bool,
    /// Whether this job was started from within a task of another job.
    #[serde(default)]
    pub is_nested: bool,
    /// Whether the job has a generated name, which no call with an input list has used. Records of release 0.7.0 and
    /// earlier lack this field, so their jobs count as named.
    #[serde(default)]
    pub is_anonymous: bool,
    pub end: Option<End>,
    /// Why the job's latest run stopped early, as a clause that follows "because". `None` if the run reached the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_reason: Option<String>,
    /// The file to which stdout was redirected in the job's latest run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stdout: Option<Word>,
    /// Where the job's input list came from. `None` in a job of release 0.5.0 or earlier; such a job also lacks the
    /// hashes of its inputs.
    pub source: Option<Source>,
    #[serde(default)]
    pub needs: Needs,
    /// Whether the job's recorded outcomes are kept even after the job has succeeded. `--resume COMMAND` sets this
    /// flag, because the user is likely to repeat that command line, which must then skip the finished inputs.
    #[serde(default)]
    pub keeps_ledger: bool,
    /// Whether the job's latest run also used the outcomes of other jobs with the same command line to skip inputs. If
    /// so, a suggested `--resume` command must not name this job with `-q`, because a named job ignores other jobs.
    #[serde(default)]
    pub consults_others: bool,
    /// A time in milliseconds since 1970. When this job is resumed, the successes of jobs with the same command line
    /// that started before this time are ignored. Read it through [`Self::hides_before`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hides_before_ms: Option<u64>,
    #[serde(default)]
    pub queues: Queues,
}

/// The real directories behind a job's working directory and its `--workdir`.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Places {
    pub directory: Option<Place>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workdir: Option<Place>,
}

/// The state of a job's queues on its current and earlier brokers.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Queues {
    /// How many more input lists the job has sent after its first, through `--resume COMMAND`.
    pub later_lists: u64,
    /// Whether the broker may still have tasks from an input list that a newer list has replaced.
    pub has_stale_tasks: bool,
    /// How many tasks from replaced input lists the broker had when they were last counted.
    pub stale_tasks: u64,
    /// The IDs of the tasks that added workers were running when the latest list replaced theirs. That list has sent no
    /// other tasks for their inputs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub carried: Vec<String>,
    /// Whether the job's queues have been deleted or were never needed, so that only its files on disk remain.
    pub is_pruned: bool,
    /// Whether the job has sent nothing, and its queues still have the history of the job that it has replaced.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub are_inherited: bool,
    /// The job-record directories of the brokers that the job has used before. Those brokers may still have its queues.
    pub earlier_stores: Vec<Word>,
}

/// How a job has ended. A job ends only when it has neither tasks nor dead letters left.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum End {
    Succeeded,
    Failed,
}

impl Record {
    pub fn directory(&self) -> PathBuf {
        self.directory.to_path()
    }

    pub fn joblog(&self) -> Option<PathBuf> {
        self.joblog.as_ref().map(Word::to_path)
    }

    /// Returns the directory of the job's files, if `--workdir` names one.
    pub fn workdir(&self) -> Option<PathBuf> {
        self.work().workdir().map(PathBuf::from)
    }

    /// Returns the template of `--output`, if the job has that option.
    pub fn output(&self) -> Option<OsString> {
        Name::Output.value(&self.work().options).map(OsString::from)
    }

    /// Returns the directory in which the commands run: `--workdir`, or else the job's working directory.
    pub fn commands_place(&self) -> Place {
        self.workdir_place().unwrap_or_else(|| self.place())
    }

    /// Stores which real directories the working directory and `--workdir` resolve to at present.
    pub fn resolve_places(&mut self) {
        self.places = Places {
            directory: Some(Place::of(&self.directory())),
            workdir: self.workdir().as_deref().map(Place::of),
        };
    }

    /// Whether `directory` is the job's working directory, under any of its names.
    pub fn runs_in(&self, directory: &Path) -> bool {
        self.place()
            .is_reached_by(&Place::without_identity(directory))
    }

    /// Returns the directory in which the job's remaining inputs run. This is the working directory as the shell named
    /// it, or its resolved path if that name no longer leads to a directory.
    pub fn list_directory(&self) -> PathBuf {
        let typed = self.directory();
        let real = self.place().latest();
        if real.is_dir() && !typed.is_dir() {
            real
        } else {
            typed
        }
    }

    /// Whether the job's remaining inputs may run in `directory`: it is where the job last ran, or is reached through
    /// the same symbolic link.
    pub fn continues_in(&self, directory: &Path) -> bool {
        let own = self.place();
        let call = Place::without_identity(directory);
        own.has_link_of(&call) || own.latest() == call.latest()
    }

    /// Whether a `worker` command in `directory` that names no job may select this job. The job must run in that
    /// directory. A job that was started from inside a task is selected only if this process is inside a task too.
    pub fn belongs_to(&self, directory: &Path) -> bool {
        self.runs_in(directory) && (!self.is_nested || is_inside_task())
    }

    pub fn work(&self) -> Work {
        Work {
            command: self.command.iter().map(Word::to_os_string).collect(),
            options: self.migrated_options(),
            keeps_retries: self.keeps_retries(),
        }
    }

    /// Returns the job's options as a user would type them, without the internal options that say how the command is
    /// read.
    pub fn typed_options(&self) -> Vec<Word> {
        let mut options = self.options.clone();
        options.retain(|word| !is_internal(&word.to_option()));

        if self.keep_order {
            options.insert(0, Word::Text("--keep-order".to_owned()));
        }
        options
    }

    /// Whether this job has the command line of `line`, the record that a new job would get from a call.
    pub fn has_line_of(&self, line: &Self) -> bool {
        self.has_words_of(line)
            && self.has_same_workdir(line)
            && self.runs_in(&line.directory())
            && self.treats_inputs_like(line)
    }

    /// Whether this job has the command of `line`, apart from the path of a working directory that has moved.
    pub fn has_command_of(&self, line: &Self) -> bool {
        let digest = |record: &Self| {
            portable_digest(
                &record.work().command,
                [record.directory(), record.place().latest()],
            )
        };
        self.has_words_of(line) || digest(self) == digest(line)
    }

    /// Whether this job's command has the words of that of `line`. `>|` counts as `>`, which it only allows.
    fn has_words_of(&self, line: &Self) -> bool {
        let plain = |word: &Word| match word {
            Word::Text(text) => Word::Text(text.replace(">|", ">")),
            Word::Bytes(_) => word.clone(),
        };
        self.command
            .iter()
            .map(plain)
            .eq(line.command.iter().map(plain))
    }

    /// Whether both jobs have the same `--workdir`, or neither has that option.
    fn has_same_workdir(&self, line: &Self) -> bool {
        match (&self.workdir_place(), &line.workdir_place()) {
            (Some(own), Some(other)) => own.is_reached_by(other),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        }
    }

    /// Whether both jobs read their lists alike, as far as that is recorded, and pass the inputs to the command alike.
    fn treats_inputs_like(&self, line: &Self) -> bool {
        let reads_alike = match (self.reading(), line.reading()) {
            (Some(own), Some(other)) => own == other,
            _ => true,
        };
        reads_alike && self.format() == line.format()
    }

    /// Returns a key that is equal for lists that give the same inputs. It ignores the size of a group of arguments, and
    /// the options that only admit further rows, so that a job which gains one of them does not repeat its finished inputs.
    pub(crate) fn reading(&self) -> Option<(bool, Vec<Word>)> {
        let source = self.source.as_ref()?;
        let mut options = source.reading_options();
        options.retain(|option| !is_one_of(option, &[Name::CsvHeader, Name::CsvQuotes]));

        // On stdin, another size or further lines would change the groups.
        if !matches!(self.grouping(), Grouping::Stdin(_)) {
            options.retain(|option| !is_one_of(option, &[Name::Group, Name::KeepEmpty]));
        }

        let words = options.into_iter().map(|option| option.word.into());
        Some((source.is_csv(), words.collect()))
    }

    pub fn grouping(&self) -> Grouping {
        let mut options = self.options.iter();
        if options.any(|word| Name::InternalGroups.matches(&word.to_option())) {
            return Grouping::Arguments;
        }
        self.source
            .as_ref()
            .and_then(Source::group)
            .map_or(Grouping::None, Grouping::Stdin)
    }

    pub fn has_groups(&self) -> bool {
        self.grouping() != Grouping::None
    }

    /// Returns the options that say how the command gets an input.
    pub fn format(&self) -> Vec<Word> {
        let work = self.work();
        let mut options = within(&work.options, &[Scope::Format]);

        // Leave out the flag that says whether the command runs in a shell. It can differ between identical command
        // lines, because it depends on which files and exported functions exist at the time.
        Name::InternalShell.remove_from(&mut options);

        // Leave out the flags that do not make another line of the same command.
        Name::InternalFormat15.remove_from(&mut options);
        Name::InternalFormat16.remove_from(&mut options);
        Name::Xargs.remove_from(&mut options);
        options.retain(|option| !Name::InternalLists.matches(option) || option.value() != "1");

        options
            .into_iter()
            .map(|option| option.word.into())
            .collect()
    }

    /// Returns a time in milliseconds since 1970: the successes of jobs with the same command line that started before
    /// it must be ignored. It is the start of a run without `--resume` that did not send its whole input list. That run
    /// may have been meant to redo any input, so no older success can be trusted.
    pub fn hides_before(&self) -> Option<u64> {
        let is_cut_short = !self.keeps_ledger && self.sent.is_none();
        if is_cut_short {
            Some(self.started_ms)
        } else {
            self.hides_before_ms
        }
    }

    pub fn batches(&self) -> Batches {
        Batches::new(
            &self.batch,
            self.queues.later_lists,
            self.queues.carried.clone(),
        )
    }

    /// Returns the batch IDs of the job's lists, if it has had several.
    pub fn several_lists(&self) -> Option<Batches> {
        (self.queues.later_lists > 0).then(|| self.batches())
    }

    pub fn set_work(&mut self, work: Work) {
        if !work.keeps_retries {
            self.format_number = migrate::FORMAT;
        }

        self.command = work.command.into_iter().map(Word::from).collect();
        let options = work.options.into_iter();
        self.options = options.map(|option| option.word.into()).collect();
    }

    pub fn age(&self) -> Duration {
        Duration::from_millis(now_ms().saturating_sub(self.started_ms))
    }

    /// Whether the job is still of use when its queues are gone.
    pub(crate) fn outlives_queues(&self) -> bool {
        self.end.is_none() || self.keeps_ledger || self.queues.is_pruned
    }

    pub fn has_succeeded(&self) -> bool {
        self.end == Some(End::Succeeded)
    }
}

/// Whether a worker has started this process, directly or not. A worker sets `WORKER_SLOT` for every command.
pub fn is_inside_task() -> bool {
    std::env::var_os("WORKER_SLOT").is_some()
}
