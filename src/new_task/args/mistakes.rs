//! The usage errors that clap cannot detect.

use super::NewTaskArgs;
use crate::cli::{home_correction, literal_home};
use rustix::fs::{FileType, fstat};
use std::io;
use wq_base::output::LogFormat;
use wq_queue::queues::DEFAULT_QUEUE;
use wq_sender::joblog::{LogMode, OTHER_FILE, is_other_file};
use wq_sender::{BodySource, Mode};
use wq_template::{Syntax, has_placeholder_in_name};

const TAG_IN_JSON: &str =
    "--tag applies to text output; with --log-format json, each event has the task's ID";

const OUTPUT_DIR_PLACEHOLDER: &str = "--output-dir takes no placeholders; give it one directory, as in --output-dir \
    results; the files are named by task number, and --joblog shows which task has which number";

const LIST_AS_MESSAGE: &str = "`:::` and what follows would be sent as one task; if you mean that, quote them as one \
    word; to send each word, write: new_task --each a b c";

const NO_MESSAGE: &str = "no MESSAGE; give the task as an argument, as in: new_task 'Hello World!'; to send stdin, add \
    `--file -` for a task per line, or `--body-file -` for one task";

impl NewTaskArgs {
    pub(super) fn usage_error(&self) -> Option<String> {
        if self.common.log_format == LogFormat::Json && self.tag {
            return Some(TAG_IN_JSON.to_owned());
        }

        self.separator_mistake()
            .or_else(|| self.lacks_message().then(|| NO_MESSAGE.to_owned()))
            .or_else(|| self.home_mistake())
            .or_else(|| self.destination_mistake().map(str::to_owned))
    }

    /// Whether the call would send the tutorial's `Hello World!`, although it is not the tutorial's call.
    fn lacks_message(&self) -> bool {
        let has_no_words =
            matches!(self.mode(), Mode::Single(BodySource::Words(words)) if words.is_empty());
        let is_tutorial =
            self.common.work_queue().name.as_str() == DEFAULT_QUEUE && !stdin_may_have_data();
        has_no_words && !is_tutorial
    }

    /// Returns the usage error for a separator of GNU parallel, such as `:::`, that would be sent.
    fn separator_mistake(&self) -> Option<String> {
        if matches!(&self.words[..], [first, _, ..] if first == ":::") {
            return Some(LIST_AS_MESSAGE.to_owned());
        }

        self.each.iter().find_map(|word| {
            let word = word.to_str()?;
            let advice = match word {
                ":::" | ":::+" => {
                    "write `--each a b c`, or for combinations `--each {a,b},{1,2}` with `worker --colsep ,`"
                }
                "::::" | "::::+" => "write `--file FILE` to send the lines of a file",
                _ => return None,
            };
            Some(format!(
                "`{word}` is not a separator here, and would be sent as a task; if you mean that, pass the list to \
                 `--file -`; otherwise {advice}"
            ))
        })
    }

    /// Returns the usage error for a written file whose path begins with a literal `~/`.
    fn home_mistake(&self) -> Option<String> {
        let written = [
            ("output-dir", &self.output_dir),
            ("joblog", &self.joblog),
            ("skip-sent", &self.skip_sent),
            ("unsent", &self.unsent),
            ("metrics-file", &self.metrics_file),
        ];
        written.into_iter().find_map(|(name, path)| {
            let correction = home_correction(path.as_deref()?)?;
            Some(format!("{}: --{name} {correction}", literal_home(name)))
        })
    }

    /// Returns the usage error for results that would go to the wrong place.
    fn destination_mistake(&self) -> Option<&'static str> {
        let directory = self.output_dir.as_deref();
        if directory.is_some_and(|path| has_placeholder_in_name(path, &Syntax::Standard)) {
            return Some(OUTPUT_DIR_PLACEHOLDER);
        }

        // A log that is continued is checked when it is read, and `check_files` names a file of another option.
        let is_overwritten = self.log_mode() == LogMode::Overwrite && self.check_files().is_ok();
        let joblog = self.joblog.as_deref().filter(|_| is_overwritten);
        joblog.is_some_and(is_other_file).then_some(OTHER_FILE)
    }
}

/// Whether stdin is a pipe or a file. Under ssh and Node.js, a socket stands for a pipe.
fn stdin_may_have_data() -> bool {
    fstat(io::stdin()).is_ok_and(|stat| {
        let file_type = FileType::from_raw_mode(stat.st_mode);
        matches!(
            file_type,
            FileType::Fifo | FileType::Socket | FileType::RegularFile
        )
    })
}
