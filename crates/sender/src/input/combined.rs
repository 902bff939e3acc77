//! Loads several lists, and yields their combinations as records.

use super::combinations::{Combinations, Link, MAX_COMBINATIONS, Values};
use super::file::{open_list_file, read_error};
use super::lines::LineReader;
use super::record::{Chunk, EmptyRecords, ListRecord, READ_SIZE, Reader};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{io, iter};
use wq_base::stdio::Blocking;
use wq_base::{Fault, Kind};

/// The maximum number of lines in a file whose lines are combined with those of another list. The limit exists because
/// the whole file is held in memory, and might be an endless pipe. `MAX_BYTES` likewise limits the file's size.
const MAX_LINES: usize = 10_000_000;
const MAX_BYTES: u64 = 256 << 20;

const DROPS_VALUES: &str =
    "the paired lists differ in length, so the last values of the longer one are left out";
const EMPTY_LIST: &str = "one of the lists is empty, so there is no combination";

#[derive(Clone, Debug)]
pub struct CombinedList {
    pub source: ValueSource,
    pub link: Link,
}

#[derive(Clone, Debug)]
pub enum ValueSource {
    Words(Vec<OsString>),
    File(PathBuf),
}

/// Loads `lists`, and returns a reader of all combinations of their values, and the number of combinations. Progress is
/// normally measured in bytes of input, so the reader reports each combination as one byte.
pub(super) fn open(
    lists: &[CombinedList],
    separator: u8,
    empty: EmptyRecords,
) -> Result<(Reader, u64), Fault> {
    // The first chunk has no records. It carries the warnings and the count of empty lines from reading the files.
    let mut remarks = Chunk::default();
    let mut loaded = Vec::new();
    for (index, list) in lists.iter().enumerate() {
        // A list that is paired with another keeps its empty lines. Skipping one would give all
        // later lines the wrong partner.
        let empty = if is_paired(lists, index) {
            EmptyRecords::Keep
        } else {
            empty
        };

        let values = match &list.source {
            ValueSource::Words(words) => {
                let words = words.iter().cloned();
                words.map(OsString::into_encoded_bytes).collect()
            }
            ValueSource::File(path) => load(path, separator, empty, &mut remarks)
                .map_err(|error| read_error(path, error))?,
        };
        loaded.push((list.link, values));
    }

    let combinations = Combinations::new(loaded).ok_or_else(|| {
        let millions = MAX_COMBINATIONS / 1_000_000;
        let text =
            format!("the lists have more than {millions} million combinations; split the job");
        Fault::new(Kind::Config, text)
    })?;

    let total = combinations.total();
    if total == 0 {
        remarks.warnings.push(EMPTY_LIST.to_owned());
    } else if combinations.drops_values() {
        remarks.warnings.push(DROPS_VALUES.to_owned());
    }

    let chunks = iter::once(remarks).chain(chunks(combinations));
    Ok((Box::new(chunks.map(Ok)), total))
}

/// Whether the values of the list at `index` are paired with those of the list before or after it.
fn is_paired(lists: &[CombinedList], index: usize) -> bool {
    let pairs_with_previous = |list: &CombinedList| list.link != Link::Product;
    pairs_with_previous(&lists[index]) || lists.get(index + 1).is_some_and(pairs_with_previous)
}

/// Reads all values of the list in the file at `path`. Adds its warnings and count of empty lines to `remarks`.
fn load(
    path: &Path,
    separator: u8,
    empty: EmptyRecords,
    remarks: &mut Chunk,
) -> io::Result<Values> {
    let mut reader = LineReader::open(Blocking(open_list_file(path)?), separator, empty)?;
    let mut values = Values::new();
    let mut bytes = 0;

    while let Some(chunk) = reader.next_chunk()? {
        bytes += chunk.bytes;
        values.extend(chunk.records.into_iter().map(|record| record.body));
        if values.len() > MAX_LINES || bytes > MAX_BYTES {
            return Err(io::Error::other(format!(
                "a list that is combined with another may have at most {} million lines and {} MiB",
                MAX_LINES / 1_000_000,
                MAX_BYTES >> 20
            )));
        }

        remarks.empty += chunk.empty;
        remarks.warnings.extend(chunk.warnings);
    }
    Ok(values)
}

fn chunks(combinations: Combinations) -> impl Iterator<Item = Chunk> {
    let mut numbered = (1..).zip(combinations);
    iter::from_fn(move || {
        let mut chunk = Chunk::default();
        let mut size = 0;
        while size < READ_SIZE {
            let Some((number, body)) = numbered.next() else {
                break;
            };
            size += body.len();
            chunk.bytes += 1;
            let end = b"\0";
            chunk.records.push_back(ListRecord::new(number, body, end));
        }

        if chunk.bytes == 0 { None } else { Some(chunk) }
    })
}
