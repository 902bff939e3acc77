//! Options, help and usage errors of the subcommands.

use super::{new_queue, run};
use crate::env;

#[test]
fn shared_options_override_the_environment_on_either_side() {
    let admin = new_queue("sides");
    let shared = format!("-u {} -q {}", env::shared().url, admin.queue);
    for line in ["@ dead list", "dead @ list", "dead list @"] {
        let mut worker = env::command("worker");
        worker.env("AMQP_URL", "none").env("TASK_QUEUE", "other");
        worker.args(line.replace('@', &shared).split(' '));
        env::spawn(worker).ended().expect(0).says(&admin.queue);
    }
}

#[test]
fn a_mistake_consumes_no_task() {
    let admin = new_queue("mistaken");
    admin.publish(&["a"]);
    for (line, message) in [
        ("stauts", "did you mean `worker status`?"),
        (
            "-j 2 status",
            "--concurrency cannot be used before `status`",
        ),
        ("--status", "unexpected argument '--status'"),
        ("--drop-dead --yes", "unexpected argument '--drop-dead'"),
        ("wait -- true", "unexpected argument 'true'"),
        ("purge --yes --id x", "unexpected argument '--id'"),
    ] {
        run(&admin, line).expect(2).says(message);
    }
    // After `--`, the name of a subcommand is a program.
    run(&admin, "-- concurrency").expect(78).says("not found");
    run(&admin, "-- logs").expect(78).says("not found");
    assert_eq!(admin.ready(), 1);
}

#[test]
fn each_subcommand_has_a_short_help_and_a_manual_section() {
    let admin = new_queue("helps");
    let manual = run(&admin, "--generate man").expect(0).stdout;
    for name in
        "status,wait,pause,resume,concurrency,stop,cancel,dead,dead drop,history,history list,logs,purge,delete".split(',')
    {
        let help = run(&admin, &format!("{name} -h")).expect(0).stdout;
        assert!(help.contains(&format!("Usage: worker {name} ")), "{help}");
        assert!(
            help.contains("--log-format") && help.lines().count() <= 24,
            "{help}"
        );
        assert!(manual.contains(&format!(".SS \"worker {name}\"")), "{name}");
    }
}
