use super::*;

fn policy(on_failure: OnFailure) -> FailurePolicy {
    FailurePolicy {
        on_failure,
        retries: 3,
        backoff: Duration::from_secs(1),
        backoff_max: Duration::from_secs(3),
        fatal_exit: vec![64, 65],
    }
}

#[test]
fn retries_back_off_exponentially_and_end_as_dead_letters() {
    let policy = policy(OnFailure::Retry);
    let decisions: Vec<_> = (1..=4)
        .map(|attempt| policy.decide(&ExitStatus::Exit(1), attempt))
        .collect();
    let retry = |seconds| Disposition::Retry(Duration::from_secs(seconds));
    assert_eq!(
        decisions,
        [retry(1), retry(2), retry(3), Disposition::DeadLetter]
    );
    assert_eq!(policy.delay_after(u64::MAX), policy.backoff_max);
}

#[test]
fn only_exit_code_0_is_done() {
    let policy = policy(OnFailure::Drop);
    assert_eq!(policy.decide(&ExitStatus::Exit(0), 9), Disposition::Done);
    for status in [
        ExitStatus::Exit(1),
        ExitStatus::Signal(9),
        ExitStatus::TimedOut(Duration::ZERO),
        ExitStatus::NotStarted(String::new()),
    ] {
        assert_eq!(policy.decide(&status, 1), Disposition::Drop);
    }
}

#[test]
fn permanent_failures_are_not_retried() {
    for on_failure in [OnFailure::Retry, OnFailure::Requeue, OnFailure::Drop] {
        let policy = policy(on_failure);
        assert_eq!(
            policy.decide(&ExitStatus::Exit(65), 1),
            Disposition::DeadLetter
        );
        let impossible = ExitStatus::Impossible("NUL".to_owned());
        assert_eq!(policy.decide(&impossible, 1), Disposition::DeadLetter);
    }
}
