use super::*;

/// Builds facts from a description of the line, and of the jobs from the latest on, separated by semicolons.
/// Without further words, a job has this line and directory, and is unfinished.
/// A number says how many inputs of the list it has.
fn facts(line: &str, jobs: &str) -> Facts {
    let has = |word| line.split(' ').any(|other| other == word);
    let jobs = jobs.split(';').filter(|job| !job.is_empty());
    Facts {
        line: LineFacts {
            is_named: has("named"),
            lacks_command: has("no-command"),
            grouping: Grouping::None,
            has_used_joblog: has("joblog"),
            has_unseen_inputs: has("pipe"),
        },
        jobs: jobs.zip((1..=100).rev()).map(job).collect(),
    }
}

fn job((description, started_ms): (&str, u64)) -> JobFacts {
    let mut job = JobFacts {
        is_of_line: true,
        started_ms,
        is_here: true,
        has_same_command: true,
        ..JobFacts::default()
    };
    for word in description.split_whitespace() {
        match word {
            "job" => {}
            "cut-short" => job.hides_before_ms = Some(started_ms),
            "ended" => job.has_ended = true,
            "running" => job.is_running = true,
            "held" => job.holds_output = true,
            "0.5.0" => job.memory = Memory::EarlierRelease,
            "too-long" => job.memory = Memory::TooLong,
            "groups" => job.grouping = Grouping::Stdin(2),
            "joblog" => job.owns_joblog = true,
            "other-command" => (job.is_of_line, job.has_same_command) = (false, false),
            "not-named" => job.is_of_line = false,
            "elsewhere" => (job.is_of_line, job.is_here) = (false, false),
            number => job.listed = number.parse().unwrap(),
        }
    }
    job
}

#[test]
fn a_line_without_a_job_starts_one() {
    for (line, jobs, obsolete) in [
        ("", "", None),
        ("", "elsewhere ended", None),
        ("", "0.5.0 ended; ended", Some(0)),
        ("", "other-command", None),
        ("", "other-command running", None),
        ("named", "not-named", None),
    ] {
        let expected = Action::Start { obsolete };
        assert_eq!(decide(&facts(line, jobs)), expected, "{line}: {jobs}");
    }
}

#[test]
fn the_job_with_most_of_the_list_is_continued() {
    for (case, jobs, expected, expected_consulted) in [
        ("the same line again", "ended", 0, &[0][..]),
        (
            "another command in between",
            "other-command; ended",
            1,
            &[1],
        ),
        ("one input by hand", "ended 1; ended 20", 1, &[0, 1]),
        (
            "the whole list without --resume",
            "20; ended 20",
            0,
            &[0, 1],
        ),
        (
            "a small job after an unrelated job",
            "2; ended 0",
            0,
            &[0, 1],
        ),
        ("only new names", "ended 0; ended 0", 0, &[0, 1]),
        ("held output", "held 19; ended 20", 0, &[0, 1]),
        (
            "a list that was cut short",
            "cut-short 1; ended 20",
            0,
            &[0],
        ),
        (
            "the same, after one input by hand",
            "1; cut-short 5; ended 20",
            1,
            &[0, 1],
        ),
        (
            "a job that cannot tell",
            "1; 0.5.0 ended; ended 20",
            0,
            &[0],
        ),
        (
            "an unrelated list is running",
            "ended 3; running 0",
            0,
            &[0, 1],
        ),
        ("-q", "ended; not-named ended", 0, &[0]),
    ] {
        let Action::Continue { job, consulted } = decide(&facts("", jobs)) else {
            panic!("{case}");
        };
        assert_eq!((job, &*consulted), (expected, expected_consulted), "{case}");
    }
}

#[test]
fn a_line_that_could_repeat_or_overwrite_something_is_refused() {
    for (line, jobs, expected) in [
        ("", "running groups", Refusal::Running(0)),
        ("", "ended 1; running 20", Refusal::Running(1)),
        ("pipe", "ended 1; running 0", Refusal::Running(1)),
        ("joblog", "elsewhere joblog", Refusal::ForeignJoblog(None)),
        ("", "0.5.0", Refusal::NoDigests(0)),
        ("named", "0.5.0 ended", Refusal::NoDigests(0)),
        ("", "too-long ended", Refusal::NoDigests(0)),
        ("named", "groups", Refusal::OtherGroups(0)),
        ("no-command", "other-command", Refusal::MissingCommand(0)),
        ("joblog", "job", Refusal::ForeignJoblog(None)),
        (
            "joblog",
            "other-command joblog",
            Refusal::ForeignJoblog(Some(0)),
        ),
    ] {
        let action = decide(&facts(line, jobs));
        assert_eq!(action, Action::Refuse(expected), "{line}: {jobs}");
    }
}

#[test]
fn the_log_of_any_job_of_the_line_is_continued() {
    for jobs in ["joblog", "1; joblog 0", "cut-short; joblog"] {
        let action = decide(&facts("joblog", jobs));
        assert!(matches!(action, Action::Continue { job: 0, .. }), "{jobs}");
    }
}

#[test]
fn the_broker_is_needed_only_for_what_it_has_or_gets() {
    for (content, job, expected) in [
        (Content::Empty, "shared leftovers", Step::Nothing),
        (Content::Work, "ended", Step::Send),
        (Content::Done, "", Step::Conclude),
        (Content::Done, "ended shared", Step::Conclude),
        (Content::Done, "shared", Step::Send),
        (Content::Done, "leftovers", Step::Send),
    ] {
        let step = next_step(ListFacts {
            content,
            has_ended: job.contains("ended"),
            is_shared: job.contains("shared"),
            has_leftovers: job.contains("leftovers"),
        });
        assert_eq!(step, expected, "{content:?} {job}");
    }
}
