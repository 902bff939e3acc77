//! A ureq transport for `https://` that shares its configuration and error messages with
//! `amqps://`.

use super::address::Address;
use rustls::{ClientConnection, StreamOwned};
use std::fmt;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::sync::Arc;
use ureq::Error;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, Either, LazyBuffers, NextTimeout, Transport,
    TransportAdapter,
};
use wq_amqp::{Peer, Tls};

/// Wraps a TCP connection in TLS if the URL's scheme requires it.
#[derive(Debug)]
pub(super) struct TlsConnector {
    peer: Peer,
}

impl TlsConnector {
    pub(super) fn new(address: &Address, tls: &Tls) -> Self {
        Self {
            peer: Peer::new(address, address.host(), tls),
        }
    }
}

impl<In: Transport> Connector<In> for TlsConnector {
    type Out = Either<In, TlsTransport>;

    /// Takes the TCP connection that the previous connector has opened (`chained`), and performs a TLS handshake on it
    /// if the URL requires TLS.
    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        chained: Option<In>,
    ) -> Result<Option<Self::Out>, Error> {
        let Some(transport) = chained else {
            return Ok(None);
        };
        // `Either::A` is the plain transport, and `Either::B` the transport with TLS.
        if !details.needs_tls() {
            return Ok(Some(Either::A(transport)));
        }

        let mut session = self
            .peer
            .session()
            .map_err(|fault| Error::Other(fault.into()))?;
        let clock = Arc::clone(&details.current_time);
        let mut socket = TransportAdapter::new(transport.boxed(), clock);
        socket.set_timeout(details.timeout);
        // On a new session, `complete_io` performs the handshake.
        session
            .complete_io(&mut socket)
            .map_err(|error| explain(&self.peer, error))?;

        let config = details.config;
        Ok(Some(Either::B(TlsTransport {
            peer: self.peer.clone(),
            stream: StreamOwned::new(session, socket),
            buffers: LazyBuffers::new(config.input_buffer_size(), config.output_buffer_size()),
        })))
    }
}

/// An established TLS connection.
pub(super) struct TlsTransport {
    peer: Peer,
    stream: StreamOwned<ClientConnection, TransportAdapter>,
    buffers: LazyBuffers,
}

impl Transport for TlsTransport {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        self.stream.sock.set_timeout(timeout);
        let written = self.stream.write_all(&self.buffers.output()[..amount]);
        written.map_err(|error| explain(&self.peer, error))
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.stream.sock.set_timeout(timeout);
        let count = match self.stream.read(self.buffers.input_append_buf()) {
            Ok(count) => count,
            // An end without TLS `close_notify` is accepted, because some servers omit it. A
            // truncated body is still noticed, since it fails to parse.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => 0,
            Err(error) => return Err(explain(&self.peer, error)),
        };
        self.buffers.input_appended(count);
        Ok(count > 0)
    }

    fn is_open(&mut self) -> bool {
        self.stream.sock.get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}

impl fmt::Debug for TlsTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsTransport").finish_non_exhaustive()
    }
}

/// Gives TLS errors a message for users. Socket errors pass through unchanged.
fn explain(peer: &Peer, error: io::Error) -> Error {
    match error.get_ref().and_then(|source| source.downcast_ref()) {
        Some(rustls::Error::InvalidMessage(_)) => {
            Error::Other("the server does not speak TLS".into())
        }
        Some(tls_error) => Error::Other(peer.tls_fault(tls_error).into()),
        None => error.into(),
    }
}
