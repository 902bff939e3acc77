use super::*;

/// Builds facts from a description of the line, and of the jobs from the latest on, separated by semicolons.
/// Without further words, a job has this line, runs in this directory and is unfinished.
fn facts(line: &str, jobs: &str) -> Facts {
    let has = |word| line.split(' ').any(|it| it == word);
    let jobs = jobs.split(';').filter(|it| !it.is_empty());
    Facts {
        line: LineFacts {
            is_named: has("named"),
            lacks_command: has("no-command"),
            group: None,
            has_used_joblog: has("joblog"),
        },
        jobs: jobs.map(job).collect(),
    }
}

fn job(description: &str) -> JobFacts {
    let mut job = JobFacts {
        is_of_line: true,
        is_here: true,
        has_same_command: true,
        ..JobFacts::default()
    };
    for word in description.split_whitespace() {
        match word {
            "job" => {}
            "ended" => job.has_ended = true,
            "running" => job.is_running = true,
            "0.5.0" => job.memory = Memory::EarlierRelease,
            "too-long" => job.memory = Memory::TooLong,
            "groups" => job.group = Some(2),
            "joblog" => job.owns_joblog = true,
            "other-command" => (job.is_of_line, job.has_same_command) = (false, false),
            _ => panic!("unknown word {word}"),
        }
    }
    job
}

#[test]
fn a_line_starts_or_continues_a_job() {
    let start = |unfinished| Action::Start { unfinished };
    for (line, jobs, expected) in [
        ("", "", start(None)),
        ("", "job; job", Action::Continue(0)),
        ("", "other-command; ended", Action::Continue(1)),
        ("", "other-command", start(Some(0))),
        ("", "other-command running", start(None)),
        ("named", "other-command", start(None)),
        ("", "0.5.0 ended", start(None)),
        ("joblog", "joblog", Action::Continue(0)),
    ] {
        assert_eq!(decide(&facts(line, jobs)), expected, "{line}: {jobs}");
    }
}

#[test]
fn a_line_that_could_repeat_or_overwrite_something_is_refused() {
    for (line, jobs, expected) in [
        ("", "running groups", Refusal::Running(0)),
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
fn the_broker_is_needed_only_for_work() {
    for (content, has_ended, is_shared, expected) in [
        (Content::Empty, false, true, Step::Nothing),
        (Content::Work, true, false, Step::Send),
        (Content::Done, false, false, Step::Conclude),
        (Content::Done, true, true, Step::Conclude),
        (Content::Done, false, true, Step::Send),
    ] {
        assert_eq!(next_step(content, has_ended, is_shared), expected);
    }
}
