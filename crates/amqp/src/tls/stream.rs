//! The TLS stream between amiquip and the socket.

use super::{Peer, Session};
use crate::wire::WireState;
use rustls::ClientConnection;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use wq_base::Fault;

/// The maximum number of bytes that are read or encrypted at a time: four TLS records of 16 KiB. rustls alone would
/// read 4 KiB at a time.
const CHUNK_BYTES: usize = 64 * 1024;

/// A TLS connection on a non-blocking socket.
pub(crate) struct TlsStream {
    tls: ClientConnection,
    /// The socket, with a buffer of bytes not yet passed to `tls`.
    socket: BufReader<TcpStream>,
    /// The number of plaintext bytes of the current write that have been encrypted but not yet completely sent.
    encrypted: usize,
    peer: Peer,
    wire: Arc<WireState>,
}

impl TlsStream {
    /// Performs the TLS handshake on `socket`, which is still blocking. The caller enforces the timeout by shutting
    /// down the socket from another thread.
    ///
    /// With TLS 1.3, the handshake can succeed here before the broker has checked the client certificate. If the broker
    /// then rejects the certificate, the first read fails, and the reason is stored in `wire`.
    pub(crate) fn handshake(
        (mut tls, peer): Session,
        mut socket: TcpStream,
        wire: &Arc<WireState>,
    ) -> Result<Self, Fault> {
        let mut first_bytes = [0; 4];
        if let Err(error) = complete_handshake(&mut tls, &mut socket, &mut first_bytes) {
            return Err(peer.handshake_fault(&first_bytes, &error));
        }

        // rustls needs no buffer limit, because each write encrypts at most `CHUNK_BYTES`.
        tls.set_buffer_limit(None);
        Ok(Self {
            tls,
            socket: BufReader::with_capacity(CHUNK_BYTES, socket),
            encrypted: 0,
            peer,
            wire: Arc::clone(wire),
        })
    }

    /// Reads from the socket and decrypts until plaintext is available. Returns the number of bytes
    /// received, or 0 at the end of the stream.
    fn receive(&mut self) -> io::Result<usize> {
        let count = self.socket.fill_buf()?.len();

        while !self.socket.buffer().is_empty() {
            self.tls.read_tls(&mut self.socket)?;
            let state = self.tls.process_new_packets();
            let state = state.map_err(|error| self.record_failure(error))?;
            if state.peer_has_closed() {
                // Discard everything after `close_notify`.
                self.socket.consume(self.socket.buffer().len());
            }
            if state.plaintext_bytes_to_read() > 0 {
                break;
            }
        }

        // Send any reply that the TLS protocol itself requires, for example to a key update. The result is ignored,
        // because whatever cannot be sent without blocking goes out with the next write.
        let _ = self.send();
        Ok(count)
    }

    /// Writes the pending TLS records to the socket.
    fn send(&mut self) -> io::Result<()> {
        while self.tls.wants_write() {
            match self.tls.write_tls(self.socket.get_mut()) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Sends rustls's pending alert to the server, records `error` as the reason why the connection failed, and returns
    /// it as an I/O error.
    fn record_failure(&mut self, error: rustls::Error) -> io::Error {
        let _ = self.send();
        let _ = self.wire.tls_failure.set(self.peer.tls_fault(&error));
        io::Error::new(ErrorKind::InvalidData, error)
    }

    /// Returns the TLS alert that explains the write `error`, or else `error` itself. A server that rejects the client
    /// sends an alert and closes the socket, and the alert is still readable after writes start to fail.
    fn diagnose_write_error(&mut self, error: io::Error) -> io::Error {
        loop {
            match self.receive() {
                Ok(1..) => {}
                Err(alert) if alert.kind() == ErrorKind::InvalidData => return alert,
                Ok(0) | Err(_) => return error,
            }
        }
    }
}

/// Completes the TLS handshake. Stores the peer's first bytes in `first_bytes`, so that the caller can
/// recognize a protocol other than TLS.
fn complete_handshake(
    tls: &mut ClientConnection,
    socket: &mut TcpStream,
    first_bytes: &mut [u8],
) -> io::Result<()> {
    while tls.wants_write() {
        tls.write_tls(socket)?;
    }

    socket.peek(first_bytes)?;

    while tls.is_handshaking() || tls.wants_write() {
        tls.complete_io(socket)?;
    }

    Ok(())
}

impl Read for TlsStream {
    /// Reads decrypted data into `buffer`. Reads from the socket only when no buffered data is left.
    ///
    /// Data that is buffered here cannot get stuck although the socket does not signal it, because the caller, amiquip,
    /// keeps reading until `WouldBlock`. Each call returns as much as it can, because every read is costly: amiquip
    /// first zeroes its whole buffer.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut count = 0;
        while count < buffer.len() {
            match self.tls.reader().read(&mut buffer[count..]) {
                Ok(0) => break,
                Ok(more) => count += more,
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                Err(_) if count > 0 && self.socket.buffer().is_empty() => break,
                Err(_) => match self.receive() {
                    Ok(1..) => {}
                    // AMQP has its own closing handshake, so a missing `close_notify` is harmless.
                    Ok(0) => break,
                    Err(error) if error.kind() == ErrorKind::Interrupted => {}
                    // Return the bytes read so far. rustls reports the error again on the next read.
                    Err(_) if count > 0 => break,
                    Err(error) => return Err(error),
                },
            }
        }
        Ok(count)
    }
}

impl Write for TlsStream {
    /// Encrypts and sends the start of `buffer`. Bytes are reported as written only once they have reached the socket,
    /// because the caller, amiquip, never flushes. If the socket would block, the encrypted bytes are kept. amiquip
    /// then repeats the call with the same bytes, and that call sends the rest without encrypting them again.
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        if self.encrypted == 0 {
            let chunk = &buffer[..buffer.len().min(CHUNK_BYTES)];
            self.encrypted = self.tls.writer().write(chunk)?;
        }

        match self.send() {
            Ok(()) => Ok(std::mem::take(&mut self.encrypted)),
            Err(error) if error.kind() == ErrorKind::WouldBlock => Err(error),
            Err(error) => Err(self.diagnose_write_error(error)),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.send()
    }
}
