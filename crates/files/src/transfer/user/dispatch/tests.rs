use super::*;

const MB: u64 = 1_000_000;

/// A dispatch with a clock. Its hosts have one slot, and commands of a second.
struct Rig {
    dispatch: Dispatch,
    now: Instant,
}

impl Rig {
    fn new(hosts: usize) -> Self {
        let now = Instant::now();
        Self {
            dispatch: Dispatch::new(OtherHosts::Listed(hosts), 0, now),
            now,
        }
    }

    fn host(&mut self, room: u64) -> SessionId {
        let (session, _) = self.dispatch.connect();
        self.report(session, status(room));
        self.dispatch.on_answer(&session.to_string());
        session
    }

    fn report(&mut self, session: SessionId, status: HostStatus) {
        self.dispatch.on_status(session, status, self.now);
    }

    fn ask(&mut self, session: SessionId, position: u64, size: u64) -> (Ticket, Admission) {
        let ticket = self.dispatch.add(session, position, size, Arc::default());
        (ticket, self.dispatch.admit(ticket, self.now))
    }

    fn moves(&mut self, session: SessionId, bytes_per_second: f64) -> Vec<u64> {
        let speed = Speed {
            round_trip: Duration::ZERO,
            per_byte: 1.0 / bytes_per_second,
        };
        self.dispatch.inputs_to_move(session, speed, self.now)
    }

    fn pass(&mut self, seconds: f64) {
        self.now += Duration::from_secs_f64(seconds);
    }
}

fn status(room: u64) -> HostStatus {
    HostStatus {
        room,
        slots: 1,
        run_time: Duration::from_secs(1),
        ..HostStatus::default()
    }
}

#[test]
fn an_input_goes_where_it_fits_and_fails_only_if_all_hosts_are_known() {
    let mut rig = Rig::new(2);
    let small = rig.host(5 * MB);
    assert_eq!(rig.ask(small, 1, 9 * MB).1, Admission::Elsewhere);

    let large = rig.host(8 * MB);
    assert_eq!(rig.ask(small, 2, 9 * MB).1, Admission::TooLarge(8 * MB));
    assert_eq!(rig.ask(small, 3, 6 * MB).1, Admission::Elsewhere);
    assert_eq!(rig.ask(small, 3, 6 * MB).1, Admission::Wait);
    assert_eq!(rig.ask(large, 3, 6 * MB).1, Admission::Send);

    rig.dispatch.disconnect(large, rig.now);
    assert_eq!(rig.ask(small, 4, 6 * MB).1, Admission::Elsewhere);
    rig.pass(61.0);
    assert_eq!(rig.ask(small, 4, 6 * MB).1, Admission::TooLarge(5 * MB));
}

#[test]
fn inputs_wait_in_turn_until_they_and_their_outputs_have_room() {
    let mut rig = Rig::new(1);
    let host = rig.host(10 * MB);
    let (first, _) = rig.ask(host, 1, 3 * MB);

    let (second, admission) = rig.ask(host, 2, 3 * MB);
    assert_eq!(admission, Admission::Wait);
    assert_eq!(rig.ask(host, 3, 1).1, Admission::Wait);

    rig.dispatch.on_output(MB);
    assert_eq!(rig.dispatch.admit(second, rig.now), Admission::Send);
    rig.dispatch.remove(first);
}

#[test]
fn a_disk_that_has_had_room_is_awaited_for_a_minute() {
    let mut rig = Rig::new(1);
    let host = rig.host(10 * MB);
    rig.report(host, status(MB));

    let (ticket, admission) = rig.ask(host, 1, 3 * MB);
    assert_eq!(admission, Admission::WaitForDisk);

    rig.pass(61.0);
    rig.report(host, status(MB));
    assert_eq!(rig.dispatch.admit(ticket, rig.now), Admission::TooLarge(MB));
}

#[test]
fn a_command_without_room_gets_more_only_while_some_host_has_clearly_more() {
    let mut rig = Rig::new(2);
    let small = rig.host(5 * MB);
    let large = rig.host(8 * MB);

    let (ticket, _) = rig.ask(small, 1, MB);
    assert!(rig.dispatch.grant_more_room(ticket, rig.now));
    rig.dispatch.remove(ticket);
    assert_eq!(rig.ask(small, 1, MB).1, Admission::Elsewhere);

    let (ticket, admission) = rig.ask(large, 1, MB);
    assert_eq!(admission, Admission::Send);
    assert!(!rig.dispatch.grant_more_room(ticket, rig.now));
}

#[test]
fn a_command_without_room_waits_a_minute_for_a_host_that_is_connecting_or_lost() {
    for was_connected in [false, true] {
        let mut rig = Rig::new(2);
        let small = rig.host(5 * MB);
        if was_connected {
            let large = rig.host(8 * MB);
            rig.pass(100.0);
            rig.dispatch.disconnect(large, rig.now);
        }

        let (ticket, _) = rig.ask(small, 1, MB);
        assert!(rig.dispatch.grant_more_room(ticket, rig.now));
        rig.dispatch.remove(ticket);

        let (ticket, admission) = rig.ask(small, 1, MB);
        assert_eq!(admission, Admission::Elsewhere);

        rig.pass(61.0);
        assert_eq!(rig.dispatch.admit(ticket, rig.now), Admission::Send);
        assert!(!rig.dispatch.grant_more_room(ticket, rig.now));
    }
}

/// Returns a rig with a host that waits for the files of three inputs, and an idle host that wants `wanted` inputs.
fn giver_and_taker(wanted: usize) -> (Rig, SessionId, SessionId) {
    let mut rig = Rig::new(2);
    let [giver, taker] = [(); 2].map(|()| rig.host(100 * MB));
    for position in 1..=3 {
        rig.ask(giver, position, MB);
    }

    rig.report(
        giver,
        HostStatus {
            waiting: vec![1, 2, 3],
            ..status(100 * MB)
        },
    );
    rig.report(
        taker,
        HostStatus {
            wanted,
            ..status(100 * MB)
        },
    );
    (rig, giver, taker)
}

#[test]
fn a_slow_host_gives_its_last_inputs_to_one_that_has_found_the_queue_empty() {
    let (mut rig, slow, fast) = giver_and_taker(2);
    rig.moves(fast, 1e7);
    assert!(rig.moves(slow, 1e5).is_empty());

    rig.pass(0.2);
    assert_eq!(rig.moves(slow, 1e5), [3, 2]);
    assert!(rig.moves(slow, 1e5).is_empty());
}

#[test]
fn an_input_stays_if_it_has_started_or_would_not_start_clearly_sooner() {
    let (mut rig, fast, slow) = giver_and_taker(3);
    rig.moves(slow, 1e5);
    rig.pass(0.2);
    assert!(rig.moves(fast, 1e7).is_empty());

    let (mut rig, slow, _) = giver_and_taker(3);
    rig.report(slow, status(100 * MB));
    rig.pass(0.2);
    assert!(rig.moves(slow, 1e5).is_empty());
}

#[test]
fn an_input_leaves_a_host_whose_command_is_long_overdue() {
    let (mut rig, busy, _) = giver_and_taker(1);
    let ages = vec![Duration::from_millis(700)];
    rig.report(
        busy,
        HostStatus {
            ages,
            waiting: vec![2],
            ..status(100 * MB)
        },
    );

    rig.pass(0.2);
    assert!(rig.moves(busy, 1e9).is_empty());
    rig.pass(1.0);
    assert_eq!(rig.moves(busy, 1e9), [2]);
}

#[test]
fn no_input_waits_for_a_host_that_has_refused() {
    let mut rig = Rig::new(2);
    let host = rig.host(5 * MB);
    rig.dispatch.on_answer("refusing");

    assert_eq!(rig.ask(host, 1, 9 * MB).1, Admission::TooLarge(5 * MB));
}

#[test]
fn a_returning_host_gets_a_minute_to_find_room_for_the_base_files() {
    let mut rig = Rig::new(1);
    rig.dispatch.base_size = 3 * MB;
    let first = rig.host(5 * MB);
    rig.dispatch.disconnect(first, rig.now);

    let second = rig.host(MB);
    assert_eq!(rig.ask(second, 1, 1).1, Admission::Elsewhere);
    rig.pass(61.0);
    assert!(matches!(rig.ask(second, 1, 1).1, Admission::NoBase { .. }));
}

#[test]
fn a_host_whose_run_time_is_unknown_gets_inputs_only_for_its_free_slots() {
    for (slots, moved) in [(1, &[][..]), (2, &[3])] {
        let (mut rig, slow, fast) = giver_and_taker(2);
        let just_started = HostStatus {
            wanted: 2,
            slots,
            ages: vec![Duration::ZERO],
            run_time: Duration::ZERO,
            ..status(100 * MB)
        };
        rig.report(fast, just_started);

        rig.pass(0.2);
        assert_eq!(rig.moves(slow, 1e5), moved);
    }
}

#[test]
fn no_input_moves_to_a_silent_host() {
    let (mut rig, slow, _) = giver_and_taker(2);
    rig.pass(6.0);
    assert!(rig.moves(slow, 1e5).is_empty());
}
