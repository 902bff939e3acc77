use super::User;
use crate::env::{self, Ended};

const NAMESPACES: [&str; 3] = ["unshare", "--map-root-user", "--mount"];

/// Mounts a disk of 1 MB. `fill` fills it, and `room_later` empties it once the run in the background waits for room.
const PRELUDE: &str = r#"worker() { "$0" "$@"; }
mkdir disk; mount -t tmpfs -o size=1m tmpfs disk; trap 'cat errors >&2' EXIT
fill() { cat /dev/zero >> disk/filler 2> /dev/null; }
room_later() { until grep -qs 'waiting up to a minute' errors; do sleep 0.05; done; rm disk/filler; wait $!; }
"#;

/// Runs `script`, or returns `None` if this user may not mount a disk.
fn with_small_disk(user: &User, script: &str) -> Option<Ended> {
    if !env::may_unshare(&NAMESPACES[1..]) {
        return None;
    }

    let script = format!("{PRELUDE}{script}");
    let wrapper = [&NAMESPACES[..], &["bash", "-c", &script]].concat();
    let running = env::spawn(user.wrapped(&wrapper, &user.command("")));
    Some(running.ended_within(4 * env::DEADLINE))
}

#[test]
#[ignore = "needs namespaces"]
fn each_write_of_a_run_waits_for_room_and_fails_no_input() {
    for (line, result) in [
        (
            "-k 'seq {} 2000' ::: 1 2 3 >> disk/out",
            "grep -c '^2000$' disk/out",
        ),
        (
            "--output disk/{} 'seq 9000 > {out}; : {}' ::: 1 2 3",
            "ls disk | wc -l",
        ),
        (
            "--output disk/{}.out cp {} {out} ::: list 1 2",
            "ls disk | wc -l",
        ),
    ] {
        let script = format!(
            "seq 9000 | tee list 1 > 2; fill
            worker run --retries 0 {line} 2> errors & room_later || exit
            {result}"
        );
        let Some(ended) = with_small_disk(&User::new(), &script) else {
            return;
        };

        let ended = ended.expect(0).says("/disk is full").says("3 done");
        assert_eq!(ended.stdout, "3\n", "{ended}");
    }
}

#[test]
#[ignore = "needs namespaces"]
fn the_job_log_waits_for_room_and_has_no_half_line() {
    let script = r#"
        worker run -j 1 --joblog disk/log "until [ -e go ]; do sleep 0.02; done # {} $(seq -s ' ' 700)" ::: 1 2 3 2> errors &
        until [ -s disk/log ]; do sleep 0.02; done
        fill; touch go; room_later && grep -c '^[123]\s.* 700$' disk/log && wc -l < disk/log"#;
    if let Some(ended) = with_small_disk(&User::new(), script) {
        assert_eq!(ended.expect(0).stdout, "3\n4\n");
    }
}

#[test]
#[ignore = "needs namespaces"]
fn after_a_minute_without_room_the_inputs_stay_unfinished_and_the_same_line_continues() {
    let script = r#"
        job() { worker run -j 2 --retries 0 --output disk/{} 'echo {} >> ran; head -c 100000 /dev/zero > {out}' ::: $(seq 30); }
        job 2> errors; echo "$? $(grep -c failed errors) $(( $(wc -l < ran) < 15 ))"
        mount -o remount,size=4m disk && job && ls -A disk | wc -l"#;
    let Some(ended) = with_small_disk(&User::new(), script) else {
        return;
    };

    let ended = ended.expect(0).says("no room was made within a minute");
    assert_eq!(ended.stdout, "74 0 1\n30\n", "{ended}");
}

#[test]
#[ignore = "needs namespaces"]
fn one_output_that_is_too_large_fails_only_its_input() {
    let script = "worker run -j 1 --retries 0 --output disk/{} 'head -c {} /dev/zero > {out}' ::: 10 5000000 20 2> errors";
    let Some(ended) = with_small_disk(&User::new(), script) else {
        return;
    };

    let ended = ended.expect(1).says("2 done, 1 failed");
    assert!(!ended.stderr.contains("waiting up to"), "{ended}");
}

#[test]
#[ignore = "needs namespaces"]
fn a_full_state_directory_stops_the_starts_and_costs_no_repeat() {
    // The run notices the full disk only after about 4500 inputs, when it must extend the ledger's reserve.
    let script = r#"export XDG_STATE_HOME=$PWD/disk; seq 6000 > list
        echoes='until [ -e go ]; do sleep 0.02; done; while read -r line; do echo "$line"; done'
        worker run -q full-$PPID -j 2 --file list --lines sh -c "$echoes" > out 2> errors &
        until grep -qrs '"sent": [0-9]' disk; do sleep 0.02; done
        fill; touch go; wait $!; echo "$? $(( $(wc -l < out) < 6000 ))"
        rm disk/filler; worker run --resume full-$PPID >> out && worker delete --yes -q full-$PPID > /dev/null
        wc -l < out"#;
    let Some(ended) = with_small_disk(&User::new(), script) else {
        return;
    };

    let ended = ended.expect(0).says("disk/work-queue/jobs/");
    let ended = ended.says("waiting up to a minute").has_done_in_all(6000);
    assert_eq!(ended.stdout, "74 1\n6000\n", "{ended}");
}

#[test]
#[ignore = "needs namespaces"]
fn a_success_that_leaves_the_disk_full_is_not_trusted() {
    let script = r"echo old > disk/a; touch -d -1hour disk/a; touch a
        worker run --retries 0 --output disk/{} \
            '[ -e filled ] || { cat /dev/zero > disk/filler; touch filled; } 2> /dev/null; seq 9000 > {out} 2>&1; : {}' ::: a 2> errors &
        room_later; tail -n 1 disk/a";
    if let Some(ended) = with_small_disk(&User::new(), script) {
        assert_eq!(ended.expect(0).stdout, "9000\n");
    }
}

#[test]
#[ignore = "needs namespaces"]
fn a_disk_on_which_no_output_fits_counts_as_full() {
    let script = "head -c 900k /dev/zero > disk/filler
        worker run -j 1 --backoff 1ms --output disk/{} 'head -c 200k /dev/zero > {out}; : {} $? && test $(wc -c < {out}) = 204800' \
            ::: $(seq 12) 2> errors &
        until grep -qs 'waiting up to a minute' errors; do sleep 0.05; done
        mount -o remount,size=9m disk; wait $!";
    if let Some(ended) = with_small_disk(&User::new(), script) {
        ended.expect(0).says("12 done");
    }
}

#[test]
#[ignore = "needs namespaces"]
fn an_input_that_fills_the_disk_each_time_is_excused_once() {
    let script = "worker run --retries 0 --output disk/{} 'echo {} {out} >> ran; cat /dev/zero > disk/filler' ::: a 2> errors &
        for n in 1 2; do until [ $(grep -c 'waiting up to' errors) = $n ]; do sleep 0.05; done; rm disk/filler; done
        wait $!; echo $? $(wc -l < ran)";
    if let Some(ended) = with_small_disk(&User::new(), script) {
        assert_eq!(ended.stdout, "1 2\n", "{ended}");
    }
}

#[test]
#[ignore = "needs namespaces"]
fn the_checks_for_room_do_not_fill_a_disk() {
    let script = "mount -t tmpfs -o size=64m tmpfs disk; head -c 60M /dev/zero > disk/filler
        worker run -j 8 --retries 0 --output disk/{} 'echo {} > {out}' ::: $(seq 300) 2> errors";
    if let Some(ended) = with_small_disk(&User::new(), script) {
        ended.expect(0).says("300 done");
    }
}
