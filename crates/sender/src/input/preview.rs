//! Reads a list before its real use, so that a mistake in any line can stop all work.

use super::combined::ValueSource;
use super::file;
use super::list::{ListSource, TaskList};
use super::record::ListRecord;
use crate::ListConfig;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{Seek as _, SeekFrom};
use std::path::Path;
use wq_base::Fault;

impl ListConfig {
    /// Passes all records of the list to `check`, and leaves the list unread. Does nothing if the list can be read only
    /// once, like a pipe.
    pub fn preview(
        &self,
        mut check: impl FnMut(&VecDeque<ListRecord>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let paths = paths(&self.source);
        let starts: Option<Vec<_>> = paths.iter().map(|path| start_of(path)).collect();
        let Some(starts) = starts else {
            return Ok(());
        };

        let mut list = TaskList::open(&self.source, self.group, self.empty)?;
        while let Some(chunk) = list.read()? {
            check(&chunk.records)?;
        }

        // All readers of stdin share its position.
        for (path, (mut file, start)) in paths.into_iter().zip(starts) {
            let sought = file.seek(SeekFrom::Start(start));
            sought.map_err(|error| file::read_error(path, error))?;
        }
        Ok(())
    }
}

fn paths(source: &ListSource) -> Vec<&Path> {
    match source {
        ListSource::Lines { path, .. } | ListSource::Csv { path, .. } => vec![path],
        ListSource::Words { .. } => Vec::new(),
        ListSource::Combined { lists, .. } => {
            let files = lists.iter().filter_map(|list| match &list.source {
                ValueSource::File(path) => Some(path.as_path()),
                ValueSource::Words(_) => None,
            });
            files.collect()
        }
    }
}

/// Opens `path`, and returns the position at which reading starts. Returns `None` unless it is a regular file.
fn start_of(path: &Path) -> Option<(File, u64)> {
    // Opening a named pipe would block.
    if !file::is_stdin(path) && !path.is_file() {
        return None;
    }

    let mut file = file::open(path).ok()?;
    let start = file.stream_position().ok()?;
    file.metadata().ok()?.is_file().then_some((file, start))
}
