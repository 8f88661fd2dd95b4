//! Stands between a broker and its database, and delays, holds or cuts what passes.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use mqtt_test_support::broker::free_address;

/// How often a connection looks for new orders.
const LOOK: Duration = Duration::from_millis(10);

pub(crate) struct Proxy {
    pub address: SocketAddr,
    orders: Arc<Orders>,
}

#[derive(Default)]
struct Orders {
    /// Nothing passes, and nobody is told.
    held: AtomicBool,
    /// New connections are closed at once.
    closed: AtomicBool,
    /// Number of times that all connections were cut.
    cuts: AtomicU64,
    /// Each piece waits so long.
    delay_ms: AtomicU64,
    over: AtomicBool,
}

impl Proxy {
    pub(crate) fn start(server: SocketAddr) -> Proxy {
        let address = free_address();
        let listener = TcpListener::bind(address).expect("a free address");
        let orders = Arc::new(Orders::default());
        let followed = orders.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                if followed.over.load(Ordering::SeqCst) {
                    return;
                }
                let closed = followed.closed.load(Ordering::SeqCst);
                let Some(server) = (!closed).then_some(server).and_then(|server| TcpStream::connect(server).ok())
                else {
                    continue;
                };
                for (from, to) in [(&client, &server), (&server, &client)] {
                    let (from, to) = (from.try_clone().expect("a socket"), to.try_clone().expect("a socket"));
                    let orders = followed.clone();
                    std::thread::spawn(move || pass(from, to, &orders));
                }
            }
        });
        Proxy { address, orders }
    }

    pub(crate) fn hold(&self, held: bool) {
        self.orders.held.store(held, Ordering::SeqCst);
    }

    pub(crate) fn delay(&self, delay: Duration) {
        self.orders.delay_ms.store(delay.as_millis() as u64, Ordering::SeqCst);
    }

    /// Ends all connections.
    pub(crate) fn cut(&self) {
        self.orders.cuts.fetch_add(1, Ordering::SeqCst);
    }

    /// Ends all connections, and lets no new ones through while it is closed.
    pub(crate) fn close(&self, closed: bool) {
        self.orders.closed.store(closed, Ordering::SeqCst);
        self.cut();
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.orders.over.store(true, Ordering::SeqCst);
        self.cut();
        // Wakes the listener.
        let _ = TcpStream::connect(self.address);
    }
}

fn pass(mut from: TcpStream, mut to: TcpStream, orders: &Orders) {
    let cuts = orders.cuts.load(Ordering::SeqCst);
    let _ = from.set_read_timeout(Some(LOOK));
    let _ = to.set_nodelay(true);
    let mut buffer = vec![0; 64 << 10];
    loop {
        let read = from.read(&mut buffer);
        let cut = || orders.cuts.load(Ordering::SeqCst) != cuts;
        while orders.held.load(Ordering::SeqCst) && !cut() {
            std::thread::sleep(LOOK);
        }
        if cut() {
            break;
        }
        let read = match read {
            Ok(0) => break,
            Ok(read) => read,
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => continue,
            Err(_) => break,
        };
        std::thread::sleep(Duration::from_millis(orders.delay_ms.load(Ordering::SeqCst)));
        if to.write_all(&buffer[..read]).is_err() {
            break;
        }
    }
    let _ = from.shutdown(Shutdown::Both);
    let _ = to.shutdown(Shutdown::Both);
}
