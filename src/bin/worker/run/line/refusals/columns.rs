//! Refuses a list in which `--colsep` would split a quoted value, as in `"Smith, J",j@example.org`.

use crate::consume::refusals::TypedLine;
use crate::run::line::plan::Plan;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use wq_base::{Fault, Kind};
use wq_sender::{ListConfig, ListRecord, ListSource};
use wq_template::UsedColumns;

/// The spellings of the options that `--csv` replaces.
const COLSEP: [&str; 3] = ["--colsep", "--col-sep", "-C"];
const LIST_FILE: [&str; 4] = ["--file", "--arg-file", "--argfile", "-a"];

#[derive(Clone)]
pub struct ColumnCheck {
    columns: UsedColumns,
    /// `None` if `--csv` cannot simply take the place of `--colsep`.
    csv_line: Option<CsvLine>,
}

/// The typed line without `--colsep` and its list.
#[derive(Clone)]
struct CsvLine {
    line: TypedLine,
    list: PathBuf,
    /// Whether the command has no placeholder, so that it gets all columns at its end.
    appends_columns: bool,
}

impl ColumnCheck {
    /// Returns `None` unless the command of `plan` gets columns of `--colsep`, with a separator that `--csv` knows.
    pub fn new(plan: &Plan, list: &ListConfig, line: &TypedLine) -> Option<Self> {
        let command = &plan.args.worker.command;
        let columns = UsedColumns::new(&command.words_and_output(), &command.syntax())?;

        // With another separator, there would be no way to write either meaning.
        if !matches!(columns.separator().as_bytes(), [byte] if *byte == b'\t' || byte.is_ascii_punctuation())
        {
            return None;
        }

        // Under `--csv`, `{}` is a JSON object.
        let has_whole_row = line
            .command()
            .iter()
            .any(|word| word.to_string_lossy().contains("{}"));
        let suits_csv = !has_whole_row && command.custom_placeholder().is_none();

        let csv_line = match &list.source {
            ListSource::Lines { path, format } if suits_csv && format.separator == b'\n' => {
                CsvLine::new(line, path, command.words())
            }
            _ => None,
        };
        Some(Self { columns, csv_line })
    }

    pub fn check(&self, record: &ListRecord) -> Result<(), Fault> {
        let Some(count) = self.columns.misread_values(&record.body) else {
            return Ok(());
        };

        let text = format!(
            "--colsep would split a quoted value of input {}; if the quotes are ordinary characters, use --csv with \
             --csv-no-quotes; otherwise read the list with --csv, and write {{1}}, {{2}} and so on for its columns",
            record.number
        );
        Err(match &self.csv_line {
            Some(csv) => csv
                .with_columns(count, self.columns.separator())
                .refusal(&text),
            None => Fault::new(Kind::Usage, text),
        })
    }
}

impl CsvLine {
    /// `words` is the command that the typed `line` has become.
    fn new(line: &TypedLine, list: &Path, words: &[OsString]) -> Option<Self> {
        let line = line.clone().without_option(&COLSEP)?.with_lists(&[]);
        Some(Self {
            appends_columns: words.len() > line.command().len(),
            line: line.clone().without_option(&LIST_FILE).unwrap_or(line),
            list: list.to_owned(),
        })
    }

    /// Returns the line that reads `count` columns, whose names are their numbers.
    fn with_columns(&self, count: usize, separator: &str) -> TypedLine {
        let names: Vec<_> = (1..=count).map(|number| number.to_string()).collect();

        let mut command = self.line.command().to_vec();
        if self.appends_columns {
            command.extend(names.iter().map(|name| format!("{{{name}}}").into()));
        }

        let separator = if separator == "\t" { "tab" } else { separator };
        let line = self.line.clone().with_command(command);
        line.with_options(&[Path::new("--csv"), &self.list])
            .with_options(&[
                "--csv-separator",
                separator,
                "--csv-columns",
                &names.join(","),
            ])
    }
}
