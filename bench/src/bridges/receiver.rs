//! The other broker: this project's, in memory, with one subscriber at QoS 1 that counts.
//!
//! It stores nothing, so that it holds no bridge back. It drops nothing either: a slow subscriber slows the publisher down, and one that is
//! disconnected fails the turn.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

use super::contender::Destination;
use super::drain::Target;
use super::readings::{Counts, Tally};
use crate::backlog::usage;
use crate::client::{self, Client};
use crate::running::Running;
use crate::{broker, wire};

const INPUT_BYTES: usize = 256 << 10;

/// The running broker and its subscriber; both stop when this is dropped.
pub(super) struct Receiver {
    running: Running,
    received: Arc<Mutex<Received>>,
}

struct Received {
    tally: Tally,
    failure: Option<anyhow::Error>,
}

impl Receiver {
    pub(super) fn start(program: &Path, messages: u32) -> Result<Receiver> {
        let address = SocketAddr::from(([127, 0, 0, 1], broker::free_port()?));
        let mut command = Command::new(program);
        command.args(["--workers", "1", "--storage-url", "memory:", "--listen", &format!("mqtt://{address}")]);
        let running = Running::start("the other broker", vec![command], vec![address], tempfile::tempdir()?)?;
        let subscriber = Client::subscriber("counter".into(), "backlog/#".into(), 1);
        let stream = client::open(&[address], &[subscriber])?.pop().context("one client, one stream")?;
        let received = Arc::new(Mutex::new(Received { tally: Tally::new(messages), failure: None }));
        let its_own = received.clone();
        std::thread::Builder::new().name("counter".into()).spawn(move || {
            let failure = receive(stream, &its_own).err();
            lock(&its_own).failure = failure;
        })?;
        Ok(Receiver { running, received })
    }

    fn read<T>(&self, read: impl FnOnce(&Tally) -> T) -> Result<T> {
        let received = lock(&self.received);
        if let Some(failure) = &received.failure {
            bail!("the subscriber at the other broker: {failure:#}");
        }
        Ok(read(&received.tally))
    }
}

impl Target for Receiver {
    fn destination(&self) -> Destination {
        Destination::Mqtt(self.running.nodes[0])
    }

    fn cpu_time(&self) -> Result<Duration> {
        usage::cpu_time(self.running.process_id(0))
    }

    fn progress(&self) -> Result<u64> {
        self.read(|tally| tally.arrived)
    }

    fn count(&self, _messages: u32) -> Result<Counts> {
        self.read(Tally::counts)
    }
}

fn lock(received: &Mutex<Received>) -> MutexGuard<'_, Received> {
    received.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Counts and acknowledges until the connection ends.
fn receive(mut stream: TcpStream, received: &Mutex<Received>) -> Result<()> {
    stream.set_read_timeout(None)?;
    let (mut input, mut filled, mut output) = (vec![0; INPUT_BYTES], 0, Vec::new());
    loop {
        let read = stream.read(&mut input[filled..])?;
        ensure!(read > 0, "it was disconnected");
        filled += read;
        let (mut received, mut done) = (lock(received), 0);
        while let Some(length) = wire::packet_len(&input[done..filled]) {
            let packet = &input[done..done + length];
            ensure!(
                wire::kind(packet) == wire::PUBLISH && wire::qos(packet) == 1,
                "{packet:02x?} is not a PUBLISH at QoS 1"
            );
            let topic = &packet[wire::header_len(packet) + 2..wire::packet_id_offset(packet)];
            received.tally.note(topic, wire::payload(packet))?;
            wire::acknowledge(packet, &mut output);
            done += length;
        }
        drop(received);
        input.copy_within(done..filled, 0);
        filled -= done;
        stream.write_all(&output)?;
        output.clear();
    }
}
