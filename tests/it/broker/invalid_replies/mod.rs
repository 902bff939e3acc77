//! Fake brokers that send invalid, excessive or slow input. Both commands must fail promptly with a
//! clear error, bounded memory and no terminal control characters.

/// Pairs each behaviour with its name.
macro_rules! behaviours {
    ($($behaviour:ident),* $(,)?) => { &[$((stringify!($behaviour), $behaviour as Behaviour)),*] };
}

/// Invalid confirms, deliveries and replies on an open connection.
mod channel;

/// Invalid input during the handshake.
mod handshake;

use crate::env::fake::{
    BODY, HEARTBEAT, METHOD, Peer, Step, content_header, fake_broker, frame, start,
};
use crate::env::{self, command, spawn};
use std::io;

/// The memory limit in KiB: enough for a task, and far below the sizes that the peers announce.
const MEMORY_MAX: u64 = 64 << 10;

/// Control sequences that clear the screen, set the title, ring the bell and reverse the text.
const ESCAPES: &str = "\x1b[2J\x1b]0;owned\x07\u{9b}31m\u{202e}\r\n";

/// What the fake broker does once it reaches the chosen step.
type Behaviour = fn(&mut Peer) -> io::Result<()>;

/// Runs a command against a peer that misbehaves at `step`, but does not drag out the handshake.
fn run(name: &str, step: Step, behaviour: Behaviour) -> env::Ended {
    run_with(name, step, behaviour, "30s")
}

/// The other configurable timeouts are short, so that only built-in ones can delay the exit.
fn run_with(name: &str, step: Step, behaviour: Behaviour, connect_timeout: &str) -> env::Ended {
    let url = fake_broker(step, behaviour);
    let mut command = command(name);
    command.args(["-u", &url, "--retry-for", "0s", "--heartbeat", "1s"]);
    command.args(["--connect-timeout", connect_timeout]);
    if name == "new_task" {
        command.args(["--confirm-timeout", "1s"]);
    }
    let (ended, peak) = spawn(command).ended_with_peak();
    let what = format!("{step:?}, {peak} KiB\n{ended}");
    assert!(peak < MEMORY_MAX, "{what}");
    assert!(!ended.stderr.contains("panicked"), "{what}");
    assert!(!ended.stderr.contains("secret"), "{what}");
    for text in [&ended.stdout, &ended.stderr] {
        assert!(is_harmless(text), "{what}");
    }
    let last = ended.stderr.lines().last().unwrap_or_default();
    assert!(last.starts_with("error: "), "{what}");
    ended
}

fn is_harmless(text: &str) -> bool {
    !text
        .chars()
        .any(|c| (c.is_control() && c != '\n') || c == '\u{202e}')
}

/// Runs every combination of command, step and behaviour, a few at a time, expecting `code`.
fn run_all(names: &[&str], steps: &[Step], behaviours: &[(&str, Behaviour)], code: i32) {
    let mut runs = Vec::new();
    for step in steps {
        for name in names {
            runs.extend(
                behaviours
                    .iter()
                    .map(|behaviour| (*name, *step, *behaviour)),
            );
        }
    }
    run_each(&runs, code);
}

fn run_each(runs: &[(&str, Step, (&str, Behaviour))], code: i32) {
    for some in runs.chunks(4) {
        std::thread::scope(|scope| {
            for (name, step, (what, behaviour)) in some {
                let thread = std::thread::Builder::new().name((*what).to_owned());
                let started = thread.spawn_scoped(scope, move || {
                    // On a busy machine, a short timeout may end the run before a later step.
                    let is_handshake = Step::HANDSHAKE.contains(step);
                    let connect_timeout = if is_handshake { "700ms" } else { "30s" };
                    run_with(name, *step, *behaviour, connect_timeout).expect(code);
                });
                started.unwrap();
            }
        });
    }
}

const BOTH: [&str; 2] = ["new_task", "worker"];

fn garbage(peer: &mut Peer) -> io::Result<()> {
    // A multiplicative generator gives irregular but reproducible bytes.
    let mut state = 1_u32;
    let bytes: Vec<u8> = std::iter::repeat_with(|| {
        state = state.wrapping_mul(48_271) % 0x7fff_ffff;
        state.to_le_bytes()[1]
    })
    .take(4096)
    .collect();
    peer.send(&bytes)?;
    peer.silence()
}

fn half_a_frame(peer: &mut Peer) -> io::Result<()> {
    let whole = start(b"PLAIN");
    peer.send(&whole[..whole.len() / 2])?;
    peer.silence()
}

fn disconnect(peer: &mut Peer) -> io::Result<()> {
    peer.hang_up()
}

fn huge_frame(peer: &mut Peer) -> io::Result<()> {
    peer.send(&[METHOD, 0, 0, 0xff, 0xff, 0xff, 0xff])?;
    peer.send_for_ever(&[0])
}

fn endless_headers(peer: &mut Peer) -> io::Result<()> {
    peer.send_for_ever(&content_header(1, 10, b""))
}

fn endless_bodies(peer: &mut Peer) -> io::Result<()> {
    peer.send_for_ever(&frame(BODY, 1, &vec![0; 60_000]))
}

fn endless_heartbeats(peer: &mut Peer) -> io::Result<()> {
    peer.send_for_ever(&frame(HEARTBEAT, 0, b""))
}
