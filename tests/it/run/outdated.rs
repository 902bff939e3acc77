//! An outdated input is neither run nor accepted until the user has decided. The temporary directory must support extended
//! attributes.

use crate::env::{Shell, replay};

/// `kept` prints what has been set aside. `offline` fails if its call needs a broker.
const FUNCTIONS: &str = r#"
run() { worker run -j 1 "$@" 2>&1; }
kept() { find . -path '*/.wq-*.kept-*' -type f -exec cat {} + | sort | xargs; }
offline() { XDG_STATE_HOME=$PWD/state run --url amqp://127.0.0.1:1 --retry-for 0s "$@"; }
"#;

fn check(transcript: &str) {
    let mut shell = Shell::new();
    shell.run(FUNCTIONS);
    replay(&mut shell, transcript);
    shell.delete_jobs();
}

#[test]
fn another_command_fails_every_call_until_the_user_has_decided() {
    check(
        r#"
$ printf '10\n9\n' | tee a b > c; run --output {}.s 'sort {} > {out}' ::: a b
$ fixed() { run $2 --output {}.s 'sort -n {} > {out}' ::: $1; }; fixed 'a b c' --halt=now,fail=1
error: 2 inputs are outdated: for example, another command has made `a.s`; add `--changed run` to run them again, or `--changed skip` to accept what was done
job …: 1 done, 2 outdated, after …
[exit 1]
$ worker jobs | awk 'NR == 2 { print $3, $6 }'; worker run --resume --job last 2>&1
outdated 0
error: job … has 2 outdated inputs…
[exit 1]
$ worker wait --job last
[exit 1]
$ fixed 'a b c' --quiet | wc -l; fixed 'a b c' --dry-run
1
error: 2 inputs are outdated…
[exit 1]
$ worker run --log-format json --output {}.s 'sort -n {} > {out}' ::: a c
{"event":"job","state":"outdated","done":1,"up_to_date":1,"outdated":1,"dead":0,"discarded":0}
[exit 1]
$ fixed a '--changed=skip --dry-run'; fixed a
[exit 1]
$ fixed a --changed=skip && fixed b --changed=run && fixed 'a b c' && head -qn 1 a.s b.s c.s | xargs; echo kept: $(kept) .
job …: 0 done, 3 up to date, after …
10 9 9
kept: .
$ worker jobs | grep outdated
[exit 1]
$ touch -d tomorrow c.s; run --output {}.s cp {} {out} ::: c
error: …another command has made `c.s`…
[exit 1]
"#,
    );
}

#[test]
fn another_cell_is_outdated_even_if_the_file_of_its_row_is_gone() {
    check(
        r"
$ row() { printf 'id,file,n\n1,a,%s\n' $1 > rows.csv; run $2 --csv rows.csv --output {id}.txt 'echo {file} {n} > {out}'; }
$ touch a; row 100 && rm a && row 100
$ row 10
error: 1 input is outdated: `1.txt` was made with another value in its row…
[exit 1]
$ row 10 --changed=skip && row 10 && row 1 --changed=run && cat 1.txt && kept
a 1
a 100
$ row s/a/g/ --changed=run; row s/a//g
[exit 1]
",
    );
}

#[test]
fn the_output_of_another_input_is_never_accepted_and_is_kept_if_that_input_is_gone() {
    check(
        r"
$ fetch() { run $2 --output {/} 'echo {} > {out}' ::: $1; }; fetch 2025/r && fetch ./2025/r
$ fetch 2026/r --changed=skip-all
error: 1 input is outdated: another input has made `r`; add `--changed run` to run it again, or give each input an output of its own
[exit 1]
$ fetch 2026/r --changed=run && cat r && kept
2026/r
2025/r
$ rm -r .wq-*; mkdir x y z; echo 1 > x/p; echo 22 > y/p; echo 333 > z/p; copy() { run --output {/} cp {} {out} ::: $1; }
$ copy x/p && copy y/p && rm -r y && copy z/p && cat p && echo kept: $(kept)
333
kept: 22
$ rm z/p; (cd x; run --output ../{/} cp {} {out} ::: ../z/p)
job …: 0 done, 1 up to date…
",
    );
}

#[test]
fn a_directory_as_the_input_may_move_but_is_not_another_directory() {
    check(
        r"
$ pack() { run --output {/}.txt 'ls {} > {out}' ::: $1; }; mkdir -p one/d two/d; pack one/d && mv one three && pack three/d/../d
job …: 0 done, 1 up to date…
$ cp -a three four; rm -r three; pack four/d
job …: 0 done, 1 up to date…
$ touch -d yesterday two/d; pack two/d
error: …another input has made `d.txt`…
[exit 1]
",
    );
}

#[test]
fn an_input_that_grew_during_its_command_is_outdated_at_once() {
    check(
        r"
$ copy() { run $1 --output {}.copy 'cp {} {out}; cat more >> {}' ::: a; }; echo 1 > a; echo 2 > more; copy
error: 1 input is outdated: an input file grew while `a.copy` was made…`--changed skip-all`…
[exit 1]
$ : > more; copy --changed=skip
[exit 1]
$ copy --changed=run && copy && xargs < a.copy
1 2
$ echo 3 | tee a > more; copy; copy --changed=skip-all && copy && xargs < a.copy
job …: 0 done, 1 up to date…
3
## An edit through a new file, and a database that all inputs name.
$ edit() { run --output {}.n 'sed -i s/^/long/ {} && wc -c < {} > {out}' ::: a; }; edit && edit
job …: 0 done, 1 up to date…
$ touch db; run --output {1}.row 'echo {1} | tee {out} >> {2}' ::: x y z ::: db
job …: 3 done…
$ once() { run --output {1}.one '[ -s {2} ] || echo > {2}; echo {1} > {out}' ::: x y ::: new; }; touch new; once && once
job …: 0 done, 2 up to date…
",
    );
}

#[test]
fn a_directory_whose_input_has_changed_is_outdated_and_keeps_later_work() {
    check(
        r"
$ unpack() { run $1 --output {}.d 'mkdir {out} && cp {} {out}' ::: a; }; echo 1 > a; unpack && touch -d tomorrow a && unpack
$ echo 2 > a; unpack --changed=skip
error: 1 input is outdated: the input file of the directory `a.d` has changed…
[exit 1]
$ unpack --changed=run && echo kept: $(kept) .
kept: .
$ echo mine > a.d/notes; echo 33 > a; unpack --changed=skip-all && unpack && cat a.d/a
2
$ echo 444 > a; unpack --changed=run && cat a.d/a && kept
444
2 mine
$ rm -r .wq-*; mv a.d/a a.d/renamed; echo 5 > a; unpack --changed=run && kept
444
",
    );
}

#[test]
fn a_moved_project_may_name_its_directory() {
    check(
        r#"
$ both() { run --output {}.o env -C "$PWD" cp {} {out} ::: a && run --resume -q $TASK_QUEUE ls "$PWD"/{} ::: a; }
$ mkdir one; (cd one; touch a; both) && mv one two && (cd two; both)
job …: 0 done, 1 up to date…
job …: 0 done, 1 done earlier…
## The same words in another working directory.
$ whole() { run --output {}.p env -C $1 cp {} {out} ::: $1/a; }; (cd two; whole $PWD) && whole $PWD/two
job …: 0 done, 1 up to date…
"#,
    );
}

#[test]
fn slots_judge_where_the_run_cannot_and_a_plain_worker_fails_the_task() {
    check(
        r"
$ mkdir d; touch d/a
$ elsewhere() { run $2 --resume --workdir d --output {}.o $1 {} {out} ::: a; }; elsewhere cp; elsewhere install; elsewhere install
error: 1 input is outdated: another command has made `a.o`…
error: 1 input is outdated: another command has made `a.o`…
[exit 1]
$ cd d; plain() { new_task a && worker --exit-when-empty $1 --output {}.o -- install {} {out}; }; plain
[exit 1]
$ worker dead list 2>&1 | grep -c 'another command has made'; plain --changed=skip && plain
1
",
    );
}

#[test]
fn resume_notices_a_changed_file_but_no_touch_or_copy() {
    check(
        r"
$ import() { run --resume -q $TASK_QUEUE $1 'echo {#} $(cat {}) >> table' ::: in/*; }; mkdir in; echo a > in/a; echo b > in/b
$ import && touch -d tomorrow in/a && import && cp -r in new && rm -r in && mv new in && import
$ touch -r in/a time; echo A > in/a; touch -r time in/a; echo c > in/c; import
error: 1 input is outdated: `in/a` is new or has changed…`--changed skip-all`…
job …: 1 done, 1 done earlier, 1 outdated…
[exit 1]
$ import --changed=skip
[exit 1]
$ import --dry-run
[exit 1]
$ worker run --resume $TASK_QUEUE
[exit 1]
$ import --changed=run && import && echo B > in/b && import --changed=skip-all && import && xargs < table
1 a 2 b 3 c 1 A
$ head -c 1048577 /dev/zero | tr '\0' ' ' > in/d; import && touch -d tomorrow in/d; import
error: 1 input is outdated: `in/d`…
[exit 1]
",
    );
}

#[test]
#[ignore = "slow"]
fn a_changed_file_is_found_anywhere_in_a_long_list_and_runs_again_from_a_slow_pipe() {
    check(
        r"
$ seq 20100 > list; mkdir in; (cd in; xargs touch < ../list); cd in; all() { run --resume -q $TASK_QUEUE --lines $1 cat; }
$ head -n 4000 ../list | all > /dev/null
$ head -n 8000 ../list | all > /dev/null
$ head -n 12000 ../list | all > /dev/null
$ head -n 16000 ../list | all > /dev/null
$ all < ../list > /dev/null; echo new > 20099; all < ../list
error: 1 input is outdated: `20099`…
[exit 1]
$ { echo 0; until [ -s ../seen ] && grep -qx 0 ../seen; do sleep 0.1; done; cat ../list; } | all --changed=run | tee ../seen
20099
job …: 2 done, 20099 done earlier…
",
    );
}

#[test]
fn a_new_file_under_a_consumed_name_is_outdated_also_after_the_short_form() {
    check(
        r"
$ import() { run --resume -q $TASK_QUEUE $1 'cat ok {} >> table && rm {}' ::: a; }; echo monday > a; import; : > table
$ touch ok; run --resume $TASK_QUEUE && import && echo tuesday > a; import
error: 1 input is outdated: `a`…
[exit 1]
## A run that fails is repeated without the option.
$ rm ok; import --changed=run; touch ok; echo monday > table; import && import && xargs < table
monday tuesday
",
    );
}

#[test]
fn changed_run_repeats_no_input_for_a_file_that_several_name() {
    check(
        r"
$ add() { run --resume --changed run 'echo {1} >> {2}' ::: $* ::: db; }; touch db; add 1; echo x >> db; add 1 2; echo y >> db; add 1; xargs < db
1 x 2 y
",
    );
}

#[test]
fn a_cause_of_the_whole_job_stops_the_call_before_anything_runs() {
    check(
        r"
$ job() { run --resume -q $TASK_QUEUE $2 'echo '$1'$V{} >> table # $API_KEY' ::: $list; }; export V=1 API_KEY=a; list=a
$ job old && API_KEY=b job old; list='a b'; job new
error: 1 input is outdated: job task_queue was finished with another command…; nothing has run
[exit 1]
$ V=2 job old
error: 1 input is outdated: $V had another value…
[exit 1]
$ job new --changed=skip && job new && V=2 job new --changed=run && V=2 job new && xargs < table
old1a new1b new2a new2b
$ trial() { run --resume 'echo ${DRY:-real}' ::: a; }; DRY=dry trial; trial
error: 1 input is outdated: $DRY had another value…
[exit 1]
",
    );
}

#[test]
fn another_job_of_the_line_does_not_count_with_another_value() {
    check(
        r"
$ size() { V=$1 run $3 'echo $V{} >> table' ::: $2; }; size 1 a; size 2 'b c'; size 2 'b c' --resume
$ size 2 'a b c' --resume
error: 1 input is outdated: $V had another value…
[exit 1]
$ size 2 'a b c' '--resume --changed run' && size 2 'a b c' --resume && xargs < table
1a 2b 2c 2a
",
    );
}

#[test]
fn an_emptied_file_stays_outdated_until_it_is_refilled_or_accepted() {
    check(
        r"
$ rows() { worker run --resume -q $TASK_QUEUE -k $2 echo ::: $1; }; rows 'a b' > t
$ { echo head; rows 'a b c'; } > t
[exit 1]
$ rows 'a b c' 2>&1 >> t
error: 2 inputs are outdated: `t` held the output, but has been emptied…
[exit 1]
$ worker run --resume $TASK_QUEUE >> t
[exit 1]
$ rows 'a b c' --changed=run >> t && rows 'a b c' >> t && xargs < t
head a b c
$ rows 'a b c d' --changed=skip > t && rows 'a b c d' >> t && xargs < t
d
## Only the inputs whose output is lost run again, also after a call that was refused, and in a moved directory.
$ mkdir one; (cd one; rows 'a b c d e' > u; rows e --mistyped > u); mv one two; cd two; rows 'a b c d e' 2>&1 >> u
error: 1 input is outdated: `u` held the output…
[exit 1]
$ rows 'a b c d e' --changed=run >> u && test $(cat u) = e
",
    );
}

#[test]
fn extra_files_end_the_run_at_the_first_input() {
    check(
        r"
$ parts() { run $1 --output {}.index 'echo {} | tee {out} > {out.}.part' ::: a b c; }; parts
error: the command has written `a.part` beside its output; add `--extra-files keep`…`--extra-files delete`…kept in `.wq-…
job …: 0 done, 1 failed, 2 left…
[exit 1]
$ kept; ls | wc -l
a a
0
$ run --resume --extra-files keep && ls | xargs
a.index a.part b.index b.part c.index c.part
$ new_task d && worker --exit-when-empty --output {}.index -- sh -c 'touch $1 $1.part' sh {out}
[exit 78]
$ worker status
waiting 1, running 0, delayed 0, dead 0
",
    );
}

#[test]
fn inputs_with_one_output_are_reported_once() {
    check(
        r"
$ touch a.1 a.2 a.3; for call in 1 2; do run --output {.}.o cp {} {out} ::: a.? | grep -c 'belongs to input'; done | xargs
1 1
",
    );
}

#[test]
fn a_call_with_nothing_to_do_needs_no_broker_and_is_a_job_like_any_other() {
    check(
        r"
$ touch a b; line=(--output {}.o cp {} {out}); run ${line[@]} ::: a b
$ offline --joblog log ${line[@]} ::: a b && cut -f 1,7 log | xargs
job cp-…: 0 done, 2 up to date…
Seq Exitval 1 0 2 0
$ for _ in $(seq 25); do offline ${line[@]} ::: a > /dev/null; done; ls state/work-queue/jobs/* | wc -l
20
$ printf 'a\nb\n' | offline ${line[@]} && offline --resume ${line[@]} ::: a b && offline --resume ${line[@]} ::: b a
$ rm b.o; offline ${line[@]} ::: a b
[exit 69]
$ run ${line[@]} ::: a && worker wait --job last && worker status --job last && worker dead list --job last && worker history --job last
waiting 0, running 0, delayed 0, dead 0
## A name is checked on the broker once.
$ run -q $TASK_QUEUE ${line[@]} ::: a && run -q $TASK_QUEUE --verbose ${line[@]} ::: a > said && ! grep -i connect said
$ run -q $TASK_QUEUE ${line[@]} ::: a b && run -q $TASK_QUEUE ${line[@]} ::: a b
job task_queue: 1 done, 1 up to date…
job task_queue: 0 done, 2 up to date…
$ worker history list --job $TASK_QUEUE --log-format json | grep body
[exit 1]
",
    );
}

#[test]
fn an_input_is_sent_only_if_it_must_run_or_reads_an_output_that_is_made_again() {
    check(
        r"
$ printf 'from,to\nother,copy\nphoto,large\n./large,small\n' > rows.csv; echo 1 | tee photo > other
$ sizes() { run -k --csv rows.csv --output {to} 'cp {from} {out}; echo {#}'; }; sizes; echo 22 > photo; sizes && cat small
job …: 3 done…
2
3
job …: 2 done, 1 up to date…
22
$ worker history list --job last --log-format json | grep -c from
2
$ rm large; echo 333 > photo; sizes && cat small
333
$ ln -s large one; ln -s one two; echo two,tiny >> rows.csv; sizes; echo 4444 > photo; sizes && cat tiny
4444
## The first row edits the file of the second.
$ notes() { run --colsep , --output {2} '[ {2} = copy ] || echo edit >> {1}; cp {3} {out}' ::: n,mark,/dev/null n,copy,n; }
$ touch n; rm copy; notes; rm mark; notes && xargs < copy
edit edit
",
    );
}
