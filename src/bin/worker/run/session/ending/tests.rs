use super::*;

/// A change to the facts of a run that has created a job of ten inputs, and has done them all.
type Change = fn(&mut Facts);

fn facts(changes: &[Change]) -> Facts {
    let mut facts = Facts {
        origin: Origin::New,
        stop: Stop {
            verdict: Some(Verdict::default()),
            ..Stop::default()
        },
        errors: Errors::default(),
        has_used_broker: true,
        figures: Ok(figures(JobStatus::Done, 10)),
        successes: 10,
        suspects: 0,
    };

    for change in changes {
        change(&mut facts);
    }
    facts
}

fn figures(state: JobStatus, done: u64) -> Figures {
    Figures {
        sent: None,
        state,
        done,
        left: 0,
        dead: 0,
        discarded: 0,
        outdated: 0,
        unlisted: 0,
    }
}

fn fail(facts: &mut Facts, kind: Kind) {
    facts.errors.first = Some(kind);
    facts.errors.code = Some(Fault::new(kind, "").exit_code());
}

fn halt(facts: &mut Facts, code: ExitCode) {
    let reason = "enough".to_owned();
    facts.stop.halted = Some(Halted { reason, code });
}

const STOPPED: Change = |facts| {
    facts.stop.verdict = None;
    facts.figures = Ok(figures(JobStatus::Unfinished, 4));
};
const FAILED: Change = |facts| facts.figures = Ok(figures(JobStatus::Failed, 9));
const UNTOUCHED: Change = |facts| facts.figures = Ok(figures(JobStatus::Unfinished, 0));
const UNCOUNTED: Change = |facts| facts.figures = Err(Fault::new(Kind::Queue, ""));
const DOUBTFUL: Change = |facts| facts.stop.verdict.as_mut().unwrap().is_doubtful = true;
const SUSPECT: Change = |facts| facts.suspects = 1;
const SIGNAL: Change = |facts| facts.stop.signal_reason = Some("signal");
const HALT_ON_SUCCESS: Change = |facts| halt(facts, ExitCode::DONE);
const HALT_ON_FAILURE: Change = |facts| halt(facts, ExitCode::FAILURE);
const BROKER_LOST: Change = |facts| fail(facts, Kind::Lost);
const ONLY_A_SYMPTOM: Change = |facts| facts.errors.code = None;
const DISK_FULL: Change = |facts| facts.errors.of_sink = Some(Fault::new(Kind::InputOutput, ""));
const EMPTY: Change = |facts| facts.stop.has_sent_nothing = true;
const WITHOUT_BROKER: Change = |facts| facts.has_used_broker = false;
const CANNOT_START: Change = |facts| {
    facts.stop.cannot_start = true;
    fail(facts, Kind::Config);
};
const RESUMED: Change = |facts| {
    let earlier_options = Vec::new();
    facts.origin = Origin::Resumed { earlier_options };
};

#[test]
fn the_exit_code_and_the_record_follow_from_the_facts() {
    let succeeded = Some(End::Succeeded);
    let lost = "its broker was lost";
    let unwritten = "a file could not be read or written";
    let table: [(&[Change], u8, Option<End>, &str); 16] = [
        (&[], 0, succeeded, ""),
        (&[FAILED], 1, None, ""),
        (&[DOUBTFUL], 1, Some(End::Failed), ""),
        (&[UNCOUNTED], 73, None, ""),
        (&[SIGNAL], 0, succeeded, ""),
        (&[DISK_FULL], 74, None, unwritten),
        (&[STOPPED], 75, None, "it was told to stop early"),
        (&[STOPPED, UNCOUNTED, SIGNAL], 75, None, "signal"),
        (&[STOPPED, HALT_ON_SUCCESS], 0, None, "enough (--halt)"),
        (&[STOPPED, HALT_ON_FAILURE], 1, None, "enough (--halt)"),
        (&[STOPPED, HALT_ON_SUCCESS, DISK_FULL], 74, None, unwritten),
        (&[STOPPED, HALT_ON_SUCCESS, BROKER_LOST], 69, None, lost),
        (&[STOPPED, BROKER_LOST, SIGNAL], 69, None, "signal"),
        (&[STOPPED, BROKER_LOST, DISK_FULL], 74, None, unwritten),
        (&[STOPPED, BROKER_LOST, ONLY_A_SYMPTOM], 75, None, lost),
        (&[STOPPED, CANNOT_START], 78, None, "of an error"),
    ];

    for (row, (changes, code, end, reason)) in table.into_iter().enumerate() {
        let facts = facts(changes);
        let outcome = plan(&facts).outcome;
        let stop_reason = outcome.stop_reason.unwrap_or_default();
        assert_eq!(
            (
                decide(&facts, &Disposal::Saved).code,
                outcome.end,
                stop_reason.as_str()
            ),
            (ExitCode(code), end, reason),
            "row {row}"
        );
    }
}

#[test]
fn the_exit_code_includes_what_became_of_the_job() {
    let unsaved = || Disposal::NotSaved(Fault::new(Kind::InputOutput, ""));
    let table: [(&[Change], Disposal, u8); 5] = [
        (&[], unsaved(), 74),
        (&[STOPPED, BROKER_LOST], unsaved(), 74),
        (&[EMPTY, UNTOUCHED], Disposal::Deleted, 0),
        (&[EMPTY, STOPPED], Disposal::Deleted, 75),
        (&[CANNOT_START, UNTOUCHED], Disposal::Deleted, 78),
    ];

    for (row, (changes, disposal, code)) in table.into_iter().enumerate() {
        let ending = decide(&facts(changes), &disposal);
        assert_eq!(ending.code, ExitCode(code), "row {row}");
    }
}

#[test]
fn only_a_new_job_without_outcomes_is_deleted() {
    let table: [(&[Change], Option<Deletion>); 9] = [
        (&[], None),
        (&[EMPTY], Some(Deletion::Empty)),
        (&[EMPTY, RESUMED], None),
        (&[STOPPED, UNTOUCHED], None),
        (&[CANNOT_START, UNTOUCHED], Some(Deletion::Mistyped)),
        (&[CANNOT_START, STOPPED], None),
        (&[CANNOT_START, UNCOUNTED], None),
        (&[CANNOT_START, UNTOUCHED, SUSPECT], None),
        (&[CANNOT_START, UNTOUCHED, RESUMED], None),
    ];

    for (row, (changes, deletion)) in table.into_iter().enumerate() {
        assert_eq!(plan(&facts(changes)).deletion, deletion, "row {row}");
    }
}

#[test]
fn the_record_claims_only_what_is_known() {
    let outcome = |changes: &[Change]| plan(&facts(changes)).outcome;

    assert_eq!(outcome(&[]).successes, Some(10));
    assert_eq!(outcome(&[DISK_FULL]).successes, None);

    assert_eq!(outcome(&[]).stale_tasks, Some(0));
    assert_eq!(outcome(&[STOPPED]).stale_tasks, None);
    assert_eq!(outcome(&[WITHOUT_BROKER]).stale_tasks, None);
}

#[test]
fn options_with_which_no_worker_starts_are_taken_back() {
    let restores = |changes: &[Change]| plan(&facts(changes)).outcome.earlier_options.is_some();

    assert!(restores(&[RESUMED, STOPPED, CANNOT_START]));
    assert!(!restores(&[RESUMED, STOPPED, BROKER_LOST]));
}
