//! The tutorial's lessons, numbered as in docs/guide/tutorial.md.

/// Acknowledgement modes and the tasks of a killed worker.
mod acknowledgements;

/// Round-robin and fair dispatch.
mod dispatch;

/// Conflicting queue declarations, and backlogs.
mod queues;

use crate::env::{self, Admin, Broker, Ended, Running};

/// Sends one task for each body, one after the other.
fn send(broker: &Broker, queue: &str, bodies: &[&str]) {
    for body in bodies {
        env::new_task(broker, queue, &[body]).expect(0);
    }
}

/// Waits for an empty queue, stops the workers and asserts that they completed `expected` tasks.
fn finish(admin: &Admin, workers: Vec<Running>, expected: usize) -> Vec<Ended> {
    admin.wait_for_ready(0);
    let ended: Vec<Ended> = workers.into_iter().map(Running::stopped).collect();
    let done: usize = ended.iter().map(|worker| worker.events("done").len()).sum();
    assert_eq!(done, expected, "{}\n{}", ended[0], ended[1]);
    ended
}
