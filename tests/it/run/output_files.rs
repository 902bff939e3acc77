//! `--output`: each file is complete or absent, and an input whose file is up to date does not run.

use super::User;
use crate::env::{self, Ended, Running};
use rustix::process::Signal;
use std::fs;

/// Writes half of `$2`, logs `$1`, and then writes the rest. A `slow` input waits for the file `go` in between,
/// and exits with 0 at TERM. A `bad` input fails there.
const HALVES: &str = r#"trap 'exit 0' TERM; echo first >> "$2"; echo "$1" >> ran
case $1 in
slow*) until [ -e go ]; do sleep 0.02; done ;;
bad*) exit 3 ;;
esac
echo second >> "$2""#;

const WHOLE: &str = "first\nsecond\n";

fn start(user: &User, options: &str, inputs: &str) -> Running {
    let mut command = user.command(&format!("run --output out/{{.}}.txt {options}"));
    command.args(["sh", "-c", HALVES, "sh", "{}", "{out}", ":::"]);
    command.args(inputs.split(' '));
    env::spawn(command)
}

fn run(user: &User, options: &str, inputs: &str) -> Ended {
    start(user, options, inputs).ended()
}

fn read(user: &User, name: &str) -> String {
    fs::read_to_string(user.path(name)).unwrap()
}

/// All names in the directory `out`, the hidden names too.
fn listing(user: &User) -> String {
    user.bash("echo $(ls -A out)").stdout.trim_end().to_owned()
}

#[test]
#[ignore = "real time"]
fn a_failure_or_a_timeout_leaves_nothing_and_keeps_the_older_result() {
    let user = User::new();
    user.bash("mkdir out; echo old > out/bad2.txt; touch -d -1min out/bad2.txt; touch bad2");
    let options = "--retries 1 --backoff 1ms --timeout 1s -j 4";
    run(&user, options, "a bad1 bad2 slow")
        .expect(1)
        .says("1 done, 3 failed");
    assert_eq!(listing(&user), "a.txt bad2.txt");
    assert_eq!(read(&user, "out/a.txt"), WHOLE);
    assert_eq!(read(&user, "out/bad2.txt"), "old\n");
}

#[test]
#[ignore = "slow"]
fn a_terminated_or_killed_attempt_leaves_no_file_and_the_next_call_cleans_up() {
    let user = User::new();
    let terminated = start(&user, "--grace 0s", "slow");
    user.wait_until_ran("slow");
    terminated.stopped().expect(75);
    assert_eq!(listing(&user), "");

    let mut killed = start(&user, "", "slow");
    user.wait_until_ran("slow slow");
    killed.kill();
    assert!(listing(&user).starts_with('.') && !user.path("out/slow.txt").exists());

    user.write("go", "");
    run(&user, "", "slow").expect(0).says("1 done, after");
    assert_eq!(listing(&user), "slow.txt");
    assert_eq!(read(&user, "out/slow.txt"), WHOLE);
}

#[test]
#[cfg(target_os = "linux")]
fn a_signal_to_all_processes_commits_nothing() {
    let user = User::new();
    let running = start(&user, "", "slow");
    user.wait_until_ran("slow");
    let id = running.id();
    user.bash(&format!("kill {id} $(cat /proc/{id}/task/*/children)"))
        .expect(0);
    running.ended().expect(75);
    assert_eq!(listing(&user), "");
}

#[test]
fn two_attempts_at_once_both_succeed_with_one_whole_file() {
    let user = User::new();
    let running = start(&user, "-j 2 --retries 0", "slow slow");
    user.wait_until_ran("slow slow");
    user.write("go", "");
    running.ended().expect(0).says("2 done");
    assert_eq!(listing(&user), "slow.txt");
    assert_eq!(read(&user, "out/slow.txt"), WHOLE);
}

#[test]
fn only_a_missing_or_older_output_is_made_and_needs_a_turn() {
    let user = User::new();
    user.bash("touch -d -1min a b c d");
    run(&user, "", "a b c d").expect(0).says("4 done, after");
    user.bash("rm ran out/a.txt; touch -d -2min out/b.txt");
    let line = "worker run --dry-run --changed skip --output out/{}.txt cp {} {out} ::: a b c d";
    let listed = user.bash(line).expect(0).stdout;
    assert_eq!(listed, "cp a out/a.txt\ncp b out/b.txt\n");
    run(&user, "", "a b c d")
        .expect(0)
        .says("2 done, 2 up to date");
    run(&user, "--rate 1/h", "a b c d")
        .expect(0)
        .says("0 done, 4 up to date");
    assert_eq!(user.ran(), "a b");
}

#[test]
fn a_newer_file_in_any_column_makes_the_output_again() {
    let user = User::new();
    user.write("rows.csv", "from,style,to\na,s,x\nb,t,y\n");
    let line = "worker run --csv rows.csv --output {to} cp -p {from} {out}";
    user.bash("touch -d -2min s t; touch -d -1min a b");
    user.bash(line).expect(0).says("2 done, after");
    user.bash("touch t");
    user.bash(line).expect(0).says("1 done, 1 up to date");
}

#[test]
fn an_output_may_be_a_directory_and_has_the_usual_permissions() {
    let user = User::new();
    let line = "umask 027; worker run --output 'new dir/{}/' \
        'cd /; mkdir {out}; touch {out}/file; echo' ::: '$(x) y'";
    assert_eq!(user.bash(line).expect(0).stdout, "$(x) y\n");
    let modes = user.bash("find new* -printf '%m %p\n'").stdout;
    assert_eq!(
        modes,
        "750 new dir\n750 new dir/$(x) y\n640 new dir/$(x) y/file\n"
    );
    user.bash(line).expect(0).says("0 done, 1 up to date");
}

#[test]
fn success_without_the_file_is_a_failure_that_says_so() {
    let user = User::new();
    let line = "worker run --retries 0 --output out/{} 'test {} = a || touch {out}.jpg' ::: a b";
    user.bash(line)
        .expect(1)
        .says("did not create {out}")
        .says("created `b.jpg` instead of {out}");
    assert_eq!(listing(&user), "");
}

#[test]
fn a_second_input_with_the_same_output_fails_also_when_the_job_is_resumed() {
    let user = User::new();
    let conflict = "its output `out/a.txt` belongs to input 1";
    run(&user, "--resume -j 1", "a.mov a.avi a.mov")
        .expect(1)
        .says(conflict)
        .says("1 done, 1 up to date, 1 failed");
    user.worker("run --resume").expect(1).says(conflict);
    run(&user, "--resume", "a.avi a.mov")
        .expect(1)
        .says(conflict);
    assert_eq!(user.ran(), "a.mov");
}

#[test]
#[ignore = "slow"]
fn skipping_says_what_it_may_hide() {
    let user = User::new();
    let in_place = "cannot edit a file in place";
    user.bash("touch a b");
    let ended = user.bash("worker run --output ./{} 'sort {} > {out}' ::: a b");
    let ended = ended.expect(0).says("2 up to date");
    assert_eq!(ended.stderr.matches(in_place).count(), 1, "{ended}");
    let ended = user.bash("worker run --colsep , --output {2} cp {1} {out} ::: a,b");
    assert!(!ended.expect(0).stderr.contains(in_place));

    let advice = "run the line without --resume";
    assert!(
        !run(&user, "--resume", "a")
            .expect(0)
            .stderr
            .contains(advice)
    );
    user.bash("rm out/a.txt");
    run(&user, "--resume", "a").expect(0).says(advice);
    assert_eq!(listing(&user), "");
}

#[test]
fn the_refusal_of_a_number_shows_two_ways_to_name_the_files_of_urls() {
    let user = User::new();
    let urls = "http://a/\nhttp://a/x\nhttp://a/x/\nhttp://b/x\nhttp://b/x?q=1&r=a/b\n";
    user.write("urls", format!("\n{urls}"));

    let refusal = user.worker("run --output {#} cp {} {out} ::: a").expect(2);
    let quoted: Vec<&str> = refusal.stderr.split('`').skip(1).step_by(2).collect();
    let [_, template, numbered] = quoted[..] else {
        panic!("{refusal}");
    };

    let named = format!("worker run --output {template} curl -fsSLo {{out}} {{}} :::: urls");
    for line in [&named, numbered] {
        let line = line.replace("curl -fsSLo", r#"sh -c 'echo "$1" > "$0"'"#);
        let pages = "find pages -type f -exec cat {} + | LC_ALL=C sort";
        let ended = user.bash(&format!("{line} && {pages} && rm -r pages"));
        assert_eq!(ended.expect(0).stdout, urls);
    }
}

#[test]
#[ignore = "slow"]
fn mistakes_are_refused_before_anything_runs() {
    let user = User::new();
    for (words, error) in [
        ("--output {}.x touch ran", "must write to `{out}`"),
        ("--output x touch ran {out}", "same file for all inputs"),
        ("--output {}{#} touch ran {out}", "cannot have `{#}`"),
        ("--output {}{%} touch ran {out}", "cannot have `{%}`"),
        ("--output {out} touch ran {out}", "cannot have `{out}`"),
        ("--output {} -n 2 --stdin touch ran {out}", "with -n"),
        ("--output {} --lines touch ran {out}", "with --lines"),
        ("--output {} --json-lines touch ran {out}", "--json-lines"),
        ("--output {} sh -c >{out}", "`{out}` in a shell's script"),
    ] {
        user.worker(&format!("run {words} ::: a"))
            .expect(2)
            .says(error);
    }
    user.write("rows.csv", "in,out\na,b\n");
    user.worker("run --csv rows.csv --output {in}.x touch ran {out}")
        .expect(78)
        .says("named `out`");
    assert!(!user.path("ran").exists() && user.jobs().is_empty());
    let literal = user.worker("run echo {out} ::: a").expect(0);
    assert_eq!(literal.stdout, "{out} a\n");
}

#[test]
fn a_plain_worker_has_the_option_too_and_keeps_the_body_on_stdin() {
    let (user, admin) = (User::new(), env::Admin::new(env::shared(), "output"));
    admin.declare();
    admin.publish(&["a", "a"]);
    let options = format!("-q {} --exit-when-empty --output {{}}.txt", admin.queue);
    user.worker(&format!("{options} -- tee {{out}}"))
        .expect(0)
        .says("stopped: 1 done, 1 up to date");
    assert_eq!(read(&user, "a.txt"), "a");
}

#[test]
#[ignore = "slow"]
fn without_the_option_the_summary_lists_the_inputs_that_started_again() {
    let user = User::new();
    user.write("fixed", "");
    let killed = user.start("-j 2", "a slow1 slow2 b");
    user.wait_until_ran("a slow1 slow2");
    killed.signal(Signal::KILL);
    killed.ended();
    user.write("go", "");
    let resumed = user.start("--resume", "a slow1 slow2 b").ended().expect(0);
    let resumed = resumed.says("2 inputs started again after an interruption");
    let line = resumed.stderr.lines().last().unwrap();
    let listed = user.bash(&format!("{line} | sort")).expect(0);
    assert_eq!(listed.stdout, "slow1\nslow2\n");

    let retried = User::new().start("", "bad").ended().expect(1);
    assert!(!retried.stderr.contains("started again"), "{retried}");
}

#[test]
fn a_pipe_is_never_replaced() {
    let user = User::new();
    let line = "mkfifo a; worker run --retries 0 --output {} touch {out} ::: a";
    user.bash(line).expect(1).says("no regular file");
    user.bash("test -p a").expect(0);
}

#[test]
fn the_only_copy_of_a_moved_input_is_kept_and_named() {
    let user = User::new();
    let copies = || user.bash("cat out/.wq-*/*/a").stdout;
    user.write("a", "only");
    let line = "worker run --output out/{} 'mv {} {out} && test -e go' ::: a";
    user.bash(line).expect(1).says("is kept in `out/.wq-");
    user.bash("echo new > a; touch go");
    user.bash(line).expect(0);
    assert_eq!(copies(), "only\n");
}

#[test]
fn a_moved_input_outlasts_a_kill_even_beside_an_older_result() {
    let user = User::new();
    user.bash("mkdir out; touch -d -1min out/a; echo only > a");
    let mut command = user.command("run --output out/{}");
    command.args(["mv {} {out} && echo {} >> ran && sleep 600", ":::", "a"]);
    let mut killed = env::spawn(command);
    user.wait_until_ran("a");
    killed.kill();
    let resumed = user.worker("run --resume");
    resumed.expect(1).says("is kept in `out/.wq-");
    assert_eq!(user.bash("cat out/.wq-*/*/a").stdout, "only\n");
}

#[test]
#[ignore = "slow"]
fn a_final_name_that_a_failed_command_wrote_is_never_up_to_date() {
    let user = User::new();
    let line = "worker run --output out/{} \
        'test -e go || { echo half > out/{}; exit 1; }; touch {out}' ::: a";
    user.bash(line).expect(1).says("`out/a` may be incomplete");
    user.bash(line).expect(1).says("`out/a` may be incomplete");
    user.bash("rm out/a; touch go");
    user.bash(line).expect(0).says("1 done");
    assert_eq!(listing(&user), "a");
}

#[test]
fn another_template_is_a_change_of_a_named_job_and_no_repeat_of_a_line() {
    let user = User::new();
    user.write("a", "");
    let call = |options| user.worker(&format!("run --resume {options} cp {{}} {{out}} ::: a"));
    call("--output one/{}").expect(0);
    let other = call("--output two/{}").expect(0);
    assert!(!other.stderr.contains("warning"), "{other}");
    let options = format!("--quiet -q {} --output three/{{}}", user.latest_name());
    call(&options)
        .expect(1)
        .says("was finished with another command");
}

#[test]
fn outputs_collide_in_any_spelling_and_inside_one_another() {
    let user = User::new();
    let line = "mkdir s; ln -s . link; worker run --output {.}.mp4 'touch {out}; :' \
        ::: a.mov $PWD/a.avi s/../a.mkv link/a.ogv s/a.mov";
    let ended = user.bash(line).expect(1);
    ended.says("2 done, 3 failed").says("`{}.mp4`");
    let line = "worker run --output out/{} 'mkdir {out}; :' ::: d/e d d/f g g/h";
    user.bash(line).expect(1).says("3 done, 2 failed");
}

#[test]
fn an_unfinished_input_owns_its_output_only_if_the_file_exists() {
    let user = User::new();
    let call = |inputs| {
        let line = "worker run --resume --retries 0 --output {.}.o 'test -e go && echo {} > {out}'";
        user.bash(&format!("{line} ::: {inputs}"))
    };
    call("a.mov b.mov").expect(1);
    // This is what a kill between the rename and the ledger's entry leaves.
    user.bash("touch a.o go");
    call("a.avi b.avi")
        .expect(1)
        .says("`a.o` belongs to input 1");
    assert!(user.path("b.o").exists());
}

#[test]
fn a_link_that_dangles_under_its_final_name_fails_and_leaves_the_old_output() {
    let user = User::new();
    user.write("a", "text\n");
    let call = |options: &str, line: &str| {
        user.bash(&format!(
            "worker run --retries 0 --force --output links/{{}} {options} '{line}' ::: a"
        ))
    };

    // This link dangles only under its temporary name.
    call("", "ln -s ../{} {out}").expect(0);

    for line in [
        "ln -sr {} {out}",
        "ln -s {} {out}",
        "cp {} {out}.real; ln -s $(realpath {out}.real) {out}",
    ] {
        call("--extra-files delete", line)
            .expect(1)
            .says("leads nowhere");
        let left = user.bash("ls -A links; readlink links/a");
        assert_eq!(left.stdout, "a\n../a\n", "{line}");
    }

    let to_extra_file = "cp {} {out}.real; ln -s {}.real {out}";
    call("--extra-files keep", to_extra_file).expect(0);
    assert_eq!(user.bash("cat links/a").stdout, "text\n");
}
