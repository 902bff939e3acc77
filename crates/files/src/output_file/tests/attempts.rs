use super::*;
use crate::output_file::{mentions_attempts, new_id, parent, staging};
use std::fs;
use tempfile::TempDir;

fn writing<'a>(target: &'a Target<'a>, content: &str) -> Attempt<'a> {
    let attempt = start(target, &mut Vec::new());
    fs::write(attempt.path(), content).unwrap();
    attempt
}

fn succeed(attempt: Attempt<'_>) -> AttemptEnd {
    attempt.finish(CommandEnd::Succeeded, &mut Vec::new())
}

fn entries(directory: &TempDir) -> usize {
    fs::read_dir(directory).unwrap().count()
}

#[test]
fn a_failed_attempt_removes_a_killed_attempt_and_spares_a_running_attempt() {
    let directory = TempDir::new().unwrap();
    let settings = settings("a");
    let input = directory.path().join("a");
    let target = target(&settings, &input);

    // Dropping an attempt leaves what a killed worker leaves.
    let killed = writing(&target, "half").path().to_owned();
    let running = writing(&target, "whole");
    writing(&target, "bad").finish(CommandEnd::Failed, &mut Vec::new());
    assert!(!killed.exists() && !target.path.exists());

    assert!(matches!(succeed(running), AttemptEnd::Created));
    assert_eq!(fs::read_to_string(&target.path).unwrap(), "whole");
    assert_eq!(entries(&directory), 1);
}

#[test]
fn a_slower_attempt_keeps_its_directory_but_commits_nothing() {
    let directory = TempDir::new().unwrap();
    let settings = settings("a");
    let input = directory.path().join("a");
    let target = target(&settings, &input);

    let slow = writing(&target, "slow");
    assert!(matches!(
        succeed(writing(&target, "fast")),
        AttemptEnd::Created
    ));
    assert!(slow.path().exists());

    assert!(matches!(succeed(slow), AttemptEnd::Superseded));
    assert_eq!(fs::read_to_string(&target.path).unwrap(), "fast");
    assert_eq!(entries(&directory), 1);
}

#[test]
fn an_evicted_attempt_commits_nothing_even_if_its_command_makes_the_directory_again() {
    let directory = TempDir::new().unwrap();
    let settings = settings("a");
    let input = directory.path().join("a");
    let target = target(&settings, &input);

    let slow = writing(&target, "first half");
    staging::evict(parent(slow.path()));
    fs::create_dir_all(parent(slow.path())).unwrap();
    fs::write(slow.path(), "second half").unwrap();

    assert!(matches!(succeed(slow), AttemptEnd::Failed { .. }));
    assert_eq!(entries(&directory), 0);
}

#[test]
fn nothing_but_the_directories_of_attempts_is_removed() {
    let directory = TempDir::new().unwrap();
    let other = TempDir::new().unwrap();
    let settings = settings("a");

    let input = directory.path().join("a");
    let linked = target(&settings, &input);
    let foreign = other.path().join(new_id());
    fs::create_dir(&foreign).unwrap();
    std::os::unix::fs::symlink(other.path(), staging::attempts_of(&linked.path)).unwrap();
    assert!(Attempt::start(&linked, &mut Vec::new()).is_err());
    assert!(foreign.exists());

    let input = directory.path().join("b");
    let annotated = target(&settings, &input);
    let notes = staging::attempts_of(&annotated.path).join("notes");
    fs::create_dir_all(&notes).unwrap();
    assert!(matches!(
        succeed(writing(&annotated, "")),
        AttemptEnd::Created
    ));
    assert!(notes.exists());
}

#[test]
fn a_file_that_has_left_a_directory_too_large_to_list_is_kept() {
    let directory = TempDir::new().unwrap();
    let settings = settings("a");
    let input = directory.path().join("a");
    let target = target(&settings, &input);

    fs::create_dir_all(input.join("deep")).unwrap();
    for number in 0..4100 {
        fs::write(input.join(format!("deep/{number}")), "").unwrap();
    }
    for old in [&input, &input.join("deep")] {
        fs::File::open(old)
            .unwrap()
            .set_modified(std::time::UNIX_EPOCH)
            .unwrap();
    }

    let harmless = writing(&target, "half").finish(CommandEnd::Failed, &mut Vec::new());
    assert!(matches!(
        harmless,
        AttemptEnd::Failed { obstacle: None, .. }
    ));
    assert_eq!(entries(&directory), 1);

    let attempt = start(&target, &mut Vec::new());
    fs::rename(input.join("deep/7"), attempt.path()).unwrap();
    let moved = attempt.finish(CommandEnd::Failed, &mut Vec::new());
    assert!(matches!(
        moved,
        AttemptEnd::Failed {
            obstacle: Some(_),
            ..
        }
    ));
    assert_eq!(entries(&directory), 2);
}

#[test]
fn only_the_exact_name_is_a_directory_of_attempts() {
    assert!(mentions_attempts(b"in/.wq-0123456789abcdef/x/a.csv"));
    assert!(mentions_attempts(b".wq-0123456789abcdef"));
    for text in [
        ".wq-",
        "a/.wq-notes/b",
        ".wq-0123456789abcdef0/a",
        ".wq-0123456789abcdeg/a",
    ] {
        assert!(!mentions_attempts(text.as_bytes()), "{text}");
    }
}
