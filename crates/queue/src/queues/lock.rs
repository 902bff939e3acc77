//! A lock among the clients of a broker, made of an exclusive queue.

use std::thread;
use std::time::{Duration, Instant};
use wq_amqp::{Channel, Connection};
use wq_base::Fault;

const TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Takes a lock by declaring the exclusive queue `name`, and waits while another connection has
/// that queue. Returns the channel. Deleting the queue or closing the connection releases the lock.
pub fn lock(connection: &mut Connection, name: &str) -> Result<Channel, Fault> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let channel = connection.channel()?;
        let Err(fault) = channel.declare_exclusive(name) else {
            return Ok(channel);
        };
        drop(channel);

        // 405 means that the lock is taken. RabbitMQ 3.10 replies 404 while the previous holder is deleting the queue.
        let is_taken = fault
            .reply()
            .is_some_and(|reply| matches!(reply.code, 404 | 405));
        if !is_taken || Instant::now() > deadline {
            return Err(fault);
        }

        thread::sleep(POLL_INTERVAL);
    }
}
