//! The usage errors that clap cannot detect.

use super::NewTaskArgs;
use crate::cli::{home_correction, literal_home};
use wq_base::output::LogFormat;

use wq_sender::joblog::{LogMode, OTHER_FILE, is_other_file};
use wq_template::{Syntax, has_placeholder_in_name};

const TAG_IN_JSON: &str =
    "--tag applies to text output; with --log-format json, each event has the task's ID";

const OUTPUT_DIR_PLACEHOLDER: &str = "--output-dir takes no placeholders; give it one directory, as in --output-dir \
    results; the files are named by task number, and --joblog shows which task has which number";

const LIST_AS_MESSAGE: &str = "`:::` and what follows would be sent as one task; if you mean that, quote them as one \
    word; to send each word, write: new_task --each a b c";

impl NewTaskArgs {
    pub(super) fn usage_error(&self) -> Option<String> {
        if self.common.log_format == LogFormat::Json && self.tag {
            return Some(TAG_IN_JSON.to_owned());
        }

        self.separator_mistake()
            .or_else(|| self.home_mistake())
            .or_else(|| self.destination_mistake().map(str::to_owned))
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
