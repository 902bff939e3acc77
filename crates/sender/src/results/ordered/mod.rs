//! Holds results that arrive out of order (`--keep-order`).

use super::state::ResultKey;
use super::task_result::TaskResult;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::rc::{Rc, Weak};
use wq_amqp::AckToken;
use wq_base::{Fault, Kind};

/// The maximum number of bytes of output that `--keep-order` holds back in memory. The excess goes to temporary files.
const MEMORY_LIMIT: usize = 8 << 20;

/// The size at which a new temporary file is started for held-back output. Each file is deleted
/// once all its results are printed, so a long run does not fill the disk.
const FILE_SIZE: u64 = 64 << 20;

/// The results that `--keep-order` holds back until the results of all earlier tasks are printed.
#[derive(Default)]
pub(super) struct ReorderBuffer {
    held: BTreeMap<ResultKey, Held>,
    /// The total size in bytes of the buffered stdout that is in memory rather than in a file.
    in_memory: usize,
    /// The temporary file that is being filled, whose size is `end`. It exists only while a
    /// buffered result refers to it.
    file: Weak<File>,
    end: u64,
}

struct Held {
    result: TaskResult,
    /// Where the result's stdout is in a temporary file, if it was moved out of memory.
    output: Option<Spilled>,
}

/// The location of one task's stdout in a temporary file.
struct Spilled {
    file: Rc<File>,
    offset: u64,
    size: usize,
}

impl ReorderBuffer {
    pub(super) fn len(&self) -> usize {
        self.held.len()
    }

    /// Stores `result` until the results before it have been printed.
    ///
    /// # Errors
    /// Fails with [`Kind::InputOutput`] if the temporary file cannot be used.
    pub(super) fn hold(&mut self, mut result: TaskResult) -> Result<(), Fault> {
        let size = result.stdout.len();
        let output = if self.held.is_empty() || self.in_memory + size <= MEMORY_LIMIT {
            self.in_memory += size;
            None
        } else {
            let spilled = self
                .write(&result.stdout)
                .map_err(|error| unusable(&error))?;
            result.stdout = Vec::new();
            Some(spilled)
        };

        self.held.insert(result.key, Held { result, output });
        Ok(())
    }

    fn write(&mut self, output: &[u8]) -> io::Result<Spilled> {
        let file = match self.file.upgrade() {
            Some(file) if self.end < FILE_SIZE => file,
            Some(_) | None => {
                let file = Rc::new(tempfile::tempfile()?);
                self.file = Rc::downgrade(&file);
                self.end = 0;
                file
            }
        };

        let offset = self.end;
        file.write_all_at(output, offset)?;
        self.end += output.len() as u64;
        Ok(Spilled {
            file,
            offset,
            size: output.len(),
        })
    }

    /// Removes and returns the buffered result with the lowest key, unless that key is greater than `last`.
    pub(super) fn next_until(&mut self, last: ResultKey) -> Result<Option<TaskResult>, Fault> {
        let first = self.held.first_entry();
        let Some(first) = first.filter(|first| *first.key() <= last) else {
            return Ok(None);
        };

        let Held { mut result, output } = first.remove();
        if let Some(Spilled { file, offset, size }) = output {
            result.stdout = vec![0; size];
            let read = file.read_exact_at(&mut result.stdout, offset);
            read.map_err(|error| unusable(&error))?;
        } else {
            self.in_memory -= result.stdout.len();
        }
        Ok(Some(result))
    }

    /// Handles a duplicate of the buffered result `key`: stores the duplicate's ack `token` in place of the old token.
    /// Returns the old token for the caller to acknowledge, or `None` if that result is not buffered.
    pub(super) fn replace_token(&mut self, key: ResultKey, token: AckToken) -> Option<AckToken> {
        let held = self.held.get_mut(&key)?;
        held.result.token.replace(token)
    }

    /// Removes the buffered results for which `collected(key, is_success)` is true, and returns
    /// their keys and ack tokens.
    pub(super) fn drop_collected(
        &mut self,
        collected: impl Fn(ResultKey, bool) -> bool,
    ) -> Vec<(ResultKey, Option<AckToken>)> {
        let collected_keys: Vec<_> = self
            .held
            .values()
            .map(|held| &held.result)
            .filter(|result| collected(result.key, result.is_success()))
            .map(|result| result.key)
            .collect();

        collected_keys
            .into_iter()
            .map(|key| (key, self.remove(key)))
            .collect()
    }

    /// Removes the buffered result `key`, if there is one, and returns its ack token.
    pub(super) fn remove(&mut self, key: ResultKey) -> Option<AckToken> {
        let held = self.held.remove(&key)?;
        self.in_memory -= held.result.stdout.len();
        held.result.token
    }
}

fn unusable(error: &io::Error) -> Fault {
    let directory = std::env::temp_dir();
    let text = format!(
        "cannot keep results in a temporary file in {} (TMPDIR) to print them in order: {error}",
        directory.display()
    );
    Fault::new(Kind::InputOutput, text)
}

#[cfg(test)]
mod tests;
