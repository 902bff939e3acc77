//! The stored form of a ledger's entries. Later releases must still read it.
//!
//! ```text
//! ENDING FIRST END            the tasks from FIRST up to END, exclusive, are settled
//! held POSITION SIZE ENDING   SIZE bytes of output and a newline follow
//! ```
//!
//! ENDING is `done`, `retried` (done after a retry), `discarded` or `dead`. Entries of dead letters are not restored, because a resumed job
//! runs those again.

use super::{Entry, MAX_RANGE};
use std::io::{self, BufRead, Read as _, Seek, SeekFrom};

/// More than the first line of any entry.
const MAX_LINE: u64 = 80;

/// Follows held output. A power cut may leave zeros in place of the last bytes of a file.
pub const END_OF_OUTPUT: &[u8] = b"\n";

/// The first line of `entry`. `size` is that of its output, if it is held.
pub fn line(entry: &Entry, size: u64) -> String {
    match entry {
        Entry::Settled(range, ending) => {
            format!("{} {} {}\n", ending.as_ref(), range.start, range.end)
        }
        Entry::Held(position, ending) => format!("held {position} {size} {}\n", ending.as_ref()),
    }
}

/// Reads the first line of an entry, and returns the entry with the size of its output.
pub fn read_line(from: &mut impl BufRead) -> io::Result<Option<(Entry, u64)>> {
    Ok(read_text(from)?.as_deref().and_then(parse))
}

/// Reads a short, whole line of text.
pub(super) fn read_text(from: &mut impl BufRead) -> io::Result<Option<String>> {
    let mut line = Vec::new();
    from.take(MAX_LINE).read_until(b'\n', &mut line)?;
    let is_whole = line.pop() == Some(b'\n');
    Ok(String::from_utf8(line).ok().filter(|_| is_whole))
}

fn parse(line: &str) -> Option<(Entry, u64)> {
    match line.split(' ').collect::<Vec<_>>()[..] {
        ["held", position, size, ending] => {
            let entry = Entry::Held(position.parse().ok()?, ending.parse().ok()?);
            Some((entry, size.parse().ok()?))
        }
        [ending, first, end] => {
            let (first, end): (u64, u64) = (first.parse().ok()?, end.parse().ok()?);
            let entry = Entry::Settled(first..end, ending.parse().ok()?);
            (end.checked_sub(first)? <= MAX_RANGE).then_some((entry, 0))
        }
        _ => None,
    }
}

/// Passes the entries to `restore`, each with its offset. Stops at an entry that a
/// crash or a full disk has torn, and returns the size of those before it.
pub fn replay(
    from: &mut (impl BufRead + Seek),
    mut restore: impl FnMut(&Entry, u64),
) -> io::Result<u64> {
    let length = from.seek(SeekFrom::End(0))?;
    from.rewind()?;
    let mut offset = 0;
    while let Some(text) = read_text(from)? {
        let Some((entry, size)) = parse(&text) else {
            break;
        };
        let mut end = offset + text.len() as u64 + 1;
        if matches!(entry, Entry::Held(..)) {
            if size >= length.saturating_sub(end) {
                break;
            }
            from.seek_relative(size.try_into().map_err(io::Error::other)?)?;
            let mut last = [0];
            from.read_exact(&mut last)?;
            if last != END_OF_OUTPUT {
                break;
            }
            end += size + 1;
        }
        let (Entry::Settled(_, ending) | Entry::Held(_, ending)) = entry;
        if ending.is_final() {
            restore(&entry, offset);
        }
        offset = end;
    }
    Ok(offset)
}
