//! Binds TCP and Unix listening sockets.

use socket2::Socket;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::{fmt, fs, io};

/// The address on which a server listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListenAddress {
    /// An IP address and a port; port 0 leaves the choice to the system.
    Tcp(SocketAddr),
    /// The path of a Unix socket.
    Unix(PathBuf),
}

impl FromStr for ListenAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.contains('/') {
            return Ok(Self::Unix(PathBuf::from(text)));
        }

        text.parse().map(Self::Tcp).map_err(|_| {
            "it should look like 127.0.0.1:9090 or [::1]:9090, or be the path of a Unix socket, \
             with a `/`"
                .to_owned()
        })
    }
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(path) => path.display().fmt(f),
        }
    }
}

/// Removes a Unix socket's file on drop, unless another process has replaced it.
#[derive(Debug)]
pub(crate) struct SocketFile {
    path: PathBuf,
    /// The device and inode numbers of the socket file.
    identity: (u64, u64),
}

/// Listens on `address`, replacing a stale Unix socket. Returns the socket, the address with its
/// actual port, and the guard of the socket file, if any.
pub(crate) fn listen(
    address: &ListenAddress,
) -> io::Result<(Socket, ListenAddress, Option<SocketFile>)> {
    match address {
        ListenAddress::Tcp(address) => {
            let listener = TcpListener::bind(address)?;
            let bound = listener.local_addr()?;
            Ok((listener.into(), ListenAddress::Tcp(bound), None))
        }
        ListenAddress::Unix(path) => {
            let listener = bind_path(path)?;
            let file = SocketFile {
                path: path.clone(),
                identity: identity(path)?,
            };
            Ok((OwnedFd::from(listener).into(), address.clone(), Some(file)))
        }
    }
}

fn bind_path(path: &Path) -> io::Result<UnixListener> {
    match UnixListener::bind(path) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            if !fs::symlink_metadata(path)?.file_type().is_socket() {
                return Err(io::Error::other("the file exists and is not a socket"));
            }

            // The existing socket file is replaced only if it refuses connections, which shows that its server is gone.
            match UnixStream::connect(path) {
                Err(refused) if refused.kind() == io::ErrorKind::ConnectionRefused => {}
                _ => return Err(error),
            }

            fs::remove_file(path)?;
            UnixListener::bind(path)
        }
        bound => bound,
    }
}

fn identity(path: &Path) -> io::Result<(u64, u64)> {
    let metadata = fs::symlink_metadata(path)?;
    Ok((metadata.dev(), metadata.ino()))
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if identity(&self.path).is_ok_and(|found| found == self.identity) {
            // If removal fails, the next server replaces the stale socket.
            let _ = fs::remove_file(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use socket2::{Domain, SockAddr, Type};

    #[test]
    fn distinguishes_addresses_from_paths() {
        for text in ["127.0.0.1:9090", "[::1]:0", "0.0.0.0:80"] {
            let address: ListenAddress = text.parse().unwrap();
            assert_eq!(address, ListenAddress::Tcp(text.parse().unwrap()));
            assert_eq!(address.to_string(), text);
        }
        for text in ["/run/worker.sock", "./worker.sock"] {
            let address: ListenAddress = text.parse().unwrap();
            assert_eq!(address, ListenAddress::Unix(text.into()));
        }
        for text in [
            "",
            "9090",
            ":9090",
            "localhost:9090",
            "127.0.0.1",
            "::1:9090:x",
        ] {
            assert!(text.parse::<ListenAddress>().is_err(), "{text}");
        }
    }

    #[test]
    fn replaces_only_a_stale_socket() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket");
        let address = ListenAddress::Unix(path.clone());
        // The stale socket never listens, because another test's child process could inherit it.
        let stale = Socket::new(Domain::UNIX, Type::STREAM, None).unwrap();
        stale.bind(&SockAddr::unix(&path).unwrap()).unwrap();
        drop(stale);
        assert!(path.exists(), "what a killed process leaves");
        let (active, _, file) = listen(&address).unwrap();
        let refused = listen(&address).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::AddrInUse);
        drop((active, file));
        assert!(!path.exists());
    }

    #[test]
    fn never_removes_other_files() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, "precious").unwrap();
        let address = ListenAddress::Unix(path.clone());
        let refused = listen(&address).unwrap_err();
        assert!(refused.to_string().contains("is not a socket"), "{refused}");
        assert_eq!(fs::read(&path).unwrap(), b"precious");
        fs::remove_file(&path).unwrap();
        // The open listener pins its inode, so the new file gets a different one.
        let (_listener, _, file) = listen(&address).unwrap();
        fs::remove_file(&path).unwrap();
        fs::write(&path, "of another process").unwrap();
        drop(file);
        assert!(path.exists());
    }
}
