//! Invalid input during the handshake.

use super::{
    BOTH, Behaviour, disconnect, endless_headers, endless_heartbeats, garbage, half_a_frame,
    huge_frame, run, run_all, run_each,
};
use crate::env::fake::{Peer, Step, close, method, start, tune};
use std::io;

fn half_a_frame_and_disconnect(peer: &mut Peer) -> io::Result<()> {
    let whole = start(b"PLAIN");
    peer.send(&whole[..whole.len() / 2])?;
    peer.hang_up()
}

fn drip(peer: &mut Peer) -> io::Result<()> {
    peer.drip(&start(b"PLAIN"))
}

fn endless_starts(peer: &mut Peer) -> io::Result<()> {
    peer.send_for_ever(&start(b"PLAIN"))
}

#[test]
#[ignore = "slow"]
fn every_step_of_the_handshake() {
    let behaviours: &[(&str, Behaviour)] = behaviours![
        garbage,
        half_a_frame,
        half_a_frame_and_disconnect,
        disconnect,
        drip,
        huge_frame,
        endless_headers,
        endless_heartbeats,
        endless_starts,
    ];
    // Both commands share the handshake code, so each runs half of the cases.
    let steps = Step::HANDSHAKE.iter();
    let runs = steps.flat_map(|step| behaviours.iter().map(|behaviour| (*step, *behaviour)));
    let runs = BOTH.iter().cycle().zip(runs);
    let runs: Vec<_> = runs
        .map(|(name, (step, behaviour))| (*name, step, behaviour))
        .collect();
    run_each(&runs, 69);
}

#[test]
fn silent_peer_times_out_even_if_it_disables_heartbeats() {
    let silence: Behaviour = Peer::silence;
    let no_heartbeats: Behaviour = |peer| {
        peer.send(&tune(0, 0, 0))?;
        peer.send(&method(0, [10, 41], &[0]))?;
        peer.silence()
    };
    for (step, behaviour) in [(Step::Consuming, silence), (Step::Tune, no_heartbeats)] {
        let ended = run("worker", step, behaviour).expect(69);
        ended.says("sent nothing for two heartbeats");
    }
}

#[test]
fn invalid_tuning_fails_cleanly() {
    fn small_frames(peer: &mut Peer) -> io::Result<()> {
        peer.send(&tune(2047, 1, 60))?;
        peer.silence()
    }
    fn almost_enough(peer: &mut Peer) -> io::Result<()> {
        peer.send(&tune(2047, 4095, 60))?;
        peer.silence()
    }
    fn maximum_values(peer: &mut Peer) -> io::Result<()> {
        peer.send(&tune(u16::MAX, u32::MAX, u16::MAX))?;
        peer.send(&method(0, [10, 41], &[0]))?;
        peer.hang_up()
    }
    run_all(
        &BOTH,
        &[Step::Tune],
        behaviours![small_frames, almost_enough, maximum_values],
        69,
    );
}

#[test]
fn close_after_open_ok_is_not_a_login_refusal() {
    const REASON: &str = "NOT_ALLOWED - come back later";
    let behaviour: Behaviour = |peer| {
        let open_ok = method(0, [10, 41], &[0]);
        peer.send(&[open_ok, close(0, [10, 50], 530, REASON.as_bytes())].concat())?;
        peer.silence()
    };
    for name in ["new_task", "worker"] {
        run(name, Step::OpenOk, behaviour).expect(69).says(REASON);
    }
}
