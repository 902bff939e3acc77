//! The spellings of `TASK_HISTORY`.

use crate::env::{self, Admin, Ended};

fn run(admin: &Admin, value: &str, line: &str) -> Ended {
    let (name, arguments) = line.split_once(' ').unwrap();
    let mut command = env::on(name, &env::shared().url, &admin.queue);
    command.env("TASK_HISTORY", value);
    command.args(arguments.split(' '));
    env::spawn(command).ended().expect(0)
}

#[test]
fn common_spellings_are_understood() {
    let admin = Admin::new(env::shared(), "history-variable");
    for (value, is_on) in [
        ("True", true),
        (" ON\r", true),
        ("False", false),
        ("", false),
    ] {
        assert_eq!(run(&admin, value, "new_task --quiet --id a x").stderr, "");
        // Only the history needs a key beside the user's ID.
        let headers = admin.get().unwrap().1.headers().clone().unwrap_or_default();
        assert_eq!(headers.contains_key("task-key"), is_on, "{value:?}");
    }
}

#[test]
fn an_unknown_value_causes_a_warning_where_a_history_would_be_recorded() {
    let admin = Admin::new(env::shared(), "history-unknown");
    for line in ["new_task --quiet x", "worker --quiet --max-tasks 1 -- cat"] {
        run(&admin, "enabled", line).says("TASK_HISTORY has an unknown value");
    }
    assert_eq!(run(&admin, "enabled", "worker --quiet status").stderr, "");
}
