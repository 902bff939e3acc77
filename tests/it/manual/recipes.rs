//! Every recipe in docs/reference/recipes.md, run as it is printed and with every task repeated.

use crate::env::{self, Shell, ShellOutput};

const PAGE: &str = include_str!("../../../docs/reference/recipes.md");

/// Puts a `worker` on `PATH` whose command runs twice for each task. Only the second run's stdout is
/// kept, and a persistent command gets each request twice.
const REPEAT_TASKS: &str = r#"
mkdir .bin
cat > .bin/twice <<'END'
#!/bin/bash -e
touch "$0.used"
if [[ $PERSISTENT ]]; then sed -u p | "$@" | sed -un 'n;p'; exit; fi
cat > "$0.$$"
"$@" < "$0.$$" > /dev/null
"$@" < "$0.$$"
END
cat > .bin/worker <<'END'
#!/bin/bash
PATH=${PATH#*:}
[[ $* != *--json-lines* ]] || export PERSISTENT=1
for word; do
    words+=("$word")
    if [[ $word == -- && ! $is_wrapped ]]; then words+=("${0%/*}/twice"); is_wrapped=1; fi
done
exec worker "${words[@]}"
END
chmod +x .bin/*
PATH=$PWD/.bin:$PATH"#;

/// Runs the recipe's shell block as it is, and at the same time with every task repeated.
fn run(heading: &str) -> [(Shell, ShellOutput); 2] {
    std::thread::scope(|scope| {
        let repeated = scope.spawn(|| {
            let mut shell = Shell::new();
            shell.run(REPEAT_TASKS);
            let (shell, output) = run_in(shell, heading);
            assert_eq!(shell.read(".bin/twice.used"), "");
            (shell, output)
        });
        [run_in(Shell::new(), heading), repeated.join().unwrap()]
    })
}

/// Returns the first shell block of a recipe.
pub(super) fn script_of(heading: &str) -> &'static str {
    let (_, section) = PAGE.split_once(&format!("\n## {heading}\n")).unwrap();
    let (_, block) = section.split_once("```sh\n").unwrap();
    block.split_once("```").unwrap().0
}

/// Runs the recipe's shell block, which must succeed and leave no task waiting.
fn run_in(mut shell: Shell, heading: &str) -> (Shell, ShellOutput) {
    let output = shell.run(&format!("(set -eu\n{})", script_of(heading)));
    shell.delete_jobs();
    assert_eq!(output.code, 0, "{output:#?}");
    assert_eq!(shell.admin().ready(), 0);
    // One recipe shows a task that fails.
    let dead = shell
        .admin()
        .ready_in(&format!("{}.dead", shell.admin().queue));
    assert_eq!(dead, u32::from(heading == "Atomic output"), "{output:#?}");
    (shell, output)
}

/// Deletes the second queue of a recipe.
fn delete_queue(shell: &mut Shell, suffix: &str) {
    shell.run(&format!("worker delete --yes -q \"$TASK_QUEUE{suffix}\""));
}

#[test]
fn every_recipe_has_a_test() {
    for heading in PAGE.lines().filter_map(|line| line.strip_prefix("## ")) {
        let tests = [include_str!("recipes.rs"), include_str!("api_recipe.rs")].concat();
        assert!(tests.contains(&format!("{heading:?})")), "{heading}");
    }
}

#[test]
#[ignore = "needs rsync"]
fn tasks_copy_their_files_from_and_to_a_store() {
    env::require_program("rsync");
    let [(local, _), (repeated, _)] = run("Files in a central store");
    // Like ssh, this remote shell joins its arguments and has a shell split them again.
    let mut remote = Shell::new();
    remote.run(
        r#"echo 'echo "$1" >> hosts; shift; exec sh -c "$*"' > rsh
           export RSYNC_RSH='sh rsh' STORE=files.example:$PWD/store"#,
    );
    let (remote, _) = run_in(remote, "Files in a central store");
    assert_eq!(remote.read("hosts"), "files.example\n".repeat(8));
    for mut shell in [local, repeated, remote] {
        let compared = shell.run(
            r#"for n in 1 2 3 4; do zcat "store/out/part $n.gz" | cmp - "store/in/part $n" && echo $n; done"#,
        );
        assert_eq!(compared.stdout, "1\n2\n3\n4\n");
    }
}

#[test]
#[ignore = "needs curl"]
fn a_download_continues_a_partial_file() {
    for (mut shell, _) in run("A download that continues") {
        assert_eq!(shell.read("data.txt"), shell.read("server/data.txt"));
        assert_eq!(shell.run("ls").stdout, "data.txt\nserver\n");
    }
}

#[test]
#[ignore = "needs curl"]
fn a_crawl_makes_a_file_for_each_url() {
    for (mut shell, _) in run("A file for each URL") {
        let pages = shell.run("cd pages/file:$PWD/site && ls && cat page_page.html");
        let mut lines: Vec<_> = pages.stdout.lines().collect();
        lines.sort_unstable();
        assert_eq!(lines, ["_page.html", "hello", "page_page.html"]);
    }
}

#[test]
fn the_second_stage_gets_the_output_of_the_first() {
    for (mut shell, _) in run("A two-stage pipeline") {
        delete_queue(&mut shell, "-checksums");
        let checked = shell.run("sha256sum -c sums | sort");
        assert_eq!(checked.stdout, "a.txt.gz: OK\nb.txt.gz: OK\n");
    }
}

#[test]
fn an_urgent_task_overtakes() {
    for (mut shell, _) in run("Urgent work") {
        delete_queue(&mut shell, "-ranked");
        assert_eq!(shell.read("order"), "urgent\nroutine-1\nroutine-2\n");
    }
}

#[test]
fn spreadsheet_columns_become_arguments() {
    for (shell, _) in run("A task for each row of a spreadsheet") {
        let expected = "Smith, J sits at table 4\nOkafor sits at table 7\n";
        assert_eq!(shell.read("cards"), expected);
    }
}

#[test]
#[ignore = "needs jq"]
fn json_fields_become_arguments() {
    for (shell, _) in run("Tasks from JSON") {
        let expected = "convert in/cat.jpg -resize 640 cat.png\n\
                    convert in/dog.jpg -resize 320 dog.png\n";
        assert_eq!(shell.read("plan"), expected);
    }
}

#[test]
#[ignore = "needs sqlite3"]
fn groups_are_imported_and_compressed() {
    for (mut shell, output) in run("Many lines per task") {
        assert!(
            output.stderr.contains(": 4 groups done, after "),
            "{output:#?}"
        );
        let found = shell.run("sqlite3 stock.db 'SELECT count(*), sum(id) FROM items'; ls *.gz");
        assert_eq!(
            found.stdout,
            "2000|2001000\n1.log.gz\n2.log.gz\nday 3.log.gz\n"
        );
    }
}

#[test]
fn a_sweep_ends_in_a_table() {
    for (shell, _) in run("A parameter sweep") {
        let expected = "rate,years,balance\n0.01,1,101.00\n0.01,10,110.46\n0.01,30,134.78\n\
                    0.05,1,105.00\n0.05,10,162.89\n0.05,30,432.19\n";
        assert_eq!(shell.read("results.csv"), expected);
    }
}

#[test]
fn every_task_gets_a_gpu() {
    for (mut shell, _) in run("One GPU per slot") {
        let placed = shell.run("grep -cx '[a-d] on GPU [01]' placement");
        assert_eq!(placed.stdout, "4\n");
    }
}

#[test]
#[ignore = "slow"]
fn a_slow_program_starts_once() {
    for (mut shell, output) in run("A program that is slow to start") {
        assert_eq!(output.stderr.matches("loading the model").count(), 1);
        let expected = shell.run("seq 1000 | awk '{ print $0, length }'");
        assert_eq!(shell.run("sort -n lengths").stdout, expected.stdout);
    }
}

#[test]
fn scripts_can_be_tasks() {
    for (shell, output) in run("Scripts as tasks") {
        assert!(output.stdout.contains(" has run"), "{output:#?}");
        assert_ne!(shell.read("today"), "");
    }
}
