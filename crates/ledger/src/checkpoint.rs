//! The header that says how much of a file of outcomes can be trusted after a power cut.
//!
//! A process that is killed loses nothing that it has written. A machine that loses power loses whatever was not
//! synced, in any order, so a success may be on the disk without the files that its command wrote. The successes after
//! the last checkpoint therefore count only until the machine restarts. A failed sync has the same effect as
//! a power cut, so it removes the boot from the header, and those successes cease to count at once.
//!
//! The header has a line `done N N` for each field of [`Checkpoint`]. Earlier releases read such a line as an empty
//! range of inputs. The lines have a fixed length, and together fit into one sector, which a disk writes atomically.

use crate::matching::digest_of;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::sync::LazyLock;
use wq_base::disk::is_on_private_disk;
use wq_base::output::stdout_file;
use wq_base::system::boot_id;

const FIELDS: usize = 5;
const DIGITS: usize = 20;
const LINE_SIZE: usize = "done  \n".len() + 2 * DIGITS;

/// The size of the header in bytes.
pub const HEADER_SIZE: u64 = (FIELDS * LINE_SIZE) as u64;

/// A digest of the kernel's boot ID. Without such an ID, as on macOS, no restart is detected.
static BOOT: LazyLock<u64> = LazyLock::new(|| number_for(boot_id().unwrap_or_default().as_bytes()));

/// Stands in place of the boot after a failed sync.
const NO_BOOT: u64 = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    boot: u64,
    /// A digest of the host name.
    machine: u64,
    /// The offset before which every success has its results on the disk.
    pub safe_end: u64,
    /// The inode number of the file to which stdout was redirected, or 0.
    pub stdout_inode: u64,
    /// A size that this file has had between two outputs, and that includes those results.
    pub stdout_size: u64,
}

impl Checkpoint {
    /// Describes this machine and the present stdout.
    pub fn now(safe_end: u64) -> Self {
        let stdout = stdout_file().and_then(|file| file.metadata().ok());
        Self {
            boot: *BOOT,
            machine: this_machine(),
            safe_end,
            stdout_inode: stdout.as_ref().map_or(0, Metadata::ino),
            stdout_size: stdout.as_ref().map_or(0, Metadata::size),
        }
    }

    /// Like [`Self::now`], but the successes after `safe_end` do not count, even without a restart.
    pub(crate) fn after_failed_sync(safe_end: u64) -> Self {
        Self {
            boot: NO_BOOT,
            ..Self::now(safe_end)
        }
    }

    /// Reads the header of `file`. Releases up to 0.8.0 wrote none.
    pub fn read(file: &File) -> Option<Self> {
        let mut header = [0; FIELDS * LINE_SIZE];
        file.read_exact_at(&mut header, 0).ok()?;

        let fields: Option<Vec<u64>> = header.chunks(LINE_SIZE).map(parse_field).collect();
        let [boot, machine, safe_end, stdout_inode, stdout_size] = fields?.try_into().ok()?;
        Some(Self {
            boot,
            machine,
            safe_end,
            stdout_inode,
            stdout_size,
        })
    }

    /// Reads the header of `file`, which is in `directory`, if the machine that wrote it has restarted since, or if a sync
    /// has failed.
    pub fn read_after_restart(file: &File, directory: &Path) -> Option<Self> {
        let checkpoint = Self::read(file).filter(|checkpoint| !checkpoint.is_of_this_boot())?;

        // On a shared disk, another host name means another machine, which is taken to be still running.
        let is_same_machine = checkpoint.machine == this_machine() || is_on_private_disk(directory);
        (is_same_machine || checkpoint.follows_failed_sync()).then_some(checkpoint)
    }

    pub fn follows_failed_sync(&self) -> bool {
        self.boot == NO_BOOT
    }

    pub(crate) fn is_of_this_boot(&self) -> bool {
        self.boot == *BOOT
    }

    /// Overwrites the header of `file`.
    pub fn write(&self, file: &File) -> io::Result<()> {
        let fields = [
            self.boot,
            self.machine,
            self.safe_end,
            self.stdout_inode,
            self.stdout_size,
        ];
        file.write_all_at(fields.map(format_field).concat().as_bytes(), 0)
    }

    /// Returns this checkpoint as the machine would have written it before its last restart.
    #[cfg(test)]
    pub(crate) fn of_earlier_boot(self) -> Self {
        let boot = !self.boot;
        Self { boot, ..self }
    }
}

fn format_field(value: u64) -> String {
    format!("done {value:0DIGITS$} {value:0DIGITS$}\n")
}

fn parse_field(line: &[u8]) -> Option<u64> {
    let line = std::str::from_utf8(line).ok()?;
    let value = line.split(' ').nth(1)?.parse().ok()?;
    (format_field(value) == line).then_some(value)
}

fn this_machine() -> u64 {
    number_for(rustix::system::uname().nodename().to_bytes())
}

fn number_for(text: &[u8]) -> u64 {
    u64::from_be_bytes(digest_of(text).first_chunk().copied().unwrap_or_default())
}
