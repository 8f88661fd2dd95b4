//! Instructions that the broker executes for a message, counted by callgrind. Unlike a time, the number hardly changes when the machine is
//! busy, so a test can hold it.

mod record;

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};

use crate::client::{self, Client};
use crate::wire;

use record::total;
pub use record::{Counts, from_text, to_text};

/// Messages that a publisher writes at once, which the broker finds in one read.
const BATCH: u16 = 50;
/// Messages before the count begins: tables have grown and caches are filled by then.
const WARM_UP: u32 = 2_000;
/// Messages that are counted.
const COUNTED: u32 = 4_000;
/// How long the broker may take to start under callgrind, and to write a count.
const PATIENCE: Duration = Duration::from_secs(60);

/// One way of a message through the broker.
pub struct Way {
    /// Its name in the record.
    pub name: &'static str,
    qos: u8,
    /// How many clients get each message.
    pub subscribers: u16,
    /// The subscribers' sessions outlive their connections: messages pass the replicated log.
    pub persistent: bool,
    /// Number of threads that handle the message. All others are not counted: they do by time what they do.
    threads: usize,
    /// A count may be so many times the recorded one.
    growth_max: f64,
}

/// The ways that are counted.
pub const WAYS: [Way; 5] = [
    Way { name: "qos0", qos: 0, subscribers: 1, persistent: false, threads: 1, growth_max: 1.03 },
    Way { name: "qos0-to-20", qos: 0, subscribers: 20, persistent: false, threads: 1, growth_max: 1.03 },
    Way { name: "qos1", qos: 1, subscribers: 1, persistent: false, threads: 1, growth_max: 1.03 },
    Way { name: "qos2", qos: 2, subscribers: 1, persistent: false, threads: 1, growth_max: 1.03 },
    // How many messages share an entry of the log depends on the machine's load.
    Way { name: "qos1-persistent", qos: 1, subscribers: 1, persistent: true, threads: 2, growth_max: 1.2 },
];

/// Counts all ways through the broker at `program`, a release build.
pub fn count(program: &Path) -> Result<Counts> {
    WAYS.iter()
        .map(|way| Ok((way.name.to_owned(), way.count(program, None).with_context(|| way.name.to_owned())?)))
        .collect()
}

/// What is wrong with `counted`, by the growth that each way is allowed.
pub fn judge(counted: &Counts, recorded: &Counts) -> Vec<String> {
    record::judge(counted, recorded, |name| WAYS.iter().find(|way| way.name == name).map_or(1.0, |way| way.growth_max))
}

impl Way {
    /// `config` is the text of a configuration file.
    pub fn count(&self, program: &Path, config: Option<&str>) -> Result<u64> {
        let broker = Counted::start(program, config)?;
        let subscribers: Vec<_> = (0..self.subscribers)
            .map(|n| Client {
                persistent: self.persistent,
                ..Client::subscriber(format!("subscriber-{n}"), TOPIC.into(), self.qos)
            })
            .collect();
        let mut subscribers = client::open(&[broker.address], &subscribers)?;
        let publisher = client::open(&[broker.address], &[Client::publisher("publisher".into())])?;
        let [mut publisher] = <[TcpStream; 1]>::try_from(publisher).map_err(|_| anyhow::anyhow!("no publisher"))?;
        let mut send = |messages: u32| -> Result<()> {
            for _ in 0..messages / u32::from(BATCH) {
                exchange(&mut publisher, &mut subscribers, self.qos)?;
            }
            Ok(())
        };
        send(WARM_UP)?;
        broker.control("--zero")?;
        send(COUNTED)?;
        Ok(broker.counted(self.threads)? / u64::from(COUNTED))
    }
}

const TOPIC: &str = "bench/instructions";

/// Publishes one batch, and returns when everybody has everything, and the broker every acknowledgement is on its way.
fn exchange(publisher: &mut TcpStream, subscribers: &mut [TcpStream], qos: u8) -> Result<()> {
    let one = wire::publish(TOPIC, qos, &[b'x'; 64]);
    let offset = wire::packet_id_offset(&one);
    let mut batch = one.repeat(BATCH.into());
    if qos > 0 {
        for (packet, packet_id) in batch.chunks_mut(one.len()).zip(1..) {
            wire::set_packet_id(packet, offset, packet_id);
        }
    }
    publisher.write_all(&batch)?;
    match qos {
        0 => {}
        1 => drop(packets(publisher)?),
        _ => {
            answer(publisher, wire::release)?;
            packets(publisher)?;
        }
    }
    for subscriber in subscribers {
        match qos {
            0 => drop(packets(subscriber)?),
            1 => answer(subscriber, wire::acknowledge)?,
            _ => {
                answer(subscriber, wire::acknowledge)?;
                answer(subscriber, wire::complete)?;
            }
        }
    }
    Ok(())
}

/// Reads a batch of packets and answers each, all in one write.
fn answer(stream: &mut TcpStream, answer: fn(&[u8], &mut Vec<u8>)) -> Result<()> {
    let mut answers = Vec::new();
    for packet in packets(stream)? {
        answer(&packet, &mut answers);
    }
    Ok(stream.write_all(&answers)?)
}

/// Reads exactly one batch of packets.
fn packets(stream: &mut TcpStream) -> Result<Vec<Vec<u8>>> {
    let (mut found, mut buffer, mut read) = (Vec::new(), [0; 64 * 1024], Vec::new());
    loop {
        while let Some(length) = wire::packet_len(&read) {
            found.push(read.drain(..length).collect());
        }
        if found.len() >= BATCH.into() {
            ensure!(found.len() == usize::from(BATCH) && read.is_empty(), "the broker sent more than was expected");
            return Ok(found);
        }
        let count = stream.read(&mut buffer).context("waiting for the broker")?;
        ensure!(count > 0, "the broker closed the connection");
        read.extend_from_slice(&buffer[..count]);
    }
}

/// A broker under callgrind; killed when dropped.
struct Counted {
    process: Child,
    address: SocketAddr,
    folder: tempfile::TempDir,
}

impl Counted {
    fn start(program: &Path, config: Option<&str>) -> Result<Counted> {
        let folder = tempfile::tempdir()?;
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        config.map(|text| fs::write(folder.path().join("broker.yaml"), text)).transpose()?;
        let process = Command::new("valgrind")
            .args(["--tool=callgrind", "--separate-threads=yes", "--callgrind-out-file=counts"])
            .arg(program)
            .args(config.map(|_| "--config=broker.yaml"))
            .args(["--workers", "1", "--allow-anonymous", "--listen", &format!("mqtt://{address}")])
            .args(["--storage-url", "memory:"])
            .current_dir(folder.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(fs::File::create(folder.path().join("log"))?)
            .spawn()
            .context("starting valgrind; Debian's package has the same name")?;
        let mut broker = Counted { process, address, folder };
        let deadline = Instant::now() + PATIENCE;
        while client::open(&[address], &[Client::publisher("start".into())]).is_err() {
            if let Some(status) = broker.process.try_wait()? {
                bail!("the broker ended at start, {status}: {}", fs::read_to_string(broker.folder.path().join("log"))?);
            }
            ensure!(Instant::now() < deadline, "no client could connect within {PATIENCE:?}");
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(broker)
    }

    fn control(&self, what: &str) -> Result<()> {
        let output = Command::new("callgrind_control")
            .args([what, &self.process.id().to_string()])
            .current_dir(self.folder.path())
            .output()
            .context("starting callgrind_control")?;
        ensure!(output.status.success(), "callgrind_control {what}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }

    /// The instructions since they were set to zero, of the `threads` that executed most.
    fn counted(&self, threads: usize) -> Result<u64> {
        self.control("--dump")?;
        let deadline = Instant::now() + PATIENCE;
        loop {
            let mut totals = Vec::new();
            for file in fs::read_dir(self.folder.path())? {
                let path: PathBuf = file?.path();
                if path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"counts.")) {
                    totals.push(total(&fs::read_to_string(path)?));
                }
            }
            // A file that is still being written has no total yet.
            if let Some(mut totals) = totals.into_iter().collect::<Option<Vec<u64>>>()
                && totals.len() >= threads
            {
                totals.sort_unstable_by(|a, b| b.cmp(a));
                return Ok(totals[..threads].iter().sum());
            }
            ensure!(Instant::now() < deadline, "callgrind wrote no count within {PATIENCE:?}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_read_as_they_were_written() {
        let counts = Counts::from([("qos0".into(), 7), ("qos1".into(), 2_345)]);
        assert_eq!(from_text(&format!("# a comment\n\n{}", to_text(&counts))).unwrap(), counts);
        assert!(from_text("qos1 many").unwrap_err().to_string().contains("qos1 many"));
    }

    #[test]
    fn growth_and_an_old_record_are_found() {
        let recorded = Counts::from([("qos0".into(), 1_000), ("qos1".into(), 1_000), ("qos2".into(), 1_000)]);
        let counted =
            Counts::from([("qos0".into(), 1_031), ("qos1".into(), 1_029), ("qos2".into(), 899), ("qos3".into(), 1)]);
        let judged = judge(&counted, &recorded);
        assert_eq!(judged.len(), 3, "{judged:?}");
        assert!(judged[0].contains("qos0: 1031 instructions, 1000 recorded, more"), "{judged:?}");
        assert!(judged[1].contains("qos2: 899 instructions, 1000 recorded, fewer"), "{judged:?}");
        assert!(judged[2].contains("qos3: 1 instructions, and no record"), "{judged:?}");
    }

    #[test]
    fn the_total_of_a_file_is_its_last_line_of_that_name() {
        assert_eq!(total("summary: 5\nfn=(1)\ntotals: 1234\n"), Some(1234));
        assert_eq!(total("events: Ir\n"), None);
    }
}
