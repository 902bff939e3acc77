//! The second call says what has failed, and each line of advice leads somewhere.

use crate::env::{self, LatencyProxy, Shell, replay};
use std::time::Duration;

/// `states` prints the states of all jobs, the oldest first. `follow` runs the last line that a command prints.
const FUNCTIONS: &str = r#"
states() { worker jobs --log-format json | sed -n 's/.*"state":"\([a-z]*\)".*/\1/p' | xargs; }
follow() { eval "$("$@" 2>&1 | tail -n 1)" 2>&1; }
copy() { worker run -j 1 --retries 0 --output {}.bak "${@:2}" cp {} {out} ::: $1 2>&1; }
"#;

fn check(transcript: &str) {
    let mut shell = Shell::new();
    shell.run(FUNCTIONS);
    replay(&mut shell, transcript);
    shell.delete_jobs();
}

#[test]
fn a_stopped_job_shows_its_causes_and_ends_with_the_line_that_finishes_it() {
    check(
        r"
$ touch c; worker run -j 1 --retries 0 ls ::: a b c
[exit 1]
$ worker status --job last 2>&1
note: 2 failed inputs with no retries left:
2 inputs: exit code …No such file or directory
    a
    b
$ for words in status dead 'dead list' resume 'dead replay'; do worker $words --job last 2>&1 | tail -n 1; done | uniq -c
…5   worker run --resume ls-…
$ touch a b; follow worker status --job last
job ls-…: 2 done, 1 done earlier, after …
$ for words in status dead resume; do worker $words --job last; done 2>&1 | grep 'worker run'
[exit 1]
",
    );
}

#[test]
fn inputs_that_wait_for_a_retry_show_their_causes() {
    check(
        r"
$ worker run -j 1 --backoff 1h '[ {} = c ] && exec kill $PPID; echo bad header >&2; false' ::: a b c
[exit 75]
$ worker status --job last 2>&1; worker dead --job last 2>&1 | tee out
2 inputs: exit code 1: bad header
2 inputs: exit code 1: bad header
$ grep '0 failed' out
[exit 1]
",
    );
}

#[test]
fn an_older_job_is_done_once_a_later_call_has_made_all_that_it_lacked() {
    check(
        r"
$ touch a c; copy 'a b c d' --halt 1; copy 'a b c d'; states
unfinished failed
$ touch b d; copy b; states
unfinished failed done
$ copy 'd c b'; states
done done done done
$ worker jobs | awk 'NR == 2 { print $1 }' | xargs worker status --job
waiting 0, running 0, delayed 0, dead 0
$ worker run --resume 2>&1 | wc -l
1
",
    );
}

#[test]
fn an_older_file_completes_an_input_that_a_job_has_not_reached_unless_it_was_forced() {
    check(
        r"
$ touch b c; copy 'b c'; copy 'a b c' --halt soon,done=1; states
done unfinished
$ touch a; copy 'a b c'; states
done done done
## The last call makes `d` again, but only the first call has made `b.bak`.
$ copy 'd b' --force --halt 1; touch d; copy d --force; copy 'd b'; states
done done done unfinished done done
",
    );
}

#[test]
fn an_older_job_keeps_what_a_later_call_has_not_done() {
    check(
        r"
## The output that --force was to replace is still the old one.
$ touch a.bak; copy a --force; copy a; states
failed done
## A task from outside the list.
$ copy b -q $TASK_QUEUE; new_task other; touch b; copy b; states
failed done failed done
$ worker status
waiting 1, running 0, delayed 0, dead 1
## Another directory.
$ copy c; (mkdir sub; cd sub; touch c; copy c); states
… failed done failed done
## A pause, another command under --force, and two inputs with one output.
$ copy d; worker pause --job last; touch d; copy d
$ copy e --force; worker run --force --output {}.bak 'echo {} > {out}' ::: e
$ touch f.1 f.2; for inputs in 'f.1 f.2' f.2; do worker run --output {.}.out cp {} {out} ::: $inputs; done; states
failed done failed done failed done failed done failed done failed done
",
    );
}

#[test]
fn the_file_of_another_command_completes_no_job() {
    check(
        r"
$ copy a -q $TASK_QUEUE; worker run --output {}.bak 'echo no {} > {out}' ::: a; copy a; states
failed done outdated
$ echo real > a; worker run --resume $TASK_QUEUE; cat a.bak
real
",
    );
}

#[test]
fn a_file_from_before_a_job_does_not_complete_it() {
    check(
        r"
$ renew() { worker run --retries 0 --output {}.out '[ ! -e down ] && cp -p {} {out}' ::: a; }
$ touch a; renew; echo new > a; touch -d yesterday a down; renew
[exit 1]
$ mv a away; chmod +x a.out; renew; states
done failed done
## A new file counts even if its command gives it an old time.
$ mv away a; rm down; renew; states
done done done done
",
    );
}

#[test]
fn files_with_the_times_of_their_inputs_complete_a_job_over_two_calls() {
    let directory = tempfile::tempdir().unwrap();
    if directory.path().metadata().unwrap().created().is_err() {
        return env::tell("left out on this machine: its disk records no times of creation");
    }

    check(
        r"
$ for file in a b c; do touch -d yesterday $file; worker run --retries 0 --output {}.out cp -p {} {out} ::: a b c; done; states
done done done
",
    );
}

#[test]
fn a_new_directory_under_the_old_path_completes_no_job() {
    check(
        r"
$ mkdir day; (cd day; copy a); mv day yesterday; mkdir day; (cd day; touch a; copy a); states
failed done
",
    );
}

/// Completing the five jobs takes about 16 further round trips. The long distance keeps a busy machine from adding many.
#[test]
#[ignore = "real time"]
fn older_jobs_are_completed_together() {
    let proxy = LatencyProxy::to(env::shared(), Duration::from_millis(50));
    let mut shell = Shell::new();
    shell.run(&format!("AMQP_URL={}{FUNCTIONS}", proxy.url));
    shell.run("for _ in 1 2 3 4 5; do copy a & done; wait; touch a b");

    let [usual, completing] = ["copy b", "copy a"].map(|line| {
        let before = proxy.round_trips();
        shell.run(line);
        proxy.round_trips() - before
    });

    replay(&mut shell, "$ states\ndone done done done done done done");
    assert!(
        completing < usual + 60,
        "{completing} round trips, and usually {usual}"
    );
    shell.delete_jobs();
}

#[test]
fn a_name_means_the_new_job_before_its_first_input_and_after_an_empty_list() {
    check(
        r"
$ named() { worker run -q $TASK_QUEUE --output {}.out 'echo {} > {out}'; }; echo a | named
$ { until [ -e go ]; do sleep 0.1; done; echo b; } | named &
$ until states | grep -q running; do sleep 0.1; done; touch go; wait $! && ls b.out
b.out
$ true | named 2>&1 && worker wait --job $TASK_QUEUE
note: the list is empty…
",
    );
}

#[test]
fn a_pause_ends_with_the_finished_job_that_a_line_replaces() {
    check(
        r"
$ touch a b; copy a -q $TASK_QUEUE && worker pause --job $TASK_QUEUE 2>&1
warning: …does not hold back the next call of its line…
$ worker pause -q $TASK_QUEUE 2>&1
warning: …does not hold back the next call of its line…
$ copy b -q $TASK_QUEUE && ls b.bak
b.bak
$ copy missing; worker pause --job last 2> said; ! grep warning said
",
    );
}

#[test]
fn a_corrected_row_completes_the_job_in_which_it_failed() {
    check(
        r"
$ rows() { printf 'id,file\n1,%s\n' $1 > rows.csv; worker run --retries 0 --csv rows.csv --output {id}.bak cp {file} {out}; }
$ touch right; rows wrong; rows right 2> log; states
done done
$ cat $(sed -n 's/.* saved as lines in //p' log)
…wrong…
",
    );
}

#[test]
fn only_another_value_that_the_command_gets_makes_an_output_outdated() {
    check(
        r"
$ row() { printf 'id,file,day,unused\n%s\n' $1 > rows.csv; worker run --csv rows.csv --output {id}.txt 'echo {day} {file.} > {out}' 2>&1 | grep -c 'another value' | cat; }
$ mkdir in; touch in/a.x; for cells in in/a.x,1/2/27,u $PWD/in/a.x,1/2/27,u ./in/a.x,1/2/27,v in/a.x,3/2/27,u; do row 1,$cells; done | xargs
0 0 0 1
$ rm -r in; row 1,in/a.x,1/2/27,u; cat 1.txt
0
1/2/27 in/a
$ size() { worker run $2 --output {1}.out 'echo {2} > {out}' ::: a ::: $1 2>&1 | grep -c 'another value'; }
$ (size 100; size 100; size 200; size 200 --force; size 200) | xargs
0 0 1 0 0
$ (size v1/m --force; mkdir -p v1/m v2/m; size ./v1/m/; size $(pwd -P)/v1/m; size v2/m) | xargs
0 0 0 1
$ ln -s v1 link; (cd link; size m; size $PWD/m; size $PWD/m --force; size m; size $PWD/n) | xargs
0 0 0 0 1
## A stamp with the whole path through a link, as release 1.0.0 wrote it, still matches.
$ (cd v1; size $OLDPWD/later/m --force; ln -s v1 ../later; size $OLDPWD/later/m) | xargs
0 0
",
    );
}

#[test]
fn a_line_that_was_probably_meant_otherwise_says_how_to_write_it() {
    check(
        r#"
$ echo '{"name":"ann"}' > list; worker run echo cards/{name} < list 2>&1
warning: `{name}` is a placeholder only with --fields…
$ (worker run -I {} echo {name} < list; worker run 'echo {} | grep -v {name}' < list; worker run echo {other} < list) 2>&1 | grep -e --fields
[exit 1]
$ worker run --quiet true {name} < list 2>&1 | wc -c
0
$ worker run echo ::: a --dry-run 2>&1
error: …put the option before the command (replace <COMMAND> with your command):
[exit 2]
$ for words in retry failed list 'broker start'; do worker $words; done 2>&1 | grep tip
…`worker run --resume`…
…`worker dead`…
…`worker jobs`…
…`worker broker` alone…
"#,
    );
}

#[test]
fn the_advice_for_a_name_in_use_or_a_pause_suits_the_job() {
    check(
        r"
$ worker run -q $TASK_QUEUE --retries 0 ls ::: a; worker pause; touch a log
$ worker run --resume $TASK_QUEUE 2> log & until grep -q 'taking no' log; do sleep 0.1; done
$ worker run -q $TASK_QUEUE ls ::: a 2>&1
…which is running:
[exit 73]
$ $(sed -n 's/.*to end the pause: //p' log | grep . || echo false) && wait $!
$ worker run -q $TASK_QUEUE ls ::: a 2>&1 | grep -e --resume
[exit 1]
",
    );
}

#[test]
fn a_success_does_not_outweigh_a_later_failure() {
    check(
        r"
$ copy 'a b' -q $TASK_QUEUE; touch a; copy 'a b'
[exit 1]
$ rm a a.bak; worker run --resume $TASK_QUEUE; touch b; worker run --resume; states
failed done
",
    );
}

#[test]
fn the_advice_after_an_edit_of_the_list_reads_it_again_and_keeps_the_file_of_stdout() {
    check(
        r"
$ touch a b; printf 'a\ntypo\n' > list; worker run --retries 0 ls :::: list > out
[exit 1]
$ sed -i s/typo/b/ list; worker status --job last 2>&1 | sed -n 's/-- <COMMAND>/ls/p' | tail -n 1 | bash 2> log && xargs < out
a b
",
    );
}
