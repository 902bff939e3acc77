//! `worker dead list --bodies`: the failed inputs, as `new_task --file` reads them.

use super::letter::{Copies, Letter, Selection};
use super::letters::Purpose;
use super::pending::note_pending_retries;
use super::session::Session;
use crate::config::Config;
use std::io::Write as _;
use wq_base::output::{Report, stdout_fault};
use wq_base::{BOM, Fault, Kind, counted, escape, stdio};
use wq_queue::task::{TRACE_CONTEXT, Task, headers};

/// The byte that ends each task body in the output of `worker dead list --bodies`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Terminator {
    Newline,
    Nul,
}

impl Terminator {
    fn byte(self) -> u8 {
        match self {
            Self::Newline => b'\n',
            Self::Nul => 0,
        }
    }

    /// Whether `new_task --file` would skip `body` as empty.
    fn leaves_empty(self, body: &[u8]) -> bool {
        match self {
            Self::Newline => str::from_utf8(body).is_ok_and(|text| text.trim().is_empty()),
            Self::Nul => body.is_empty(),
        }
    }

    /// Whether `new_task --file` would read `body` back unchanged.
    fn can_end(self, body: &[u8]) -> bool {
        let is_cleaned = self == Self::Newline && (body.ends_with(b"\r") || body.starts_with(BOM));
        !is_cleaned && !body.contains(&self.byte())
    }
}

/// Prints the bodies of the selected dead letters. For a task that groups several items, prints each item separately.
///
/// # Errors
/// [`Kind::Other`] if a body was left out because `new_task --file` would not read it back unchanged. The other bodies
/// are printed first.
pub(crate) fn list_bodies(
    config: &Config,
    selection: &Selection,
    terminator: Terminator,
    report: &mut Report,
) -> Result<(), Fault> {
    let session = Session::open(config, &config.dead_letters, report)?;
    let mut letters = session.letters(selection, Purpose::Read, report)?;

    let mut copies = Copies::default();
    let mut caveats = Caveats::default();
    while let Some(batch) = letters.next_batch()? {
        let mut list = Vec::new();
        for Letter { task, .. } in &batch {
            let recorded = copies.record(task);
            if !recorded.is_repeat {
                append_items(&mut list, task, terminator, &mut caveats, report);
            }
        }

        let mut stdout = stdio::stdout();
        let written =
            letters.with_bar_hidden(|| stdout.write_all(&list).and_then(|()| stdout.flush()));
        written.map_err(|error| stdout_fault(&error))?;
    }
    let total = letters.total();
    letters.finish(report)?;

    note_pending_retries(config, total, report);
    caveats.warn(report);
    caveats.ensure_none_left_out(terminator)
}

/// Appends the items of `task` to `list`, and counts in `caveats` what the list cannot reproduce. For a terminal, the
/// items are escaped instead.
fn append_items(
    list: &mut Vec<u8>,
    task: &Task,
    terminator: Terminator,
    caveats: &mut Caveats,
    report: &Report,
) {
    if has_options(task) {
        caveats.with_headers_or_priority += 1;
    }

    for item in task.items() {
        if report.is_terminal() {
            list.extend(escape(item).as_bytes());
            list.push(b'\n');
            continue;
        }
        if !terminator.can_end(item) {
            caveats.left_out += 1;
            continue;
        }

        list.extend(item);
        list.push(terminator.byte());
        if terminator.leaves_empty(item) {
            caveats.empty_items += 1;
        }
    }
}

/// Counts the cases in which `new_task --file` would not recreate the original tasks from the printed list.
#[derive(Default)]
struct Caveats {
    with_headers_or_priority: u64,
    empty_items: u64,
    /// The number of items that were not printed, because they would not be read back unchanged.
    left_out: u64,
}

impl Caveats {
    /// Warns of the headers and priorities that the list lacks, and of its empty items.
    fn warn(&self, report: &Report) {
        if self.with_headers_or_priority > 0 && !report.is_terminal() {
            report.warn_always(&format!(
                "the list lacks the headers or priority of {}; `dead replay` keeps them",
                counted(self.with_headers_or_priority, "dead letter")
            ));
        }
        if self.empty_items > 0 {
            report.warn_always(&format!(
                "the list has {}, which new_task sends only with --keep-empty",
                counted(self.empty_items, "empty task")
            ));
        }
    }

    /// Fails if an item was left out, with a remedy that suits the list's `terminator`.
    fn ensure_none_left_out(&self, terminator: Terminator) -> Result<(), Fault> {
        if self.left_out == 0 {
            return Ok(());
        }

        let cause_and_remedy = match terminator {
            Terminator::Newline => {
                "a line break or byte order mark; add -0 to this command and to new_task"
            }
            Terminator::Nul => {
                "a NUL byte; use `dead replay`, or --log-format json without --bodies"
            }
        };
        let text = format!(
            "left out {} with {cause_and_remedy}",
            counted(self.left_out, "task")
        );
        Err(Fault::new(Kind::Other, text))
    }
}

/// Whether the sender gave `task` a custom header or a priority. Headers for distributed tracing do not count, because
/// they are copied from the sender's environment rather than set by an option.
fn has_options(task: &Task) -> bool {
    let is_trace = |name| TRACE_CONTEXT.iter().any(|(header, _)| *header == name);
    let mut names = task.properties.headers().map(|(name, _)| name);
    task.properties.priority() > Some(0)
        || names.any(|name| !headers::is_ours(name) && !is_trace(name))
}
