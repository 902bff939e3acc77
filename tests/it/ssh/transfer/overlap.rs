//! Files that travel while commands run, and inputs that move to another host.

use super::fleet::{Fleet, has_part_of};
use crate::env::{self, Running};

/// Logs its input and slot, waits for the file `go-INPUT` or `go`, and copies the input.
const JOB: &str = r#"echo "$1 $3" >> "$BOARD/ran"; touch "$BOARD/started-$1"
until [ -e "$BOARD/go-$1" ] || [ -e "$BOARD/go" ]; do sleep 0.02; done
cp "$1" "$2""#;

const RUN: &str = "--transfer -j 1 --output out/{} ./job {} {out} {%} ::: 1 2 3";

fn fleet_of(hosts: &[&str]) -> Option<Fleet> {
    let fleet = Fleet::new(hosts)?;
    fleet.script("job", JOB);
    fleet.sh("for n in 1 2 3; do head -c 300000 /dev/urandom > $n; done");
    Some(fleet)
}

/// Starts a job on the host `a`, and waits until its first command runs and the other inputs have arrived.
fn start_until_all_have_arrived(fleet: &Fleet, options: &str) -> Running {
    fleet.link("a").slow_down(500_000);
    let run = fleet.start(&format!("run -S a {options} {RUN}"));

    fleet.wait_for_post("started-1");
    env::wait_for("the files of the waiting inputs", || {
        let whole = fleet
            .files_on("a")
            .into_values()
            .filter(|size| *size == 300_000);
        (whole.count() == 3).then_some(())
    });
    run
}

fn ran(fleet: &Fleet) -> String {
    fleet.sh("sort ../board/ran")
}

#[test]
#[ignore = "needs sshd"]
fn only_a_running_command_holds_a_slot() {
    let Some(fleet) = fleet_of(&["a"]) else {
        return;
    };
    // The first output returns for longer than the test waits to see that.
    let enlarge = r#"[ "$1" != 1 ] || head -c 15000000 /dev/urandom >> "$2""#;
    fleet.script("job", &format!("{JOB}\n{enlarge}"));

    let run = start_until_all_have_arrived(&fleet, "");
    assert_eq!(ran(&fleet), "1 1\n");

    fleet.link("a").slow_down(200_000);
    fleet.post("go-1");
    env::wait_until("a return beside a command", || {
        let status = fleet.worker("status --job last").stdout;
        let is_shown = status.contains("1/1") && status.contains("1 returning");
        if is_shown { Ok(()) } else { Err(status) }
    });

    fleet.link("a").slow_down(10_000_000);
    fleet.post("go");
    run.ended().expect(0).says("3 done");
    assert_eq!(ran(&fleet), "1 1\n2 1\n3 1\n");
    fleet.assert_hosts_are_clean();
}

#[test]
#[ignore = "needs sshd"]
fn an_input_that_has_arrived_does_not_start_after_a_stop_and_loses_no_attempt() {
    let Some(fleet) = fleet_of(&["a"]) else {
        return;
    };
    let run = start_until_all_have_arrived(&fleet, "--retries 0");

    fleet.worker("stop --job last").expect(0);
    env::wait_for("the removal of the waiting files", || {
        (!has_part_of(&fleet.files_on("a"), "2")).then_some(())
    });
    fleet.post("go");
    run.ended().expect(75).says("1 done");
    assert_eq!(ran(&fleet), "1 1\n");

    fleet.worker("run --resume").expect(0);
    assert_eq!(ran(&fleet), "1 1\n2 1\n3 1\n");
}

#[test]
#[ignore = "needs sshd"]
fn a_limit_on_successes_or_tasks_starts_no_further_command() {
    for option in ["--halt soon,success=1", "--max-tasks 1"] {
        let Some(fleet) = fleet_of(&["a"]) else {
            return;
        };
        fleet.link("a").slow_down(500_000);
        fleet.post("go");

        fleet
            .worker(&format!("run -S a {option} {RUN}"))
            .says("1 done");
        assert_eq!(ran(&fleet), "1 1\n", "{option}");
    }
}

#[test]
#[ignore = "needs sshd"]
fn a_host_that_is_lost_while_inputs_wait_there_leaves_nothing() {
    let Some(fleet) = fleet_of(&["a"]) else {
        return;
    };
    let run = start_until_all_have_arrived(&fleet, "");

    fleet.hosts.signal("a", "KILL", "worker");
    fleet.link("a").cut();
    env::wait_for("a second start", || {
        (ran(&fleet).lines().count() > 1).then_some(())
    });
    fleet.post("go");

    run.ended().expect(0).says("3 done");
    assert_eq!(ran(&fleet), "1 1\n1 1\n2 1\n3 1\n");
    fleet.hosts.wait_until_idle("a", None);
    fleet.assert_hosts_are_clean();
}

#[test]
#[ignore = "needs sshd"]
fn an_idle_host_takes_the_inputs_that_would_take_minutes_to_reach_a_slow_host() {
    let Some(fleet) = fleet_of(&["fast", "slow"]) else {
        return;
    };
    fleet.link("slow").slow_down(100_000);
    fleet.sh("for n in 1 2 3; do head -c 30000000 /dev/zero > $n; done");

    let run = fleet.start(&format!("run -S fast,slow {RUN}"));
    env::wait_for("a transfer to the slow host", || {
        let files = fleet.files_on("slow");
        ["1", "2", "3"]
            .iter()
            .any(|name| has_part_of(&files, name))
            .then_some(())
    });
    fleet.post("go");

    run.ended().expect(0).says("3 done");
    assert_eq!(ran(&fleet), "1 1\n2 1\n3 1\n");
    fleet.assert_hosts_are_clean();
}

#[test]
#[ignore = "needs sshd"]
fn an_added_host_takes_the_inputs_that_wait_behind_a_long_command() {
    let Some(fleet) = fleet_of(&["a", "b"]) else {
        return;
    };
    let run = start_until_all_have_arrived(&fleet, "");

    let added = fleet.start("--job last -S b -j 2");
    fleet.wait_for_post("started-2");
    fleet.wait_for_post("started-3");
    fleet.post("go");

    run.ended().expect(0).says("3 done");
    added.ended().expect(0);
}
