mod silence;
mod suspension;

use super::*;

const LINK: Link = Link {
    silence_timeout: Duration::from_secs(40),
    lease: Duration::from_secs(35),
    is_tunnelled: true,
};

const UNTIL_DONE: SupervisorSettings = SupervisorSettings {
    until_done: true,
    has_max_tasks: false,
    counts_failures: false,
    counts_dead_letters: true,
    exit_when_empty: false,
    closing_time: Duration::ZERO,
    retry_for: RetryFor::Forever,
};

const PLAIN: SupervisorSettings = SupervisorSettings {
    until_done: false,
    ..UNTIL_DONE
};

impl Supervisor {
    /// Two hosts, of which the first `running` have a worker.
    fn with(settings: SupervisorSettings, running: usize) -> Self {
        let mut supervisor = Self::new(2, settings, LINK);
        (0..running).for_each(|index| supervisor.on_event(index, Event::Started));
        supervisor.taken();
        supervisor
    }

    fn taken(&mut self) -> Vec<(usize, SupervisorAction)> {
        self.actions.drain(..).collect()
    }

    /// Lets time pass while the `alive` hosts ping.
    fn pass(&mut self, seconds: u64, alive: &[usize]) {
        let end = self.now + Duration::from_secs(seconds);
        while self.now < end {
            for index in alive {
                self.on_event(*index, Event::Ping);
            }
            self.on_tick();
        }
    }

    fn exit(&mut self, index: usize, code: u8, error: Option<&str>) {
        let code = ExitCode(code);
        let error = error.map(str::to_owned);
        self.on_event(index, Event::Exited(Exit { code, error }, Reason::NoTasks));
    }

    fn succeed(&mut self, index: usize, reason: Reason) {
        let code = ExitCode::DONE;
        let error = None;
        self.on_event(index, Event::Exited(Exit { code, error }, reason));
    }

    fn kill(&mut self, index: usize) {
        self.on_event(
            index,
            Event::Terminated(Failure::transient("killed".to_owned())),
        );
    }

    fn cut(&mut self, index: usize) {
        self.on_event(index, Event::Failed(Failure::transient("cut".to_owned())));
    }

    fn code(&mut self) -> Option<u8> {
        self.outcome().map(|exit| exit.code.0)
    }

    /// The number of warnings and of connection attempts since the last call.
    fn counts(&mut self) -> (usize, usize) {
        let actions = self.taken();
        let count = |is: fn(&SupervisorAction) -> bool| {
            actions.iter().filter(|(_, action)| is(action)).count()
        };
        (
            count(|action| {
                matches!(
                    action,
                    SupervisorAction::Warn(_)
                        | SupervisorAction::Announce(Change::Lost | Change::Refused, _)
                )
            }),
            count(|action| *action == SupervisorAction::Connect),
        )
    }
}

#[test]
fn a_lost_host_is_named_once_and_tried_with_backoff() {
    let mut job = Supervisor::with(UNTIL_DONE, 2);
    job.cut(1);
    for seconds in [1, 2, 4] {
        job.pass(seconds, &[0]);
        job.on_event(1, Event::Started);
        job.on_event(
            1,
            Event::NotStarted(Failure::permanent("no program".to_owned())),
        );
    }
    job.pass(7, &[0]);
    assert_eq!(job.counts(), (1, 3));
    job.exit(0, 0, None);
    assert_eq!(job.code(), Some(0));
}

#[test]
fn a_refusing_host_is_not_tried_again() {
    let mut job = Supervisor::with(PLAIN, 1);
    job.on_event(1, Event::Failed(Failure::permanent("denied".to_owned())));
    job.pass(100, &[0]);
    assert_eq!((job.counts(), job.code()), ((1, 0), None));
}

#[test]
fn without_a_started_host_the_job_ends_after_one_try_each() {
    let mut job = Supervisor::with(UNTIL_DONE, 0);
    job.cut(0);
    assert_eq!(job.code(), None);
    job.cut(1);
    assert_eq!(job.code(), Some(69));
}

#[test]
fn lost_hosts_are_awaited_until_retry_for_or_a_signal() {
    let retry_for = RetryFor::AtMost(Duration::from_secs(10));
    for (signals, seconds, code) in [(0, 1, 69), (1, 0, 75)] {
        let mut job = Supervisor::with(SupervisorSettings { retry_for, ..PLAIN }, 2);
        job.cut(0);
        job.cut(1);
        job.pass(9, &[]);
        assert_eq!(job.code(), None);
        (0..signals).for_each(|_| job.on_request(&AgentRequest::Stop));
        job.pass(seconds, &[]);
        assert_eq!(job.code(), Some(code));
    }
}

#[test]
fn a_host_that_hangs_does_not_delay_the_end() {
    // The second host hangs while connecting, hangs as a whole, or has a worker that hangs.
    for (running, alive, seconds) in [(1, &[][..], 0), (2, &[], 3), (2, &[1], 5)] {
        let mut job = Supervisor::with(UNTIL_DONE, running);
        job.exit(0, 1, Some("finished, with 1 dead letter (--fail)"));
        job.pass(seconds, alive);
        assert_eq!(job.code(), Some(1));
    }
}

#[test]
fn a_worker_may_close_its_commands_and_finish_its_output() {
    let closing_time = Duration::from_secs(5);
    let mut job = Supervisor::with(
        SupervisorSettings {
            closing_time,
            ..UNTIL_DONE
        },
        2,
    );
    job.exit(0, 0, None);
    job.taken();
    for _ in 0..3 {
        job.pass(7, &[1]);
        job.on_event(1, Event::Output);
    }
    assert_eq!((job.taken(), job.code()), (vec![], None));
    job.pass(8, &[1]);
    assert_eq!(
        job.taken(),
        [(1, SupervisorAction::Send(AgentRequest::Stop))]
    );
    job.exit(1, 75, Some("stopped early"));
    assert_eq!(job.code(), Some(0));
}

#[test]
fn exit_codes_are_those_of_one_worker() {
    for (settings, exits, expected) in [
        (UNTIL_DONE, [75, 0], 0),
        (UNTIL_DONE, [77, 0], 0),
        (UNTIL_DONE, [0, 69], 0),
        (UNTIL_DONE, [75, 75], 75),
        (UNTIL_DONE, [77, 77], 77),
        (PLAIN, [1, 0], 1),
        (PLAIN, [130, 0], 130),
        (PLAIN, [69, 0], 0),
        // Nobody has looked at the queue since the error.
        (PLAIN, [0, 69], 69),
    ] {
        let mut job = Supervisor::with(settings, 2);
        job.exit(0, exits[0], None);
        assert_eq!(job.code(), None);
        job.exit(1, exits[1], None);
        assert_eq!(job.code(), Some(expected), "{exits:?}");
    }
}

#[test]
fn a_loss_after_the_others_have_left_gets_one_try() {
    let mut job = Supervisor::with(PLAIN, 2);
    job.exit(0, 0, None);
    job.cut(1);
    job.pass(6, &[]);
    assert_eq!((job.counts(), job.code()), ((1, 0), None));
    job.pass(1, &[]);
    assert_eq!((job.counts(), job.code()), ((0, 1), None));
    job.cut(1);
    assert_eq!(job.code(), Some(75));
}

#[test]
fn only_a_worker_that_could_have_taken_its_tasks_makes_up_for_a_loss() {
    for (seconds, reason, code) in [
        (43, Reason::NoTasks, Some(0)),
        // The lost host's tunnel may still hold its tasks.
        (42, Reason::NoTasks, None),
        (6, Reason::NoTasks, None),
        (43, Reason::MaxTasks, None),
        (43, Reason::Requested, Some(0)),
        // A job that is told to stop starts no worker.
        (6, Reason::Requested, Some(75)),
    ] {
        let mut job = Supervisor::with(PLAIN, 2);
        job.cut(1);
        job.pass(seconds, &[0]);
        job.succeed(0, reason);
        assert_eq!(job.code(), code, "{seconds} {reason:?}");
        if code.is_none() {
            job.pass(1, &[]);
            job.on_event(1, Event::PredecessorGone);
            job.on_event(1, Event::Started);
            job.succeed(1, reason);
            assert_eq!(job.code(), Some(0));
        }
    }
}

#[test]
fn max_tasks_does_not_make_up_for_an_error() {
    let mut job = Supervisor::with(PLAIN, 2);
    job.exit(1, 69, None);
    job.succeed(0, Reason::MaxTasks);
    assert_eq!(job.code(), Some(69));
}

#[test]
fn fail_counts_what_a_lost_worker_has_or_may_have_given_up() {
    let kill: fn(&mut Supervisor, usize) = Supervisor::kill;
    let cut = Supervisor::cut;
    for (counts_failures, failures, lose, code) in [
        (true, 0, kill, 0),
        (true, 1, kill, 1),
        (true, 0, cut, 75),
        (true, 1, cut, 1),
        (false, 1, cut, 0),
    ] {
        let mut job = Supervisor::with(
            SupervisorSettings {
                counts_failures,
                ..PLAIN
            },
            2,
        );
        (0..failures).for_each(|_| job.on_given_up());
        lose(&mut job, 1);
        job.pass(43, &[0]);
        job.exit(0, 0, None);
        assert_eq!(job.code(), Some(code));
    }
}

#[test]
fn the_dead_letter_of_a_lost_worker_fails_a_job_that_ends_by_itself() {
    let mut job = Supervisor::with(PLAIN, 2);
    job.on_dead_letter();
    job.cut(1);
    job.pass(43, &[0]);
    job.exit(0, 0, None);
    assert_eq!(job.code(), Some(1));
}

#[test]
fn a_dead_letter_fails_a_finished_job_although_its_worker_was_stopped() {
    let mut job = Supervisor::with(UNTIL_DONE, 2);
    job.on_dead_letter();
    let stopped = Exit {
        code: ExitCode::NOT_ACCEPTED,
        error: None,
    };
    job.on_event(1, Event::Exited(stopped, Reason::Requested));
    job.exit(0, 0, None);
    assert_eq!(job.code(), Some(1));
}

#[test]
fn with_max_tasks_a_slow_host_gets_its_share() {
    for (has_max_tasks, code) in [(false, Some(0)), (true, None)] {
        let mut job = Supervisor::with(
            SupervisorSettings {
                has_max_tasks,
                ..PLAIN
            },
            1,
        );
        job.exit(0, 0, None);
        assert_eq!(job.code(), code);
    }
}
