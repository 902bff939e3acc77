//! One end of the tunnel that carries a remote worker's broker connections within its ssh session.
//!
//! The local `worker -S` process connects to the broker itself instead of using `ssh -R`. This lets it decide when a
//! silent host's tasks are requeued, and print a task's output before the broker gets the acknowledgement. It also adds
//! no port forwarding to an ssh connection that the user shares with other programs.

use crate::protocol::{MAX_CHUNK, Packet};
use crossbeam_channel::{Receiver, Sender, unbounded};
use std::collections::HashMap;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use wq_base::spawn;

/// The maximum number of connections in a tunnel. A worker needs fewer than ten, and each of its commands one or
/// two.
const MAX_CONNECTIONS: usize = 2000;

/// A function that sends a packet to the other end of the tunnel, and may block. It fails once the ssh session has
/// ended.
pub(super) type Emit = Arc<dyn Fn(Packet) -> io::Result<()> + Send + Sync>;

/// One end of a session's tunnelled connections. Dropping it closes each connection after the bytes already
/// received have been written.
pub(super) struct Tunnel {
    emit: Emit,
    /// For each connection ID, the queue of bytes to write to its socket. The queues are unbounded, because AMQP's own
    /// flow control limits them.
    connections: HashMap<u32, Sender<Vec<u8>>>,
}

impl Tunnel {
    pub(crate) fn new(emit: Emit) -> Self {
        Self {
            emit,
            connections: HashMap::new(),
        }
    }

    /// Starts relaying the socket that `connect` returns, as the connection `id`. Never blocks.
    pub(crate) fn open(
        &mut self,
        id: u32,
        connect: impl FnOnce() -> io::Result<TcpStream> + Send + 'static,
    ) {
        let (sender, chunks) = unbounded();
        let emit = Arc::clone(&self.emit);
        let has_room = self.connections.len() < MAX_CONNECTIONS;
        self.connections.insert(id, sender);

        // If the thread cannot be started, the error is ignored, and the worker's attempt to connect times out.
        let _ = spawn("tunnel out", move || {
            let socket = if has_room {
                connect()
            } else {
                Err(io::ErrorKind::OutOfMemory.into())
            };
            if socket
                .and_then(|socket| carry(id, socket, &chunks, &emit))
                .is_err()
            {
                let _ = emit(Packet::Close(id));
            }
        });
    }

    pub(crate) fn has_connections(&self) -> bool {
        !self.connections.is_empty()
    }

    pub(crate) fn close_all(&mut self) {
        self.connections.clear();
    }

    /// Handles a packet from the other end of the tunnel. Never blocks.
    pub(crate) fn receive(&mut self, packet: Packet) {
        match packet {
            Packet::Data(id, bytes) => {
                if let Some(connection) = self.connections.get(&id) {
                    let _ = connection.send(bytes);
                }
            }
            Packet::Close(id) => drop(self.connections.remove(&id)),
            Packet::Open(..) => {}
        }
    }
}

/// Relays the connection `id` in both directions, until `chunks` ends or a write fails. This thread writes `chunks` to
/// `socket`, while another thread reads from `socket` and sends the bytes to the tunnel's other end with `emit`.
fn carry(
    id: u32,
    mut socket: TcpStream,
    chunks: &Receiver<Vec<u8>>,
    emit: &Emit,
) -> io::Result<()> {
    socket.set_nodelay(true)?;

    let mut reader = socket.try_clone()?;
    let emit = Arc::clone(emit);
    let reading = spawn("tunnel in", move || {
        let mut buffer = vec![0; MAX_CHUNK];
        while let Ok(count @ 1..) = reader.read(&mut buffer) {
            let sent = emit(Packet::Data(id, buffer[..count].to_vec()));
            if sent.is_err() {
                // The ssh session has ended, but keep reading: closing a socket with unread bytes could discard what
                // was written to it.
                let _ = io::copy(&mut reader, &mut io::sink());
            }
        }
        let _ = emit(Packet::Close(id));
    });
    reading.map_err(io::Error::other)?;

    // A write error is ignored, because the reading thread notices the broken connection and reports it.
    let _ = chunks.iter().try_for_each(|chunk| socket.write_all(&chunk));
    let _ = socket.shutdown(Shutdown::Write);
    Ok(())
}
