//! Renders one result: as plain or tagged output, as files, or as a JSON event.

use super::task_result::TaskResult;
use crate::option_files::write_error;
use serde_json::json;
use std::fs;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use wq_base::output::{Fields, Report, Tagger, insert_body, insert_bytes};
use wq_base::{Fault, escape, milliseconds, stdio};
use wq_queue::task::TaskBody;

/// The maximum number of characters of a task's body that a warning quotes to identify the task.
const NAME_MAX: usize = 60;

/// How results are rendered.
#[derive(Clone, Debug, Default)]
pub struct ResultFormat {
    /// Whether each line of output is prefixed with the task's body (`--tag`).
    pub tag: bool,
    /// Whether JSON events include the task's body. `--collect` needs this, since its user has not
    /// seen the tasks being sent.
    pub events_have_bodies: bool,
    pub output_dir: Option<PathBuf>,
}

impl ResultFormat {
    pub fn write(&self, result: &TaskResult, report: &mut Report) -> Result<(), Fault> {
        if let Some(directory) = &self.output_dir {
            write_files(directory, result)?;
        }

        if report.is_json() {
            report.json_event("result", || self.fields(result));
            report.flush();
        } else {
            if self.output_dir.is_none() {
                self.write_text(result, report);
            }
            warn_if_failed(result, report);
        }
        report.result()
    }

    /// Copies the task's stderr and stdout to those of this process.
    fn write_text(&self, result: &TaskResult, report: &mut Report) {
        let tag = if self.tag {
            let body = result.body.as_deref();
            Some(body.map_or_default(TaskBody::line))
        } else {
            None
        };
        let tag = tag.as_deref();

        // A failure to write stderr cannot be reported anywhere.
        let _ = write_tagged(stdio::stderr(), result.stderr.as_bytes(), tag);
        if let Err(error) = write_tagged(stdio::stdout(), &result.stdout, tag) {
            report.output_failed(&error);
        }
    }

    /// Returns the fields of the JSON event for `result`. Fields without a value are left out, and so is the task's
    /// output if it goes to `--output-dir`.
    fn fields(&self, result: &TaskResult) -> Fields {
        let mut fields = json!({ "id": result.id, "outcome": result.outcome });
        if self.events_have_bodies {
            let body = result.body.as_deref().cloned().unwrap_or_default();
            insert_body(&mut fields, &body.bytes);
            fields["body_size"] = json!(body.size);
        }

        for (name, value) in [
            ("exit_code", json!(result.exit_code)),
            ("signal", json!(result.signal)),
            ("error", json!(result.error)),
            ("host", json!(result.host)),
            ("duration_ms", json!(result.elapsed.map(milliseconds))),
            ("truncated", json!(result.is_truncated.then_some(true))),
        ] {
            if !value.is_null() {
                fields[name] = value;
            }
        }

        if self.output_dir.is_none() {
            insert_bytes(&mut fields, "stdout", &result.stdout);
            fields["stderr"] = json!(result.stderr);
        }
        fields
    }
}

/// Warns about a failed task or truncated output.
fn warn_if_failed(result: &TaskResult, report: &Report) {
    let mut id = escape(result.id.as_bytes());
    if let Some(body) = &result.body {
        let name: String = body.line().chars().take(NAME_MAX).collect();
        id = format!("{id} (`{name}`)");
    }

    if result.outcome != "done" {
        let host = result.host.as_deref().unwrap_or("a worker");
        let why = result.error.as_deref().unwrap_or("it failed");
        report.warn(&format!(
            "task {id} was {} on {}: {}",
            escape(result.outcome.as_bytes()),
            escape(host.as_bytes()),
            escape(why.as_bytes())
        ));
    }

    if result.is_truncated {
        report.warn_always(&format!(
            "the output of task {id} is truncated: it was too large for a message"
        ));
    }
}

/// Writes a task's stdout to the file `NUMBER` in `directory`, and any stderr to `NUMBER.err`.
fn write_files(directory: &Path, result: &TaskResult) -> Result<(), Fault> {
    let path = directory.join(result.number.to_string());
    fs::write(&path, &result.stdout).map_err(|error| write_error("--output-dir", &path, &error))?;

    let path = path.with_extension("err");
    let written = if result.stderr.is_empty() {
        // This task printed nothing on stderr, so remove any `.err` file that an earlier run has left.
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    } else {
        fs::write(&path, &result.stderr)
    };
    written.map_err(|error| write_error("--output-dir", &path, &error))
}

/// Writes `text`. If `tag` is given, each line is prefixed with it and a tab, and a missing final
/// newline is added so that the next tag starts a line.
fn write_tagged(mut out: impl Write, text: &[u8], tag: Option<&str>) -> io::Result<()> {
    let Some(tag) = tag else {
        out.write_all(text)?;
        return out.flush();
    };

    let mut out = BufWriter::new(out);
    let mut tagger = Tagger::new(tag);
    tagger.write(text, &mut out)?;
    tagger.finish(&mut out)?;
    out.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_has_the_tag() {
        for (text, tag, expected) in [
            (&b"a\nb\n"[..], Some("x"), &b"x\ta\nx\tb\n"[..]),
            (b"a\n\nb", Some("x"), b"x\ta\nx\t\nx\tb\n"),
            (b"\xff\0\r", Some("x"), b"x\t\xff\0\r\n"),
            (b"", Some("x"), b""),
            (b"a", None, b"a"),
        ] {
            let mut out = Vec::new();
            write_tagged(&mut out, text, tag).unwrap();
            assert_eq!(out, expected);
        }
    }
}
