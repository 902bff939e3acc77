//! Loads several lists, and yields their combinations as records.

use super::combinations::{Combinations, Link, MAX_COMBINATIONS, Values};
use super::file::{open_list_file, read_error};
use super::lines::LineReader;
use super::record::{BlankLines, Chunk, EmptyRecords, LineFormat, ListRecord, READ_SIZE, Reader};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{io, iter};
use wq_base::stdio::Blocking;
use wq_base::{Fault, Kind};

/// The maximum number of lines in a file whose lines are combined with those of another list. The limit exists because
/// the whole file is held in memory, and might be an endless pipe. `MAX_BYTES` likewise limits the file's size.
const MAX_LINES: usize = 10_000_000;
const MAX_BYTES: u64 = 256 << 20;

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
    format: &LineFormat,
    empty: EmptyRecords,
) -> Result<(Reader, u64), Fault> {
    // The first chunk has no records. It carries the warnings and the count of empty lines from reading the files.
    let mut remarks = Chunk::default();
    let mut factors = Vec::new();
    for factor in lists.chunk_by(|_, next| next.link != Link::Product) {
        factors.push(load_factor(factor, format, empty, &mut remarks)?);
    }

    let combinations = Combinations::new(factors).ok_or_else(|| {
        let millions = MAX_COMBINATIONS / 1_000_000;
        let text =
            format!("the lists have more than {millions} million combinations; split the job");
        Fault::new(Kind::Config, text)
    })?;

    let total = combinations.total();
    if total == 0 {
        remarks.warnings.push(EMPTY_LIST.to_owned());
    }

    let chunks = iter::once(remarks).chain(chunks(combinations));
    Ok((Box::new(chunks.map(Ok)), total))
}

/// Loads one factor of the product: a single list, or `lists` whose values are paired by position.
fn load_factor(
    lists: &[CombinedList],
    format: &LineFormat,
    empty: EmptyRecords,
    remarks: &mut Chunk,
) -> Result<Vec<Values>, Fault> {
    // Skipping an empty line of one paired list would give all later lines the wrong partner.
    let is_paired = lists.len() > 1;
    let while_reading = if is_paired { EmptyRecords::Keep } else { empty };
    let skips_rows = is_paired && empty == EmptyRecords::Skip && format.blank != BlankLines::Data;

    let mut factor = Vec::new();
    for list in lists {
        factor.push(match &list.source {
            ValueSource::Words(words) => {
                let words = words.iter().cloned();
                words.map(OsString::into_encoded_bytes).collect()
            }
            ValueSource::File(path) => load(path, format, while_reading, remarks)
                .map_err(|error| read_error(path, error))?,
        });
    }

    // Under `--link`, a list that has lost its empty last value would start again too early.
    let is_paired_strictly = lists.last().is_some_and(|list| list.link == Link::Paired);
    let mut skipped = 0;
    if skips_rows && (is_paired_strictly || !have_one_length(&factor)) {
        for (list, values) in lists.iter().zip(&mut factor) {
            while is_file(list) && values.pop_if(|last| format.blank.is_empty(last)).is_some() {
                skipped += 1;
            }
        }
    }

    if is_paired_strictly && !have_one_length(&factor) {
        return Err(different_lengths(&factor, skipped));
    }

    if skips_rows && lists.iter().all(is_file) && have_one_length(&factor) {
        skipped += remove_blank_rows(&mut factor, &format.blank);
    }
    remarks.empty += skipped;
    Ok(factor)
}

fn is_file(list: &CombinedList) -> bool {
    matches!(list.source, ValueSource::File(_))
}

fn have_one_length(lists: &[Values]) -> bool {
    lists
        .array_windows()
        .all(|[one, next]| one.len() == next.len())
}

/// Removes the positions at which all `lists`, which have one length, are blank. Returns the number of removed lines.
fn remove_blank_rows(lists: &mut [Values], blank: &BlankLines) -> u64 {
    let is_blank_row = |row: usize| lists.iter().all(|values| blank.is_empty(&values[row]));
    let are_blank: Vec<bool> = (0..lists[0].len()).map(is_blank_row).collect();

    let mut removed = 0;
    for values in lists {
        let mut rows = are_blank.iter();
        removed += values
            .extract_if(.., |_| rows.next() == Some(&true))
            .count();
    }
    removed as u64
}

/// Returns the error for paired `lists` of different lengths, from whose ends `skipped` empty lines were removed.
fn different_lengths(lists: &[Values], skipped: u64) -> Fault {
    let lengths: Vec<_> = lists
        .iter()
        .map(|values| values.len().to_string())
        .collect();
    let mut text = format!(
        "the paired lists have {} values, so a value may get the wrong partner; add what is \
         missing, cut the longer list, or repeat the shorter list with --link",
        lengths.join(" and ")
    );

    if skipped > 0 {
        text.push_str("; empty last lines count only with --keep-empty");
    }
    Fault::new(Kind::Usage, text)
}

/// Reads all values of the list in the file at `path`. Adds its warnings and count of empty lines to `remarks`.
fn load(
    path: &Path,
    format: &LineFormat,
    empty: EmptyRecords,
    remarks: &mut Chunk,
) -> io::Result<Values> {
    let mut reader = LineReader::open(Blocking(open_list_file(path)?), format.clone(), empty)?;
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
