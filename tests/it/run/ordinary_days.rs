//! Scripts in which nothing is wrong run on three days. They print nothing, leave no hidden directory, and run their
//! command only for what is new. A new guard must leave them alone.

use super::User;
use crate::env;

/// Copies the project without its stamps.
const COPY: &str = "cp -r --preserve=timestamps . ../copy; find . -mindepth 1 -delete; cp -a ../copy/. .; rm -r ../copy";

/// Restores the inputs from an archive, which cuts their times to whole seconds.
const RESTORE: &str = "tar --format=ustar -cf ../backup.tar in; rm -r in; tar -xf ../backup.tar";

const EDIT: &str = "echo more >> in/1";

/// Each day a file `in/DAY` arrives, after the shell has run that day's entry of `changes`. `arguments` follow
/// `worker run`, and their command appends a line to `../runs`. `runs` is how often it must do so on each day.
fn check_days(changes: [&str; 3], arguments: &str, runs: [usize; 3]) {
    let user = User::new();
    user.bash("mkdir -p project/in").expect(0);

    for (day, (change, expected)) in (1..).zip(changes.into_iter().zip(runs)) {
        let ended = user.bash(&format!(
            "set -e; : > runs; cd project; day={day}; {change}
            echo day $day > in/$day
            worker run --quiet {arguments}
            find . -name '.wq-*'"
        ));

        let ended = ended.expect(0);
        assert_eq!(
            (ended.stdout.as_str(), ended.stderr.as_str()),
            ("", ""),
            "day {day}"
        );
        assert_eq!(user.read("runs").lines().count(), expected, "day {day}");
    }
}

#[test]
#[ignore = "slow"]
fn a_named_job_with_output_runs_every_night() {
    let name = env::unique("nightly");
    let arguments =
        format!("-q {name} --output out/{{/}} 'echo >> ../runs; sort {{}} > {{out}}' ::: in/*");
    check_days(["", EDIT, ""], &arguments, [1, 2, 1]);
}

#[test]
#[ignore = "slow"]
fn a_restored_file_is_not_edited_twice() {
    let arguments =
        "--output done/{/} 'echo >> ../runs; echo signed >> {} && touch {out}' ::: in/*";
    check_days(["", RESTORE, RESTORE], arguments, [1, 1, 1]);
}

#[test]
fn a_restored_file_is_no_change_for_resume() {
    let arguments = "--resume 'echo >> ../runs; cat {} >> all' ::: in/*";
    check_days(["", RESTORE, ""], arguments, [1, 1, 1]);
}

#[test]
fn a_database_that_all_inputs_name_may_change() {
    let row = "echo in/$day,db >> list; echo other >> db";
    let arguments = "--resume --colsep , 'echo >> ../runs; cat {1} >> {2}' :::: list";
    check_days([row; 3], arguments, [1, 1, 1]);
}

#[test]
#[ignore = "slow"]
fn a_copied_project_replaces_its_extra_files_and_directories() {
    let arguments = "--extra-files keep --output out/{/} \
        'echo >> ../runs; sort {} > {out}; wc {} > {out}.index; mkdir {out}.d; cp {} {out}.d' ::: in/*";
    let copy_and_edit = format!("{COPY}; sleep 0.02; {EDIT}");
    check_days(["", &copy_and_edit, EDIT], arguments, [1, 2, 2]);
}

#[test]
#[ignore = "slow"]
fn a_copied_project_may_list_its_outputs() {
    let arguments = "--output {.}.jpg 'echo >> ../runs; cp {} {out}' ::: in/*";
    check_days(["", COPY, ""], arguments, [1, 1, 1]);
}

#[test]
#[ignore = "slow"]
fn a_command_may_consume_its_input_and_leave_a_log() {
    let arguments = "--extra-files delete --output out/{/} \
        'echo >> ../runs; sort {} > {out} 2> {out}.log && echo ok >> {out}.log && rm {}' ::: in/*";
    check_days(["", "", ""], arguments, [1, 1, 1]);
}

#[test]
#[ignore = "slow"]
fn force_archives_a_directory_whose_files_come_and_go() {
    let arguments = "--force --output {}.tar 'echo >> ../runs; tar -cf {out} {}' ::: in";
    check_days(["", "rm in/1", "rm in/2"], arguments, [1, 1, 1]);
}

#[test]
#[ignore = "slow"]
fn a_transferred_script_may_leave_a_cache_and_unpack_a_large_base_file() {
    let arguments = "-S : --transfer --workdir ../scratch --basefile ref.gz --output out/{/} \
        'echo >> \"$XDG_STATE_HOME/../work/runs\"; mkdir __pycache__; gunzip -k ref.gz && cat ref {} > {out} && rm ref' ::: in/*";
    check_days(
        ["head -c 9000000 /dev/urandom | gzip -1 > ref.gz", EDIT, ""],
        arguments,
        [1, 2, 1],
    );
}
