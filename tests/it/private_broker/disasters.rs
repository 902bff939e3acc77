use super::owner::{Owner, START_DEADLINE};
use crate::env::{self, Ended};
use std::fs;
use std::process::Command;

/// Writes a file, a line of stdout and a line of the job log for each input. The inputs above 40 wait for `../go`.
const JOB: &str = "job() {
    worker run --resume -q job -j 2 --joblog log '[ {} -le 40 ] || until [ -e ../go ]; do sleep 0.05; done
        seq 1000 > {}.file; echo {} >> ../ran; echo {}' ::: $(seq 50) >> out
}
await() { until [ $(cat $2 2> /dev/null | wc -l) -ge $1 ]; do sleep 0.01; done; }
results() { echo $(cat *.file | wc -l) $(sort -u out | wc -l) $(cut -f 1 log | sort -u | wc -l); }
";

/// Lets the kernel report 2 GB of unsynced data, as it does beside a program that writes without pause.
const BUSY_DISK: &str = "echo \"$(sed 's/^Dirty:.*/Dirty: 2000000 kB/' ../meminfo)\" > ../meminfo";

/// Starts a new broker, in which the timer whose comment begins with `$1` waits for the Erlang condition `$2`. RabbitMQ
/// accepts connections before it starts the timers. Each round of syncs reports its outcome by creating a directory, which
/// takes no file descriptor. `await_round` waits for a round that has `failed` or `synced`.
const LATE_TIMER: &str = r#"start_with_late_timer() {
    worker broker > /dev/null & local starting=$!
    until timers=$(ls state/*/broker/*/timers.erl 2> /dev/null) && [ -s $timers ]; do sleep 0.01; done
    sed -i "/^% $1/i fun Wait() -> timer:sleep(1), $2 orelse Wait() end()." $timers
    local outcome='if Outcome =:= [] -> "synced"; Outcome =:= false -> "idle"; true -> "failed" end'
    sed -i "/^ *Outcome = /a file:make_dir(\"$PWD/../round-\" ++ $outcome)," $timers
    wait $starting && grep -q '^fun Wait' $timers && grep -q '^file:make_dir' $timers
}
await_round() { until [ -e ../round-$1 ]; do sleep 0.05; done; }
"#;

/// What `results` prints after the whole job.
const WHOLE: &str = "50000 50 51\n";

/// Runs `line` as `owner`, with both commands on `PATH` and the state in `disk`.
fn run_as(owner: &Owner, line: &[&str]) -> Ended {
    let mut command = Command::new(line[0]);
    command.args(&line[1..]);

    let path = std::env::var("PATH").unwrap();
    let mut command = owner.adopt(command);
    command.env("PATH", format!("{}:{path}", env::bin_dir().display()));
    command.env("XDG_STATE_HOME", owner.path("disk/state"));
    env::spawn(command).ended_within(START_DEADLINE)
}

/// Boots a machine whose disk has the working directory and the state, runs `script`, and cuts the power.
fn boot(owner: &Owner, script: &str) -> Ended {
    let machine = env::root().join("scripts/lib/power-cut");
    let script = format!("{JOB}{script}");
    run_as(owner, &[machine.to_str().unwrap(), ".", &script]).expect(0)
}

fn starts(owner: &Owner) -> usize {
    fs::read_to_string(owner.path("ran"))
        .unwrap()
        .lines()
        .count()
}

#[test]
#[ignore = "needs root"]
fn after_a_power_cut_only_inputs_whose_results_are_on_the_disk_count_as_done() {
    if !env::may_cut_power() {
        return;
    }
    let owner = Owner::new();

    // The kernel has written the ledger. The broker has only just been created.
    boot(
        &owner,
        "job & await 40 out; sync out state/*/broker/*/jobs/*/ledger",
    );

    // This run gets a checkpoint, which covers every input that can run. A checkpoint is visible before it is synced.
    let checkpoint = r#"until sed -n 3p $ledger | grep -q "0$(wc -c < $ledger)$"; do sleep 0.1; done
        sync $ledger"#;
    let second = boot(
        &owner,
        &format!(
            "ledger=$(echo state/*/broker/*/jobs/*/ledger); job &
            until [ $(worker jobs | awk '$3 == \"running\" {{ print $4 }}') = 40 ]; do sleep 0.1; done 2> /dev/null
            {checkpoint}"
        ),
    );
    second.says("the machine has restarted").says("twice");

    let before = starts(&owner);
    let third = boot(&owner, "touch ../go; job && results");
    assert_eq!(
        (third.stdout.as_str(), starts(&owner)),
        (WHOLE, before + 10)
    );

    // The cut came right after that call's last sync.
    let fourth = boot(&owner, "job && results");
    assert_eq!(
        (fourth.stdout.as_str(), starts(&owner)),
        (WHOLE, before + 10)
    );
}

#[test]
#[ignore = "needs root"]
fn a_restart_removes_no_data_from_the_file_of_stdout() {
    if !env::may_cut_power() {
        return;
    }
    let owner = Owner::new();
    boot(
        &owner,
        r"job & await 40 out; printf 'no line\0' >> out; sync out state/*/broker/*/jobs/*/ledger; cp out ../before",
    );

    boot(&owner, "touch ../go; job && cmp -n 119 out ../before")
        .says("its first 119 bytes may end in an incomplete output");
}

#[test]
#[ignore = "needs root"]
fn a_run_on_a_busy_machine_syncs_its_file_system_before_it_exits() {
    if !env::may_cut_power() {
        return;
    }
    let owner = Owner::new();

    // This job is long enough for a checkpoint on a quiet machine.
    let job = "worker run --resume 'sleep {}; echo {} >> ../ran' ::: 0 3";
    boot(
        &owner,
        &format!("{BUSY_DISK}; worker broker; seq 1000 > other; {job}"),
    );

    let second = boot(&owner, &format!("cat other | wc -l; {job}"));
    assert_eq!((second.stdout.as_str(), starts(&owner)), ("1000\n", 2));
}

#[test]
#[ignore = "needs root"]
fn the_successes_of_an_added_worker_need_a_checkpoint_too() {
    if !env::may_cut_power() {
        return;
    }
    let owner = Owner::new();

    // The run's own slots are stuck with the first two inputs. The history is on the disk, unlike the files.
    let job = r"job() {
        worker run --resume -q job -j 2 '[ {} -gt 2 ] || until [ -e ../go ]; do touch ../stuck{}; sleep 0.05; done
            seq 1000 > {}.file; echo {} >> ../ran' ::: $(seq 20)
    }";
    let first = "job & until [ -e ../stuck1 -a -e ../stuck2 ]; do sleep 0.05; done
        worker --job job -j 2 & await 18 ../ran; sleep 1.2
        find state -type f -exec sync {} + 2> /dev/null; true";
    boot(&owner, &format!("{job}; {first}"));

    let second = boot(
        &owner,
        &format!("{job}; touch ../go; job && cat *.file | wc -l"),
    );
    assert_eq!(second.stdout, "20000\n");
}

#[test]
#[ignore = "needs root"]
fn output_files_and_the_brokers_tasks_survive_a_power_cut() {
    if !env::may_cut_power() {
        return;
    }
    let owner = Owner::new();

    // A cut during the first start leaves files that RabbitMQ cannot open.
    let unfinished = "worker broker & until ls state/*/broker/*/data/*/*/*/names.dets; do sleep 0.02; done 2> /dev/null
        touch other; sync other";
    boot(&owner, unfinished);

    let send = "export AMQP_URL=$(worker broker)
        seq 20 | new_task -q dead -f - && worker -q dead --retries 0 --max-tasks 20 -- false > /dev/null 2>&1
        seq 20 | new_task -q delayed --delay 1h -f -
        { seq 1000; head -c 99999 /dev/zero | tr '\\0' x; } | new_task -q waiting -f -
        seq 300 | new_task -q ranked --max-priority 5 --priority 3 -f -
        sleep 3
        worker run --output {}.file 'seq 1000 > {out}; : {}' ::: $(seq 20)";
    boot(&owner, send);

    let count = "export AMQP_URL=$(worker broker); cat *.file | wc -l
        for queue in dead waiting ranked; do worker status -q $queue; done
        timeout 3 worker wait -q delayed; echo $?";
    let counted = boot(&owner, count).stdout;
    for expected in [
        "20000\n",
        "dead 20\n",
        "waiting 1001,",
        "waiting 300,",
        "\n124\n",
    ] {
        assert!(counted.contains(expected), "{counted}");
    }
}

#[test]
#[ignore = "needs root"]
fn tasks_that_were_confirmed_before_the_brokers_timers_started_survive_a_power_cut() {
    if !env::may_cut_power() {
        return;
    }
    let owner = Owner::new();

    let send = r#"start_with_late_timer Syncs "filelib:is_file(\"$PWD/../go\")" || exit
        seq 50 | new_task -u "$(worker broker)" -q early -f - || exit
        sleep 3; touch ../go; await_round synced"#;
    boot(&owner, &format!("{LATE_TIMER}{send}"));

    let counted = boot(&owner, r#"worker status -u "$(worker broker)" -q early"#).stdout;
    assert!(counted.contains("waiting 50,"), "{counted}");
}

#[test]
#[ignore = "needs root"]
fn a_sync_that_could_not_open_its_files_is_repeated() {
    if !env::may_cut_power() {
        return;
    }
    let owner = Owner::new();

    // The first round finds the broker without file descriptors, and no later task causes another round.
    let send = r#"start_with_late_timer Syncs "filelib:is_file(\"$PWD/../go\")" || exit
        seq 50 | new_task -u "$(worker broker)" -q early -f - || exit
        broker=$(pgrep -x beam.smp); sleep 1
        prlimit --pid $broker --nofile=3: || exit
        touch ../go; await_round failed
        prlimit --pid $broker --nofile=1024: && await_round synced"#;
    boot(&owner, &format!("{LATE_TIMER}{send}"));

    let counted = boot(&owner, r#"worker status -u "$(worker broker)" -q early"#).stdout;
    assert!(counted.contains("waiting 50,"), "{counted}");
}

#[test]
#[ignore = "needs root"]
fn a_stream_and_a_quorum_queue_work_after_a_cut_right_after_their_declaration() {
    if !env::may_cut_power() {
        return;
    }
    let owner = Owner::new();
    let send = r#"new_task --quiet -u "$(worker broker)" -q quorum --queue-type quorum task"#;

    boot(
        &owner,
        &format!("worker broker; job & {send} & await 1 ../ran"),
    );

    let second = boot(&owner, &format!("touch ../go; job && {send} && results"));
    assert_eq!(second.stdout, WHOLE);
}

#[test]
#[ignore = "needs root"]
fn a_stream_that_is_being_declared_as_the_timers_start_is_not_taken_for_a_lost_one() {
    if !env::may_cut_power() {
        return;
    }
    let owner = Owner::new();

    // The lock keeps the coordinator from starting, and so holds the declaration halfway. If the stream is deleted, the
    // run declares a second one, and the first declaration may crash in `set_leader_pid`.
    let script = r#"hold='global:set_lock({stream_coordinator_startup, self()}), file:write_file("held", "")'
        start_with_late_timer Deletes "$hold, rabbit_amqqueue:list_by_type(rabbit_stream_queue) =/= []" || exit
        until [ -e state/*/broker/*/held ]; do sleep 0.01; done
        worker run -q job echo ::: done && worker broker stop || exit
        cat state/*/broker/*/log/*.log | grep set_leader_pid
        ls state/*/broker/*/data/*/stream | grep -c history"#;
    let ended = boot(&owner, &format!("{LATE_TIMER}{script}"));
    assert_eq!(ended.stdout, "done\n1\n");
}

#[test]
#[ignore = "needs namespaces"]
fn a_run_and_its_broker_come_through_a_full_disk() {
    if !env::may_unshare(&["--map-root-user", "--mount"]) {
        return;
    }
    let owner = Owner::new();

    // The retries need a new delay queue, whose files the broker cannot write.
    let script = r"mkdir disk; mount -t tmpfs -o size=120m none disk; trap 'worker broker stop; cat errors >&2' EXIT
        worker run --retries 1 'touch started; until [ -e go ]; do sleep 0.05; done; test $TASK_ATTEMPT -gt 1 -a -n {}' ::: a b 2> errors &
        until [ -e started ]; do sleep 0.05; done
        cat /dev/zero > disk/filler 2> /dev/null; touch go
        for _ in $(seq 100); do grep -q 'waiting up to a minute' errors && break; sleep 0.1; done
        grep -q 'waiting up to a minute' errors || kill -9 -- -$(cat disk/state/*/broker/*/broker.pid)
        until grep -q 'waiting up to a minute' errors; do sleep 0.05; done
        worker broker; echo $?
        rm disk/filler; wait $!";
    let line = [
        "unshare",
        "--map-root-user",
        "--mount",
        "bash",
        "-c",
        script,
    ];

    let ended = run_as(&owner, &line)
        .expect(0)
        .says("/disk is full")
        .has_done_in_all(2);
    assert_eq!(ended.stdout, "74\n");
}

#[test]
#[ignore = "slow"]
fn a_clients_text_halts_no_broker_and_a_failed_sync_is_reported() {
    let script = r#"trap 'worker broker stop' EXIT; export AMQP_URL=$(worker broker)
        for name in enospc 'no space left on device'; do timeout 20 worker status -q "$name"; echo $?; done

        # A link to itself cannot be opened.
        ln -s loop $(echo disk/state/*/broker/*/data)/loop; new_task --quiet task
        until worker broker status 2>&1 | grep -q 'failed to sync'; do sleep 0.2; done
        worker run sleep ::: 2"#;

    let ended = run_as(&Owner::new(), &["bash", "-c", script])
        .expect(0)
        .says("failed to sync");
    assert_eq!(ended.stdout, "73\n73\n");
}
