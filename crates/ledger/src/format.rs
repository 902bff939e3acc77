//! The stored form of a ledger's entries. Later releases must still read it.
//!
//! ```text
//! ENDING FIRST END            the tasks from FIRST up to END, exclusive, are settled
//! held POSITION SIZE ENDING   SIZE bytes of output and a newline follow
//! held POSITION SIZE ENDING N likewise, and the last N of those bytes are stderr
//! list COUNT                  a further list begins, after COUNT inputs
//! listed FIRST END            these inputs come next in that list
//! ```
//!
//! ENDING is `done`, `retried` (done after a retry), `discarded`, `outdated` or `dead`, and for held output also `unknown`.
//! An entry with `dead` is restored as [`Entry::Failed`], because a resumed job runs those tasks again. Releases up
//! to 0.6.0 skip such an entry.

use crate::{Entry, MAX_DIGESTS, MAX_RANGE};
use std::io::{self, BufRead, Read as _, Seek, SeekFrom};
use std::ops::Range;
use wq_base::outcome::Ending;

/// An upper bound on the length of an entry's first line, in bytes.
const MAX_LINE: u64 = 100;

const UNKNOWN: &str = "unknown";

/// The byte that is written after a task's stored output, to show that the output is complete. The file's length alone
/// cannot show that, because a power cut may leave zeros in place of the last bytes of a file.
pub const END_OF_OUTPUT: &[u8] = b"\n";

/// The size in bytes of a task's output that is stored for printing later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    pub total: u64,
    /// The number of stderr bytes, which are stored after the stdout bytes.
    pub stderr: u64,
}

/// Formats the line with which `entry` is stored on disk. `size` matters only for `Entry::Held`, whose line is followed
/// by a task's output of that size.
pub fn line(entry: &Entry, size: Size) -> String {
    match entry {
        Entry::Settled(range, ending) => {
            format!("{} {} {}\n", ending.as_ref(), range.start, range.end)
        }
        Entry::Held(position, ending) => {
            let ending = ending.as_ref().map_or(UNKNOWN, Ending::as_ref);
            match size {
                Size { total, stderr: 0 } => format!("held {position} {total} {ending}\n"),
                Size { total, stderr } => format!("held {position} {total} {ending} {stderr}\n"),
            }
        }
        Entry::Failed(range) => line(&Entry::Settled(range.clone(), Ending::Dead), size),
        Entry::NewList(inputs) => format!("list {inputs}\n"),
        Entry::Listed(range) => format!("listed {} {}\n", range.start, range.end),
    }
}

/// Reads the first line of an entry, and returns the entry with the size of its output.
pub(crate) fn read_line(from: &mut impl BufRead) -> io::Result<Option<(Entry, Size)>> {
    Ok(read_text(from)?.as_deref().and_then(parse))
}

/// Reads a line without its newline. Returns `None` if the line is incomplete, too long or not UTF-8.
pub(super) fn read_text(from: &mut impl BufRead) -> io::Result<Option<String>> {
    let mut line = Vec::new();
    from.take(MAX_LINE).read_until(b'\n', &mut line)?;
    let is_whole = line.pop() == Some(b'\n');
    Ok(String::from_utf8(line).ok().filter(|_| is_whole))
}

/// Parses a line of the form `held POSITION SIZE ENDING [STDERR_SIZE]`, `list INPUTS`, `listed FIRST END` or
/// `ENDING FIRST END`.
fn parse(line: &str) -> Option<(Entry, Size)> {
    match line.split(' ').collect::<Vec<_>>()[..] {
        ["held", position, total, ending] => parse_held(position, total, ending, "0"),
        ["held", position, total, ending, stderr] => parse_held(position, total, ending, stderr),
        ["list", inputs] => {
            let inputs = inputs.parse().ok().filter(|count| *count <= MAX_DIGESTS)?;
            Some((Entry::NewList(inputs), Size::default()))
        }
        ["listed", first, end] => {
            let entry = Entry::Listed(parse_range(first, end)?);
            Some((entry, Size::default()))
        }
        [ending, first, end] => {
            let entry = Entry::Settled(parse_range(first, end)?, ending.parse().ok()?);
            Some((entry, Size::default()))
        }
        _ => None,
    }
}

/// Parses the fields of a `held` line. `total` and `stderr` are sizes in bytes.
fn parse_held(position: &str, total: &str, ending: &str, stderr: &str) -> Option<(Entry, Size)> {
    let ending = match ending {
        UNKNOWN => None,
        known => Some(known.parse().ok()?),
    };
    let entry = Entry::Held(position.parse().ok()?, ending);

    let size = Size {
        total: total.parse().ok()?,
        stderr: stderr.parse().ok()?,
    };
    (size.stderr <= size.total).then_some((entry, size))
}

/// Parses a range of positions. Returns `None` if the range is malformed, reversed or longer than [`MAX_RANGE`].
fn parse_range(first: &str, end: &str) -> Option<Range<u64>> {
    let first: u64 = first.parse().ok()?;
    let end: u64 = end.parse().ok()?;
    (first <= end && end - first <= MAX_RANGE).then_some(first..end)
}

/// Passes each entry in `from` to `restore`, with its offset. Stops at an entry that a crash or a full disk has left
/// incomplete, and returns the total size of the complete entries.
pub fn replay(
    from: &mut (impl BufRead + Seek),
    mut restore: impl FnMut(&Entry, u64),
) -> io::Result<u64> {
    let file_size = from.seek(SeekFrom::End(0))?;
    from.rewind()?;

    let mut offset = 0;
    while let Some((entry, length)) = read_entry(from, file_size.saturating_sub(offset))? {
        restore(&dead_as_failed(entry), offset);
        offset += length;
    }
    Ok(offset)
}

/// Reads an entry and skips its stored output. Returns the entry with its whole length in bytes, or `None` if it is
/// incomplete. `bytes_left` is the size of the rest of the file.
fn read_entry(
    from: &mut (impl BufRead + Seek),
    bytes_left: u64,
) -> io::Result<Option<(Entry, u64)>> {
    let Some(text) = read_text(from)? else {
        return Ok(None);
    };
    let Some((entry, size)) = parse(&text) else {
        return Ok(None);
    };

    let line_length = text.len() as u64 + 1;
    if !matches!(entry, Entry::Held(..)) {
        return Ok(Some((entry, line_length)));
    }

    let bytes_after_line = bytes_left.saturating_sub(line_length);
    let has_room_for_terminator = size.total < bytes_after_line;
    if !has_room_for_terminator {
        return Ok(None);
    }
    from.seek_relative(size.total.try_into().map_err(io::Error::other)?)?;
    let mut terminator = [0];
    from.read_exact(&mut terminator)?;
    if terminator != END_OF_OUTPUT {
        return Ok(None);
    }

    let length = line_length + size.total + END_OF_OUTPUT.len() as u64;
    Ok(Some((entry, length)))
}

/// Turns the entry of a dead letter into a failure, because a resumed job runs its dead letters again.
fn dead_as_failed(entry: Entry) -> Entry {
    match entry {
        Entry::Settled(positions, Ending::Dead) => Entry::Failed(positions),
        Entry::Held(position, Some(Ending::Dead)) => {
            Entry::Failed(position..position.saturating_add(1))
        }
        other => other,
    }
}
