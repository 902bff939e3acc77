//! The keeper: a helper process that keeps the hosts' tunnelled broker connections open after the launcher (the local
//! `worker -S` process) has died.
//!
//! If the connections closed with `worker -S`, the broker would requeue tasks whose commands still run on the hosts.
//! Each connection therefore stays open until its `ssh` process exits, which happens when the remote worker has exited,
//! or until the host's time-limited permission to run commands has expired.

use crate::child::withhold_variables;
use crate::supervisor::REQUEUE_TIME;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use rustix::process::{Pid, test_kill_process};
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::TcpStream;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::Stdio;
use std::thread;
use std::time::{Duration, Instant};
use wq_base::helper::Role;
use wq_base::system::process_stat;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The buffer size for the ancillary data that passes one file descriptor over a Unix socket.
const SPACE: usize = rustix::cmsg_space!(ScmRights(1));

/// A broker connection that is kept open for a remote worker. It is closed at `until` if that is set, and otherwise
/// when `session`, the ID of the worker's `ssh` process, no longer exists.
struct Held {
    socket: OwnedFd,
    session: Pid,
    until: Option<Instant>,
}

impl Held {
    fn is_needed(&self) -> bool {
        match self.until {
            Some(until) => Instant::now() < until && is_open(&self.socket),
            None => is_alive(self.session),
        }
    }
}

/// What the keeper process receives from its parent.
enum Message {
    /// Keep `connection` open, but outlive the parent by no more than `limit`.
    Share { connection: Held, limit: Duration },
    /// Keep the connections of the closed ssh `session` open for `time`.
    Hold { session: Pid, time: Duration },
}

/// A handle to the keeper, a helper process that keeps the hosts' tunnelled broker connections open if this process
/// dies. `socket` is connected to the keeper's stdin.
pub(super) struct Keeper {
    socket: UnixStream,
    lease: Duration,
}

impl Keeper {
    pub(crate) fn start(lease: Duration) -> io::Result<Self> {
        let (sender, stdin) = UnixStream::pair()?;

        let mut command = Role::Keeper.command()?;
        withhold_variables(&mut command);
        command
            .process_group(0)
            .stdin(OwnedFd::from(stdin))
            .stdout(Stdio::null())
            .stderr(Stdio::null());

        command.spawn().map(|_| Self {
            socket: sender,
            lease,
        })
    }

    /// Sends a duplicate of `socket` to the helper process that keeps broker connections open if this process dies.
    /// From then on, closing the connection takes an explicit `shutdown`; dropping `socket` is not enough.
    pub(crate) fn share(&self, socket: &TcpStream, session: Pid) {
        let sockets = [socket.as_fd()];
        let mut space = [MaybeUninit::uninit(); SPACE];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&sockets));
        self.send(session, self.lease + REQUEUE_TIME, &mut control);
    }

    /// Tells the helper process, which has duplicates of the broker sockets, to keep those of the closed ssh `session`
    /// open for `time`, even if this process exits.
    pub(crate) fn hold(&self, session: Pid, time: Duration) {
        self.send(session, time, &mut SendAncillaryBuffer::default());
    }

    fn send(&self, session: Pid, time: Duration, control: &mut SendAncillaryBuffer) {
        let milliseconds = u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
        let parts = [
            session.as_raw_nonzero().get().to_ne_bytes(),
            milliseconds.to_ne_bytes(),
        ];
        let parts = parts.each_ref().map(|part| IoSlice::new(part));

        // Do not block, and ignore errors. The helper process is only a safeguard, and must not hold up or break the
        // broker connection itself.
        let _ = sendmsg(&self.socket, &parts, control, SendFlags::DONTWAIT);
    }
}

/// Runs the keeper process. It collects broker sockets from its parent, `worker -S`, until the parent is gone. It then
/// keeps them open while the hosts may still run commands, so that their tasks are not requeued early.
pub fn keep_connections() {
    let mut held = Vec::<Held>::new();
    let mut max_hold_time = Duration::ZERO;

    while let Some(message) = receive() {
        held.retain(|connection| is_open(&connection.socket));

        match message {
            Message::Share { connection, limit } => {
                held.push(connection);
                max_hold_time = limit;
            }
            Message::Hold { session, time } => {
                for connection in &mut held {
                    if connection.session == session {
                        connection.until = Some(Instant::now() + time);
                    }
                }
            }
        }
    }

    // The parent is gone.
    let deadline = Instant::now() + max_hold_time;
    while !held.is_empty() && Instant::now() < deadline {
        held.retain(Held::is_needed);
        thread::sleep(POLL_INTERVAL);
    }
}

/// Whether `process` exists and is not a zombie. Zombies must be excluded because an orphan that has exited stays a
/// zombie for ever in a container whose init process does not reap children.
fn is_alive(process: Pid) -> bool {
    let is_zombie = process_stat(process).is_some_and(|stat| stat.state == 'Z');
    test_kill_process(process).is_ok() && !is_zombie
}

/// Receives the parent process's next message from stdin. Returns `None` once the parent is gone.
fn receive() -> Option<Message> {
    let mut space = [MaybeUninit::uninit(); SPACE];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let (session, time) = receive_session_and_time(&mut control)?;

    let message = match attached_socket(&mut control) {
        Some(socket) => Message::Share {
            connection: Held {
                socket,
                session,
                until: None,
            },
            limit: time,
        },
        None => Message::Hold { session, time },
    };
    Some(message)
}

/// Receives the two values that [`Keeper::send`] writes, and stores any attachment in `control`. Returns `None` on an
/// error, or at the end of the stream.
fn receive_session_and_time(control: &mut RecvAncillaryBuffer<'_>) -> Option<(Pid, Duration)> {
    let mut pid = [0; 4];
    let mut milliseconds = [0; 4];
    let mut parts = [
        IoSliceMut::new(&mut pid),
        IoSliceMut::new(&mut milliseconds),
    ];
    let received = recvmsg(io::stdin(), &mut parts, control, RecvFlags::empty()).ok()?;
    if received.bytes == 0 {
        return None;
    }

    let session = Pid::from_raw(i32::from_ne_bytes(pid))?;
    let time = Duration::from_millis(u32::from_ne_bytes(milliseconds).into());
    Some((session, time))
}

/// Takes the socket that [`Keeper::share`] has attached to a message, if any.
fn attached_socket(control: &mut RecvAncillaryBuffer<'_>) -> Option<OwnedFd> {
    control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut sockets) => sockets.next(),
        _ => None,
    })
}

/// Whether `socket` is still open. `poll` reports a connection that both sides have shut down, even if no events
/// are requested.
fn is_open(socket: &OwnedFd) -> bool {
    let mut polled = [PollFd::new(socket, PollFlags::empty())];
    poll(&mut polled, Some(&Timespec::default())) != Ok(1)
}
