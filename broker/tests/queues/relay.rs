//! A TCP relay on loopback that goes down after a number of bytes, so that an outage begins in the middle of a transfer.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use crate::queues::broker::PATIENCE;

pub(crate) struct Relay {
    pub address: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    server: Option<SocketAddr>,
    /// The bytes that still pass, in both directions together.
    budget: usize,
    /// The connections that were closed at once since the server was set.
    refused: usize,
    /// The first lines of the requests with the method DELETE.
    deletes: Vec<String>,
    has_ended: bool,
}

impl Relay {
    /// It is down at first.
    pub(crate) fn start() -> Relay {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let relay = Relay { address: listener.local_addr().unwrap(), state: Arc::default() };
        let shared = relay.state.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let mut state = shared.lock().unwrap();
                match state.server.filter(|_| state.budget > 0).and_then(|server| TcpStream::connect(server).ok()) {
                    _ if state.has_ended => return,
                    None => state.refused += 1,
                    Some(server) => {
                        copy(client.try_clone().unwrap(), server.try_clone().unwrap(), shared.clone());
                        copy(server, client, shared.clone());
                    }
                }
            }
        });
        relay
    }

    /// Lets so many bytes pass to and from this server.
    pub(crate) fn pass(&self, server: SocketAddr, bytes: usize) {
        let mut state = self.state.lock().unwrap();
        (state.server, state.budget, state.refused) = (Some(server), bytes, 0);
    }

    /// Waits until it is down, and somebody has tried to connect since.
    #[track_caller]
    pub(crate) fn until_refused(&self) {
        let deadline = Instant::now() + 2 * PATIENCE;
        while self.state.lock().unwrap().refused == 0 {
            assert!(Instant::now() < deadline, "nobody has been refused");
            thread::sleep(Duration::from_millis(10));
        }
    }

    pub(crate) fn deletes(&self) -> Vec<String> {
        self.state.lock().unwrap().deletes.clone()
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.state.lock().unwrap().has_ended = true;
        let _ = TcpStream::connect(self.address);
    }
}

fn copy(mut from: TcpStream, mut to: TcpStream, shared: Arc<Mutex<State>>) {
    thread::spawn(move || {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            let (bytes, mut state) = (&buffer[..length], shared.lock().unwrap());
            if bytes.starts_with(b"DELETE ") {
                state.deletes.extend(String::from_utf8_lossy(bytes).lines().next().map(str::to_owned));
            }
            state.budget = state.budget.saturating_sub(length);
            let is_down = state.budget == 0;
            drop(state);
            if is_down || to.write_all(bytes).is_err() {
                break;
            }
        }
        let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
    });
}
