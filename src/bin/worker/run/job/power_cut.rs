//! Repairs the output file of a job whose machine went down during a run, and tells the user what runs again.

use super::store::Job;
use std::fmt::Write as _;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use wq_base::output::Report;
use wq_ledger::{Checkpoint, Journal};

const BLOCK_SIZE: u64 = 64 * 1024;

/// Does nothing unless the machine has restarted during the latest run of `job`. The caller must hold the job's lock.
pub fn recover(job: &Job, report: &Report) {
    let checkpoint = Journal::checkpoint_before_restart(job.path());
    let Some(checkpoint) = checkpoint.filter(|_| job.record.lacks_conclusion()) else {
        return;
    };

    let mut text = format!(
        "the machine has restarted since job {} was cut off, so the inputs of its last seconds run again",
        job.name
    );
    if let Some(path) = &job.record.stdout {
        let path = path.to_path();
        // A file to which this call does not append may have been put to another use.
        if Checkpoint::now(0).stdout_inode == checkpoint.stdout_inode {
            let _ = remove_torn_end(&path, &checkpoint);
        }
        let _ = write!(text, ", and {} may get their output twice", path.display());
    }
    if job.record.output().is_some() {
        text += "; an input whose output file exists is skipped, even if its stdout or its other files were lost";
    }
    report.warn_always(&text);
}

/// Removes the zeros and the incomplete line that a power cut has left at the end of the file at `path`. Complete lines
/// stay even after the `checkpoint`, because other programs may append to the same file.
fn remove_torn_end(path: &Path, checkpoint: &Checkpoint) -> io::Result<()> {
    let metadata = path.metadata()?;
    if !metadata.is_file() || metadata.ino() != checkpoint.stdout_inode {
        return Ok(());
    }

    let file = File::options().read(true).write(true).open(path)?;
    let mut end = metadata.len();
    while end > checkpoint.stdout_size {
        let start = end.saturating_sub(BLOCK_SIZE).max(checkpoint.stdout_size);
        let mut block = vec![0; usize::try_from(end - start).map_err(io::Error::other)?];
        file.read_exact_at(&mut block, start)?;

        if let Some(newline) = memchr::memrchr(b'\n', &block) {
            end = start + newline as u64 + 1;
            break;
        }
        end = start;
    }

    if end < metadata.len() {
        file.set_len(end)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn only_a_torn_end_after_the_checkpoint_is_removed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut checkpoint = Checkpoint::now(0);
        checkpoint.stdout_inode = file.path().metadata().unwrap().ino();
        checkpoint.stdout_size = 4;

        let long = format!("a\nb\0c\n{}", "\0".repeat(200_000));
        for (content, repaired) in [
            ("a\nb\0", "a\nb\0"),
            ("a", "a"),
            ("a\nb\0c\0\0", "a\nb\0"),
            ("a\nb\0c\nd\n", "a\nb\0c\nd\n"),
            ("a\nb\0c\nd", "a\nb\0c\n"),
            (&long, "a\nb\0c\n"),
        ] {
            fs::write(file.path(), content).unwrap();
            remove_torn_end(file.path(), &checkpoint).unwrap();
            assert_eq!(fs::read_to_string(file.path()).unwrap(), repaired);
        }

        checkpoint.stdout_inode += 1;
        fs::write(file.path(), "another file").unwrap();
        remove_torn_end(file.path(), &checkpoint).unwrap();
        assert_eq!(fs::read(file.path()).unwrap(), b"another file");
    }
}
