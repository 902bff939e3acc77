//! Silent hosts, against a model of the queue's workers.

use super::*;
use crate::protocol::MAX_SUSPENSION;

impl Supervisor {
    /// Like [`Self::pass`], and answers each count of the workers with `free`. Returns the changes.
    fn outage(
        &mut self,
        seconds: u64,
        alive: &[usize],
        free: Option<usize>,
    ) -> Vec<(usize, Change)> {
        let mut changes = Vec::new();
        for _ in 0..seconds {
            self.pass(1, alive);
            while let Some((index, action)) = self.next_action() {
                match action {
                    SupervisorAction::CountFree => self.on_free_workers(free),
                    SupervisorAction::Announce(change, _) => changes.push((index, change)),
                    _ => {}
                }
            }
        }
        changes
    }
}

#[test]
fn silence_costs_no_work_while_nobody_could_take_over() {
    for (alive, free) in [(&[][..], Some(0)), (&[], None), (&[0], Some(0))] {
        let mut job = Supervisor::with(UNTIL_DONE, 2);
        let changes = job.outage(300, alive, free);
        assert_eq!(changes.last(), Some(&(1, Change::Silent)));
        assert_eq!(changes.len(), 2 - alive.len());
        assert_eq!(
            job.outage(1, &[0, 1], free).last(),
            Some(&(1, Change::Returned))
        );
    }
}

#[test]
fn a_free_worker_takes_over_within_a_minute() {
    // The free worker is another host, or was not started by this launcher, or cannot be asked.
    for (running, alive, free) in [(2, &[1][..], Some(1)), (1, &[], Some(1)), (2, &[1], None)] {
        let mut job = Supervisor::with(UNTIL_DONE, running);
        job.hosts[running..]
            .iter_mut()
            .for_each(|host| host.phase = Phase::Over);
        assert_eq!(job.outage(40, alive, free), [(0, Change::Silent)]);
        assert_eq!(job.outage(1, alive, free), [(0, Change::Lost)]);
    }
    let mut job = Supervisor::with(UNTIL_DONE, 2);
    job.outage(600, &[1], Some(0));
    assert_eq!(job.outage(4, &[1], Some(1)), [(0, Change::Lost)]);
}

#[test]
fn one_free_worker_costs_only_one_host_its_work() {
    let mut job = Supervisor::with(UNTIL_DONE, 2);
    job.outage(40, &[], Some(1));
    assert_eq!(job.outage(7, &[], Some(1)), [(0, Change::Lost)]);
}

#[test]
fn the_first_host_back_leaves_the_others_time_to_follow() {
    let mut common_outage = Supervisor::with(UNTIL_DONE, 2);
    common_outage.outage(300, &[], Some(0));
    // No time passes for a launcher that is stopped.
    let mut stopped = Supervisor::with(UNTIL_DONE, 2);
    stopped.on_event(0, Event::Suspended(Duration::from_secs(300)));
    for mut job in [common_outage, stopped] {
        assert!(!job.outage(120, &[0], Some(1)).contains(&(1, Change::Lost)));
        assert_eq!(job.outage(10, &[0], Some(1)), [(1, Change::Lost)]);
    }
}

#[test]
fn a_host_that_has_left_comes_back_to_take_over() {
    let mut job = Supervisor::with(PLAIN, 2);
    job.exit(0, 0, None);
    assert_eq!(
        job.outage(41, &[], Some(0)).last(),
        Some(&(1, Change::Lost))
    );
    job.pass(7, &[]);
    job.cut(1);
    assert_eq!((job.counts().1, job.code()), (2, None));
    job.on_event(0, Event::Started);
    job.exit(0, 0, None);
    assert_eq!(job.code(), Some(0));
}

#[test]
fn a_host_is_given_up_if_the_others_stop_during_its_silence() {
    for reason in [Reason::Requested, Reason::MaxTasks] {
        let mut job = Supervisor::with(PLAIN, 2);
        job.outage(1, &[0], Some(0));
        job.succeed(0, reason);
        assert_eq!(
            job.outage(40, &[], Some(0)),
            [(1, Change::Silent), (1, Change::Lost)]
        );
        job.pass(7, &[]);
        job.cut(1);
        assert_eq!(job.code(), Some(75));

        // A host that has outlasted the others is the only one.
        let mut job = Supervisor::with(PLAIN, 2);
        job.succeed(0, reason);
        job.outage(1, &[1], Some(0));
        assert_eq!(job.outage(300, &[], Some(0)), [(1, Change::Silent)]);
    }
}

#[test]
fn silence_is_bounded() {
    let limited = SupervisorSettings {
        retry_for: RetryFor::AtMost(Duration::from_secs(100)),
        ..UNTIL_DONE
    };
    for (settings, seconds, code) in [
        (limited, 100, Some(69)),
        (UNTIL_DONE, MAX_SUSPENSION.as_secs(), None),
    ] {
        let mut job = Supervisor::with(settings, 2);
        assert_eq!(job.outage(seconds, &[], Some(0)).len(), 2);
        assert_eq!(
            job.outage(1, &[], Some(0)),
            [(0, Change::Lost), (1, Change::Lost)]
        );
        job.pass(7, &[]);
        assert_eq!(job.code(), code);
    }
}
