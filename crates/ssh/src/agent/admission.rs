//! Decides who may use the tunnel. Every user of a host can connect to its port, and the broker takes whatever comes
//! through it for a client on its own machine, which may log in as `guest`.

use super::socket_table::{self, Owner};
use crate::protocol::Refusal;
use anyhow::{Context as _, Result, anyhow, ensure};
use rustix::process::geteuid;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::{fs, io};

const ROOT: u32 = 0;

/// How often the table is searched for a socket. The kernel may skip rows while other sockets open and close.
const MAX_SEARCHES: usize = 10;

/// The user ID that Linux reports by default for every user outside this process's user namespace.
const DEFAULT_OVERFLOW_ID: u32 = 65534;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Admit,
    Refuse(Refusal),
    /// The client has closed its socket, so there is nobody to serve or to complain about.
    Closed,
}

/// Fails unless [`decide`] can tell this process's user from the other users of this host.
pub(super) fn check_host() -> Result<()> {
    let advice = "to do without the tunnel, give the broker an address that the hosts can reach";
    recognize_own_user().map_err(|error| {
        anyhow!("cannot keep other users out of the tunnel to the broker: {error:#}; {advice}")
    })
}

fn recognize_own_user() -> Result<()> {
    ensure!(
        !shares_id_with_unmapped_users(),
        "in this user namespace, other users have the same ID as yours"
    );

    // Some systems that emulate Linux have the table, but leave it empty.
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let client = TcpStream::connect(listener.local_addr()?)?;
    let (from, to) = (client.local_addr()?, client.peer_addr()?);
    let owner = identify(|| socket_table::owner(from, to)).context("cannot read /proc/net/tcp")?;

    ensure!(
        owner == Some(Owner::User(geteuid().as_raw())),
        "/proc/net/tcp does not show who owns a connection"
    );
    Ok(())
}

fn shares_id_with_unmapped_users() -> bool {
    // A kernel without this file has no user namespaces.
    let Ok(map) = fs::read_to_string("/proc/self/uid_map") else {
        return false;
    };
    let maps_all_users = map.split_whitespace().eq(["0", "0", "4294967295"]);

    let overflow_id = fs::read_to_string("/proc/sys/kernel/overflowuid").unwrap_or_default();
    let overflow_id = overflow_id.trim().parse().unwrap_or(DEFAULT_OVERFLOW_ID);
    !maps_all_users && geteuid().as_raw() == overflow_id
}

/// Admits the accepted `socket` if its other end belongs to this process's user, or to root.
pub(super) fn decide(socket: &TcpStream) -> Decision {
    let (Ok(from), Ok(to)) = (socket.peer_addr(), socket.local_addr()) else {
        return Decision::Closed;
    };
    let owner = identify(|| socket_table::owner(from, to));

    // After a reset, the row may have been that of a newer socket with the same port.
    if socket.peer_addr().is_err() {
        return Decision::Closed;
    }

    match owner {
        Ok(Some(Owner::User(id))) if id == ROOT || id == geteuid().as_raw() => Decision::Admit,
        Ok(Some(Owner::User(id))) => Decision::Refuse(Refusal::OtherUser(id)),
        Ok(Some(Owner::Closed)) => Decision::Closed,
        Ok(None) | Err(_) => Decision::Refuse(Refusal::UnknownUser),
    }
}

/// Repeats a `search` of the table until its result can be trusted. Returns `None` if the socket has no row.
fn identify(mut search: impl FnMut() -> io::Result<Option<Owner>>) -> io::Result<Option<Owner>> {
    let mut has_seen_root = false;
    for _ in 0..MAX_SEARCHES {
        match search()? {
            // The kernel reads a row's state before its owner, so a socket that closes in between can seem to be an
            // open socket of root. The next search shows that it is closed.
            Some(Owner::User(ROOT)) if !has_seen_root => has_seen_root = true,
            Some(owner) => return Ok(Some(owner)),
            None => {}
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skipped_row_is_searched_again_and_root_must_be_seen_twice() {
        let [user, root, closed] = [Owner::User(7), Owner::User(ROOT), Owner::Closed].map(Some);
        for (results, expected) in [
            (&[None, None, user][..], user),
            (&[root, None, root], root),
            (&[root, closed], closed),
            (&[root], None),
            (&[], None),
        ] {
            let mut searches = results.iter().copied();
            let owner = identify(|| Ok(searches.next().flatten()));
            assert_eq!(owner.unwrap(), expected, "{results:?}");
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn our_own_connection_is_admitted_only_while_it_is_open() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (socket, _) = listener.accept().unwrap();
        assert_eq!(decide(&socket), Decision::Admit);

        // A process that another test starts may briefly hold a copy of the socket.
        client.shutdown(std::net::Shutdown::Both).unwrap();
        drop(client);
        assert_eq!(decide(&socket), Decision::Closed);
    }
}
