//! Splits a list into lines, or into NUL-terminated records.

mod doubts;

use super::record::{Chunk, EmptyRecords, LineFormat, ListRecord, READ_SIZE, too_large};
use crate::bounded_line;
use crate::bounded_line::{LineEnd, MAX_LINE, without_boms};
use doubts::Doubts;
use memchr::memchr;
use std::io::{self, BufRead as _, BufReader, Chain, Cursor, Read};
use std::mem;
use wq_base::decode;

/// The maximum length in bytes of an oversized line that is skipped. If a line is longer still, the
/// input is taken to be endless and reading fails.
const MAX_SKIPPED: u64 = 4 << 30;

/// The maximum number of consecutive NUL bytes. An input with more, such as `/dev/zero`, is not a list.
const MAX_CONSECUTIVE_NULS: u32 = 1_000_000;

/// Splits the input of `--file` or `--each` into records (task bodies), at newlines or NUL bytes.
#[derive(Debug)]
pub(super) struct LineReader<R> {
    /// The list, followed by its converted text if its lines turn out to end with carriage returns.
    input: BufReader<Chain<R, Cursor<Vec<u8>>>>,
    format: LineFormat,
    empty: EmptyRecords,
    /// The maximum length of a record in bytes.
    max: usize,
    /// The number of records so far, without those that were skipped as empty.
    count: u64,
    consecutive_nuls: u32,
    /// Whether the input is positioned inside an oversized record.
    is_skipping: bool,
    at_start: bool,
    doubts: Doubts,
}

impl LineReader<Box<dyn Read + Send>> {
    /// Creates a reader for a file or a pipe, whose lines may be in UTF-16. Blocks until the first byte has arrived.
    pub(super) fn open(
        input: impl Read + Send + 'static,
        format: LineFormat,
        empty: EmptyRecords,
    ) -> io::Result<Self> {
        let input = match format.separator {
            b'\n' => decode(BufReader::with_capacity(READ_SIZE, input))?,
            _ => Box::new(input),
        };
        Ok(Self::new(input, format, empty))
    }
}

impl<R: Read> Iterator for LineReader<R> {
    type Item = io::Result<Chunk>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_chunk().transpose()
    }
}

impl<R: Read> LineReader<R> {
    pub(super) fn new(input: R, format: LineFormat, empty: EmptyRecords) -> Self {
        Self {
            input: BufReader::with_capacity(READ_SIZE, input.chain(Cursor::default())),
            format,
            empty,
            max: MAX_LINE,
            count: 0,
            consecutive_nuls: 0,
            is_skipping: false,
            at_start: true,
            doubts: Doubts::default(),
        }
    }

    /// Reads the next record, and any further records that are already buffered. Returns `None` at the end.
    pub(super) fn next_chunk(&mut self) -> io::Result<Option<Chunk>> {
        let mut chunk = Chunk::default();

        // Skip the rest of the oversized record at which the previous call has stopped.
        if self.is_skipping {
            self.is_skipping = false;
            chunk.bytes += self.skip_record()?;
        }

        loop {
            let mut body = Vec::new();
            let end =
                bounded_line::read(&mut self.input, self.format.separator, self.max, &mut body)?;

            if mem::take(&mut self.at_start) && self.is_cr_list(&body, end)? {
                // A final newline is no further line.
                chunk.bytes += u64::from(body.pop_if(|byte| *byte == b'\n').is_some());
                self.reread_with_newlines(body);
                continue;
            }

            chunk.bytes += body.len() as u64;
            match end {
                LineEnd::Separator => {
                    body.pop();
                    let (body, terminator) = self.strip(body);
                    self.push(&mut chunk, body, terminator)?;
                }
                LineEnd::EndOfInput => {
                    let (body, terminator) = self.strip(body);
                    // The text after the last separator is a record only if it is not empty.
                    if !body.is_empty() {
                        self.push(&mut chunk, body, terminator)?;
                    }
                    let is_empty = chunk == Chunk::default();
                    return Ok(if is_empty { None } else { Some(chunk) });
                }
                LineEnd::TooLong => {
                    self.count += 1;
                    chunk.too_large += 1;
                    let subject = format!("task {} of the list", self.count);
                    chunk.warnings.push(too_large(&subject).to_string());
                    // Return the warning now, and skip the rest of the record in the next call, as that may take long.
                    self.is_skipping = true;
                    return Ok(Some(chunk));
                }
            }

            let has_buffered_record = memchr(self.format.separator, self.input.buffer()).is_some();
            if !has_buffered_record {
                return Ok(Some(chunk));
            }
        }
    }

    /// Whether the `first` record, which stopped at `end`, is the whole list, and has lines that end with carriage returns.
    ///
    /// A file name may contain a carriage return. So the list must have no newline, except the one that an editor or
    /// `echo` adds after the last carriage return.
    fn is_cr_list(&mut self, first: &[u8], end: LineEnd) -> io::Result<bool> {
        if self.format.separator != b'\n' {
            return Ok(false);
        }

        match end {
            LineEnd::EndOfInput => Ok(first.contains(&b'\r')),
            LineEnd::Separator if first.strip_suffix(b"\r\n").is_some_and(has_inner_cr) => {
                bounded_line::is_at_end(&mut self.input)
            }
            LineEnd::Separator | LineEnd::TooLong => Ok(false),
        }
    }

    /// Makes `list` the rest of the input, with a newline for each carriage return.
    fn reread_with_newlines(&mut self, mut list: Vec<u8>) {
        for byte in list.iter_mut().filter(|byte| **byte == b'\r') {
            *byte = b'\n';
        }

        let (_, converted) = self.input.get_mut().get_mut();
        *converted = Cursor::new(list);
    }

    /// Skips the rest of an oversized record and returns the number of bytes skipped.
    fn skip_record(&mut self) -> io::Result<u64> {
        let mut rest = self.input.by_ref().take(MAX_SKIPPED - self.max as u64);
        let skipped = rest.skip_until(self.format.separator)?;

        if rest.limit() == 0 {
            let text = format!(
                "task {} does not end within {} GiB",
                self.count,
                MAX_SKIPPED >> 30
            );
            return Err(io::Error::other(text));
        }
        Ok(skipped as u64)
    }

    /// Removes a line's byte order marks and carriage return. Returns the body and its terminator.
    fn strip(&self, mut body: Vec<u8>) -> (Vec<u8>, &'static [u8]) {
        // NUL-terminated records are taken as they are.
        if self.format.separator != b'\n' {
            return (body, b"\0");
        }

        let marks = body.len() - without_boms(&body).len();
        body.drain(..marks);

        match body.pop_if(|byte| *byte == b'\r') {
            // If such a line were written with CRLF, and were the only unsent line, it would read as a whole list.
            Some(_) if has_inner_cr(&body) => (body, b"\n"),
            Some(_) => (body, b"\r\n"),
            None => (body, b"\n"),
        }
    }

    fn push(&mut self, chunk: &mut Chunk, body: Vec<u8>, end: &'static [u8]) -> io::Result<()> {
        if !body.is_empty() {
            self.consecutive_nuls = 0;
        } else if self.format.separator == b'\0' {
            self.consecutive_nuls += 1;
            if self.consecutive_nuls > MAX_CONSECUTIVE_NULS {
                let text = format!("it has more than {MAX_CONSECUTIVE_NULS} NUL bytes in a row");
                return Err(io::Error::other(text));
            }
        }

        if self.empty == EmptyRecords::Skip && self.format.blank.is_empty(&body) {
            chunk.empty += 1;
            return Ok(());
        }

        self.count += 1;
        if self.format.separator == b'\n' {
            chunk
                .warnings
                .extend(self.doubts.new_warning(self.count, &body));
        }
        chunk
            .records
            .push_back(ListRecord::new(self.count, body, end));
        Ok(())
    }
}

/// Whether `text` has a carriage return, but does not end with one.
fn has_inner_cr(text: &[u8]) -> bool {
    text.contains(&b'\r') && !text.ends_with(b"\r")
}

#[cfg(test)]
mod tests;
