//! The Kafka of `e2e/kafka-server`: one node. Debian's `kcat` reads its topics.

use std::io::{BufRead as _, BufReader, BufWriter, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use super::contender::Destination;
use super::drain::Target;
use super::readings::{self, Counts, Tally};
use crate::backlog::usage;
use crate::running::Running;
use crate::{broker, cluster};

const SERVER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../e2e/kafka-server");
const PARTITIONS: i32 = 4;
/// Records that Kafka gets before the first contender, so that Java has compiled its code.
const WARM_UP: u32 = 200_000;
/// How long Kafka may take for an answer, and `kcat` for its work.
const ANSWER_MAX: Duration = Duration::from_secs(120);

/// The running server; it stops when this is dropped.
pub(super) struct Kafka {
    running: Running,
}

/// The topic of one contender.
pub(super) struct Topic<'a> {
    server: &'a Kafka,
    name: String,
    stream: TcpStream,
}

impl Kafka {
    pub(super) fn start() -> Result<Kafka> {
        Command::new("kcat").arg("-V").output().context("kcat is not installed: apt-get install kcat")?;
        let (folder, port) = (tempfile::tempdir()?, cluster::free_ports(1)?);
        broker::ensure_on_disk(folder.path())?;
        let mut command = Command::new(SERVER);
        command.args([".", &port.to_string(), &format!("num.partitions={PARTITIONS}")]);
        command.env("KAFKA_JAVA_OPTIONS", "-Xms1g -Xmx1g");
        let mut running =
            Running::spawn("Kafka", vec![command], vec![SocketAddr::from(([127, 0, 0, 1], port))], folder)?;
        running.wait_until_all_accept("Kafka", |address| Ok(TcpStream::connect(address).map(drop)?))?;
        let kafka = Kafka { running };
        kafka.warm_up()?;
        Ok(kafka)
    }

    /// Kafka creates a topic when a client asks about it.
    pub(super) fn create_topic(&self, name: &str) -> Result<Topic<'_>> {
        let stream = TcpStream::connect(self.running.nodes[0])?;
        stream.set_read_timeout(Some(ANSWER_MAX))?;
        let (topic, begun) = (Topic { server: self, name: name.into(), stream }, Instant::now());
        while let Err(error) = topic.progress() {
            ensure!(begun.elapsed() < ANSWER_MAX, "creating the topic {name}: {error:#}");
            self.kcat(name).arg("-L").output()?;
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(topic)
    }

    /// Writes in a transaction, which also creates the log of transactions that a Kafka in use has.
    fn warm_up(&self) -> Result<()> {
        let topic = self.create_topic("warm-up")?;
        let mut kcat = self.kcat(&topic.name);
        kcat.args(["-P", "-m", "60", "-X", "transactional.id=warm-up", "-X", "batch.num.messages=100"]);
        let mut kcat = kcat.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let mut input = BufWriter::new(kcat.stdin.take().context("kcat has no input")?);
        let written = (0..WARM_UP).try_for_each(|number| writeln!(input, "{}", readings::payload(number)));
        drop(input);
        let ended = kcat.wait_with_output()?;
        ensure!(ended.status.success(), "warming Kafka up: {}", String::from_utf8_lossy(&ended.stderr));
        Ok(written?)
    }

    fn kcat(&self, topic: &str) -> Command {
        let mut command = Command::new("timeout");
        command.arg(ANSWER_MAX.as_secs().to_string());
        command.args(["kcat", "-q", "-b", &self.running.nodes[0].to_string(), "-t", topic]);
        command
    }
}

impl Target for Topic<'_> {
    fn destination(&self) -> Destination {
        Destination::Kafka(self.server.running.nodes[0])
    }

    fn cpu_time(&self) -> Result<Duration> {
        usage::cpu_time(self.server.running.process_id(0))
    }

    /// The sum of the last stable offsets, up to which a reader with `read_committed` gets records.
    fn progress(&self) -> Result<u64> {
        /// A partition in the answer: its index, an error code, a timestamp and the offset.
        const PARTITION_BYTES: usize = 4 + 2 + 8 + 8;
        let mut stream = &self.stream;
        stream.write_all(&list_offsets(&self.name))?;
        let mut length = [0; 4];
        stream.read_exact(&mut length)?;
        let mut answer = Vec::new();
        stream.take(u32::from_be_bytes(length).into()).read_to_end(&mut answer)?;
        let start = answer.len().checked_sub(PARTITIONS as usize * PARTITION_BYTES).context("a short answer")?;
        let offsets = answer[start..].chunks(PARTITION_BYTES).map(|partition| {
            let code = i16::from_be_bytes([partition[4], partition[5]]);
            ensure!(code == 0, "Kafka answers ListOffsets with the error {code}");
            Ok(u64::from_be_bytes(partition[14..].try_into()?))
        });
        offsets.sum()
    }

    fn count(&self, messages: u32) -> Result<Counts> {
        let mut kcat = self.server.kcat(&self.name);
        kcat.args(["-C", "-e", "-o", "beginning", "-X", "isolation.level=read_committed", "-f", "%k %s\n"]);
        // With its default, the library pauses for a second whenever it has read ahead.
        kcat.args(["-X", "queued.min.messages=10000000", "-X", "queued.max.messages.kbytes=1000000"]);
        let mut kcat = kcat.stdout(Stdio::piped()).spawn()?;
        let (output, mut tally) =
            (BufReader::new(kcat.stdout.take().context("kcat has no output")?), Tally::new(messages));
        let read = output.lines().try_for_each(|line| {
            let line = line?;
            let (key, value) = line.split_once(' ').unwrap_or(("", &line));
            tally.note(key.as_bytes(), value.as_bytes())
        });
        let status = kcat.wait()?;
        read?;
        ensure!(status.success(), "reading the topic {} with kcat: {status}", self.name);
        Ok(tally.counts())
    }
}

/// The request ListOffsets in version 2, for the ends of all partitions. To start `kcat` for it would cost too much.
fn list_offsets(topic: &str) -> Vec<u8> {
    const API_KEY: i16 = 2;
    const VERSION: i16 = 2;
    const NO_CLIENT_ID: i16 = -1;
    const NO_REPLICA: i32 = -1;
    const READ_COMMITTED: u8 = 1;
    const LATEST: i64 = -1;
    let (correlation_id, topics) = (0_i32, 1_i32);
    let mut body = [
        &API_KEY.to_be_bytes()[..],
        &VERSION.to_be_bytes(),
        &correlation_id.to_be_bytes(),
        &NO_CLIENT_ID.to_be_bytes(),
        &NO_REPLICA.to_be_bytes(),
        &[READ_COMMITTED],
        &topics.to_be_bytes(),
        &(topic.len() as i16).to_be_bytes(),
        topic.as_bytes(),
        &PARTITIONS.to_be_bytes(),
    ]
    .concat();
    for partition in 0..PARTITIONS {
        body.extend(partition.to_be_bytes().into_iter().chain(LATEST.to_be_bytes()));
    }
    [&(body.len() as i32).to_be_bytes()[..], &body].concat()
}
