//! Reads the two files that release 0.4.0 used instead of a ledger.
//!
//! `succeeded` has a task ID per line. Under `--keep-order`, `spool` has these entries:
//!
//! ```text
//! printed FIRST END       the tasks from FIRST up to END, exclusive, are printed
//! held NUMBER SIZE        SIZE bytes of output follow; `dead` instead of `held` for a dead letter
//! ```

use crate::format::read_text;
use crate::{Entry, MAX_RANGE};
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek as _, SeekFrom};
use std::path::Path;
use wq_base::list::position_of_id;
use wq_base::number_map::NumberMap;
use wq_base::outcome::Ending;

const SUCCESSES: &str = "succeeded";
const SPOOL: &str = "spool";

pub(super) fn exists(directory: &Path) -> bool {
    directory.join(SUCCESSES).exists()
}

pub(super) fn remove(directory: &Path) {
    for name in [SUCCESSES, SPOOL] {
        let _ = fs::remove_file(directory.join(name));
    }
}

/// Reads the outcome files of release 0.4.0 in `directory`. Calls `restore` with an entry for each recorded input, and
/// with the size and the bytes of any output that is still to be printed.
pub(super) fn read(
    directory: &Path,
    batch: &str,
    mut restore: impl FnMut(&Entry, u64, &mut dyn Read) -> io::Result<()>,
) -> io::Result<()> {
    let mut successes = NumberMap::default();
    if let Some(mut log) = open(&directory.join(SUCCESSES))? {
        while let Some(id) = read_text(&mut log)? {
            if let Some(position) = position_of_id(&id, batch) {
                successes.set(position, true);
            }
        }
    }

    if let Some(mut spool) = open(&directory.join(SPOOL))? {
        for (position, (offset, size)) in unprinted(&mut spool)?.iter_from(0) {
            // Remove the input from `successes`, so that it is not restored again below.
            let has_succeeded = successes.get(position);
            successes.set(position, false);

            // An input with stored output but no logged success gets the ending `None` (unknown). Its task either was
            // not acknowledged and runs again, or was dropped, and the old files do not say which.
            let ending = has_succeeded.then_some(Ending::Done);
            spool.seek(SeekFrom::Start(offset))?;
            restore(
                &Entry::Held(position, ending),
                size,
                &mut (&mut spool).take(size),
            )?;
        }
    }

    // The remaining successes have no output to print.
    successes.iter_from(0).try_for_each(|(position, _)| {
        restore(&Entry::settled(position, Ending::Done), 0, &mut io::empty())
    })
}

/// Returns the offset and the size of each output in `spool` that has not been printed, by input position.
fn unprinted(spool: &mut BufReader<File>) -> io::Result<NumberMap<(u64, u64)>> {
    let length = spool.get_ref().metadata()?.len();

    let mut held = NumberMap::default();
    while let Some(line) = read_text(spool)? {
        let offset = spool.stream_position()?;
        match parse(&line) {
            // Forget the stored outputs that this line marks as printed. Stopping after `MAX_RANGE` positions misses
            // none: a longer range occurs only in a rewritten file, where no stored output precedes it.
            Some(("printed", first, end)) => {
                for position in first..end.min(first.saturating_add(MAX_RANGE)) {
                    held.set(position, (0, 0));
                }
            }
            Some((kind, position, size)) if size <= length.saturating_sub(offset) => {
                if kind == "held" {
                    held.set(position, (offset, size));
                }
                spool.seek(SeekFrom::Start(offset + size))?;
            }
            _ => break,
        }
    }
    Ok(held)
}

fn parse(line: &str) -> Option<(&str, u64, u64)> {
    let (kind, numbers) = line.split_once(' ')?;
    let (first, second) = numbers.split_once(' ')?;
    Some((kind, first.parse().ok()?, second.parse().ok()?))
}

fn open(path: &Path) -> io::Result<Option<BufReader<File>>> {
    match File::open(path) {
        Ok(file) => Ok(Some(BufReader::new(file))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
