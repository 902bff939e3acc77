//! A relay that rewrites AMQP methods, so that a real broker replies like another one.

use super::fake::{METHOD, frame};
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

/// Changes the payload of a method frame: class, method and arguments.
type Rewrite = dyn Fn(Vec<u8>) -> Vec<u8> + Send + Sync;

/// Starts a relay to the broker that passes the methods of both sides through `rewrite`. Returns its URL.
pub fn relay(
    broker_url: &str,
    rewrite: impl Fn(Vec<u8>) -> Vec<u8> + Send + Sync + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (login, rest) = broker_url.rsplit_once('@').unwrap();
    let address = rest.split('/').next().unwrap().to_owned();
    let url = format!("{login}@{}", listener.local_addr().unwrap());
    let rewrite: Arc<Rewrite> = Arc::new(rewrite);
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let server = TcpStream::connect(&address).unwrap();
            // Only the client begins with a protocol header.
            for (from, to, header) in [(&client, &server, 8), (&server, &client, 0)] {
                let [from, to] = [from, to].map(|end| end.try_clone().unwrap());
                let rewrite = Arc::clone(&rewrite);
                thread::spawn(move || {
                    let _ = forward(&from, &to, header, &*rewrite);
                    let _ = to.shutdown(Shutdown::Both);
                });
            }
        }
    });
    url
}

fn forward(
    mut from: &TcpStream,
    mut to: &TcpStream,
    header: usize,
    rewrite: &Rewrite,
) -> io::Result<()> {
    to.set_nodelay(true)?;
    let mut take = |count| {
        let mut bytes = vec![0; count];
        from.read_exact(&mut bytes).map(|()| bytes)
    };
    to.write_all(&take(header)?)?;
    loop {
        let head = take(7)?;
        let size = u32::from_be_bytes(head[3..].try_into().unwrap());
        let mut payload = take(size as usize + 1)?;
        payload.pop();
        if head[0] == METHOD {
            payload = rewrite(payload);
        }
        let channel = u16::from_be_bytes([head[1], head[2]]);
        to.write_all(&frame(head[0], channel, &payload))?;
    }
}
