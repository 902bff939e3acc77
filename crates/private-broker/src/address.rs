//! Where the broker listens.

use crate::ports::free_port;
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs as _};
use std::num::NonZeroU16;
use std::str::FromStr;
use url::Host;
use wq_base::{Fault, Kind};

/// The value of `--listen`.
#[derive(Clone, Debug)]
pub struct Listen {
    host: Host,
    port: Option<NonZeroU16>,
}

impl Default for Listen {
    fn default() -> Self {
        Self {
            host: Host::Ipv4(Ipv4Addr::LOCALHOST),
            port: None,
        }
    }
}

impl FromStr for Listen {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORMAT: &str = "it should look like 10.0.0.5, login1:5672 or [fd00::5]:5672";

        if let Ok(ip) = text.parse::<Ipv6Addr>() {
            let host = Host::Ipv6(ip);
            return Ok(Self { host, port: None });
        }

        let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((host, port)) => (host, Some(port.parse().map_err(|_| FORMAT)?)),
            None => (text, None),
        };
        let host = Host::parse(host).map_err(|_| FORMAT)?;
        Ok(Self { host, port })
    }
}

impl Listen {
    /// Resolves the host to the address on which the broker will listen. If no port was given, keeps the port of the
    /// `previous` address, or else chooses a free port.
    pub(super) fn resolve(
        &self,
        previous: Option<&Address>,
        machine: &str,
    ) -> Result<Address, Fault> {
        let ip = match &self.host {
            Host::Ipv4(ip) => (*ip).into(),
            Host::Ipv6(ip) => (*ip).into(),
            Host::Domain(name) if name == "localhost" => Ipv4Addr::LOCALHOST.into(),
            Host::Domain(name) => look_up(name)?,
        };

        let kept = previous.map(|address| address.socket.port());
        let port = self.port.map(NonZeroU16::get).or(kept);
        Ok(Address {
            socket: SocketAddr::new(ip, port.map_or_else(free_port, Ok)?),
            host: if ip.is_unspecified() {
                machine.to_owned()
            } else {
                self.host.to_string()
            },
        })
    }
}

/// Resolves `name` to an address that is not a loopback address. Debian maps the machine's own name to a loopback
/// address, which other machines cannot reach.
fn look_up(name: &str) -> Result<IpAddr, Fault> {
    let unusable = |reason: String| {
        let text = format!("cannot listen on `{name}`: {reason}; give an IP address, or 0.0.0.0");
        Fault::new(Kind::Config, text)
    };

    let found = (name, 0).to_socket_addrs();
    let found = found.map_err(|error| unusable(error.to_string()))?;
    let ips = found.map(|address| address.ip());
    let ip = ips.filter(|ip| !ip.is_loopback()).min();
    ip.ok_or_else(|| unusable("it has only a loopback address".to_owned()))
}

/// The address of the broker.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) struct Address {
    pub socket: SocketAddr,
    /// The host name or IP address that clients see in the broker's URL.
    pub host: String,
}

impl Address {
    pub(crate) fn is_loopback(&self) -> bool {
        self.socket.ip().is_loopback()
    }

    /// Returns the address for clients on this machine, which works with any value of `--listen`.
    pub(crate) fn loopback(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.socket.port()).into()
    }

    /// Returns the addresses on which the broker must listen.
    pub(crate) fn listeners(&self) -> Vec<SocketAddr> {
        if self.socket == self.loopback() || self.socket.ip().is_unspecified() {
            vec![self.socket]
        } else {
            vec![self.socket, self.loopback()]
        }
    }

    pub(crate) fn check_free(&self) -> Result<(), Fault> {
        for socket in self.listeners() {
            let Err(error) = TcpListener::bind(socket) else {
                continue;
            };

            let remedy = if error.kind() == std::io::ErrorKind::AddrInUse {
                let free = SocketAddr::new(self.socket.ip(), free_port()?);
                format!(
                    "stop the program that has the port, or run `worker broker --listen {free}`, \
                     which keeps the tasks and prints a new URL"
                )
            } else {
                "give another address with --listen".to_owned()
            };
            let text = format!("the broker cannot listen on {socket}: {error}; {remedy}");
            return Err(Fault::new(Kind::Unreachable, text));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_keep_the_port_unless_they_name_one() {
        let previous = Address {
            socket: "127.0.0.1:7".parse().unwrap(),
            host: String::new(),
        };
        for (text, socket, host, listeners) in [
            ("localhost", "127.0.0.1:7", "localhost", 1),
            ("10.0.0.5:9", "10.0.0.5:9", "10.0.0.5", 2),
            ("0.0.0.0", "0.0.0.0:7", "login1", 1),
            ("fd00::5", "[fd00::5]:7", "[fd00::5]", 2),
            ("[fd00::5]", "[fd00::5]:7", "[fd00::5]", 2),
            ("[fd00::5]:9", "[fd00::5]:9", "[fd00::5]", 2),
        ] {
            let listen: Listen = text.parse().unwrap();
            let address = listen.resolve(Some(&previous), "login1").unwrap();
            assert_eq!(address.socket.to_string(), socket);
            assert_eq!(
                (&*address.host, address.listeners().len()),
                (host, listeners)
            );
        }
        for text in [
            "", ":9", "a:0", "a:b", "a b", "a\nb", "a/b", "me@a", "a:70000",
        ] {
            assert!(text.parse::<Listen>().is_err(), "{text}");
        }
    }
}
