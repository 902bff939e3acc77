//! Buffers a task's output until the task ends, in memory or in a temporary file.

use std::fs::File;
use std::io::{self, Seek as _, Write};

/// The size in bytes above which output moves to a temporary file.
const SPILL_THRESHOLD: usize = 1024 * 1024;

/// The maximum number of bytes to keep in memory if the temporary file cannot be written.
const MEMORY_LIMIT: usize = 16 * 1024 * 1024;

/// Buffered output: the older part in a file, the newer part in memory.
#[derive(Debug, Default)]
pub struct SpillBuffer {
    file: Option<File>,
    memory: Vec<u8>,
}

impl SpillBuffer {
    pub fn is_empty(&self) -> bool {
        self.file.is_none() && self.memory.is_empty()
    }

    /// Returns the number of buffered bytes.
    pub fn size(&self) -> io::Result<u64> {
        let spilled = self.file.as_ref().map(File::metadata).transpose()?;
        Ok(spilled.map_or(0, |file| file.len()) + self.memory.len() as u64)
    }

    /// Whether the bytes in memory end with a carriage return, as the line of a progress meter does.
    pub fn ends_with_return(&self) -> bool {
        self.memory.ends_with(b"\r")
    }

    pub fn holds_file(&self) -> bool {
        self.file.is_some()
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.memory.extend_from_slice(bytes);
        if self.memory.len() > SPILL_THRESHOLD {
            // The error can be ignored here, because bytes that cannot be written to the file stay in memory.
            let _ = self.spill();
        }
    }

    /// Moves the bytes in memory to the file if they have reached the memory limit. Fails if the file cannot be
    /// written.
    pub fn make_room(&mut self) -> io::Result<()> {
        if self.memory.len() < MEMORY_LIMIT {
            return Ok(());
        }
        self.spill()
    }

    /// Writes all bytes to `to`, and flushes it.
    pub fn copy_to(&self, to: &mut (impl Write + ?Sized)) -> io::Result<()> {
        if let Some(mut file) = self.file.as_ref() {
            file.rewind()?;
            io::copy(&mut file, to)?;
        }
        to.write_all(&self.memory)?;
        to.flush()
    }

    fn spill(&mut self) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(tempfile::tempfile()?),
        };

        while !self.memory.is_empty() {
            match file.write(&self.memory)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                count => drop(self.memory.drain(..count)),
            }
        }

        Ok(())
    }
}

/// Writing never fails, because [`SpillBuffer::push`] keeps in memory whatever it cannot write to the temporary file.
impl Write for SpillBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.push(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
