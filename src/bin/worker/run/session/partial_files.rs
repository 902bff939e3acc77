//! Keeps the unfinished files of `--output` out of a list. After a crash, `find` lists such a file under the name of a
//! finished one.

use std::collections::VecDeque;
use wq_base::escape;
use wq_base::output::Report;
use wq_files::output_file::mentions_attempts;
use wq_job::record::is_inside_task;
use wq_sender::ListRecord;

#[derive(Default)]
pub struct PartialFiles {
    has_reported: bool,
}

impl PartialFiles {
    /// Removes the `records` that name something in the directory of an attempt. Only the first one is reported.
    pub fn leave_out(&mut self, records: &mut VecDeque<ListRecord>, report: &Report) {
        let Some(first) = records
            .iter()
            .find(|record| mentions_attempts(&record.body))
        else {
            return;
        };
        // A task's command may use a run of its own on the files below its `{out}`.
        if is_inside_task() {
            return;
        }

        if !self.has_reported {
            self.has_reported = true;
            report.note(&format!(
                "inputs in a `.wq-…` directory of --output are left out, because they may be incomplete; the \
                 first is `{}`",
                escape(first_partial_line(first))
            ));
        }

        records.retain_mut(|record| !mentions_attempts(&record.body) || keep_other_lines(record));
    }
}

/// Returns the lines of a record, which has several with `-n`.
fn lines(record: &ListRecord) -> impl Iterator<Item = &[u8]> {
    // The lines of a group keep their terminators.
    let terminator = record
        .end
        .last()
        .or(record.body.last())
        .copied()
        .unwrap_or_default();
    record.body.split_inclusive(move |byte| *byte == terminator)
}

fn first_partial_line(record: &ListRecord) -> &[u8] {
    let line = lines(record).find(|line| mentions_attempts(line));
    line.unwrap_or(&record.body).trim_ascii_end()
}

/// Removes the lines of `record` that name a partial file, and returns whether any line is left.
fn keep_other_lines(record: &mut ListRecord) -> bool {
    let others = lines(record).filter(|line| !mentions_attempts(line));
    record.body = others.collect::<Vec<_>>().concat();
    !record.body.is_empty()
}
