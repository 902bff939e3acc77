//! Lets `worker wait` find out that it feeds a sender of its own queue, as in `{ a; worker wait; b; } | new_task -f -`.
//! Such a call can neither wait for the end of the sender's input, nor know that the earlier lines have been sent.
//!
//! `new_task` hides its file descriptors from other processes. So it binds an abstract socket, whose name says which pipe
//! it reads for which queue, and which vanishes with the process. Only Linux has such sockets; elsewhere nothing is found.

mod pipes;

pub use pipes::Pipe;

use crate::queues::QueueName;
use siphasher::sip::SipHasher13;
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Shows that this process sends what it reads from `pipe` to `queue`, until the returned socket is closed.
pub fn announce(pipe: Pipe, queue: &QueueName) -> io::Result<UnixDatagram> {
    UnixDatagram::bind_addr(&address(pipe, queue)?)
}

/// Whether this process keeps open a pipe that a sender of `queue` has announced.
pub fn feeds_sender(queue: &QueueName) -> bool {
    let connect = |pipe| UnixDatagram::unbound()?.connect_addr(&address(pipe, queue)?);
    pipes::fed_pipes()
        .into_iter()
        .any(|pipe| connect(pipe).is_ok())
}

fn address(pipe: Pipe, queue: &QueueName) -> io::Result<SocketAddr> {
    // A queue's name may be longer than that of a socket.
    let queue = SipHasher13::new().hash(queue.as_str().as_bytes());
    let name = format!("work-queue-sender:{}:{}:{queue:x}", pipe.device, pipe.inode);

    cfg_select! {
        target_os = "linux" => {
            use std::os::linux::net::SocketAddrExt as _;
            SocketAddr::from_abstract_name(name)
        }
        _ => Err(io::Error::new(io::ErrorKind::Unsupported, name)),
    }
}
