//! Finds the inputs that were started again after an interruption. Their commands may have found a half-written file.
//!
//! To find restarted inputs, a file in the job's state directory holds the positions of the running inputs. The
//! broker's redelivery flag would not do: it is also set on tasks that only waited in a worker, and is not set on the
//! new tasks of a job that is resumed with an input list. Only the final summary uses the result, so errors are
//! ignored.

use crate::store::Job;
use std::collections::{HashMap, HashSet};
use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::PathBuf;

/// The size in bytes of one cell in the file of running inputs. A cell holds an input's position, or 0 if it is free.
const CELL: usize = size_of::<u64>();

/// The inputs that were started again after an interruption, for the summary at the end of a run.
#[derive(Clone)]
pub struct Restarted {
    pub count: u64,
    /// The path of the file that lists the restarted inputs, one per line.
    pub list: PathBuf,
}

pub struct Restarts {
    table: File,
    /// Maps the position of each running or interrupted input to the offset at which the file `table` stores that
    /// position.
    running: HashMap<u64, u64>,
    free: Vec<u64>,
    /// The positions of the inputs that this process has already listed as restarted in the file `uncounted`.
    listed: HashSet<u64>,
    /// The path of the file that lists the restarted inputs until a run's final summary reports them. The file is then
    /// renamed to the path in `counted`.
    uncounted: PathBuf,
    counted: PathBuf,
}

impl Restarts {
    pub fn open(job: &Job) -> Option<Self> {
        // The batch ID distinguishes jobs that have had the same name.
        let file = |name| job.file(&format!("{name}-{}", job.record.batch));
        let mut restarts = Self {
            table: private().write(true).open(file("running")).ok()?,
            running: HashMap::new(),
            free: Vec::new(),
            listed: HashSet::new(),
            uncounted: file("restarted"),
            counted: job.file("restarted"),
        };

        let cells = fs::read(file("running")).ok()?;
        let (cells, _) = cells.as_chunks::<CELL>();
        for (offset, cell) in (0..).step_by(CELL).zip(cells) {
            match u64::from_le_bytes(*cell) {
                0 => restarts.free.push(offset),
                position => {
                    let duplicate = restarts.running.insert(position, offset);
                    restarts.free.extend(duplicate);
                }
            }
        }

        Some(restarts)
    }

    /// Records that the input at `position` has started, and lists it as restarted if its previous attempt was
    /// interrupted. `input` is its text, as one escaped line.
    pub fn on_start(&mut self, position: u64, input: &str) {
        if !self.running.contains_key(&position) {
            let end = (self.running.len() * CELL) as u64;
            let offset = self.free.pop().unwrap_or(end);
            self.running.insert(position, offset);
            let _ = self.table.write_all_at(&position.to_le_bytes(), offset);
        } else if self.listed.insert(position) {
            let list = private().append(true).open(&self.uncounted);
            let _ = list.and_then(|mut list| list.write_all(format!("{input}\n").as_bytes()));
        }
    }

    /// Records that the attempt at `position` has succeeded or failed, rather than being interrupted.
    pub fn on_verdict(&mut self, position: u64) {
        if let Some(offset) = self.running.remove(&position) {
            self.free.push(offset);
            let _ = self.table.write_all_at(&[0; CELL], offset);
        }
    }

    /// Returns the inputs that were started again since the job's last summary, and marks them as reported.
    pub fn take(&self) -> Option<Restarted> {
        let lines = fs::read(&self.uncounted).ok()?;
        fs::rename(&self.uncounted, &self.counted).ok()?;

        Some(Restarted {
            count: memchr::memchr_iter(b'\n', &lines).count() as u64,
            list: self.counted.clone(),
        })
    }
}

fn private() -> OpenOptions {
    let mut options = File::options();
    options.create(true).mode(0o600);
    options
}
