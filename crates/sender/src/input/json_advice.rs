//! The advice for a JSON document that was given as a list or as a CSV file.

use wq_base::terms::Term;

/// The command that reads one JSON text per line from a pipe.
const READER: Term = Term("new_task --file -", "worker run --fields COMMAND");

/// Returns the pipeline in which jq's `filter` turns the document into a list.
pub(super) fn pipeline(filter: &str) -> String {
    format!("`jq -c {filter} FILE | {READER}`")
}
