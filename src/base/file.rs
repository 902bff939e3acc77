//! Reads small files with a size limit.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;

/// Reads a whole file, pipe or device, failing as soon as it exceeds `max_kib` KiB.
pub fn read_bounded(path: &Path, max_kib: u64) -> io::Result<Vec<u8>> {
    let mut reader = File::open(path)?.take(max_kib * 1024 + 1);
    let mut content = Vec::new();
    reader.read_to_end(&mut content)?;
    if reader.limit() == 0 {
        let text = format!("it is larger than {max_kib} KiB");
        return Err(io::Error::new(ErrorKind::FileTooLarge, text));
    }
    Ok(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_inclusive() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(1024).unwrap();
        assert_eq!(read_bounded(file.path(), 1).unwrap().len(), 1024);
        file.as_file().set_len(1025).unwrap();
        let error = read_bounded(file.path(), 1).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::FileTooLarge);
    }
}
