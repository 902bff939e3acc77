//! Reads lines of untrusted length without exhausting memory.

use memchr::memchr;
use std::io::{self, BufRead};
use wq_base::BOM;

/// The longest line in bytes: the largest body that RabbitMQ can be configured to accept
/// (`max_message_size`).
pub(crate) const MAX_LINE: usize = 512 << 20;

/// Why reading a line stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineEnd {
    Separator,
    EndOfInput,
    /// The line exceeds the limit. Its remainder is still unread.
    TooLong,
}

/// Reads up to `max` bytes and their separator into the empty buffer `line`.
///
/// Unlike [`BufRead::read_until`], this never grows the buffer past the limit, and returns an error
/// instead of aborting if memory runs out.
pub(crate) fn read(
    input: &mut impl BufRead,
    separator: u8,
    max: usize,
    line: &mut Vec<u8>,
) -> io::Result<LineEnd> {
    loop {
        let buffer = match input.fill_buf() {
            Ok([]) => return Ok(LineEnd::EndOfInput),
            Ok(buffer) => buffer,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };

        let separator_at = memchr(separator, buffer);
        if line.len() + separator_at.unwrap_or(buffer.len()) > max {
            return Ok(LineEnd::TooLong);
        }

        let count = separator_at.map_or(buffer.len(), |at| at + 1);
        reserve(line, count, max)?;
        line.extend_from_slice(&buffer[..count]);
        input.consume(count);

        if separator_at.is_some() {
            return Ok(LineEnd::Separator);
        }
    }
}

/// Whether `input` has ended. On a pipe, this waits for the next byte.
pub(crate) fn is_at_end(input: &mut impl BufRead) -> io::Result<bool> {
    loop {
        match input.fill_buf() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            buffer => return buffer.map(<[u8]>::is_empty),
        }
    }
}

/// Makes room for `count` more bytes in `line`, without growing it beyond `max` bytes and a separator.
fn reserve(line: &mut Vec<u8>, count: usize, max: usize) -> io::Result<()> {
    let needed = line.len() + count;
    if needed <= line.capacity() {
        return Ok(());
    }

    let capacity = (2 * line.capacity()).clamp(needed, max + 1);
    line.try_reserve_exact(capacity - line.len()).map_err(|_| {
        let text = format!("a line of over {} MiB does not fit in memory", needed >> 20);
        io::Error::new(io::ErrorKind::OutOfMemory, text)
    })
}

/// Returns `line` without its leading byte order marks. There can be several, because `cat` keeps
/// the mark of each file that it joins, even if that file has no other content.
pub(crate) fn without_boms(mut line: &[u8]) -> &[u8] {
    while let Some(rest) = line.strip_prefix(BOM) {
        line = rest;
    }
    line
}
