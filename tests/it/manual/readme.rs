//! The README's examples, pasted in their order into the shell of a user who has installed the commands.

use super::guide::{DEADLINE, transcript};
use crate::env::{self, Shell, Terminal};
use crate::private_broker::owner::Owner;
use crate::run::User;
use crate::ssh::hosts::{Hosts, PLAIN, Setup};
use std::fs;
use std::process::Command;

const README: &str = include_str!("../../../README.md");

const PROMISE: &str = "If `worker run` exits with 0, every input has succeeded, and its result is saved and up to date.";

/// Stands in for ffmpeg: copies the input to the output, which are its last two arguments.
const FFMPEG: &str = "#!/bin/sh\nshift $(($# - 2))\ncp \"$1\" \"$2\"\n";

/// The user's files. `import` fails on an empty file.
const FILES: &str = r#"
echo one > a.mov; echo two > 'b c.mov'; echo order > good.csv; : > empty.csv
printf '#!/bin/sh\ngrep . "$1"\n' > import; chmod +x import
"#;

/// The README from the heading `first` to the heading `next`.
fn part(first: &str, next: &str) -> &'static str {
    let (_, rest) = README.split_once(first).unwrap();
    rest.split_once(next).unwrap().0
}

/// The hosts of the README, on which ffmpeg is installed.
fn hosts() -> Option<Hosts> {
    let mut hosts = Hosts::new(&[])?;
    hosts.write("programs/ffmpeg", FFMPEG);

    let script = "mount --bind programs /usr/local/bin";
    for name in ["node1", "node2"] {
        hosts.add(name, Setup { script, ..PLAIN });
    }
    Some(hosts)
}

/// A shell of `owner` that runs `script`, with the commands, ffmpeg and the hosts' ssh on `PATH`.
fn shell(owner: &Owner, hosts: &Hosts, script: &str) -> Command {
    let directories = [env::bin_dir(), hosts.path("programs"), hosts.path("bin")];
    let [commands, programs, ssh] = directories.map(|path| path.display().to_string());

    let mut bash = Command::new("bash");
    bash.arg("-ec")
        .arg(format!("PATH={commands}:{programs}:{ssh}:$PATH\n{script}"));
    bash.env_remove("TASK_QUEUE");
    owner.adopt(bash)
}

/// The script that types the examples. The job on the user's files must fail, and every other line must succeed.
fn examples() -> String {
    let pages = [
        part("## A job", "## Try it"),
        part("## The queue", "## Speed"),
    ]
    .concat();
    let (typed, _) = transcript(&pages);

    let mut script = FILES.to_owned();
    for line in typed {
        script += line;
        if line.contains("./import") {
            script += " && exit 9 || [ $? = 1 ]";
        }
        script += "\n";
    }
    script
}

#[test]
#[ignore = "starts a broker"]
fn the_examples_work_in_their_order() {
    let Some(hosts) = hosts() else { return };
    let owner = Owner::new();

    let script = examples() + "cat *.mp4\n";
    let ended = env::spawn(shell(&owner, &hosts, &script))
        .ended_within(DEADLINE)
        .expect(0);

    assert!(ended.stdout.contains("\none\ntwo\n"), "{ended}");
    let read = |name: String| fs::read_to_string(owner.path(&name)).unwrap();
    for extension in ["webm", "mp4", "mkv"] {
        let results = ["a", "b c"].map(|name| read(format!("{name}.{extension}")));
        assert_eq!(results, ["one\n", "two\n"], "{extension}");
    }
    assert_eq!(read("log".to_owned()), "order\n");

    check_notes_on_the_failed_job(&owner, &hosts);
}

/// After the examples, the default queue is idle, the job `orders` has failed, and a later job is done.
fn check_notes_on_the_failed_job(owner: &Owner, hosts: &Hosts) {
    let screen = |line: &str| {
        let script = format!("export AMQP_URL=$(worker broker 2>/dev/null)\n{line}");
        let (code, screen) = Terminal::run(&shell(owner, hosts, &script), 80, 50).ended();
        assert_eq!(code, 0, "{line}: {screen}");
        screen
    };

    for subcommand in ["status", "dead", "dead list"] {
        let shown = screen(&format!("worker {subcommand}"));
        let line = format!("worker {subcommand} --job orders");
        assert!(shown.ends_with(&format!("\n  {line}")), "{shown}");
        assert!(screen(&line).contains("empty.csv"), "{line}");
    }

    // A later failure does not hide the earlier one.
    let shown = screen("! worker run -q later --retries 0 false ::: a 2>log; worker status");
    assert!(shown.contains("\n  worker status --job later\n"), "{shown}");
    assert!(shown.contains("also has 1 older unfinished job"), "{shown}");
    screen("worker delete --yes --job later");

    // A script sees no change, and neither does a user who means the queue.
    for line in [
        "worker status | cat",
        "worker dead 2>&1 | cat",
        "worker status --log-format json",
        "worker status -q task_queue",
        "worker status -u $AMQP_URL",
        "TASK_QUEUE=task_queue worker dead",
        "mkdir other; cd other; worker status",
        "worker delete --yes --job orders >/dev/null 2>&1; worker status",
    ] {
        let shown = screen(line);
        assert!(!shown.contains("--job"), "{line}: {shown}");
    }
}

#[test]
fn the_example_of_the_queue_shows_its_real_output() {
    let (typed, shown) = transcript(part("## The queue", "For real work"));
    let (start_broker, typed) = typed.split_first().unwrap();
    assert!(start_broker.contains("$(worker broker)"));

    // Only `task_queue` needs no command, so the test has a vhost to itself.
    let (broker, vhost) = (env::shared(), env::unique("readme"));
    broker.add_limited_vhost(&vhost, "guest", 100);
    let url = broker.url_with("guest:guest", &format!("/{vhost}"));

    let mut shell = Shell::new();
    shell.run(&format!("export AMQP_URL={url} && unset TASK_QUEUE"));
    let output = shell.run(&format!("({}) 2>&1", typed.join(" && ")));
    broker.delete_vhost(&vhost);

    assert_eq!(output.stdout.lines().collect::<Vec<_>>(), shown);
}

#[test]
fn the_first_screen_has_the_recording_and_a_job_with_its_summary() {
    let first_screen: Vec<&str> = README.lines().take(24).collect();
    let first_screen = first_screen.join("\n");

    for text in ["(docs/demo.svg)", "$ worker run ", " done, after ", PROMISE] {
        assert!(first_screen.contains(text), "{text}");
    }
}

#[test]
fn exit_code_0_keeps_the_promise() {
    let user = User::new();
    user.write("a", "first\n");
    let copy = "worker run --output {}.out cp {} {out} ::: a";
    user.bash(copy).expect(0);

    for (line, code) in [
        // An input has not succeeded.
        ("worker run test -e ::: a missing", 1),
        ("worker run 'cat {} | sort' ::: a missing", 1),
        ("worker run -j 1 --max-tasks 1 echo ::: a b", 75),
        // A result is not saved.
        ("worker run cat ::: a > /dev/full", 74),
        ("worker run --retries 0 --output {}.x true {out} ::: a", 1),
        // A result is not up to date.
        ("worker run --output {}.out sort -o {out} ::: a", 1),
    ] {
        user.bash(line).expect(code);
    }

    user.bash(&format!("echo second >> a; {copy}")).expect(0);
    assert_eq!(fs::read(user.path("a.out")).unwrap(), b"first\nsecond\n");
}

#[test]
fn each_subcommand_that_controls_a_job_needs_no_further_words() {
    let item = README.lines().find(|line| line.contains("Control from"));
    let mut quoted = item.unwrap().split('`').skip(1).step_by(2);
    let first = quoted.next().unwrap();
    let user = User::new();
    let running = user.start("", "slow");
    user.wait_until_ran("slow");

    user.bash(first).expect(0);
    for subcommand in quoted {
        user.bash(&first.replace("status", subcommand)).expect(0);
    }

    user.write("go", "");
    running.ended().expect(0);
}
