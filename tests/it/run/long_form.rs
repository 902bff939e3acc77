use super::{User, outputs};
use crate::env::{self, Admin, Ended, Running, Terminal};
use rustix::process::Signal;
use std::fs;

impl User {
    /// The long form with the usual script.
    pub fn again(&self, options: &str, inputs: &str) -> Ended {
        self.start(&format!("--retries 0 {options} --resume"), inputs)
            .ended()
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }
}

#[test]
fn the_same_line_runs_what_is_left_of_its_list() {
    for options in ["-k", "-k -S :"] {
        let user = User::new();
        user.again(options, "b bad1 c bad2")
            .expect(1)
            .says("2 done, 2 failed");
        user.write("fixed", "");
        let second = user.again(options, "new c a bad2 b").expect(0);
        assert_eq!(second.stdout, outputs("new a bad2"));
        second.says("3 done, 2 done earlier, 1 no longer listed");
        assert_eq!(user.ran(), "a b bad1 bad2 bad2 c new");
        let jobs = user.jobs();
        assert_eq!((jobs.len(), &jobs[0]["state"]), (1, &"done".into()));
        user.worker("dead --job last")
            .expect(0)
            .says("0 failed inputs");
    }
}

#[test]
#[ignore = "slow"]
fn equal_inputs_are_counted_and_keep_their_numbers() {
    let user = User::new();
    let run = |inputs: &str| {
        user.bash(&format!("worker run --resume -k --retries 0 'test {{}} != x -o -e ok && echo {{#}}{{}}' ::: {inputs}"))
    };
    assert_eq!(run("a x a").expect(1).stdout, "1a\n3a\n");
    user.write("ok", "");
    assert_eq!(run("b a a a x").expect(0).stdout, "4b\n5a\n2x\n");
    let json = user
        .bash("worker run --log-format json --job last --resume ::: a a b")
        .expect(0);
    let job = &json.events("job")[0];
    assert_eq!(
        [&job["done"], &job["done_now"], &job["done_earlier"]],
        [5, 0, 3]
    );
}

#[test]
#[ignore = "slow"]
fn another_command_continues_a_job_only_by_name() {
    let user = User::new();
    user.worker("run --retries 0 test a = ::: a b").expect(1);
    let name = user.latest_name();
    let other = user.worker("run --resume echo 1 ::: a").expect(0);
    assert_eq!(other.stdout, "1 a\n");
    other.says("starting a new job");
    let columns = user.worker("run --resume --colsep , echo 1 ::: a");
    assert_eq!(columns.expect(0).stdout, "1 a\n");
    let named = user.worker(&format!("run --resume -q {name} echo ::: a b"));
    assert_eq!(named.expect(0).stdout, "b\n");
}

#[test]
fn a_corrected_command_needs_no_list_on_a_terminal() {
    let user = User::new();
    user.worker("run --retries 0 test {1} = {2} ::: a b ::: a")
        .expect(1);
    let name = user.latest_name();
    let empty = user.bash(&format!(": | worker run --resume -q {name} echo {{}}"));
    empty.expect(0).says("stays as it is, with 1 input left");
    let mut command = user.command(&format!("run --resume {name} echo {{2}}-{{1}}"));
    command.current_dir("/");
    let (code, screen) = Terminal::run(&command, 80, 24).ended();
    assert!(code == 0 && screen.contains("a-b\n"), "{screen}");
}

#[test]
#[ignore = "slow"]
fn the_word_after_resume_is_a_name_or_the_command() {
    let (user, name) = (User::new(), env::unique("named"));
    user.worker(&format!("run -q {name} true ::: a")).expect(0);
    for line in [
        "echo -n ::: a",
        "echo {} -n <<< a",
        "'echo a' <<< b",
        "/bin/echo <<< a",
        "-- echo <<< a",
    ] {
        let dry = user.bash(&format!("worker run --dry-run --resume {line}"));
        assert!(dry.expect(0).stdout.contains("echo"), "{line}");
    }
    let advice = "worker run --resume -- gzip";
    user.worker("run --resume gzip").expect(73).says(advice);
    user.worker("run --resume gzip -kf").expect(2).says(advice);
    user.worker("run --resume gzip x").expect(2).says(advice);
    let before_list = user.worker(&format!("run --resume {name} echo ::: a"));
    before_list.expect(78).says(&format!("--resume -q {name}"));
    // The inputs must not run as commands.
    user.worker("run --resume ::: pwd")
        .expect(78)
        .says("COMMAND is missing");
    let own = user.worker("run echo --resume a/b ::: c");
    assert_eq!(own.expect(0).stdout, "--resume a/b c\n");
}

#[test]
fn a_dry_run_shows_what_is_left() {
    let user = User::new();
    user.worker("run --retries 0 test {#} = 1 -o x = {} ::: a b")
        .expect(1);
    let dry = user.worker("run --dry-run --resume test {#} = 1 -o x = {} ::: c b a");
    assert_eq!(
        dry.expect(0).stdout,
        "test 3 = 1 -o x = c\ntest 2 = 1 -o x = b\n"
    );
}

#[test]
fn no_line_of_a_group_runs_twice() {
    let user = User::new();
    let run = |list: &str, size: u8| {
        user.bash(&format!(
            "{list} | worker run --resume -k -n {size} --stdin cat"
        ))
    };
    assert_eq!(run("seq 3", 2).expect(0).stdout, "1\n2\n3\n");
    assert_eq!(run("seq 6", 2).expect(0).stdout, "4\n5\n6\n");
    let shifted = run("seq 0 7", 2)
        .expect(78)
        .says("group 1 of the list differs");
    assert_eq!(shifted.stdout, "");
    let resized = user.bash("seq 6 | worker run --resume --job last -n 3 --stdin cat");
    resized.expect(78).says("has -n 2");
}

#[test]
fn a_job_runs_once_at_a_time() {
    let user = User::new();
    let mut runs = [(); 3].map(|()| user.start("--resume", "slow"));
    user.wait_until_ran("slow");

    // While one of the other two runs is still starting, a further call gets another message.
    env::wait_for("two runs to give way", || {
        let exited = runs.iter_mut().map(Running::has_exited);
        (exited.filter(|has_exited| *has_exited).count() == 2).then_some(())
    });
    user.again("", "slow other").expect(75).says("is running");

    user.write("go", "");
    let mut codes = runs.map(|run| run.ended().status.code());
    codes.sort_unstable();
    assert_eq!(codes, [0, 75, 75].map(Some));
    assert_eq!((user.jobs().len(), &*user.ran()), (1, "slow"));
}

#[test]
#[ignore = "slow"]
fn a_list_that_was_cut_short_is_finished_by_the_printed_line() {
    let user = User::new();
    user.write("list", "a\nb\n");
    let cut = user.bash("mkfifo pipe; { echo a; exec sleep 30; } > pipe & worker run --max-tasks 1 echo < pipe; kill $!");
    let line = cut.stderr.lines().find(|it| it.ends_with("< <LIST>"));
    let line = line
        .unwrap()
        .replace("<COMMAND>", "echo")
        .replace("<LIST>", "list")
        .replace("tasks=1", "tasks=9");
    assert_eq!(user.bash(&line).expect(0).stdout, "b\n");
}

#[test]
#[ignore = "slow"]
fn held_output_is_printed_in_the_order_of_the_new_list() {
    let user = User::new();
    let mut run = user.start("-k -j 2 -p 2 --resume", "slow a b");
    env::wait_for("the held output", || {
        (user.jobs().first()?["done"] == 2).then_some(())
    });
    run.kill();
    user.write("go", "");
    let again = user.start("-k --resume", "b new slow a").ended().expect(0);
    assert_eq!(again.stdout, outputs("b new slow a"));
    assert_eq!(user.ran(), "a b new slow slow");
}

#[test]
#[ignore = "slow"]
fn a_task_that_somebody_has_added_stays() {
    let user = User::new();
    user.again("--max-tasks 1 -j 1", "a dropped b").expect(75);
    env::new_task(env::shared(), &user.latest_name(), &["added"]).expect(0);
    user.again("", "a b").expect(0).says("1 no longer listed");
    assert_eq!(user.ran(), "a added b");
}

#[test]
#[ignore = "slow"]
fn the_retry_of_an_earlier_list_is_not_awaited() {
    let user = User::new();
    let mut run = env::spawn(user.command("run --backoff 1h --backoff-max 1h test -e ::: fixed"));
    run.message("retry");
    run.signal(Signal::INT);
    run.ended().expect(75);
    user.write("fixed", "");
    user.worker("run --resume test -e ::: fixed").expect(0);
    assert_eq!(user.jobs()[0]["state"], "done");
}

#[test]
#[ignore = "slow"]
fn what_another_worker_has_done_or_holds_does_not_run_twice() {
    let user = User::new();
    user.again("--max-tasks 1 -j 1", "a b slow c").expect(75);
    let name = user.latest_name();
    let mut other = user.command(&format!("-q {name} --history -p 1 -- sh -c"));
    other.args([super::SCRIPT, "sh", "{}"]);
    let other = env::spawn(other);
    user.wait_until_ran("a b slow");
    let again = user
        .again("", "a b d")
        .expect(0)
        .says("cancelling the tasks");
    again.says("2 done earlier");
    other.stopped();
    Admin::new(env::shared(), "counter").wait_for_ready_in(&name, 0);
    assert_eq!(user.ran(), "a b d slow");
}

#[test]
#[ignore = "slow"]
fn a_file_that_the_next_call_would_empty_is_pointed_out() {
    let user = User::new();
    let run = |rest: &str| {
        user.bash(&format!("worker run --quiet --resume {rest}"))
            .expect(0)
    };
    run("echo ::: a b > out").says("append with `>>`");
    let emptied = user.bash("worker run --quiet --resume echo ::: a b c > out");
    emptied
        .expect(1)
        .says("2 inputs are outdated: `out` held the output");
    for line in [
        "--changed skip echo ::: a b c >> out",
        "echo ::: d >> out",
        "echo 1 ::: x >> new",
        "true ::: a > none",
        "true ::: a b > none",
    ] {
        assert_eq!(run(line).stderr, "", "{line}");
    }
    run("echo 2 ::: y > log 2>&1");
    assert_eq!(
        (&*user.read("out"), &*user.read("log")),
        ("c\nd\n", "2 y\n")
    );
}

#[test]
fn only_the_jobs_own_log_is_continued() {
    let user = User::new();
    user.again("--joblog log", "a").expect(0);
    user.again("--joblog log", "a b").expect(0);
    assert_eq!(user.read("log").lines().count(), 3);
    let of_other = user.worker("run --resume --joblog log true ::: a");
    of_other.expect(78).says("belongs to job sh-");
    user.write("mine", "precious\n");
    user.again("--joblog mine", "c")
        .expect(2)
        .says("is no job log");
    user.write("copy", user.read("log"));
    user.again("--joblog copy", "c")
        .expect(78)
        .says("belongs to no job");
    assert_eq!((&*user.read("mine"), &*user.ran()), ("precious\n", "a b"));
}

#[test]
fn the_short_form_needs_what_the_line_has_used() {
    let user = User::new();
    let start = r#"f() { test -e "fixed$PART"; }; export -f f; export PART=s3cret SPARE=1"#;
    user.bash(&format!(
        "{start}; worker run --retries 0 'f {{}} ${{SPARE:-}} $UNSET' ::: a"
    ))
    .expect(1);
    user.worker("run --resume").expect(78).says("export -f f");
    let resume = |variables: &str| {
        user.bash(&format!(
            "f() {{ :; }}; export -f f; {variables} worker run --resume"
        ))
    };
    resume("").expect(78).says("the variable PART");
    resume("PART=").expect(0);
    assert_eq!(user.bash("grep -r s3cret ../state").expect(1).stdout, "");
}

#[test]
fn the_short_form_warns_about_a_list_that_has_changed() {
    let user = User::new();
    user.write("list", "a\n");
    user.worker("run -k echo :::: list").expect(0);
    let unchanged = user.worker("run --resume").expect(0);
    assert!(!unchanged.stderr.contains("changed"), "{unchanged}");
    user.write("list", "b\na\n");
    let warned = user
        .worker("run --resume")
        .expect(0)
        .says("list has changed");
    let (_, line) = warned
        .stderr
        .lines()
        .next()
        .unwrap()
        .split_once(" shows): ")
        .unwrap();
    let line = line.replace("<COMMAND>", "echo");
    assert_eq!(user.bash(&line).expect(0).stdout, "b\n");
}

#[test]
fn a_job_beyond_the_limit_is_refused() {
    let user = User::new();
    user.again("", "a").expect(0);
    user.bash("truncate -s $((16 * 10000001)) ../state/work-queue/jobs/*/*/digests")
        .expect(0);
    user.again("", "b")
        .expect(78)
        .says("more than 10 million inputs");
}

#[test]
#[ignore = "slow"]
fn a_named_job_says_how_its_line_differs() {
    let (user, name) = (User::new(), env::unique("named"));
    let run = |start: &str, rest: &str| {
        user.bash(&format!(
            "{start} worker run --retries 0 --resume -q {name} {rest}"
        ))
    };
    run("TO=x", "'test {} = a$NONE -o $TO = y' ::: a b").expect(1);
    run("", "'test {} = a$NONE -o $TO = y' ::: a b")
        .expect(78)
        .says("the variable TO");
    let moved = run("mkdir other; cd other;", "echo ::: a b").expect(0);
    moved.says(" changes\n").says("counts as done here too");
}

#[test]
fn a_job_that_is_named_like_a_program_does_not_take_its_arguments_as_a_command() {
    let (user, name) = (User::new(), env::unique("program"));
    let program = format!("ln -sf /bin/echo {name}; PATH=$PWD:$PATH; worker run --resume");
    user.bash(&format!("{program} -q {name} {name} ::: a"))
        .expect(0);
    user.bash(&format!("{program} {name} {{}} <<< pwd"))
        .expect(2)
        .says("both a job and a program");
}

#[test]
#[ignore = "slow"]
fn added_tasks_do_not_hide_what_another_worker_has_done() {
    let user = User::new();
    user.again("--max-tasks 1 -j 1", "a b c").expect(75);
    let name = user.latest_name();
    let mut other = user.command(&format!("-q {name} --history -p 1 --max-tasks 1 -- sh -c"));
    other.args([super::SCRIPT, "sh", "{}"]);
    env::spawn(other).ended().expect(0);
    env::new_task(env::shared(), &name, &["--each", "x", "y"]).expect(0);
    user.again("", "a b c").expect(0);
    assert_eq!(user.ran(), "a b c x y");
}

#[test]
#[ignore = "slow"]
fn the_history_of_the_latest_list_is_found_behind_any_number_of_messages() {
    let user = User::new();
    user.again("--max-tasks 1 -j 1", "a b c d").expect(75);
    user.again("--max-tasks 1 -j 1", "a b c d").expect(75);
    let name = user.latest_name();
    let mut other = user.command(&format!("-q {name} --history -p 1 --max-tasks 1 -- sh -c"));
    other.args([super::SCRIPT, "sh", "{}"]);
    env::spawn(other).ended().expect(0);
    let history = format!("{name}.history");
    Admin::new(env::shared(), "filler").publish_to(&history, &["filler"; 200]);
    user.again("", "a b c d").expect(0);
    assert_eq!(user.ran(), "a b c d");
}
