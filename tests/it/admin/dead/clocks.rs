//! Letters from a worker whose clock is wrong.

use crate::env::{Shell, indexes, replay};
use amiquip::{AmqpProperties, AmqpValue};
use std::time::{Duration, SystemTime};

#[test]
fn replay_and_drop_take_the_letters_of_a_worker_whose_clock_is_ahead() {
    for command in ["dead replay", "dead drop --yes"] {
        let mut shell = Shell::new();
        let dead = indexes::name(shell.admin(), ".dead");
        shell.admin().declare();
        shell.admin().declare_named(&dead);
        // These times span the start of the command, however late that is.
        let letters = (0..240).map(|step| {
            let at = SystemTime::now() + Duration::from_millis(250 * step);
            let at = AmqpValue::LongString(humantime::format_rfc3339_millis(at).to_string());
            let headers = [("task-failed-at".to_owned(), at)];
            let properties = AmqpProperties::default().with_message_id(step.to_string());
            ("x", properties.with_headers(headers.into()))
        });
        shell.admin().publish_all(&dead, letters);
        replay(&mut shell, &format!("$ worker {command}"));
        assert_eq!(shell.admin().ready_in(&dead), 0, "{command}");
    }
}
