//! `--transfer` gives the result of a local run, or says why not. `-S :` has scratch directories like any host.

use crate::env::Ended;
use crate::run::User;

/// Runs `script`, in which `run` is `worker run` with `--transfer`.
pub fn shell(user: &User, script: &str) -> Ended {
    user.bash(&format!(
        r#"export XDG_CACHE_HOME=$XDG_STATE_HOME/cache; umask 022
        run() {{ worker run -S : --transfer "$@"; }}
        {script}"#
    ))
}

fn stdout(script: &str) -> String {
    let ended = shell(&User::new(), &format!("set -e; {script}")).expect(0);
    assert_eq!(ended.stderr, "", "{ended}");
    ended.stdout
}

#[test]
fn out_is_in_an_empty_directory_and_the_older_output_is_still_readable() {
    let script = "mkdir d; printf 'b\\na\\n' > d/list
        run --quiet --force --output {}/list 'ls {out//}; sort {}/list > {out}' ::: d; cat d/list";
    assert_eq!(stdout(script), "a\nb\n");
}

#[test]
#[ignore = "slow"]
fn a_command_may_append_to_its_older_output_or_name_it_as_a_companion() {
    let script = "echo old | tee a.log > a.all; touch -d -1hour a.log a.all; echo new > a.txt
        run --quiet --output {.}.log 'cat {} >> {.}.log' ::: a.txt
        run --quiet --tf {.}.all --output {.}.all 'cat {.}.all {} > {out}' ::: a.txt; cat a.log a.all";
    assert_eq!(stdout(script), "old\nnew\nold\nnew\n");
}

#[test]
fn extra_files_come_back_from_both_places_in_the_order_of_their_times() {
    let script = "echo data > a.txt
        run --quiet --extra-files keep --output {.}.dat \
            'cp {} {.}.first; sleep 0.05; cp {} {out}; sleep 0.05; cp {} {out}.index' ::: a.txt; ls -rt";
    assert_eq!(stdout(script), "a.txt\na.first\na.dat\na.dat.index\n");
}

#[test]
#[ignore = "slow"]
fn a_success_that_has_missed_a_file_fails_at_once_with_the_way_out() {
    let user = User::new();
    shell(&user, "seq 3 > a.txt; echo 2 | tee patterns > a.extra").expect(0);

    for (arguments, remedy) in [
        (
            "--output {}.n '{ grep -f patterns {} || true; } | wc -l > {out}'",
            "add --basefile patterns",
        ),
        (
            "'cat {} {.}.extra; seq 100000 >&2'",
            "add --transferfile '{.}.extra'",
        ),
    ] {
        let ended = shell(
            &user,
            &format!("run {arguments} ::: a.txt 2>&1 | grep -v '^[0-9]*$' >&2"),
        );
        ended
            .says("attempt 1: the command has missed")
            .says("giving up")
            .says(remedy);
    }
    assert!(!user.path("a.txt.n").exists());
}

#[test]
fn a_complaint_about_a_file_that_is_missing_here_too_fails_nothing() {
    let script = "touch a; run --quiet '{ cat {} absent || true; } | wc -l' ::: a";
    shell(&User::new(), script).expect(0);
}

#[test]
fn other_errors_that_mention_a_file_draw_no_advice() {
    for code in [0, 1] {
        let script = format!(
            "touch a config old; run --retries 0 'echo key not found in config >&2; rm old; exit {code}; : {{}}' ::: a"
        );
        let ended = shell(&User::new(), &script).expect(code);
        assert!(!ended.stderr.contains("--basefile"), "{ended}");
    }
}

#[test]
fn a_companion_travels_if_it_exists_and_counts_as_an_input_file() {
    let script = "echo film | tee a.mov > b.mov; echo words > a.srt
        call() { worker run --quiet -k -S : --tf {.}.srt --output {.}.mkv 'cat {.}.* > {out}; echo {}' ::: *.mov; }
        call; echo more >> a.srt; call; cat a.mkv b.mkv";
    assert_eq!(
        stdout(script),
        "a.mov\nb.mov\na.mov\nfilm\nwords\nmore\nfilm\n"
    );
}

#[test]
fn a_file_that_is_only_named_like_an_input_draws_no_message() {
    let script = "touch a.db a.db-wal a.txt ref.fa ref.fa.fai; run --basefile ref.fa cat ::: a.db";
    let ended = shell(&User::new(), script).expect(0);
    assert!(!ended.stderr.contains("travel"), "{ended}");
}

#[test]
fn a_change_that_cannot_come_back_ends_the_run_until_the_user_discards_it() {
    let user = User::new();
    shell(&user, "mkdir d; echo 1 | tee a b d/x > base").expect(0);
    let call = |options: &str, change: &str| {
        let line = format!("'cp {{}} {{out}}; echo ran; {change}'");
        let options = format!("-j 1 --bf base --tf d --output {{}}.out {options}");
        shell(&user, &format!("run {options} {line} ::: a b"))
    };

    for (change, names) in [
        ("echo 2 >> {}", "`a`"),
        ("echo 2 >> base", "`base`"),
        ("echo 2 > d/new", "`d/new`"),
        ("echo 2 > {out//}/other", "`other`"),
        ("echo 2 | tee {out}.idx > report", "`a.out.idx`, `report`"),
    ] {
        let ended = call("", change)
            .expect(1)
            .says(&format!("created or changed {names} on the host"))
            .says("discard such changes with `--extra-files delete`");

        // A host may start its next input before the halt reaches it.
        let ended = ended.says("starting no further input");
        assert!(!user.path("a.out").exists(), "{ended}");
        assert!(!user.path("b.out").exists(), "{ended}");
    }

    let discarded = call("--quiet --extra-files delete", "echo 2 | tee {} > report").expect(0);
    assert_eq!(discarded.stderr, "");
    assert_eq!(user.read("a") + &user.read("a.out"), "1\n1\n");
}

#[test]
fn keep_fails_an_input_unless_all_that_it_has_written_comes_back() {
    let user = User::new();
    for (arguments, error) in [
        (
            "--output done/{} 'gzip -c {} > {}.gz && touch {out}'",
            "has written `a.db.gz`, but",
        ),
        (
            "--output {.}.csv 'wc -l {} | tee {out}.idx report > {out}'",
            "has written `report`, but",
        ),
        (
            "--output {.}.csv 'echo 2 >> {}; wc -l {} > {out}'",
            "has changed `a.db` on the host",
        ),
    ] {
        let script = format!("echo 1 > a.db; run --extra-files keep {arguments} ::: a.db");
        shell(&user, &script).expect(1).says(error);
    }

    assert_eq!(shell(&user, "find . -type f").stdout, "./a.db\n");
    assert_eq!(user.read("a.db"), "1\n");
}

#[test]
fn empty_directories_and_removed_files_need_no_decision() {
    for option in ["", "--extra-files keep"] {
        let script = format!(
            "echo 1 > a
            run --quiet {option} --output {{}}.out 'mkdir -p tmp/x; touch .nfs1; mv {{}} tmp/y; mv tmp/y {{out}}' ::: a
            ls -A"
        );
        assert_eq!(stdout(&script), "a\na.out\n");
    }
}

#[test]
fn a_marker_does_not_stand_for_an_empty_directory() {
    for name in ["{}.d", "other"] {
        let script = format!(
            "touch a; run --output {{}}.done 'mkdir {name} && touch {{out}}; : {{}}' ::: a"
        );
        shell(&User::new(), &script)
            .expect(1)
            .says("--extra-files delete");
    }
}

#[test]
fn an_edit_in_place_fails_under_force() {
    let ended = shell(
        &User::new(),
        "touch a; run --trc {} 'echo more >> {}' ::: a",
    );
    ended.expect(1).says("is its own input");
}

#[test]
fn dead_links_travel_as_links_and_a_pipe_is_named() {
    let script =
        "mkdir d; ln -s /unplugged/disk d/link; mkfifo d/pipe; run 'ls {}; readlink {}/link' ::: d";
    let ended = shell(&User::new(), script)
        .expect(0)
        .says("`d/pipe` cannot travel");
    assert_eq!(ended.stdout, "link\n/unplugged/disk\n");
}

#[test]
fn a_cache_is_not_the_work_of_a_command() {
    let script = "run --quiet 'mkdir -p __pycache__ .cache/tool; touch __pycache__/x .cache/tool/CACHEDIR.TAG; echo {}' ::: a";
    assert_eq!(stdout(script), "a\n");
}

#[test]
fn a_large_base_file_is_an_ordinary_file_and_is_restored_for_the_next_input() {
    let script = "mkdir base; head -c 9000000 /dev/zero > base/large; echo 1 | tee base/edited > base/removed
        run --quiet -j 1 --extra-files delete --basefile base \
            'stat -c \"%h %a\" base/large; cat base/edited base/removed; ls . base | wc -l
             touch -r base/edited time; echo {} > base/edited; touch -r time base/edited; rm base/removed' ::: 2 3";
    assert_eq!(stdout(script), "1 644\n1\n1\n7\n".repeat(2));
}

#[test]
#[ignore = "needs sparse files"]
fn holes_stay_holes_both_ways() {
    let script = "echo start > image; truncate -s 20M image; echo middle >> image; truncate -s 40M image
        run --quiet --output {}.copy 'test $(du -k {} | cut -f 1) -lt 1000 && cp --sparse=always {} {out}' ::: image
        cmp image image.copy; test $(du -k image.copy | cut -f 1) -lt 1000; echo sparse";
    assert_eq!(stdout(script), "sparse\n");
}

#[test]
fn the_scratch_path_leaves_room_for_a_socket() {
    let added = stdout(
        "echo $(($(run --quiet --workdir $PWD 'pwd; : {}' ::: a | wc -c) - $(pwd | wc -c)))",
    );
    assert!(added.trim().parse::<u32>().unwrap() < 35, "{added}");
}

#[test]
#[ignore = "slow"]
fn the_workdir_of_parallel_is_accepted_or_explained() {
    assert_eq!(
        stdout("touch a; run --quiet --workdir ... --trc {}.b cp {} {}.b ::: a; ls"),
        "a\na.b\n"
    );

    let ended = shell(
        &User::new(),
        "touch a; run --workdir other --trc {}.b cp {} {}.b ::: a",
    );
    ended.expect(0).says("unlike in GNU parallel");
}

#[test]
fn an_older_output_that_is_sent_by_name_stays_readable_under_its_own_name() {
    let script = "echo new > a; echo old > a.log
        run --quiet --force --tf {}.log --output {}.log 'cat {}.log {} > t; mv t {}.log' ::: a; cat a.log";
    assert_eq!(stdout(script), "old\nnew\n");
}

#[test]
#[ignore = "slow"]
fn one_slot_keeps_the_order_and_sees_the_outputs_of_earlier_inputs() {
    let script = "touch $(seq 30); run --quiet -j 1 -p 5 echo ::: $(seq 30) | cmp - <(seq 30)
        echo 0 > s0; run --quiet -j 1 -p 5 --colsep , --output {2} '{ cat {1}; echo x; } > {out}' ::: s0,s1 s1,s2 s2,s3
        run --quiet -j 1 -p 5 --output {}.o 'echo {}; cp {} {out}' ::: 1 1 2 2; wc -l < s3";
    assert_eq!(stdout(script), "1\n2\n4\n");
}

#[test]
#[ignore = "slow"]
fn a_program_that_cannot_start_ends_the_job() {
    let script = "printf '#!/no/interpreter\\n' > program; chmod +x program; touch a b; run -j 1 ./program ::: a b";
    shell(&User::new(), script).expect(78);
}

#[test]
#[ignore = "slow"]
fn an_uncertain_complaint_about_a_file_causes_one_warning() {
    for arguments in [
        "'cd {} && cat notes; true' ::: a b",
        "'cd {//}; cat notes; true' ::: a/x b/x",
        "'cat {}*.fq; true' ::: s t",
    ] {
        let script = format!("mkdir a b; touch notes a/x b/x s1.fq; run --quiet {arguments}");
        let ended = shell(&User::new(), &script).expect(0);
        assert_eq!(ended.stderr.matches("counts as done").count(), 1, "{ended}");
    }
}

#[test]
fn a_missed_file_fails_an_input_that_is_a_directory() {
    let script =
        "mkdir a; touch a/x notes; run --output {}.n 'cat notes {}/x | wc -l > {out}' ::: a";
    shell(&User::new(), script)
        .expect(1)
        .says("--basefile notes, once with --force");
}

#[test]
fn a_template_that_never_matches_is_named() {
    let script =
        "touch a b b.srt; run --tf '{}*.fq' --tf {}.srt --output {}.out cp {} {out} ::: a b";
    let ended = shell(&User::new(), script).expect(0).says("*.fq`");
    assert_eq!(
        ended.stderr.matches("matched no file").count(),
        1,
        "{ended}"
    );
}

#[test]
#[ignore = "slow"]
fn a_background_process_cannot_change_the_files_of_the_next_input() {
    for (start, file) in [("cd base;", "file"), ("setsid", "base/file")] {
        let script = format!(
            r#"mkdir base; echo intact > base/file
            echo "await() {{ until [ -e $PWD/\$1 ]; do sleep 0.02; done; }}; post() {{ touch $PWD/\$1; }}
                case \$1 in
                1) {start} sh \$0 late > /dev/null 2>&1 & await ready ;;
                late) post ready; await second; echo late >> {file}; post written ;;
                2) post second; await written; cat base/file
                esac" > script
            run --quiet -j 1 --basefile base sh $PWD/script ::: 1 2"#
        );
        assert_eq!(stdout(&script), "intact\n", "{start}");
    }
}

#[test]
#[ignore = "slow"]
fn a_script_that_misses_a_file_fails_unless_it_changes_its_directory() {
    for (start, code) in [("true", 1), ("cd data", 0)] {
        let script = format!(
            r"mkdir data; touch words data/a; printf '#!/bin/sh\n{start}; cat words | sort' > job; chmod +x job
            run ./job ::: data/a"
        );
        shell(&User::new(), &script)
            .expect(code)
            .says("--basefile words");
    }
}

#[test]
#[ignore = "slow"]
fn after_a_halt_every_stored_output_has_printed_its_stdout() {
    let script = "for round in 1 2 3; do
            run -j 8 --halt now,fail=1 --output $round/{} '[ {} != 30 ] && echo {} | tee {out}' ::: $(seq 99) > printed
            [ -s printed ] && sort printed | diff - <(ls $round) || exit
        done";
    shell(&User::new(), script).expect(0);
}
