use super::*;
use wq_ledger::Counts;

/// The state and the counts of a job of ten inputs, of which `done` have succeeded.
fn figures(
    done: u64,
    (tasks, dead): (u64, u64),
    progress: Progress,
    change: fn(&mut Record, &mut Totals),
) -> String {
    let mut record = Record {
        sent: Some(10),
        ..Record::default()
    };
    let mut totals = Totals {
        inputs: Counts {
            done,
            ..Counts::default()
        },
        ..Totals::default()
    };
    change(&mut record, &mut totals);
    let leftovers = Leftovers {
        tasks,
        dead,
        ..Leftovers::default()
    };
    let it = Figures::new(&record, totals, leftovers, progress);
    format!(
        "{:?} {} {} {} {}",
        it.state, it.done, it.left, it.dead, it.discarded
    )
}

#[test]
fn copies_in_the_broker_do_not_count() {
    assert_eq!(
        figures(6, (10, 0), Progress::Stopped, |_, _| {}),
        "Unfinished 6 4 0 0"
    );
    assert_eq!(
        figures(9, (0, 2), Progress::Exhausted, |_, _| {}),
        "Failed 9 0 1 0"
    );
    assert_eq!(
        figures(10, (10, 0), Progress::Stopped, |_, _| {}),
        "Unfinished 10 0 0 0"
    );
}

#[test]
fn only_a_recorded_success_counts_as_done() {
    assert_eq!(
        figures(10, (0, 0), Progress::Exhausted, |_, _| {}),
        "Done 10 0 0 0"
    );
    assert_eq!(
        figures(7, (0, 1), Progress::Exhausted, |_, _| {}),
        "Failed 7 0 1 2"
    );
    assert_eq!(
        figures(7, (0, 0), Progress::Running, |_, _| {}),
        "Running 7 3 0 0"
    );
}

#[test]
fn held_output_or_a_cut_list_keeps_a_job_from_being_done() {
    assert_eq!(
        figures(10, (0, 0), Progress::Exhausted, |_, it| it.held = 1),
        "Unfinished 10 0 0 0"
    );
    assert_eq!(
        figures(10, (2, 0), Progress::Stopped, |it, _| it.sent = None),
        "Incomplete 10 2 0 0"
    );
}

#[test]
fn added_tasks_count_too() {
    let shared =
        |_: &mut Record, totals: &mut Totals| (totals.is_shared, totals.added.done) = (true, 3);
    assert_eq!(
        figures(10, (0, 2), Progress::Exhausted, shared),
        "Failed 13 0 2 0"
    );
    let succeeded = |record: &mut Record, _: &mut Totals| record.end = Some(End::Succeeded);
    assert_eq!(
        figures(0, (1, 0), Progress::Stopped, succeeded),
        "Unfinished 10 1 0 0"
    );
}
