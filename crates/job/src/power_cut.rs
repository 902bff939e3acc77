//! Repairs the output file of a job whose machine went down during a run, and tells the user what runs again.

use super::store::Job;
use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use wq_base::output::Report;
use wq_ledger::{Checkpoint, Journal};

/// Does nothing unless the machine has restarted or a sync has failed during the latest run of `job`, and that run has
/// not concluded. The caller must hold the job's lock.
pub fn recover(job: &Job, report: &Report) {
    let checkpoint = Journal::checkpoint_before_restart(job.path());
    let Some(checkpoint) = checkpoint.filter(|_| job.record.lacks_conclusion()) else {
        return;
    };

    let name = &job.name;
    let mut text = if checkpoint.follows_failed_sync() {
        format!("a sync has failed before job {name} was cut off")
    } else {
        format!("the machine has restarted since job {name} was cut off")
    };
    text += ", so the inputs of its last seconds run again";
    if let Some(path) = &job.record.stdout {
        let path = path.to_path();
        // A file to which this call does not append may have been put to another use.
        if Checkpoint::now(0).stdout_inode == checkpoint.stdout_inode {
            let _ = remove_unwritten_end(&path, &checkpoint);
        }
        let _ = write!(text, ", and {} may get their output twice", path.display());

        let size = path.metadata().map_or(0, |file| file.len());
        if size > checkpoint.stdout_size {
            let _ = write!(
                text,
                "; after a power cut, its first {size} bytes may end in an incomplete output"
            );
        }
    }

    if job.record.output().is_some() {
        text += "; an input whose output file exists is skipped, even if its stdout or its other files were lost";
    }
    report.warn_always(&text);
}

/// Cuts the file at `path` back to the size in `checkpoint`, if only its later size has reached the disk, so that the rest
/// reads as zeros. Any data keeps the whole file as it is, because other programs may append to it.
fn remove_unwritten_end(path: &Path, checkpoint: &Checkpoint) -> io::Result<()> {
    let metadata = path.metadata()?;
    if !metadata.is_file() || metadata.ino() != checkpoint.stdout_inode {
        return Ok(());
    }

    let mut file = File::options().read(true).write(true).open(path)?;
    file.seek(SeekFrom::Start(checkpoint.stdout_size))?;
    let is_unwritten = BufReader::new(&file)
        .bytes()
        .all(|byte| matches!(byte, Ok(0)));

    if is_unwritten && checkpoint.stdout_size < metadata.len() {
        file.set_len(checkpoint.stdout_size)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn only_an_unwritten_end_after_the_checkpoint_is_removed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut checkpoint = Checkpoint::now(0);
        checkpoint.stdout_inode = file.path().metadata().unwrap().ino();
        checkpoint.stdout_size = 4;

        for (content, repaired) in [
            ("a\nb\0", "a\nb\0"),
            ("a", "a"),
            ("a\nb\0\0\0", "a\nb\0"),
            ("a\nb\0c\n\0\0", "a\nb\0c\n\0\0"),
            ("a\nb\0c\nd", "a\nb\0c\nd"),
        ] {
            fs::write(file.path(), content).unwrap();
            remove_unwritten_end(file.path(), &checkpoint).unwrap();
            assert_eq!(fs::read_to_string(file.path()).unwrap(), repaired);
        }

        checkpoint.stdout_inode += 1;
        fs::write(file.path(), "else\0").unwrap();
        remove_unwritten_end(file.path(), &checkpoint).unwrap();
        assert_eq!(fs::read(file.path()).unwrap(), b"else\0");
    }
}
