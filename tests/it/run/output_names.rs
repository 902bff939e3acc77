//! A new call with `-q NAME` and `--output` replaces the job of that name, unless that would lose something.

use super::User;
use crate::env;

/// Returns a line for the job `name` whose input `bad` fails until there is a file `fixed`.
fn line(name: &str, options: &str) -> String {
    format!(
        "worker run -q {name} --retries 0 {options} \
        'echo {{}} >> ran; [ {{}} != bad ] || [ -e fixed ] && echo {{}} > {{out}}' ::: good bad"
    )
}

#[test]
fn a_killed_job_is_replaced_but_a_running_job_is_not() {
    let user = User::new();
    let name = env::unique("nightly");
    let call = || {
        let mut command = user.command(&format!("run -j 1 -q {name} --output {{}}.out"));
        let script =
            "echo {} >> ran; [ {} = a ] || until [ -e go ]; do sleep 0.02; done; touch {out}";
        command.args([script, ":::", "a", "b", "c"]);
        env::spawn(command)
    };

    let mut first = call();
    user.wait_until_ran("a b");
    call().ended().expect(73).says("is in use");
    first.kill();

    user.write("go", "");
    call().ended().expect(0).says("2 done, 1 up to date");
}

#[test]
fn a_failed_job_is_replaced_only_by_one_with_the_same_files() {
    let user = User::new();
    let name = env::unique("nightly");
    let same = line(&name, "--output {}.out");
    user.bash(&same).expect(1);

    user.bash(&line(&name, "--output {}.other")).expect(73);
    user.bash(&format!("mkdir sub; cd sub; {same}")).expect(73);

    user.write("fixed", "");
    user.bash(&same).expect(0).says("1 done, 1 up to date");
}

#[test]
fn a_job_with_a_task_from_elsewhere_is_not_replaced() {
    let user = User::new();
    let name = env::unique("nightly");
    let same = line(&name, "--output {}.out");
    user.bash(&same).expect(1);

    let new_task = env::bin_dir().join("new_task");
    user.bash(&format!("{} -q {name} added", new_task.display()))
        .expect(0);
    user.bash(&same).expect(73);

    let status = user.worker(&format!("status -q {name}")).expect(0);
    assert!(status.stdout.contains("waiting 1,"), "{status}");
}

#[test]
fn a_job_whose_files_are_not_all_of_its_state_is_not_replaced() {
    for option in ["--force", "--resume"] {
        let user = User::new();
        let name = env::unique("nightly");
        user.bash(&line(&name, &format!("{option} --output {{}}.out")))
            .expect(1);

        user.bash(&line(&name, "--output {}.out")).expect(73);
    }
}

#[test]
#[ignore = "slow"]
fn the_failed_delayed_and_waiting_inputs_of_a_replaced_job_are_saved() {
    let user = User::new();
    let name = env::unique("nightly");
    let job = format!(
        "worker run -q {name} -j 1 --backoff 1h --fatal-exit 3 --max-tasks 3 --output {{}}.out 'touch {{out}}; exit {{}}'"
    );
    user.bash(&format!("{job} ::: 0 3 1 2")).expect(75);

    let second = user
        .bash(&format!("{job} ::: 00"))
        .expect(0)
        .says("3 unfinished inputs");
    let path = second
        .stderr
        .split_whitespace()
        .find(|word| word.contains("/unfinished/"));
    assert_eq!(user.read(path.unwrap()), "3\n1\n2\n");
}

#[test]
#[ignore = "slow"]
fn an_empty_list_and_a_pause_leave_the_job_alone() {
    let user = User::new();
    let name = env::unique("nightly");
    let same = line(&name, "--output {}.out");
    user.bash(&same).expect(1);

    user.bash(&format!("true | {}", same.replace("::: good bad", "")))
        .expect(0);
    user.worker(&format!("pause --job {name}")).expect(0);
    user.bash(&same).expect(73).says("is paused");

    user.worker(&format!("resume --job {name}")).expect(0);
    user.bash(&same).expect(1).says("1 unfinished input");
}

#[test]
fn two_rows_with_one_output_get_a_whole_sentence_about_columns() {
    let user = User::new();
    user.write("cuts.csv", "source,title\nep1,Intro\nep2,Intro\n");

    let line = "worker run --csv cuts.csv --output 'clips/{title}.flac' 'echo {source} > {out}'";
    let ended = user.bash(line).expect(1).says(
        "1 input: its output `clips/Intro.flac` belongs to input 1, or one output is inside the other; add a column",
    );
    assert!(!ended.stderr.contains("{}.flac"), "{ended}");
}
