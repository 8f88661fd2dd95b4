//! The back end: one client with a persistent session, on a thread of its own, that acknowledges and counts all it gets.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use super::tally::{Counts, FILTER, Tally};
use crate::broker::Unsupported;
use crate::client::{self, Client};
use crate::{cluster, wire};

/// Its client id, and the name of the message queue and of its group.
const NAME: &str = "back-end";
const INPUT_BYTES: usize = 256 << 10;
/// How soon it notices that it shall go or come.
const POLL: Duration = Duration::from_millis(20);
const CLOSE_MAX: Duration = Duration::from_secs(5);

/// The running back end; it stops when this is dropped.
pub(crate) struct BackEnd {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<Result<()>>>,
}

struct Shared {
    away: AtomicBool,
    tally: Mutex<Tally>,
}

impl BackEnd {
    /// Subscribes at `node`; with a `prefetch`, as the member of a message queue that it declares.
    pub(crate) fn start(node: SocketAddr, devices: u32, prefetch: Option<u16>) -> Result<BackEnd> {
        let filter = match prefetch {
            None => FILTER.to_owned(),
            Some(prefetch) => declare_queue(node, FILTER, Some(prefetch), None)?,
        };
        BackEnd::subscribe(node, devices, filter)
    }

    /// Subscribes to a filter for the messages of all devices.
    pub(super) fn subscribe(node: SocketAddr, devices: u32, filter: String) -> Result<BackEnd> {
        client::open(&[node], &[Client { persistent: true, ..Client::subscriber(NAME.into(), filter, 1) }])?;
        let shared = Arc::new(Shared { away: AtomicBool::new(false), tally: Mutex::new(Tally::new(devices)) });
        let its_own = shared.clone();
        let thread = std::thread::Builder::new().name(NAME.into()).spawn(move || run(&its_own, node))?;
        Ok(BackEnd { shared, thread: Some(thread) })
    }

    pub(super) fn set_away(&self, away: bool) {
        self.shared.away.store(away, Relaxed);
    }

    /// See [`Tally::arrived`].
    pub(crate) fn arrived(&self) -> u64 {
        self.shared.tally().arrived
    }

    /// See [`Tally::passed`].
    pub(super) fn passed(&self) -> u64 {
        self.shared.tally().passed
    }

    pub(super) fn counts(&self, acknowledged: &[u32]) -> Counts {
        self.shared.tally().counts(acknowledged)
    }

    /// Fails if it has got a wrong message.
    pub(crate) fn check(&mut self) -> Result<()> {
        match self.thread.take_if(|thread| thread.is_finished()).map(JoinHandle::join) {
            None => Ok(()),
            Some(Ok(result)) => result,
            Some(Err(_)) => bail!("the back end has panicked"),
        }
    }
}

impl Drop for BackEnd {
    fn drop(&mut self) {
        self.set_away(true);
    }
}

impl Shared {
    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Declares a message queue with one group, and returns the filter of its members.
pub(crate) fn declare_queue(
    node: SocketAddr,
    filter: &str,
    prefetch: Option<u16>,
    partitions: Option<u16>,
) -> Result<String> {
    let partitions = partitions.map(|count| format!(r#""partitions":{count},"#)).unwrap_or_default();
    let prefetch = prefetch.map_or("null".to_owned(), |prefetch| prefetch.to_string());
    let body =
        format!(r#"{{{partitions}"filters":["{filter}"],"groups":[{{"name":"{NAME}","prefetch":{prefetch}}}]}}"#);
    let answer = cluster::ask(node, &format!("PUT /api/v1/message-queues/{NAME}"), &body)?;
    check_declared(&answer)?;
    Ok(format!("$share/{NAME}/{filter}"))
}

fn check_declared(answer: &str) -> Result<()> {
    ensure!(answer.split(' ').nth(1) != Some("404"), Unsupported("message queues"));
    ensure!(answer.contains(r#""ready":true"#), "declaring a message queue: {answer}");
    Ok(())
}

fn run(shared: &Arc<Shared>, node: SocketAddr) -> Result<()> {
    let returning = [Client { persistent: true, ..Client::publisher(NAME.into()) }];
    while Arc::strong_count(shared) > 1 {
        std::thread::sleep(POLL);
        if shared.away.load(Relaxed) {
            continue;
        }
        // A node refuses clients while a leader is elected.
        let Ok(Some(stream)) = client::open(&[node], &returning).map(|mut streams| streams.pop()) else { continue };
        match receive(shared, stream) {
            Err(error) if error.is::<io::Error>() && shared.away.load(Relaxed) => {}
            Err(error) if error.is::<io::Error>() => eprintln!("the back end was disconnected: {error}"),
            result => result?,
        }
    }
    Ok(())
}

/// Receives until it shall go away.
fn receive(shared: &Shared, mut stream: TcpStream) -> Result<()> {
    stream.set_read_timeout(Some(POLL))?;
    let (mut input, mut filled, mut output) = (vec![0; INPUT_BYTES], 0, Vec::new());
    while !shared.away.load(Relaxed) {
        filled += match stream.read(&mut input[filled..]) {
            Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
            read => read,
        }?;
        let (mut tally, mut done) = (shared.tally(), 0);
        while let Some(length) = wire::packet_len(&input[done..filled]) {
            let packet = &input[done..done + length];
            ensure!(wire::kind(packet) == wire::PUBLISH, "the back end got {packet:02x?} instead of a PUBLISH");
            tally.note(wire::payload(packet))?;
            wire::acknowledge(packet, &mut output);
            done += length;
        }
        drop(tally);
        input.copy_within(done..filled, 0);
        filled -= done;
        stream.write_all(&output)?;
        output.clear();
    }
    stream.write_all(&wire::DISCONNECT)?;
    // To close with unread input would reset the connection, and the last PUBACKs could be lost.
    stream.shutdown(Shutdown::Write)?;
    stream.set_read_timeout(Some(CLOSE_MAX))?;
    io::copy(&mut stream, &mut io::sink())?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_route_means_that_a_build_has_no_queues() {
        let is_unsupported = |answer| check_declared(answer).unwrap_err().context("a turn").is::<Unsupported>();
        assert!(is_unsupported("HTTP/1.1 404 Not Found"));
        assert!(!is_unsupported("HTTP/1.1 503 Service Unavailable"));
    }
}
