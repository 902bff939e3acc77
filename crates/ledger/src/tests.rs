use super::*;
use std::fs;
use std::io::Read as _;
use tempfile::TempDir;
use wq_base::outcome::Output;

/// A job whose stdout is a string.
struct Job {
    directory: TempDir,
    batch: String,
    ledger: Ledger,
    journal: Journal,
    printed: String,
}

impl Job {
    fn new() -> Self {
        Self::open(TempDir::new().unwrap(), String::new())
    }

    fn open(directory: TempDir, batch: String) -> Self {
        let mut ledger = Ledger::new(Order::OfList);
        Self {
            journal: Journal::open(
                directory.path(),
                &batch,
                ResultFiles::default(),
                &mut ledger,
            )
            .unwrap(),
            directory,
            batch,
            ledger,
            printed: String::new(),
        }
    }

    fn resume(self) -> Self {
        Self::open(self.directory, self.batch)
    }

    /// Resumes the job as after a restart of the machine, which has kept all of the ledger's file.
    fn restart(self) -> Self {
        let file = fs::File::options().read(true).write(true).open(self.path());
        let file = file.unwrap();
        let checkpoint = Checkpoint::read(&file).unwrap();
        checkpoint.of_earlier_boot().write(&file).unwrap();
        self.resume()
    }

    fn close(&mut self) {
        self.journal.close(&self.ledger).unwrap();
    }

    fn path(&self) -> std::path::PathBuf {
        self.directory.path().join("ledger")
    }

    fn end(&mut self, input: Option<u64>, ending: Ending, text: &str) {
        let mut output = Output::default();
        output.stdout.push(text.as_bytes());
        let position = self.ledger.position(input);
        let entry = match self.ledger.step(position) {
            Step::Discard => return,
            Step::Hold => Entry::Held(position, Some(ending)),
            Step::Print => {
                self.printed.push_str(text);
                Entry::settled(position, ending)
            }
        };
        self.journal.append(&entry, &output).unwrap();
        self.ledger.apply(&entry);
        self.print_due();
    }

    fn succeed(&mut self, position: u64, text: &str) {
        self.end(Some(position), Ending::Done, text);
    }

    fn print_due(&mut self) {
        while let Some((position, ending)) = self.ledger.next_due() {
            let (mut output, size) = self.journal.held(position).unwrap();
            output.read_to_string(&mut self.printed).unwrap();
            drop(output);
            let entry = Entry::settled(position, ending);
            self.journal.append(&entry, &Output::default()).unwrap();
            self.journal.release(size);
            self.ledger.apply(&entry);
        }
        self.journal.maintain(&self.ledger).unwrap();
    }
}

#[test]
fn replayed_letters_keep_their_order() {
    let mut job = Job::new();
    job.ledger.set_length(5);
    job.succeed(2, "B");
    for (position, text) in [(1, "a"), (3, "c"), (5, "e")] {
        job.end(Some(position), Ending::Dead, text);
    }
    assert_eq!((&*job.printed, job.ledger.is_complete()), ("aBc", false));
    let mut job = job.resume();
    job.ledger.set_length(5);
    assert_eq!(job.ledger.finished(), vec![2..3]);
    for (position, text) in [(5, "E"), (4, "D"), (2, "again"), (3, "C"), (1, "A")] {
        job.succeed(position, text);
    }
    assert_eq!((&*job.printed, job.ledger.is_complete()), ("ACDE", true));
}

#[test]
fn a_missing_input_holds_output_only_until_the_end() {
    let mut job = Job::new();
    job.succeed(3, "c");
    job.succeed(2, "b");
    job.end(None, Ending::Done, "added ");
    let totals = job.ledger.totals();
    assert_eq!(
        (totals.held, totals.added.done, &*job.printed),
        (2, 1, "added ")
    );
    job.ledger.on_job_finished();
    job.print_due();
    assert_eq!(job.printed, "added bc");
}

#[test]
fn the_output_of_added_tasks_outlasts_a_lost_stdout() {
    let mut job = Job::new();
    job.ledger.on_stdout_lost();
    job.end(None, Ending::Done, "x");
    job.succeed(1, "a");
    job.end(None, Ending::Discarded, "y");
    let mut job = job.resume();
    job.print_due();
    assert_eq!(job.printed, "axy");
    assert!(job.ledger.totals().is_shared);
}

#[test]
fn a_torn_or_zeroed_entry_is_ignored() {
    let mut job = Job::new();
    job.succeed(2, "b");
    job.succeed(3, "long");
    let whole = fs::read(job.path()).unwrap();
    for length in whole.len() - "held 3 4 done\nlong\n".len()..whole.len() {
        for zeros in [0, whole.len() - length] {
            fs::write(job.path(), [&whole[..length], &vec![0; zeros]].concat()).unwrap();
            job = job.resume();
            job.succeed(1, "a");
            job.succeed(3, "again");
            assert_eq!(job.printed, "abagain");
        }
    }
}

/// Returns a job with input 1 printed and input 3 held before its last checkpoint, and inputs 2 and 5 done after it.
fn job_with_unsynced_successes() -> Job {
    let mut job = Job::new();
    job.succeed(1, "a");
    job.succeed(3, "c");
    job.close();

    let mut job = job.resume();
    job.succeed(5, "e");
    job.succeed(2, "b");
    assert_eq!(job.printed, "bc");
    job
}

#[test]
fn successes_after_the_checkpoint_count_until_the_machine_restarts() {
    let killed = job_with_unsynced_successes().resume();
    assert_eq!(killed.ledger.finished(), [1..4, 5..6]);

    // The run after the kill has taken no checkpoint either. The lost successes stay lost in later runs.
    let mut job = killed.restart().resume();
    assert_eq!(job.ledger.finished(), [1..2, 3..4]);
    job.succeed(2, "b");
    assert_eq!(job.printed, "bc");
}

#[test]
fn a_call_that_has_ended_keeps_its_successes_through_a_restart() {
    let mut job = job_with_unsynced_successes();
    job.close();
    assert_eq!(job.restart().ledger.finished(), [1..4, 5..6]);
}

#[test]
fn a_rewrite_makes_no_success_safe() {
    let mut job = job_with_unsynced_successes();
    job.ledger.apply(&Entry::NewList(5));
    job.journal.rewrite(&job.ledger).unwrap();

    let job = job.resume().restart();
    assert_eq!(job.ledger.delivered(), vec![1..2]);
    // Only input 4, which never succeeded, may be missing from the new list.
    assert_eq!(job.ledger.totals().inputs.unlisted, 1);
}

#[test]
fn the_file_keeps_little_more_than_what_is_held() {
    let mut job = Job::new();
    let output = "x".repeat(100_000);
    job.succeed(1000, "last");
    for position in (1..200).step_by(2) {
        job.succeed(position + 1, &output);
        job.succeed(position, "");
        assert!(fs::metadata(job.path()).unwrap().len() < 2_000_000);
    }
    assert_eq!(job.printed, output.repeat(100));
    let mut job = job.resume();
    assert_eq!(job.ledger.finished(), [1..201, 1000..1001]);
    job.ledger.on_job_finished();
    job.print_due();
    assert_eq!(job.printed, "last");
}

#[test]
fn the_files_of_release_0_4_are_converted() {
    const BATCH: &str = "5f3a9c01d2e4";
    // These parts of task IDs hold the positions 1, 2, 4 and 20,000.
    let ids = ["7000-8000", "7000-8001", "7000-8003", "7001-8e1f"];
    let directory = TempDir::new().unwrap();
    let successes = ids.map(|middle| format!("019a3c5e-7b21-{middle}-{BATCH}\n"));
    fs::write(directory.path().join("succeeded"), successes.concat()).unwrap();
    let spool =
        "held 2 1\nbprinted 1 2\nprinted 2 3\nheld 4 1\nddead 5 1\neheld 7 1\ngheld 6 9\ntorn";
    fs::write(directory.path().join("spool"), spool).unwrap();
    let mut unchanged = Ledger::new(Order::OfList);
    Journal::read(directory.path(), BATCH, &mut unchanged).unwrap();
    let mut job = Job::open(directory, BATCH.to_owned()).resume();
    assert_eq!(job.ledger.totals(), unchanged.totals());
    assert_eq!(job.ledger.finished(), [1..3, 4..5, 20_000..20_001]);
    job.succeed(3, "c");
    assert_eq!(job.printed, "cd");
    // The seventh input has output and no success. It was dropped, unless it runs again.
    job.ledger.on_job_finished();
    job.print_due();
    assert_eq!(job.printed, "cdg");
}
