//! The connection between ssh and a host's sshd, which a test can slow down, stall and cut.

use crate::env;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

/// How often a stalled connection checks whether it may continue.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

const CHUNK_SIZE: usize = 16 * 1024;

pub struct Link {
    pub port: u16,
    pub to_host: Arc<Direction>,
    pub to_user: Arc<Direction>,
    connections: Arc<Mutex<Vec<TcpStream>>>,
}

/// One direction of all connections to a host.
#[derive(Default)]
pub struct Direction {
    /// How many more bytes may pass.
    allowance: Mutex<Option<usize>>,
    bytes_per_second: Mutex<Option<u32>>,
}

impl Link {
    /// Listens on a free port, and runs the shell command `sshd` for each connection.
    pub fn to(sshd: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let link = Self {
            port: listener.local_addr().unwrap().port(),
            to_host: Arc::default(),
            to_user: Arc::default(),
            connections: Arc::default(),
        };

        let directions = [&link.to_host, &link.to_user].map(Arc::clone);
        let connections = Arc::clone(&link.connections);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                connections
                    .lock()
                    .unwrap()
                    .push(client.try_clone().unwrap());
                serve(client, &sshd, directions.clone());
            }
        });
        link
    }

    /// Limits both directions.
    pub fn slow_down(&self, bytes_per_second: u32) {
        for direction in [&self.to_host, &self.to_user] {
            *direction.bytes_per_second.lock().unwrap() = Some(bytes_per_second);
        }
    }

    /// Cuts all connections. New ones are still accepted.
    pub fn cut(&self) {
        for connection in self.connections.lock().unwrap().drain(..) {
            let _ = connection.shutdown(Shutdown::Both);
        }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.cut();
        self.to_host.release();
        self.to_user.release();
    }
}

impl Direction {
    /// Lets about this many more `bytes` pass, and then none until [`Self::release`].
    pub fn stall_after(&self, bytes: usize) {
        *self.allowance.lock().unwrap() = Some(bytes);
    }

    pub fn wait_until_stalled(&self) {
        // A call first waits up to 45 s for the hosts of a killed run.
        env::wait_within(2 * env::DEADLINE, "the link to stall", || {
            self.is_stalled().then_some(()).ok_or("no stall")
        });
    }

    pub fn release(&self) {
        *self.allowance.lock().unwrap() = None;
    }

    fn is_stalled(&self) -> bool {
        *self.allowance.lock().unwrap() == Some(0)
    }

    /// Copies bytes until either end closes.
    fn forward(&self, mut from: impl Read, mut to: impl Write) -> io::Result<()> {
        let mut chunk = [0; CHUNK_SIZE];
        let mut due = Instant::now();

        while let count @ 1.. = from.read(&mut chunk)? {
            while self.is_stalled() {
                thread::sleep(POLL_INTERVAL);
            }
            to.write_all(&chunk[..count])?;

            if let Some(allowance) = &mut *self.allowance.lock().unwrap() {
                *allowance = allowance.saturating_sub(count);
            }

            let rate = *self.bytes_per_second.lock().unwrap();
            if let Some(rate) = rate {
                due = due.max(Instant::now()) + Duration::from_secs(count as u64) / rate;
                thread::sleep(due.saturating_duration_since(Instant::now()));
            }
        }
        Ok(())
    }
}

fn serve(client: TcpStream, sshd: &str, [to_host, to_user]: [Arc<Direction>; 2]) {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("exec {sshd}")]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut server = env::launch_reporting_stderr(&mut command);
    let stdin = server.stdin.take().unwrap();
    let stdout = server.stdout.take().unwrap();

    let _ = client.set_nodelay(true);
    let reader = client.try_clone().unwrap();
    thread::spawn(move || to_host.forward(reader, stdin));
    thread::spawn(move || {
        let _ = to_user.forward(stdout, &client);
        let _ = client.shutdown(Shutdown::Both);
        server.wait()
    });
}
