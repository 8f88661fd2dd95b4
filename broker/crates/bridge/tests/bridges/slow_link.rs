//! A relay on loopback that takes a client's bytes slowly and steadily.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use socket2::SockRef;

const CHUNK_BYTES: usize = 16 << 10;

/// Returns the address of a relay to `server`, which lasts as long as the process.
pub(crate) fn slow_link(server: SocketAddr, bytes_per_second: usize) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    // A large buffer would take a whole request at once.
    SockRef::from(&listener).set_recv_buffer_size(2 * CHUNK_BYTES).unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            std::thread::spawn(move || relay(&client, &TcpStream::connect(server)?, bytes_per_second));
        }
    });
    address
}

fn relay(mut client: &TcpStream, mut server: &TcpStream, bytes_per_second: usize) -> io::Result<()> {
    std::thread::scope(|scope| {
        scope.spawn(move || (io::copy(&mut server, &mut client), client.shutdown(Shutdown::Both)));
        let mut chunk = [0; CHUNK_BYTES];
        while let Ok(count @ 1..) = client.read(&mut chunk)
            && server.write_all(&chunk[..count]).is_ok()
        {
            std::thread::sleep(Duration::from_secs_f64(count as f64 / bytes_per_second as f64));
        }
        server.shutdown(Shutdown::Both)
    })
}
