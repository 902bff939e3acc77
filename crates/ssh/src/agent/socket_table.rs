//! Finds the owner of a TCP socket in the tables of Linux. A busy host has a hundred thousand rows, so they are searched
//! as they are read, and only the wanted row is parsed.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};

/// The state of an open connection, as the tables write it.
const ESTABLISHED: &str = "01";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    User(u32),
    /// The socket has been closed. Its row may name root, whoever has owned it.
    Closed,
}

/// Returns the owner of the socket that has connected `from` one IPv4 address `to` another, or `None` if no row was seen.
pub(super) fn owner(from: SocketAddr, to: SocketAddr) -> io::Result<Option<Owner>> {
    let table = BufReader::new(File::open("/proc/net/tcp")?);
    if let Some(owner) = search(table, from, to)? {
        return Ok(Some(owner));
    }

    // Some clients, such as Java's, reach IPv4 addresses from IPv6 sockets.
    match File::open("/proc/net/tcp6") {
        Ok(table) => search(BufReader::new(table), mapped(from), mapped(to)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn search(table: impl BufRead, from: SocketAddr, to: SocketAddr) -> io::Result<Option<Owner>> {
    let addresses = format!(": {} {} ", as_in_table(from), as_in_table(to));

    for row in table.lines() {
        let row = row?;
        let Some((_, rest)) = row.split_once(&addresses) else {
            continue;
        };

        let columns: Vec<_> = rest.split_whitespace().collect();
        return Ok(match columns[..] {
            [ESTABLISHED, _queues, _timer, _retransmits, id, ..] => {
                id.parse().ok().map(Owner::User)
            }
            _ => Some(Owner::Closed),
        });
    }
    Ok(None)
}

/// Returns an IPv4 `address` as an IPv6 socket sees it.
fn mapped(address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(ip) => (ip.to_ipv6_mapped(), address.port()).into(),
        IpAddr::V6(_) => address,
    }
}

/// Formats `address` as the kernel does: in hexadecimal, with each four bytes in this machine's byte order.
fn as_in_table(address: SocketAddr) -> String {
    let octets = match address.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };

    let (words, _) = octets.as_chunks();
    let words: Vec<_> = words
        .iter()
        .map(|word| format!("{:08X}", u32::from_ne_bytes(*word)))
        .collect();
    format!("{}:{:04X}", words.concat(), address.port())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, TcpListener, TcpStream};

    #[test]
    #[cfg(target_endian = "little")]
    fn only_an_open_socket_with_both_addresses_has_an_owner() {
        let table = "\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:0009 0100007F:0001 01 00000000:00000000 00:00000000 00000000  1000        0 11 1
   1: 0200007F:0001 0100007F:0009 01 00000000:00000000 00:00000000 00000000  1001        0 12 1
   2: 0100007F:0001 0100007F:0009 01 00000000:00000000 00:00000000 00000000  1002        0 13 1
   3: 0100007F:0002 0100007F:0009 05 00000000:00000000 03:00001770 00000000     0        0 0 3
   4: 0100007F:0003 0100007F:0008 01 00000000:00000000 00:00000000 00000000  1003        0 14 1
";
        let owner_of = |port| {
            let [from, to] = [port, 9].map(|port| (Ipv4Addr::LOCALHOST, port).into());
            search(table.as_bytes(), from, to).unwrap()
        };

        assert_eq!(owner_of(1), Some(Owner::User(1002)));
        assert_eq!(owner_of(2), Some(Owner::Closed));
        assert_eq!(owner_of(3), None);
    }

    #[test]
    fn a_client_with_an_ipv6_socket_is_found() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let to = listener.local_addr().unwrap();
        let has_ipv6 = std::fs::exists("/proc/net/tcp6").unwrap();
        let _client = TcpStream::connect(if has_ipv6 { mapped(to) } else { to }).unwrap();
        let (_socket, from) = listener.accept().unwrap();

        // The kernel may skip a row.
        let found = (0..10).find_map(|_| owner(from, to).unwrap());
        assert_eq!(
            found,
            Some(Owner::User(rustix::process::geteuid().as_raw()))
        );
    }
}
