//! Reads task IDs from stdin. Tolerates a byte order mark, UTF-16, CRLF line ends, surrounding spaces and JSON quotes.

use std::io::{BufRead, BufReader, Read as _};
use uuid::Uuid;
use wq_base::{Fault, Kind, decode};

/// The maximum number of task IDs that are read from stdin. It is limited because every worker
/// keeps all cancelled IDs in memory. A larger batch can be cancelled by its batch ID instead.
const MAX_LINES: usize = 2_000_000;
const MAX_TOTAL_BYTES: usize = 128 << 20;

/// The maximum length of an input line. A task ID of 255 bytes fits even if JSON escapes every byte.
const MAX_LINE_BYTES: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct IdList {
    /// How many IDs the user gave.
    pub count: usize,
    /// The IDs to cancel. An ID may really contain spaces or quotes, so a line is listed both as written and without
    /// its surrounding spaces and quotes.
    pub spellings: Vec<String>,
}

/// Reads one ID per line.
pub(crate) fn read(input: impl BufRead + Send) -> Result<IdList, Fault> {
    read_lines(input).map_err(|why| {
        let text = format!("cannot read IDs from stdin: {why}; nothing was cancelled");
        Fault::new(Kind::InputOutput, text)
    })
}

/// Reads one ID per line until `input` ends. Fails with the reason if a line is malformed or a limit is exceeded.
fn read_lines(input: impl BufRead + Send) -> Result<IdList, String> {
    let mut input = BufReader::new(decode(input).map_err(|error| error.to_string())?);
    let mut list = IdList::default();
    let mut line = Vec::new();
    let mut total_bytes = 0;

    // Read one past each limit, to distinguish input that reaches the limit from input that exceeds it.
    for number in 1..=MAX_LINES + 1 {
        line.clear();
        let mut bounded = input.by_ref().take(MAX_LINE_BYTES as u64 + 1);
        total_bytes += bounded
            .read_until(b'\n', &mut line)
            .map_err(|error| error.to_string())?;
        let is_end_of_input = line.is_empty();
        if is_end_of_input {
            return Ok(list);
        }

        check_line_end(&line, number)?;
        if total_bytes > MAX_TOTAL_BYTES {
            return Err(describe_limits());
        }

        let text = std::str::from_utf8(&line).map_err(|_| format!("line {number} is not UTF-8"))?;
        list.add(
            text.trim_start_matches('\u{feff}')
                .trim_end_matches(['\r', '\n']),
        );
    }

    // The input has too many lines.
    Err(describe_limits())
}

fn describe_limits() -> String {
    format!(
        "the limit is {MAX_LINES} lines and {} MiB",
        MAX_TOTAL_BYTES >> 20
    )
}

/// Fails if `line`, which has this `number` in the input, lacks a line feed where one is due: after a carriage return,
/// or within [`MAX_LINE_BYTES`].
fn check_line_end(line: &[u8], number: usize) -> Result<(), String> {
    if line.trim_ascii().contains(&b'\r') {
        return Err(format!(
            "line {number} contains a carriage return; if the lines end with CR only, use \
             `tr '\\r' '\\n'`"
        ));
    }

    if line.len() > MAX_LINE_BYTES {
        return Err(format!(
            "line {number} is longer than {MAX_LINE_BYTES} bytes"
        ));
    }
    Ok(())
}

impl IdList {
    /// Adds an ID from the command line. If the ID ends with a CR, it is also added without the CR, because
    /// `$(cat FILE)` and `xargs` keep the CR of a CRLF line end.
    pub(crate) fn add_argument(&mut self, id: &str) {
        self.count += 1;
        self.spellings.push(id.to_owned());

        let cleaned = id.strip_suffix('\r').filter(|id| !id.is_empty());
        self.spellings.extend(cleaned.map(str::to_owned));
    }

    /// Returns the first entry that contains a UUID among other words, such as a whole row of a table.
    pub(crate) fn embedded_id(&self) -> Option<&str> {
        self.spellings.iter().map(String::as_str).find(|entry| {
            let words = entry.split([' ', '\t', ',', ';', '"', '\r']);
            let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
            words.len() > 1 && words.iter().any(|word| Uuid::try_parse(word).is_ok())
        })
    }

    fn add(&mut self, line: &str) {
        if line.is_empty() {
            return;
        }

        let trimmed = line.trim();
        let cleaned = serde_json::from_str(trimmed).unwrap_or_else(|_| trimmed.to_owned());
        self.count += 1;
        self.spellings.push(line.to_owned());

        // The cleaned ID is not added if it is empty, because it would then match every task that has no ID.
        if cleaned != line && !cleaned.is_empty() {
            self.spellings.push(cleaned);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::repeat;

    #[test]
    fn lines_count_both_as_written_and_cleaned() {
        let list = read("\u{feff}a\r\n\nb \n\"c\"\n\"\"\n7".as_bytes()).unwrap();
        assert_eq!(list.spellings, ["a", "b ", "b", "\"c\"", "c", "\"\"", "7"]);
        assert_eq!(list.count, 5);

        let utf16 = read(&b"\xff\xfea\0\r\0\n\0b\0"[..]).unwrap();
        assert_eq!(utf16.spellings, ["a", "b"]);
    }

    #[test]
    fn lines_that_end_with_cr_are_refused_however_long_the_list() {
        for count in [2, 5000] {
            let error = read("id\r".repeat(count).as_bytes()).unwrap_err();
            assert!(error.to_string().contains("carriage return"), "{error}");
        }
        assert_eq!(read(&b"a\r\r\nb\r"[..]).unwrap().spellings, ["a", "b"]);
    }

    #[test]
    fn an_argument_may_end_with_cr() {
        let mut list = IdList::default();
        list.add_argument("a\r");
        assert_eq!(list.spellings, ["a\r", "a"]);
    }

    #[test]
    fn an_id_among_other_words_is_noticed() {
        for (line, is_embedded) in [
            ("ID ID", true),
            ("a.mov,ID", true),
            (r#"{"id":"ID"}"#, true),
            (r#" "ID" "#, false),
            ("job-ID", false),
            ("nightly report", false),
        ] {
            let text = line.replace("ID", &Uuid::now_v7().to_string());
            let list = read(text.as_bytes()).unwrap();
            assert_eq!(list.embedded_id().is_some(), is_embedded, "{line}");
        }
    }

    #[test]
    fn endless_input_is_refused() {
        let error = |byte| read(BufReader::new(repeat(byte))).unwrap_err().to_string();
        assert!(error(0).contains("line 1 is longer than 4096 bytes"));
        assert!(error(b'\n').contains("the limit is 2000000 lines"));
    }
}
