//! Stops a pipeline in which `worker wait` feeds a sender of its own queue, as in `{ a; worker wait; b; } | new_task -f -`.
//! Such a call can neither wait for the end of the sender's input, nor know that the earlier lines have been sent.
//!
//! `new_task` hides its file descriptors from other processes. So it listens on an abstract socket, whose name says which
//! pipe it reads for which queue. `worker wait` connects to that socket, and then both fail: the exit code of the pipeline
//! is the sender's. Only Linux has such sockets; elsewhere nothing is found.

mod pipes;

pub use pipes::Pipe;

use crate::queues::QueueName;
use siphasher::sip::SipHasher13;
use std::collections::BTreeSet;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::{io, iter};
use wq_amqp::connector::Connector;
use wq_base::{Fault, Kind};

/// Shows that this process sends what it reads from a pipe to a queue.
pub struct Announcement {
    socket: UnixListener,
    queue: QueueName,
}

impl Announcement {
    pub fn new(pipe: Pipe, queue: &QueueName, connector: &Connector) -> io::Result<Self> {
        let socket = UnixListener::bind_addr(&address(pipe, queue, connector)?)?;
        socket.set_nonblocking(true)?;

        Ok(Self {
            socket,
            queue: queue.clone(),
        })
    }

    /// Fails if a `worker wait` has refused to feed the pipe.
    pub fn check(&self) -> Result<(), Fault> {
        let mut callers = iter::from_fn(|| self.socket.accept().ok());
        if !callers.any(|(caller, _)| is_trusted(&caller)) {
            return Ok(());
        }

        let text = format!(
            "the list is cut short, because a `worker wait` for queue `{}` cannot run inside this pipeline",
            self.queue
        );
        Err(Fault::new(Kind::Usage, text))
    }
}

/// Fails if this process keeps open a pipe that a sender of `queue` has announced. That sender then fails too.
pub fn refuse_to_feed_sender(queue: &QueueName, connector: &Connector) -> Result<(), Fault> {
    let connect = |pipe| UnixStream::connect_addr(&address(pipe, queue, connector)?);
    let mut pipes = pipes::fed_pipes().into_iter();
    if !pipes.any(|pipe| connect(pipe).is_ok()) {
        return Ok(());
    }

    let text = format!(
        "cannot wait inside a pipeline that feeds queue `{queue}`, because its earlier lines may be unsent; \
         send each stage with a call of its own: stage1 | new_task -f - && worker wait && stage2 | new_task -f -"
    );
    Err(Fault::new(Kind::Usage, text))
}

fn address(pipe: Pipe, queue: &QueueName, connector: &Connector) -> io::Result<SocketAddr> {
    let nodes = connector.endpoints.iter();
    let nodes: BTreeSet<_> = nodes.map(|node| (node.address(), &node.vhost)).collect();

    // The name of a socket is limited to 107 bytes.
    let target = SipHasher13::new().hash(format!("{queue} {nodes:?}").as_bytes());
    let name = format!(
        "work-queue-sender:{}:{}:{target:x}",
        pipe.device, pipe.inode
    );

    cfg_select! {
        target_os = "linux" => SocketAddr::from_abstract_name(name),
        _ => Err(io::Error::new(io::ErrorKind::Unsupported, name)),
    }
}

/// Whether `caller` runs as this user or as root. Anyone may connect to an abstract socket.
#[cfg(target_os = "linux")]
fn is_trusted(caller: &UnixStream) -> bool {
    let peer = rustix::net::sockopt::socket_peercred(caller);
    peer.is_ok_and(|peer| peer.uid.is_root() || peer.uid == rustix::process::geteuid())
}

#[cfg(not(target_os = "linux"))]
fn is_trusted(_: &UnixStream) -> bool {
    false
}
