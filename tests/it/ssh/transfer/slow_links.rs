//! Transfers that take long: leases, timeouts, Ctrl+C and cancellations.

use super::fleet::{Fleet, has_part_of, traffic};
use crate::env::{self, Terminal};
use std::io::Write as _;
use std::process::Stdio;

/// In bytes per second.
const ONE_MEGABIT: u32 = 125_000;

/// A job whose input `up` takes minutes to reach the host, and whose output `down` takes minutes to come back.
const ENDLESS: &str = "run -S a --transfer -j 3 --output out/{} ./make {} {out} ::: up down small";

fn slow_fleet() -> Option<Fleet> {
    let fleet = Fleet::new(&["a"])?;
    fleet.link("a").slow_down(ONE_MEGABIT);
    Some(fleet)
}

fn fleet_with_endless_files() -> Option<Fleet> {
    let fleet = slow_fleet()?;
    fleet.script(
        "make",
        r#"if [ "$1" = down ]; then head -c 40000000 /dev/zero > "$2"; else touch "$2"; fi"#,
    );
    fleet.sh("head -c 40000000 /dev/zero > up");
    Some(fleet)
}

/// Waits until both endless transfers are under way, and the small input has overtaken them.
fn wait_for_endless_transfers(fleet: &Fleet) {
    env::wait_until("both transfers and the small output", || {
        let here = fleet.files_here("out");
        let there = fleet.files_on("a");
        if has_part_of(&there, "up") && has_part_of(&here, "down") && here.contains_key("small") {
            return Ok(());
        }
        Err(format!("{here:?} and {there:?}"))
    });
}

fn wait_for_end_of_upload(fleet: &Fleet) {
    env::wait_for("the end of the upload", || {
        (!has_part_of(&fleet.files_on("a"), "up")).then_some(())
    });
}

#[test]
#[ignore = "needs sshd"]
fn a_large_file_costs_no_lease() {
    let Some(fleet) = slow_fleet() else {
        return;
    };
    // A host without a lease suspends its commands, and continues them with the next renewal.
    fleet.script(
        "job",
        r#"[ "$1" = witness ] || exec cp "$1" "$2"
        trap 'echo suspended >> "$BOARD/log"' CONT
        echo started >> "$BOARD/log"
        until [ -e "$BOARD/go" ]; do sleep 0.2; done; touch "$2""#,
    );
    // The file takes 10 s each way and fits the buffers of ssh. The lease lasts 7 s.
    fleet.sh("head -c 1250000 /dev/urandom > large");
    let size: u64 = fleet.files_here("").values().sum();

    let mut command = fleet.shell(
        "exec worker run -S a --transfer -j 2 --heartbeat 4s --output out/{} --log-format json ./job {} {out}",
    );
    command.stdin(Stdio::piped());
    let mut run = env::spawn(command);

    // The witness must be running before the file fills the link.
    let mut list = run.stdin();
    writeln!(list, "witness").unwrap();
    fleet.wait_for_post("log");
    writeln!(list, "large").unwrap();
    drop(list);

    run.event_of("done", "large");
    fleet.post("go");

    let ended = run.ended().expect(0);
    assert_eq!(
        fleet.sh("cmp large out/large; cat ../board/log"),
        "started\n",
        "{ended}"
    );
    assert_eq!(traffic(&ended), [size, 1_250_000]);
}

#[test]
#[ignore = "real time, needs sshd"]
fn the_timeout_counts_only_the_command() {
    let Some(fleet) = slow_fleet() else {
        return;
    };
    fleet.script("job", r#"[ "$1" != hangs ] || sleep 600; cp "$1" "$2""#);
    // The file takes 6 s each way.
    fleet.sh("head -c 750000 /dev/urandom > large");

    let ended = fleet.worker(
        "run -S a --transfer -j 2 --timeout 5s --retries 0 --output out/{} ./job {} {out} ::: large hangs",
    );

    ended
        .expect(1)
        .says("1 done, 1 failed")
        .says("took longer than 5s");
    fleet.sh("cmp large out/large");
}

#[test]
#[ignore = "needs sshd"]
fn a_cancellation_ends_a_transfer() {
    let Some(fleet) = fleet_with_endless_files() else {
        return;
    };
    let run = fleet.start(ENDLESS);
    wait_for_endless_transfers(&fleet);

    fleet
        .worker("cancel --job last --body up --body down")
        .expect(0);

    run.ended().expect(1).says("1 done, 2 cancelled");
    assert_eq!(fleet.listing("out"), "small");
    fleet.assert_hosts_are_clean();
}

#[test]
#[ignore = "needs sshd"]
fn the_first_interrupt_ends_an_upload_and_the_second_a_return() {
    let Some(fleet) = fleet_with_endless_files() else {
        return;
    };
    let mut terminal = Terminal::run(&fleet.shell(&format!("exec worker {ENDLESS}")), 120, 40);
    wait_for_endless_transfers(&fleet);
    // Both totals are soon in MB.
    env::wait_for("the bytes in both directions", || {
        let screen = terminal.shows("kB/s");
        let counts = |total| {
            ["kB", "MB"]
                .iter()
                .any(|unit| screen.contains(&format!("{unit} {total}, ")))
        };
        (counts("sent") && counts("received")).then_some(())
    });

    terminal.interrupt();
    wait_for_end_of_upload(&fleet);
    let returned = || fleet.files_here("out").into_values().sum::<u64>();
    let before = returned();
    env::wait_for("more of the output", || {
        (returned() > before + 100_000).then_some(())
    });

    terminal.interrupt();
    let (code, screen) = terminal.ended();
    assert_eq!(code, 75, "{screen}");
    assert_eq!(fleet.listing("out"), "small", "{screen}");
    fleet.hosts.wait_until_idle("a", None);
    fleet.assert_hosts_are_clean();
}
