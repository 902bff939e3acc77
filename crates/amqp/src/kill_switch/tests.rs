use super::*;
use std::io::{self, Read as _};
use std::net::TcpListener;
use std::thread;
use wq_base::interrupt_handle;

const MINUTE: Duration = Duration::from_secs(60);

fn connected() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    (client, listener.accept().unwrap().0)
}

fn start(client: &TcpStream, when_interrupted: WhenInterrupted) -> Arc<KillSwitch> {
    KillSwitch::start(client.try_clone().unwrap(), when_interrupted, false).unwrap()
}

#[test]
fn overdue_call_is_aborted_despite_other_calls() {
    let (mut client, _server) = connected();
    let (_interrupt_handle, when_interrupted) = interrupt_handle();
    let kill_switch = start(&client, when_interrupted);
    drop(kill_switch.guard(MINUTE));
    while kill_switch.state().wakes_at.is_none() {
        // The previous call may have finished before the thread started.
        drop(kill_switch.guard(MINUTE));
        thread::yield_now();
    }
    assert!(!kill_switch.is_aborted());
    let _long = kill_switch.guard(MINUTE);
    let _short = kill_switch.guard(Duration::from_millis(20));
    drop(kill_switch.guard(MINUTE));
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
    assert!(kill_switch.is_aborted());
}

#[test]
fn later_calls_do_not_wake_the_thread() {
    let (kill_switch, calls) = KillSwitch::new(connected().0);
    let now = Instant::now();
    let timeout = Duration::from_secs(30);
    let guard = kill_switch.guard(timeout);
    assert!(calls.try_recv().is_ok(), "the first call must wake it");
    assert_eq!(
        kill_switch.enforce_deadlines(now),
        Some(now + CLOSE_TIMEOUT)
    );
    drop(guard);
    drop(kill_switch.guard(CLOSE_TIMEOUT));
    let _guard = kill_switch.guard(timeout);
    assert!(calls.is_empty());
    // The first call's deadline passes without effect, and the last call's remains scheduled.
    assert!(kill_switch.enforce_deadlines(now + timeout).is_some());
    assert!(!kill_switch.is_aborted());
}

#[test]
fn cancellation_aborts_only_guarded_calls() {
    let (mut client, mut server) = connected();
    let (interrupt_handle, when_interrupted) = interrupt_handle();
    let kill_switch = start(&client, when_interrupted);
    drop(kill_switch.guard(MINUTE));
    drop(interrupt_handle);
    while !kill_switch.state().is_interrupted {
        thread::yield_now();
    }
    io::Write::write_all(&mut server, b"x").unwrap();
    assert_eq!(client.read(&mut [0]).unwrap(), 1);
    let _guard = kill_switch.guard(MINUTE);
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
    assert!(kill_switch.is_aborted());
}

#[test]
fn sending_gets_a_fixed_grace_period_after_cancellation() {
    let now = Instant::now();
    for is_interrupted_before in [true, false] {
        let (kill_switch, _calls) = KillSwitch::new(connected().0);
        kill_switch.state().is_interrupted = is_interrupted_before;
        let _guard = kill_switch.guard_sending(MINUTE);
        kill_switch.state().on_interrupt(Instant::now());
        kill_switch.enforce_deadlines(now + SEND_GRACE / 2);
        assert!(!kill_switch.is_aborted());
        kill_switch
            .wire
            .written
            .fetch_add(MIN_PROGRESS_BYTES, Ordering::Relaxed);
        kill_switch.enforce_deadlines(now + MINUTE / 2);
        assert!(kill_switch.is_aborted());
    }
}

#[test]
fn write_progress_extends_the_timeout_but_heartbeats_do_not() {
    let (kill_switch, _calls) = KillSwitch::new(connected().0);
    let timeout = Duration::from_secs(30);
    let _guard = kill_switch.guard(timeout);
    let mut now = Instant::now() + timeout;
    for _ in 0..5 {
        kill_switch
            .wire
            .written
            .fetch_add(30_000, Ordering::Relaxed);
        assert_eq!(
            kill_switch.enforce_deadlines(now),
            Some(now + CLOSE_TIMEOUT)
        );
        assert_eq!(kill_switch.state().calls[0].deadline, now + timeout);
        now += timeout;
    }
    assert!(!kill_switch.is_aborted());
    kill_switch
        .wire
        .written
        .fetch_add(30 * 8, Ordering::Relaxed);
    kill_switch.enforce_deadlines(now);
    assert!(kill_switch.is_aborted());
}
