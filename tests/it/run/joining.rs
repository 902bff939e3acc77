//! Further workers on a running job: `worker --job`, and plain workers on the job's queue.

use super::{User, outputs};
use crate::env::{self, Running};
use std::time::{Duration, Instant};

/// How long `--resume` waits for the hosts of an earlier run.
const HOSTS_TIMEOUT: Duration = Duration::from_secs(45);

/// Starts a job whose only slot is busy until there is a file `go`, and returns its name.
fn busy_job(user: &User, options: &str, inputs: &str) -> (Running, String) {
    let options = format!("-j 1 --prefetch 1 {options}");
    let running = user.start(&options, &format!("slow {inputs}"));
    user.wait_until_ran("slow");
    (running, user.latest_name())
}

#[test]
fn a_worker_joins_with_the_command_the_directory_and_the_options_of_the_job() {
    let user = User::new();
    let (run, name) = busy_job(&user, "--ok-exit 3", "a bad");
    let mut join = user.command(&format!("--job {name} -j 1 --timeout 1m"));
    join.current_dir("/");
    let joined = env::spawn(join);
    user.wait_until_ran("a bad slow");
    user.write("go", "");
    let joined = joined.ended().expect(0).says("is printed here");
    assert_eq!(
        joined.says("this worker: 2 done").stdout,
        outputs("a") + "begin bad\n"
    );
    let run = run.ended().expect(0).says("3 done");
    assert_eq!(
        run.says("other workers did 2 inputs").stdout,
        outputs("slow")
    );
    user.worker("--job last").expect(0).says("is done");
}

#[test]
#[ignore = "slow"]
fn joining_refuses_what_would_run_the_inputs_in_another_way() {
    let user = User::new();
    user.worker("--job x -- true").expect(2).says("no COMMAND");
    user.worker("--job x --ack auto").expect(2).says("--ack");
    user.worker("--job x --output y/{}")
        .expect(2)
        .says("--output cannot change");
    user.worker("--output y/{}").expect(2).says("COMMAND");
    let missing = "there is no job `x` (for a plain queue, use -q)";
    user.worker("--job x").expect(73).says(missing);

    let mut command = user.command("run -j 1");
    let line = "echo $PLACE{} >> ran; sleep 600";
    command.args([line, ":::", "a"]).env("PLACE", "");
    let mut run = env::spawn(command);
    user.wait_until_ran("a");
    let name = user.latest_name();
    user.worker("--job last").expect(78).says("variable PLACE");
    let mut with_transfer = user.command("--job last -S : --transfer");
    with_transfer.env("PLACE", "");
    env::spawn(with_transfer)
        .ended()
        .expect(78)
        .says("--transfer cannot be added");
    user.worker(&format!("run --resume {name} -S node9"))
        .expect(75)
        .says(&format!("  worker --job {name} -S node9\n"));
    run.kill();
    user.worker("--job last")
        .expect(75)
        .says(&format!("  worker run --resume {name}\n"));
}

#[test]
#[ignore = "slow"]
fn a_worker_without_a_command_leaves_the_inputs_of_a_run() {
    let user = User::new();
    let (run, name) = busy_job(&user, "", "a b");
    for options in ["--dot 1s", "--dot 0s -j 2", "--dot 1s --ack auto"] {
        user.worker(&format!("-q {name} --history {options}"))
            .expect(78)
            .says(&format!("  worker --job {name}\n"));
    }
    user.write("go", "");
    run.ended().expect(0).says("3 done");
    assert_eq!(user.ran(), "a b slow");
}

#[test]
#[ignore = "slow"]
fn the_run_and_a_plain_worker_both_say_that_the_input_went_to_stdin() {
    let user = User::new();
    let (run, name) = busy_job(&user, "", "a b");
    let plain = |command| user.worker(&format!("-q {name} --history --max-tasks 1 -- {command}"));
    assert!(!plain("echo {}").expect(0).stderr.contains("warning"));
    plain("cat")
        .expect(0)
        .says("this worker passes it on stdin");
    user.write("go", "");
    run.ended()
        .expect(0)
        .says("has passed inputs on stdin")
        .says("other workers did 2 inputs");
}

/// A job under `-S` whose run has stopped, while a joined worker runs the input `slow2`.
fn job_without_run(user: &User) -> (Running, String) {
    let (run, name) = busy_job(user, "-S : --grace 10ms", "slow2");
    let joined = env::spawn(user.command(&format!("--job {name} --grace 1m")));
    user.wait_until_ran("slow slow2");
    run.stopped().expect(75);
    (joined, name)
}

#[test]
#[ignore = "real time"]
fn a_joined_worker_delays_no_resume_and_works_on_the_new_list() {
    let user = User::new();
    let (joined, name) = job_without_run(&user);
    let options = format!("--resume -q {name} -S : -j 1 --prefetch 1");
    let started = Instant::now();
    let resumed = user.start(&options, "slow3 slow4");
    // The run has one slot, so both inputs start only if the joined worker has stayed.
    env::wait_for("both inputs", || {
        user.ran().contains("slow3 slow4").then_some(())
    });
    assert!(started.elapsed() < HOSTS_TIMEOUT);
    user.write("go", "");
    resumed.ended().expect(0).says("other workers did 1 input");
    joined.ended().expect(0).says(": 1 done");
}

#[test]
#[ignore = "slow"]
fn a_joined_worker_leaves_when_the_job_gets_another_command() {
    let user = User::new();
    let (joined, name) = job_without_run(&user);
    let resumed = user.worker(&format!("run --resume -q {name} -k echo ::: slow slow2"));
    assert_eq!(resumed.expect(0).stdout.lines().count(), 2);
    joined
        .ended()
        .expect(75)
        .says("resumed with another command");
}

#[test]
#[ignore = "slow"]
fn a_joined_worker_stops_with_a_run_that_may_halt() {
    let user = User::new();
    let (run, name) = busy_job(&user, "--halt now,fail=1 --grace 0s", "slow2 slow3");
    let mut joined = env::spawn(user.command(&format!("--job {name} --grace 1m")));
    user.wait_until_ran("slow slow2");
    run.stopped().expect(75);
    joined.message("its run has stopped");
    user.write("go", "");
    joined.ended().expect(75).says(": 1 done");
    assert_eq!(user.ran(), "slow slow2");
}

#[test]
#[ignore = "slow"]
fn a_joined_worker_leaves_the_files_to_the_same_line_typed_again() {
    let user = User::new();
    let start = || {
        let mut command = user.command("run -j 1 --prefetch 1 --grace 10ms --output {}.txt");
        let line = "echo {} >> ran; until [ -e go ]; do sleep 0.02; done; touch {out}";
        command.args([line, ":::", "a", "b", "c"]);
        env::spawn(command)
    };
    let first = start();
    user.wait_until_ran("a");
    let mut joined = env::spawn(user.command("--job last --grace 1m"));
    user.wait_until_ran("a b");
    first.stopped().expect(75);
    let second = start();
    let message = joined.message("a newer job makes the same files");
    assert!(message.ends_with(&user.latest_name()), "{message}");
    user.write("go", "");
    joined.ended().expect(75).says(": 1 done");
    second.stopped();
}

/// A run with one slot, whose commands wait for the file `go`.
fn start_with_output(user: &User, options: &str, inputs: &str) -> Running {
    let mut command = user.command(&format!("run -j 1 --prefetch 1 --grace 10ms {options}"));
    let line = "echo {} >> ran; until [ -e go ]; do sleep 0.02; done; echo old > {out}";
    command.args([line, ":::"]).args(inputs.split(' '));
    env::spawn(command)
}

#[test]
#[ignore = "slow"]
fn a_joined_worker_leaves_the_files_to_a_corrected_command() {
    let user = User::new();
    let first = start_with_output(&user, "--output {}.txt", "a b c");
    user.wait_until_ran("a");
    let joined = env::spawn(user.command("--job last --grace 1m"));
    user.wait_until_ran("a b");
    first.stopped().expect(75);
    user.bash("worker run --output {}.txt 'echo new {} > {out}' ::: a b c")
        .expect(0);
    joined.ended().expect(75).says("makes the same files");
    assert_eq!(user.bash("cat *.txt").stdout, "new a\nnew b\nnew c\n");
}

/// Waits until the record of the newest job has been opened twice, and so has been read and judged at least once.
#[cfg(target_os = "linux")]
fn await_look_at_newest_job(user: &User) {
    use rustix::fs::inotify::{self, CreateFlags, Reader, WatchFlags};

    let newest =
        user.bash("dirname $(grep -l 'echo new' ../state/work-queue/jobs/*/*/record.json)");
    let directory = user.path(newest.expect(0).stdout.trim_end());
    let watch = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).unwrap();
    inotify::add_watch(&watch, directory, WatchFlags::OPEN).unwrap();

    let mut buffer = [std::mem::MaybeUninit::uninit(); 1024];
    let mut events = Reader::new(&watch, &mut buffer);
    for _ in 0..2 {
        env::wait_for("a look at the newest job", || {
            let event = events.next().ok()?;
            (event.file_name() == Some(c"record.json")).then_some(())
        });
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow"]
fn a_joined_worker_stays_if_the_newer_job_has_other_inputs() {
    let user = User::new();
    let first = start_with_output(&user, "--output {}.txt", "a b c");
    user.wait_until_ran("a");
    let joined = env::spawn(user.command("--job last --grace 1m"));
    user.wait_until_ran("a b");
    first.stopped().expect(75);

    let mut newer = user.command("run --output {}.txt");
    let line = "echo {} >> ran; until [ -e go ]; do sleep 0.02; done; echo new {} > {out}";
    newer.args([line, ":::", "x"]);
    let newer = env::spawn(newer);
    user.wait_until_ran("a b x");
    await_look_at_newest_job(&user);
    user.write("go", "");
    newer.ended().expect(0);

    let joined = joined.ended().expect(0);
    assert!(!joined.stderr.contains("same files"), "{joined}");
    assert_eq!(user.bash("cat *.txt").stdout, "old\nold\nold\nnew x\n");
}

#[test]
#[ignore = "slow"]
fn a_joined_worker_keeps_the_workdir() {
    let user = User::new();
    let mut command = user.command("run -S 1/: --prefetch 1 --workdir");
    let line = "echo {} >> ../ran; until [ {} != a ] || [ -e c ]; do sleep 0.02; done; touch {}";
    command
        .arg(user.path("other"))
        .args([line, ":::", "a", "b", "c"]);
    let run = env::spawn(command);
    user.wait_until_ran("a");
    user.worker("--job last").expect(0);
    run.ended().expect(0);
    assert_eq!(user.bash("ls other").stdout, "a\nb\nc\n");
}

#[test]
#[ignore = "slow"]
fn a_plain_worker_without_the_option_does_not_hide_a_collision() {
    let user = User::new();
    let run = start_with_output(&user, "--output {.}.txt", "a.mov a.avi");
    user.wait_until_ran("a.mov");
    let name = user.latest_name();
    let plain = user.worker(&format!("-q {name} --history --max-tasks 1 -- touch {{}}"));
    assert!(plain.stdout.contains("belongs to input 1"), "{plain}");
    user.write("go", "");
    run.ended().expect(1);
    assert!(!user.path("a.avi").exists());
}

#[test]
#[ignore = "slow"]
fn a_joined_worker_says_that_the_list_was_cut_short() {
    let user = User::new();
    user.bash("mkfifo list");
    let mut options = std::fs::File::options();
    let mut list = options
        .read(true)
        .write(true)
        .open(user.path("list"))
        .unwrap();
    std::io::Write::write_all(&mut list, b"a\n").unwrap();
    let mut command = user.command("run -a list");
    command.arg("echo {} >> ran");
    let mut run = env::spawn(command);
    user.wait_until_ran("a");
    let mut joined = env::spawn(user.command("--job last"));
    joined.message("joining job");
    run.kill();
    let message = joined.message("before its whole list was sent");
    assert!(message.contains("worker run --resume"), "{message}");
    joined.stopped();
}

#[test]
#[ignore = "slow"]
fn only_stdout_that_a_joined_worker_has_printed_is_warned_of() {
    let line = "echo {} >> ran; case {} in slow) until [ -e go ]; do sleep 0.02; done ;; loud) echo out ;; *) echo err >&2 ;; esac";

    for (input, warns) in [("mute", false), ("loud", true)] {
        let user = User::new();
        let mut command = user.command("run -j 1 --prefetch 1");
        command.args([line, ":::", "slow", "a", input]);
        let run = env::spawn(command);
        user.wait_until_ran("slow");

        let joined = env::spawn(user.command("--job last"));
        user.wait_until_ran(&format!("a {input} slow"));
        user.write("go", "");
        joined.ended().expect(0);

        let run = run.ended().expect(0).says("other workers did 2 inputs");
        assert_eq!(run.stderr.contains("printed the stdout"), warns, "{run}");
        assert_eq!(run.stderr.contains("of 1 successful input"), warns, "{run}");
    }
}

#[test]
#[ignore = "slow"]
fn the_last_inputs_of_a_killed_worker_count() {
    let user = User::new();
    let (run, name) = busy_job(&user, "", "a b slow2");
    let mut joined = env::spawn(user.command(&format!("--job {name}")));

    // With a prefetch of one, `slow2` arrives only after `b` has been acknowledged.
    user.wait_until_ran("a b slow slow2");
    joined.kill();

    user.write("go", "");
    run.ended().expect(0).says("4 done");
}

#[test]
#[ignore = "slow"]
fn a_run_without_workers_stays_while_an_added_worker_does_its_job() {
    let user = User::new();
    let mut command = user.command("run -j 1 --prefetch 1 --max-tasks 1");
    let line = "echo {} >> ran; until [ -e go.{} ]; do sleep 0.02; done";
    command.args([line, ":::", "a", "b"]);
    let mut run = env::spawn(command);
    user.wait_until_ran("a");
    let joined = env::spawn(user.command("--job last"));
    user.wait_until_ran("a b");

    user.write("go.a", "");
    run.message("waiting for the workers that were added");

    user.write("go.b", "");
    run.ended().expect(0).says("2 done");
    joined.ended().expect(0);
}

#[test]
#[ignore = "slow"]
fn the_running_command_of_a_joined_worker_survives_a_resume_with_the_list() {
    let user = User::new();
    let (joined, name) = job_without_run(&user);
    let resumed = user.start(&format!("--resume -q {name} -j 2"), "slow slow2 a");
    user.wait_until_ran("a slow slow slow2");

    user.write("go", "");
    let resumed = resumed.ended().expect(0);
    resumed.says("3 done").says("other workers did 1 input");
    assert_eq!(joined.ended().expect(0).stdout, outputs("slow2"));
    assert_eq!(user.ran(), "a slow slow slow2");
}

#[test]
#[ignore = "slow"]
fn a_worker_that_joins_later_gets_the_changed_concurrency() {
    let user = User::new();
    let (run, name) = busy_job(&user, "", "slow2 slow3");
    user.worker(&format!("concurrency 2 --job {name}"))
        .expect(0);
    let joined = env::spawn(user.command(&format!("--job {name}")));

    env::wait_until("both workers", || {
        let status = user.worker(&format!("status --job {name}")).stdout;
        status
            .contains("2 workers with 4 slots")
            .then_some(())
            .ok_or(status)
    });

    user.write("go", "");
    run.ended().expect(0);
    joined.ended().expect(0);
}
