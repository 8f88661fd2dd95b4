//! A relay on loopback that passes bytes on slowly and steadily, and can be cut.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use socket2::SockRef;

const CHUNK_BYTES: usize = 16 << 10;

/// It lasts as long as the process.
pub(crate) struct SlowLink {
    pub address: SocketAddr,
    /// Both ends of each connection; `None` while it is cut.
    streams: Arc<Mutex<Option<Vec<TcpStream>>>>,
}

/// Returns the address of a relay to `server`.
pub(crate) fn slow_link(server: SocketAddr, bytes_per_second: usize) -> SocketAddr {
    SlowLink::to(server, bytes_per_second).address
}

impl SlowLink {
    pub(crate) fn to(server: SocketAddr, bytes_per_second: usize) -> SlowLink {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        // A large buffer would take a whole request at once.
        SockRef::from(&listener).set_recv_buffer_size(2 * CHUNK_BYTES).unwrap();
        let link =
            SlowLink { address: listener.local_addr().unwrap(), streams: Arc::new(Mutex::new(Some(Vec::new()))) };
        let streams = link.streams.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let mut streams = streams.lock().unwrap();
                let (Some(streams), Ok(server)) = (streams.as_mut(), TcpStream::connect(server)) else { continue };
                for (from, to) in [(&client, &server), (&server, &client)] {
                    let (from, to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                    std::thread::spawn(move || relay(from, to, bytes_per_second));
                }
                streams.extend([client, server]);
            }
        });
        link
    }

    /// Ends all connections with the bytes that are on their way, and takes no new one.
    pub(crate) fn cut(&self) {
        self.streams
            .lock()
            .unwrap()
            .take()
            .into_iter()
            .flatten()
            .for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
    }

    pub(crate) fn restore(&self) {
        self.streams.lock().unwrap().get_or_insert_default();
    }
}

fn relay(mut from: TcpStream, mut to: TcpStream, bytes_per_second: usize) -> io::Result<()> {
    let mut chunk = [0; CHUNK_BYTES];
    while let Ok(count @ 1..) = from.read(&mut chunk)
        && to.write_all(&chunk[..count]).is_ok()
    {
        std::thread::sleep(Duration::from_secs_f64(count as f64 / bytes_per_second as f64));
    }
    to.shutdown(Shutdown::Both)
}
