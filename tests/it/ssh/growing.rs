//! Hosts that join a job, leave it and come back, and the files that they make.

use super::hosts::{Hosts, PLAIN, Setup};
use crate::env::{self, Running};
use std::fs;
use std::process::Command;

/// Writes half of `$2`, says on which host, and writes the rest once there is a file `go`.
const HALVES: &str = r#"echo first > "$2"; touch "$(hostname)"
until [ -e go ]; do sleep 0.05; done; echo second >> "$2""#;

/// `worker` with a state directory of its own.
fn worker(hosts: &Hosts, options: &str) -> Command {
    let mut command = hosts.command(options);
    command.env("XDG_STATE_HOME", hosts.path("state"));
    command
}

fn start_job(hosts: &Hosts, options: &str) -> Running {
    let options = format!("run -q {} --output out/{{}} {options}", hosts.queue);
    let mut command = worker(hosts, &options);
    command.args(["sh", "-c", HALVES, "sh", "{}", "{out}", ":::"]);
    command.args(["1", "2", "3", "4"]);
    env::spawn(command)
}

fn assert_whole(hosts: &Hosts) {
    let entries = fs::read_dir(hosts.path("work/out")).unwrap();
    let contents = entries.map(|entry| fs::read_to_string(entry.unwrap().path()).unwrap());
    assert_eq!(contents.collect::<Vec<_>>(), ["first\nsecond\n"; 4]);
}

#[test]
#[ignore = "needs sshd"]
fn a_further_host_joins_and_the_summary_names_those_that_are_missing() {
    let Some(hosts) = Hosts::new(&["a", "b", "c"]) else {
        return;
    };
    hosts.configure("Host down\nProxyCommand false");
    let run = start_job(&hosts, "-S a,b,down -j 1 --heartbeat 2s");
    hosts.wait_for_file("a");
    hosts.wait_for_file("b");
    let joined = env::spawn(worker(&hosts, "--job last -S c"));
    hosts.wait_for_file("c");
    hosts.refuse_logins("b");
    hosts.signal("b", "KILL", "worker");
    hosts.write("work/go", "");
    joined.ended().expect(0);
    let ended = run.ended().expect(0);
    let ended = ended.says("4 done").says("other workers did");
    ended.says("\nhosts lost: b\nhosts left out: down\n");
    assert_whole(&hosts);
}

#[test]
#[ignore = "needs sshd"]
fn a_host_that_comes_back_keeps_its_slots() {
    let Some(hosts) = Hosts::new(&["a"]) else {
        return;
    };
    let mut run = start_job(&hosts, "-S a -j 3");
    hosts.wait_for_file("a");
    let lowered = env::spawn(worker(&hosts, "concurrency 1 --job last"));
    lowered.ended().expect(0);
    run.message("running up to 1 input at once");
    hosts.signal("a", "KILL", "worker");
    run.message("working again");
    let status = env::spawn(worker(&hosts, "status --job last")).ended();
    assert!(status.stdout.contains("1 worker with 1 slot"), "{status}");
    hosts.write("work/go", "");
    run.ended().expect(0).says("\nhosts lost for a while: a\n");
    assert_whole(&hosts);
}

#[test]
#[ignore = "needs sshd"]
fn the_recipe_with_a_store_runs_on_a_host_that_lacks_the_directory() {
    env::require_program("rsync");
    let Some(mut hosts) = Hosts::new(&[]) else {
        return;
    };
    fs::create_dir(hosts.path("work/project")).unwrap();
    let script = "mount -t tmpfs none work";
    for name in ["node1", "node2"] {
        hosts.add(name, Setup { script, ..PLAIN });
    }
    let page = include_str!("../../../docs/reference/recipes.md");
    let blocks = page.split("```sh\n").skip(1).take(2);
    let blocks: Vec<_> = blocks.map(|it| it.split("```").next().unwrap()).collect();
    // The store is a directory that the hosts see, in place of a file server.
    let store = hosts.path("store");
    let script = format!(
        "set -e; PATH=$PATH:{}; mkdir {store}; ln -s {store} store; export STORE={store}\n{}\nrm store/out/*\n{}
         ls store/out; worker jobs --delete-older-than 0s --yes >&2",
        env::bin_dir().display(),
        blocks[0],
        blocks[1].replace("files.example:/srv/store", "$STORE"),
        store = store.display(),
    );
    let settings = worker(&hosts, "");
    let mut shell = Command::new("bash");
    shell
        .args(["-c", &script])
        .current_dir(hosts.path("work/project"));
    shell.envs(
        settings
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    let ended = env::spawn(shell).ended().expect(0);
    assert_eq!(ended.stdout, "part 1.gz\npart 2.gz\npart 3.gz\npart 4.gz\n");
}

#[test]
#[ignore = "needs sshd"]
fn a_finished_job_ends_the_calls_whose_hosts_are_lost() {
    let Some(hosts) = Hosts::new(&["a", "b"]) else {
        return;
    };
    let run = start_job(&hosts, "-S a -j 1 --heartbeat 2s");
    hosts.wait_for_file("a");
    let stranded = env::spawn(worker(&hosts, "--job last -S b --heartbeat 2s"));
    hosts.wait_for_file("b");

    for host in ["a", "b"] {
        hosts.refuse_logins(host);
        hosts.signal(host, "KILL", "worker");
    }
    hosts.write("work/go", "");
    env::spawn(worker(&hosts, "--job last")).ended().expect(0);

    run.ended().expect(0).says("4 done").says("hosts lost: a");
    stranded.ended().expect(0).says("hosts lost: b");
}

/// The hosts `a`, which shares the directory `out`, and `b`, which does not.
fn hosts_with_an_unshared_disk() -> Option<Hosts> {
    let mut hosts = Hosts::new(&["a"])?;
    fs::create_dir(hosts.path("work/out")).unwrap();
    let script = "mount -t tmpfs none work/out";
    hosts.add("b", Setup { script, ..PLAIN });
    Some(hosts)
}

/// Starts a job whose commands wait for the file `go.HOST`.
fn start_gated_job(hosts: &Hosts, options: &str) -> Running {
    let options = format!(
        "run -q {} -j 1 --prefetch 1 --output out/{{}} {options}",
        hosts.queue
    );
    let script =
        r#"touch "$(hostname)"; until [ -e "go.$(hostname)" ]; do sleep 0.05; done; touch "$2""#;

    let mut command = worker(hosts, &options);
    command.args(["sh", "-c", script, "sh", "{}", "{out}", ":::", "1", "2"]);
    env::spawn(command)
}

fn count_outputs(hosts: &Hosts) -> usize {
    let is_there = |name: &&str| hosts.path("work/out").join(name).exists();
    ["1", "2"].into_iter().filter(is_there).count()
}

#[test]
#[ignore = "needs sshd"]
fn a_host_whose_files_do_not_arrive_is_left_out() {
    let Some(hosts) = hosts_with_an_unshared_disk() else {
        return;
    };
    let mut run = start_gated_job(&hosts, "-S a,b");
    hosts.wait_for_file("a");
    hosts.wait_for_file("b");

    hosts.write("work/go.a", "");
    env::wait_until("the first outcome", || {
        let jobs = env::spawn(worker(&hosts, "jobs --log-format json")).ended();
        let is_done = jobs.events("job")[0]["done"] == 1;
        is_done.then_some(()).ok_or(jobs.stdout)
    });
    hosts.write("work/go.b", "");

    run.message("b has made `out/");
    run.ended()
        .expect(0)
        .says("2 done")
        .says("hosts left out: b");
    assert_eq!(count_outputs(&hosts), 2);
}

#[test]
#[ignore = "needs sshd"]
fn an_added_host_whose_files_do_not_arrive_is_left_out_at_once() {
    let Some(hosts) = hosts_with_an_unshared_disk() else {
        return;
    };
    let run = start_gated_job(&hosts, "-S a");
    hosts.wait_for_file("a");
    hosts.write("work/go.b", "");
    let joined = env::spawn(worker(&hosts, "--job last -S b")).ended();
    joined.expect(75).says("hosts left out: b");

    hosts.write("work/go.a", "");
    run.ended().expect(0).says("2 done");
    assert_eq!(count_outputs(&hosts), 2);
}

#[test]
#[ignore = "needs sshd"]
fn an_input_whose_file_stays_on_an_added_host_is_not_done() {
    let Some(hosts) = hosts_with_an_unshared_disk() else {
        return;
    };
    let options = format!("-S a --workdir {}", hosts.path("work").display());
    let run = start_gated_job(&hosts, &options);
    hosts.wait_for_file("a");
    hosts.write("work/go.b", "");
    let mut joined = env::spawn(worker(&hosts, "--job last -S b"));
    joined.message("b has made `out/2`");

    hosts.write("work/go.a", "");
    let ended = run.ended().expect(1);
    let ended = ended.says("1 done, 1 without an output here");
    ended.says("1 output only on b").says("b has made `out/2`");
    joined.ended();
}

#[test]
#[ignore = "needs sshd"]
fn a_later_call_revokes_the_inputs_whose_files_are_still_missing() {
    let Some(hosts) = hosts_with_an_unshared_disk() else {
        return;
    };
    let script = r#"[ "$1 $(hostname)" != "2 b" ] && touch "$2""#;
    let call = |options: &str| {
        let options = format!(
            "run -q {} --resume --retries 0 --workdir {} --output out/{{}} {options}",
            hosts.queue,
            hosts.path("work").display()
        );
        let mut command = worker(&hosts, &options);
        command.args(["sh", "-c", script, "sh", "{}", "{out}", ":::", "1", "2"]);
        env::spawn(command).ended()
    };
    call("-S b").expect(1).says("b has made `out/1`");

    let ended = call("-S a").expect(1).says("b has made `out/1`");
    ended.says("1 output only on b");

    call("-S a").expect(0);
    assert_eq!(count_outputs(&hosts), 2);

    fs::remove_file(hosts.path("work/out/1")).unwrap();
    let ended = call("-S a").expect(0);
    assert!(!ended.stderr.contains("not on this machine"), "{ended}");
}

#[test]
#[ignore = "needs sshd"]
fn files_that_no_host_shares_are_not_done() {
    let Some(hosts) = hosts_with_an_unshared_disk() else {
        return;
    };
    hosts.write("work/go.a", "");
    hosts.write("work/go.b", "");

    let ended = start_gated_job(&hosts, "-S b").ended().expect(75);
    ended.says("0 done, 2 left").says("--workdir DIR");

    let resumed = worker(&hosts, &format!("run --resume {} -S a", hosts.queue));
    env::spawn(resumed).ended().expect(0).says("2 done");
    assert_eq!(count_outputs(&hosts), 2);
}

#[test]
#[ignore = "needs sshd"]
fn an_older_output_here_does_not_stand_for_one_that_stays_on_a_host() {
    let Some(hosts) = hosts_with_an_unshared_disk() else {
        return;
    };
    hosts.write("work/go.a", "");
    hosts.write("work/go.b", "");
    start_gated_job(&hosts, "-S a").ended().expect(0);

    let refreshed = start_gated_job(&hosts, "-S b --force").ended().expect(75);
    refreshed.says("0 done, 2 left");
}

#[test]
#[ignore = "needs sshd"]
fn under_workdir_files_that_no_host_shares_count_with_a_warning() {
    let Some(hosts) = hosts_with_an_unshared_disk() else {
        return;
    };
    hosts.write("work/go.b", "");

    let options = format!("-S b --quiet --workdir {}", hosts.path("work").display());
    let ended = start_gated_job(&hosts, &options).ended().expect(0);
    assert_eq!(
        ended.stderr.matches("not on this machine").count(),
        1,
        "{ended}"
    );
    assert_eq!(count_outputs(&hosts), 0);
}

#[test]
#[ignore = "needs sshd"]
fn the_causes_of_failures_name_a_host_as_it_was_typed() {
    let Some(hosts) = Hosts::new(&["a"]) else {
        return;
    };
    let cause = "1 input on a: exit code 1";
    let status = || {
        env::spawn(worker(&hosts, "status --job last"))
            .ended()
            .expect(0)
    };

    env::spawn(worker(&hosts, "run -S a --retries 0 false ::: x"))
        .ended()
        .expect(1)
        .says(cause);
    status().says(cause);

    let mut resumed = env::spawn(worker(
        &hosts,
        "run --verbose --retries 1 --backoff 1h --resume",
    ));
    resumed.message("input `x` failed");
    resumed.stopped().expect(75).says(cause);
    status().says(cause);
}
