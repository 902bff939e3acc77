use super::fleet::Fleet;
use crate::env::{self, Ended};

/// Runs `script` with a disk of 550 kB at `out`. Its function `job` makes a file of each size in its arguments there.
fn with_small_disk(script: &str) -> Option<Ended> {
    let fleet = Fleet::new(&["a"])?;
    fleet.script(
        "make",
        r#"echo "$1" >> $BOARD/ran; head -c "${1%-*}" /dev/zero > "$2""#,
    );
    fleet.script(
        "user",
        &format!(
            r#"mkdir out; mount -t tmpfs -o size=550k none out; trap 'cat errors >&2' EXIT
            job() {{ worker run -S 2/a --transfer --output 'out/{{}}' ./make {{}} {{out}} ::: "$@" 2>> errors; }}
            {script}"#
        ),
    );

    let user = env::spawn(fleet.shell("exec unshare --map-root-user --mount ./user"));
    Some(user.ended_within(4 * env::DEADLINE))
}

#[test]
#[ignore = "needs sshd"]
fn outputs_wait_on_their_host_until_there_is_room() {
    let script = "job $(seq -f 100000-%g 9) &
        until grep -qs 'waiting up to a minute' errors; do sleep 0.05; done
        mount -o remount,size=2m out; wait $! && ls -A out | wc -l";
    if let Some(ended) = with_small_disk(script) {
        let ended = ended.expect(0).says("/out is full").says("9 done");
        assert_eq!(ended.stdout, "9\n");
    }
}

#[test]
#[ignore = "needs sshd"]
fn a_disk_that_stays_full_ends_the_run_before_the_other_inputs_have_run() {
    // On a busy machine, a host may hold over a hundred of these short inputs to hide its round trips.
    let script = r#"job $(seq -f 100000-%g 400); echo "$? $(( $(wc -l < $BOARD/ran) < 250 ))""#;
    if let Some(ended) = with_small_disk(script) {
        let ended = ended.says("no room was made").says("5 done, 395 left");
        assert_eq!(ended.stdout, "74 1\n");
        assert!(!ended.stderr.contains("hosts lost"), "{ended}");
    }
}

#[test]
#[ignore = "needs sshd"]
fn one_output_that_is_too_large_fails_only_its_input_and_runs_once() {
    if let Some(ended) = with_small_disk("job 10 900000 20; wc -l < $BOARD/ran") {
        let ended = ended
            .says("2 done, 1 failed")
            .says("it has 900.00 kB, and its disk");
        assert_eq!(ended.stdout, "3\n");
    }
}
