//! Hosts whose disks are small or full.

use super::fleet::Fleet;
use std::fs;

const COPY: &str = "--transfer --retries 0 --output out/{} cp {} {out}";

fn fleet_of(disks: &[(&str, &str)]) -> Option<Fleet> {
    let mut fleet = Fleet::new(&[])?;
    for (name, size) in disks {
        fleet.add(name, size);
    }

    fleet.sh("for n in 1 2 3 4; do head -c 400000 /dev/urandom > $n; done");
    Some(fleet)
}

#[test]
#[ignore = "needs sshd"]
fn an_input_goes_to_a_host_where_it_and_its_output_fit_at_no_cost_in_attempts() {
    // One disk is too small for an input, and the other for an input and its output.
    let Some(fleet) = fleet_of(&[("tiny", "200k"), ("small", "600k"), ("roomy", "100m")]) else {
        return;
    };
    fleet.link("roomy").slow_down(1_000_000);

    let ended = fleet.worker(&format!("run -S tiny,small,roomy -j 1 {COPY} ::: 1 2 3 4"));

    let ended = ended.expect(0).says("4 done");
    assert!(!ended.stderr.contains("lost"), "{ended}");
    fleet.sh("for n in 1 2 3 4; do cmp $n out/$n; done");
    fleet.assert_hosts_are_clean();
}

#[test]
#[ignore = "needs sshd"]
fn an_output_that_does_not_fit_waits_for_a_host_that_is_still_connecting() {
    let Some(fleet) = fleet_of(&[("small", "600k"), ("roomy", "100m")]) else {
        return;
    };
    fleet.script("job", r#"cp "$1" "$2" || { touch $BOARD/full; exit 1; }"#);
    fleet.link("roomy").to_host.stall_after(0);

    let run = fleet
        .start("run -S small,roomy --transfer --retries 0 --output out/{} ./job {} {out} ::: 1");
    fleet.wait_for_post("full");
    fleet.link("roomy").to_host.release();

    run.ended().expect(0).says("1 done");
    fleet.sh("cmp 1 out/1");
}

#[test]
#[ignore = "needs sshd"]
fn inputs_take_turns_on_a_small_disk_and_one_that_fits_nowhere_fails_alone() {
    let Some(fleet) = fleet_of(&[("a", "1m")]) else {
        return;
    };
    fleet.sh("head -c 2000000 /dev/zero > huge");

    let ended = fleet.worker(&format!("run -S a -j 4 {COPY} ::: 1 huge 2 3 4"));

    let ended = ended.expect(1).says("4 done, 1 failed");
    ended.says("its files have 2.00 MB, and no host has room for more than 1.0");
    fleet.assert_hosts_are_clean();
}

#[test]
#[ignore = "needs sshd"]
fn an_added_host_says_once_that_an_input_is_too_large_for_it() {
    let Some(fleet) = fleet_of(&[("roomy", "100m"), ("tiny", "200k")]) else {
        return;
    };
    fleet.script(
        "job",
        "touch $BOARD/started; until [ -e $BOARD/go ]; do sleep 0.02; done",
    );
    let run = fleet.start("run -S roomy -j 1 -p 1 --transfer ./job ::: 1 2 3 4");
    fleet.wait_for_post("started");

    let mut added = fleet.start("--job last -S tiny");
    let warning = added.message("tiny: an input needs 400.00 kB");
    assert!(warning.contains("has room for 20"), "{warning}");

    fleet.post("go");
    run.ended().expect(0).says("4 done");
    let ended = added.ended().expect(0);
    assert_eq!(ended.stderr.matches("an input needs").count(), 1, "{ended}");
}

#[test]
#[ignore = "needs sshd"]
fn a_silent_host_is_lost_as_soon_as_its_ssh_is_ended() {
    let Some(fleet) = fleet_of(&[("roomy", "100m"), ("tiny", "200k")]) else {
        return;
    };
    fleet.script(
        "job",
        "touch $BOARD/started; until [ -e $BOARD/go ]; do sleep 0.02; done",
    );
    let mut run = fleet.start("run -S roomy,tiny -j 1 --transfer ./job ::: 1 2 3 4");
    fleet.wait_for_post("started");
    fleet.link("roomy").to_user.stall_after(0);
    run.message("roomy: silent");

    // The directory is in the arguments of this fleet's ssh only.
    let directory = fleet.hosts.path("");
    fleet.sh(&format!(
        "pkill -f 'ssh .*{}.* -- [r]oomy '",
        directory.display()
    ));
    let loss = run.message("roomy: lost");
    assert!(!loss.contains("no response"), "{loss}");

    fleet.link("roomy").to_user.release();
    fleet.post("go");
    run.ended().expect(0).says("4 done");
}

#[test]
#[ignore = "needs sshd"]
fn a_command_that_says_no_space_does_not_drive_out_a_host_with_room() {
    let Some(fleet) = fleet_of(&[("a", "100m")]) else {
        return;
    };

    let ended = fleet.worker(
        "run -S a -j 2 --transfer --retries 0 '[ {} != 1 ] || cat {} > /dev/full' ::: 1 2 3 4",
    );

    ended
        .expect(1)
        .says("3 done, 1 failed")
        .says("No space left");
}

#[test]
#[ignore = "needs sshd"]
fn a_host_whose_disk_was_full_comes_back() {
    let Some(fleet) = fleet_of(&[("a", "2m")]) else {
        return;
    };
    fleet.script(
        "job",
        r#"[ "$1" != fills ] || cat /dev/zero > ~/ballast 2> /dev/null; echo "$1""#,
    );

    let mut run = fleet.start("run -S a -j 1 -p 1 --transfer --retries 0 ./job ::: fills 2 3");
    assert!(run.message("a: lost").contains("is full"));
    fs::remove_file(fleet.hosts.path_on("a", "home/ballast")).unwrap();

    let ended = run.ended().expect(0);
    let mut lines: Vec<_> = ended.stdout.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["2", "3", "fills"]);
}

#[test]
#[ignore = "needs sshd"]
fn the_files_of_waiting_inputs_neither_cut_nor_fail_an_output_that_fits_alone() {
    let Some(fleet) = fleet_of(&[("a", "2m")]) else {
        return;
    };
    fleet.link("a").slow_down(2_000_000);

    // The command ignores a failure to write.
    let line = "'sleep 0.5; head -c 1400000 /dev/zero > {out} 2> /dev/null; : {}'";
    let options = "-S a -j 1 --transfer --retries 0 --output out/{}";
    fleet
        .worker(&format!("run {options} {line} ::: 1 2 3 4"))
        .expect(0);

    fleet.sh("test $(cat out/* | wc -c) = 5600000");
}

#[test]
#[ignore = "needs sshd"]
fn base_files_that_do_not_fit_cost_their_host_and_no_input() {
    let Some(fleet) = fleet_of(&[("tiny", "200k")]) else {
        return;
    };

    let ended = fleet.worker("run -S tiny -j 2 --transfer --basefile 1 echo ::: a b c");

    let ended = ended.expect(74).says("3 left");
    assert_eq!(
        ended.stderr.matches("base files: they have 400").count(),
        1,
        "{ended}"
    );
}
