//! What the user is told about an absent host, and how long its tasks stay its own.

use super::*;

impl Supervisor {
    /// The warnings and notes since the last call.
    fn messages(&mut self) -> Vec<String> {
        let texts = self
            .taken()
            .into_iter()
            .filter_map(|(_, action)| match action {
                SupervisorAction::Warn(text)
                | SupervisorAction::Note(text)
                | SupervisorAction::Relay(text) => Some(text),
                _ => None,
            });
        texts.collect()
    }
}

#[test]
fn locks_are_mentioned_only_while_commands_are_suspended() {
    let mut job = Supervisor::with(UNTIL_DONE, 2);
    job.pass(35, &[0]);
    job.on_task_failed();
    assert_eq!(job.messages(), [""; 0]);
    job.pass(1, &[0]);
    job.on_task_failed();
    job.on_task_failed();
    let messages = job.messages();
    assert!(messages.len() == 2 && messages.iter().all(|message| message.contains("lock")));
    job.pass(1, &[0, 1]);
    job.on_task_failed();
    job.exit(0, 0, None);
    job.exit(1, 0, None);
    assert_eq!(job.code(), Some(0));
    assert!(matches!(&job.messages()[..], [text] if text.starts_with("2 attempts failed")));
}

#[test]
fn a_silent_consumer_is_blamed_on_a_host_only_while_it_can_be_that() {
    let mut job = Supervisor::with(UNTIL_DONE, 2);
    let report = |job: &mut Supervisor, alive: &[usize]| {
        job.taken();
        job.on_silent_consumer(0, "foreign".to_owned());
        job.pass(4, alive);
        job.messages().concat()
    };
    assert_eq!(report(&mut job, &[0, 1]), "foreign");
    assert!(report(&mut job, &[0]).starts_with("its worker does not reply"));
    job.cut(1);
    job.pass(40, &[0]);
    assert_eq!(report(&mut job, &[0]), "");
    job.pass(20, &[0]);
    assert_eq!(report(&mut job, &[0]), "foreign");
}

#[test]
fn an_idle_worker_returns_for_the_tasks_of_a_host_that_is_not_reached_again() {
    let mut job = Supervisor::with(PLAIN, 2);
    job.cut(1);
    job.pass(7, &[0]);
    job.on_event(1, Event::Failed(Failure::transient("down".to_owned())));
    job.exit(0, 0, None);
    job.pass(35, &[]);
    assert_eq!(job.code(), None);
    assert!(!job.taken().contains(&(0, SupervisorAction::Connect)));
    job.pass(1, &[]);
    assert!(job.taken().contains(&(0, SupervisorAction::Connect)));
    job.on_event(0, Event::Started);
    job.exit(0, 0, None);
    assert_eq!(job.code(), Some(0));
}
