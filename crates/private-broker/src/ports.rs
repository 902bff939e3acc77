//! Chooses free ports, and keeps other private brokers on this machine from choosing the same ones.

use std::hash::{BuildHasher as _, RandomState};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use wq_base::{Fault, Kind};

/// The range from which ports are chosen. It lies below the ephemeral ports, which an outgoing connection could take
/// while the broker is stopped, and above RabbitMQ's usual AMQP and management ports.
const PORTS: Range<u16> = 16000..20000;

/// A TCP port that no private broker chooses until this value is dropped.
///
/// RabbitMQ listens only seconds after its start, and until then its ports seem free. The reservation is the UDP port
/// of the same number, which every user can see, and which does not hinder RabbitMQ.
pub(super) struct Reservation {
    pub port: u16,
    _socket: UdpSocket,
}

impl Reservation {
    /// Reserves `port`, unless it is reserved already.
    pub(crate) fn of(port: u16) -> Option<Self> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
        Some(Self {
            port,
            _socket: socket,
        })
    }

    /// Reserves a random port that is free on the loopback interface.
    pub(crate) fn of_free_port() -> Result<Self, Fault> {
        let random = RandomState::new();
        let mut ports: Vec<u16> = PORTS.collect();
        ports.sort_by_cached_key(|port| random.hash_one(port));

        let is_free = |own: &Self| TcpListener::bind((Ipv4Addr::LOCALHOST, own.port)).is_ok();
        let reservation = ports.into_iter().filter_map(Self::of).find(is_free);
        reservation.ok_or_else(|| Fault::new(Kind::Unreachable, "no port is free on 127.0.0.1"))
    }
}

/// Returns a random port that is neither in use nor reserved.
pub(super) fn free_port() -> Result<u16, Fault> {
    Ok(Reservation::of_free_port()?.port)
}

/// The ports of a broker that is starting.
pub(super) struct Ports {
    /// The port of Erlang's port mapper.
    pub epmd: Reservation,
    /// The port on which Erlang accepts RabbitMQ's tools.
    pub distribution: Reservation,
    /// Absent if another program uses the UDP port, which keeps other brokers away just as well.
    _amqp: Option<Reservation>,
}

impl Ports {
    /// Reserves `amqp_port`, and two free ports for Erlang.
    pub(crate) fn reserve(amqp_port: u16) -> Result<Self, Fault> {
        let amqp = Reservation::of(amqp_port);
        Ok(Self {
            epmd: Reservation::of_free_port()?,
            distribution: Reservation::of_free_port()?,
            _amqp: amqp,
        })
    }
}
