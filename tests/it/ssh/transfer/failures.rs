//! Hosts, links and runs that die during a transfer.

use super::fleet::{Fleet, has_part_of};
use crate::env::{self, Running};
use rustix::process::Signal;
use std::thread;
use std::time::Duration;

/// Makes an input of 3 MB. Its end cannot be in transit yet when the link stalls.
const MAKE_INPUT: &str = "head -c 3000000 /dev/urandom > input; cp input ../original";

/// A file stays empty until its first block of 64 KiB is complete, which may take a further packet of 256 KiB.
const BYTES_BEFORE_STALL: usize = 500_000;

/// Starts the job, or continues it.
const COPY: &str = "run --resume -S a --transfer --output out/copy-of-{} cp {} {out} ::: input";

/// Calls `disaster` in the middle of the upload, and again in the middle of the return. The job must still succeed.
/// `disaster` returns the run that carries on.
fn survive(disaster: impl Fn(&Fleet, Running) -> Running) {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    fleet.sh(MAKE_INPUT);
    let link = fleet.link("a");
    link.to_host.stall_after(BYTES_BEFORE_STALL);
    link.to_user.stall_after(BYTES_BEFORE_STALL);
    let output = fleet.hosts.path("work/out/copy-of-input");

    let run = fleet.start(COPY);
    link.to_host.wait_until_stalled();
    env::wait_for("a part of the input", || {
        has_part_of(&fleet.files_on("a"), "input").then_some(())
    });
    let run = disaster(&fleet, run);
    link.to_host.release();

    link.to_user.wait_until_stalled();
    env::wait_for("a part of the output", || {
        has_part_of(&fleet.files_here("out"), "copy-of-input").then_some(())
    });
    assert!(!output.exists());
    let run = disaster(&fleet, run);
    assert!(!output.exists());
    link.to_user.release();

    run.ended_within(2 * env::DEADLINE).expect(0).says("1 done");
    fleet.sh("cmp ../original input; cmp ../original out/copy-of-input");
    assert_eq!(fleet.listing(""), "input out out/copy-of-input");
    fleet.hosts.wait_until_idle("a", None);
    fleet.assert_hosts_are_clean();
}

/// Kills the agent, which is the oldest process, and then the worker. The scratch directory stays behind.
fn kill_host(fleet: &Fleet) {
    fleet.hosts.signal("a", "KILL", "worker");
    assert!(!fleet.files_on("a").is_empty());
}

#[test]
#[ignore = "needs sshd"]
fn a_host_may_crash_during_a_transfer() {
    survive(|fleet, run| {
        kill_host(fleet);
        fleet.link("a").cut();
        run
    });
}

#[test]
#[ignore = "needs sshd"]
fn the_link_may_break_during_a_transfer() {
    survive(|fleet, run| {
        fleet.link("a").cut();
        run
    });
}

#[test]
#[ignore = "needs sshd"]
fn the_run_may_be_killed_during_a_transfer() {
    survive(|fleet, mut run| {
        run.kill();
        fleet.start(COPY)
    });
}

#[test]
#[ignore = "needs sshd"]
fn the_next_call_removes_what_a_power_cut_has_left() {
    survive(|fleet, mut run| {
        kill_host(fleet);
        run.kill();
        fleet.link("a").cut();
        fleet.start(COPY)
    });
}

#[test]
#[ignore = "needs sshd"]
fn an_input_whose_stdout_is_lost_after_its_output_has_arrived_runs_again() {
    let Some(fleet) = Fleet::new(&["a"]) else {
        return;
    };
    let link = fleet.link("a");
    link.to_user.stall_after(BYTES_BEFORE_STALL);

    let run = fleet.start("run -S a --transfer --output {}.out 'touch {out}; seq {}' ::: 200000");
    link.to_user.wait_until_stalled();
    assert!(fleet.hosts.path("work/200000.out").exists());
    link.cut();
    link.to_user.release();

    assert_eq!(run.ended().expect(0).stdout.lines().count(), 200_000);
}

#[test]
#[ignore = "real time, needs sshd"]
fn an_input_whose_output_returns_during_a_forced_stop_prints_once() {
    for (options, signals, expected) in [("", 2, ["", "x\n"]), ("--grace 0s", 1, ["x\n", ""])] {
        let Some(fleet) = Fleet::new(&["a"]) else {
            return;
        };
        fleet.script(
            "job",
            r#"touch "$BOARD/started"; until [ -e "$BOARD/go" ]; do sleep 0.05; done
            echo "$1" | tee "$2"; touch "$BOARD/ended""#,
        );
        let job =
            format!("run -S a --transfer {options} --output {{}}.out ./job {{}} {{out}} ::: x");
        let link = fleet.link("a");

        let run = fleet.start(&job);
        fleet.wait_for_post("started");
        link.to_host.stall_after(0);
        link.to_user.stall_after(0);
        fleet.post("go");
        fleet.wait_for_post("ended");

        // Signals in quick succession count as one. The host hears of them only after the output has arrived.
        let pause = || thread::sleep(Duration::from_millis(500));
        for _ in 0..signals {
            run.signal(Signal::INT);
            pause();
        }
        link.to_user.release();
        pause();
        link.to_host.release();

        let printed = [run.ended().stdout, fleet.worker(&job).expect(0).stdout];
        assert_eq!(printed, expected, "{options}");
    }
}
