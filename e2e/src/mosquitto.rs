//! Runs `mosquitto_sub` and `mosquitto_pub`, and reads from their debug output which messages were acknowledged and
//! received.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin};
use tokio::task::JoinHandle;

use crate::cluster::Cluster;
use crate::command::Program;
use crate::service::Endpoint;
use crate::wait;

/// A day: these programs run until they are stopped.
const LIFE: Duration = Duration::from_secs(86_400);
/// Interval of a publisher's messages.
const PACE: Duration = Duration::from_millis(20);
const RESTART_INTERVAL: Duration = Duration::from_millis(250);
const CONNECT_DEADLINE: Duration = Duration::from_secs(15);

/// Reason codes from here on report an error.
const REFUSALS: u8 = 0x80;

/// The parsed output of a client.
#[derive(Default)]
struct Diary {
    subscribed: bool,
    connected: bool,
    received: BTreeSet<u64>,
    acknowledged: BTreeSet<u64>,
    /// Reason codes of the PUBACKs, in order.
    verdicts: Vec<u8>,
    /// The program's message about the end of its connection.
    lost: Option<String>,
    /// The number of the next message.
    sent: u64,
    /// The number of the first message of the running publisher, whose packet ids begin at 1.
    first: u64,
    last_line: String,
}

/// One of the two programs, running.
pub struct Client {
    program: Program,
    child: Child,
    diary: Arc<Mutex<Diary>>,
    readers: Vec<JoinHandle<()>>,
    writer: Option<JoinHandle<()>>,
}

impl Client {
    /// Starts `mosquitto_sub` with a persistent session and waits until it is subscribed. If brokers are killed, it
    /// uses MQTT 5.0 with an expiry of an hour. Elsewhere, `kubectl delete --force` lets the broker send DISCONNECT, at
    /// which `mosquitto_sub` ends with MQTT 5.0; so it uses 3.1.1 and reconnects.
    pub async fn subscriber(cluster: &Cluster, service: &Endpoint, id: &str, topic: &str) -> Result<Self> {
        let program = mosquitto(cluster, "mosquitto_sub", service, id, topic).args(["-c"]);
        let mut client = Self::start(match cluster.is_local() {
            true => program.args(["-V", "mqttv5", "-x", "3600"]),
            false => program.args(["-V", "mqttv311"]),
        })?;
        client.wait("mosquitto_sub subscribed", |diary| diary.subscribed).await?;
        Ok(client)
    }

    /// Starts `mosquitto_pub -l` (MQTT 3.1.1) and waits until it is connected; it sends nothing yet.
    pub async fn publisher(cluster: &Cluster, service: &Endpoint, id: &str, topic: &str) -> Result<Self> {
        let mut client =
            Self::start(mosquitto(cluster, "mosquitto_pub", service, id, topic).args(["-V", "mqttv311", "-l"]))?;
        client.wait("mosquitto_pub connected", |diary| diary.connected).await?;
        Ok(client)
    }

    /// Starts `mosquitto_pub -l -r` (MQTT 5.0) for [`Client::say`], and waits until it is connected.
    pub async fn speaker(cluster: &Cluster, service: &Endpoint, id: &str, topic: &str) -> Result<Self> {
        let program = mosquitto(cluster, "mosquitto_pub", service, id, topic);
        let mut client = Self::start(program.args(["-V", "mqttv5", "-r", "-l"]))?;
        client.wait("mosquitto_pub connected", |diary| diary.connected).await?;
        Ok(client)
    }

    /// Publishes one message and returns the reason code of its PUBACK; an error if the connection fails before it
    /// arrives.
    pub async fn say(&mut self, message: &str, deadline: Duration) -> Result<u8> {
        let before = self.read(|diary| diary.verdicts.len());
        let input = self.child.stdin.as_mut().context("the publisher is publishing already")?;
        input.write_all(format!("{message}\n").as_bytes()).await.context("mosquitto_pub takes no more lines")?;
        wait::until("mosquitto_pub received PUBACK", deadline, async || {
            Ok(self.read(|diary| match (diary.verdicts.get(before), &diary.lost) {
                (Some(code), _) => wait::Seen::Yes(Ok(*code)),
                (None, Some(lost)) => wait::Seen::Yes(Err(anyhow!("mosquitto_pub lost its connection: {lost}"))),
                (None, None) => wait::Seen::NotYet(format!("its last line is '{}'", diary.last_line)),
            }))
        })
        .await?
    }

    /// Publishes lines until [`Client::finish`].
    pub fn publish(&mut self) -> Result<()> {
        let input = self.child.stdin.take().context("the publisher is publishing already")?;
        self.writer = Some(tokio::spawn(write_lines(input, self.diary.clone())));
        Ok(())
    }

    /// The local port of its connection.
    pub async fn local_port(&self, cluster: &Cluster) -> Result<u16> {
        let process = self.child.id().context("the client has ended")?;
        let sockets = cluster.program("ss").args(["-tnpH", "state", "established"]).output().await?;
        let owner = format!("pid={process},");
        let line = sockets.lines().find(|line| line.contains(&owner)).context("the client has no connection")?;
        let local = line.split_whitespace().nth(2).and_then(|address| address.rsplit(':').next());
        local.and_then(|port| port.parse().ok()).with_context(|| format!("reading the port in '{line}'"))
    }

    /// Number of different messages acknowledged to a publisher.
    pub fn acknowledged(&self) -> usize {
        self.read(|diary| diary.acknowledged.len())
    }

    /// Number of different messages received by a subscriber.
    pub fn received(&self) -> usize {
        self.read(|diary| diary.received.len())
    }

    /// Waits until a subscriber has received this many messages.
    pub async fn has_received(&mut self, count: usize, deadline: Duration) -> Result<()> {
        let mut look = || {
            self.restart_if_ended()?;
            let now = self.received();
            Ok(wait::seen(now >= count, || {
                format!("{now}, and its last line is '{}'", self.read(|diary| diary.last_line.clone()))
            }))
        };
        wait::until(&format!("{count} messages received by mosquitto_sub"), deadline, || std::future::ready(look()))
            .await
    }

    /// Starts a publisher again whenever it ends; returns only if that fails.
    pub async fn keep_running(&mut self) -> Result<()> {
        loop {
            self.restart_if_ended()?;
            tokio::time::sleep(RESTART_INTERVAL).await;
        }
    }

    /// Both programs exit at any refused CONNECT, also at "Server unavailable" during a failover. A new subscriber resumes the session, and
    /// a new publisher begins with the first message that was not acknowledged.
    fn restart_if_ended(&mut self) -> Result<()> {
        if self.child.try_wait()?.is_none() || !self.readers.iter().all(JoinHandle::is_finished) {
            return Ok(());
        }
        let writer = self.writer.take().inspect(JoinHandle::abort);
        {
            let mut diary = self.diary.lock().unwrap_or_else(PoisonError::into_inner);
            diary.first = (diary.first..).find(|number| !diary.acknowledged.contains(number)).unwrap_or_default();
            diary.lost = None;
        }
        (self.child, self.readers) = spawn(&mut self.program, &self.diary)?;
        writer.map_or(Ok(()), |_| self.publish())
    }

    /// Ends a publisher's input and waits until all messages are acknowledged and the program has ended; returns their
    /// number.
    pub async fn finish(mut self, deadline: Duration) -> Result<usize> {
        let sent = self.read(|diary| diary.sent) as usize;
        self.wait_within("mosquitto_pub has its acknowledgements", deadline, |diary| diary.acknowledged.len() >= sent)
            .await?;
        if let Some(writer) = self.writer.take() {
            writer.abort();
            // Dropping the task closes the pipe.
            drop(writer.await);
        }
        drop(self.child.stdin.take());
        let Ok(status) = tokio::time::timeout(deadline, self.child.wait()).await else {
            let (sent, acknowledged) = self.read(|diary| (diary.sent, diary.acknowledged.len()));
            bail!("mosquitto_pub waits after {} s: {acknowledged} of {sent} messages acknowledged", deadline.as_secs());
        };
        for reader in self.readers.drain(..) {
            drop(reader.await);
        }
        let status = status.context("waiting for mosquitto_pub")?;
        if !status.success() {
            bail!("mosquitto_pub ended with {status}: {}", self.read(|diary| diary.last_line.clone()));
        }
        Ok(self.acknowledged())
    }

    fn start(mut program: Program) -> Result<Self> {
        let diary = Arc::new(Mutex::new(Diary::default()));
        let (child, readers) = spawn(&mut program, &diary)?;
        Ok(Self { program, child, diary, readers, writer: None })
    }

    async fn wait(&mut self, what: &str, holds: impl Fn(&Diary) -> bool) -> Result<()> {
        self.wait_within(what, CONNECT_DEADLINE, holds).await
    }

    async fn wait_within(&mut self, what: &str, deadline: Duration, holds: impl Fn(&Diary) -> bool) -> Result<()> {
        let mut look = || {
            self.restart_if_ended()?;
            Ok(self.read(|diary| wait::seen(holds(diary), || format!("its last line is '{}'", diary.last_line))))
        };
        wait::until(what, deadline, || std::future::ready(look())).await
    }

    fn read<T>(&self, look: impl FnOnce(&Diary) -> T) -> T {
        look(&self.diary.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Starts the program, and the tasks that parse its output.
fn spawn(program: &mut Program, diary: &Arc<Mutex<Diary>>) -> Result<(Child, Vec<JoinHandle<()>>)> {
    let mut child = program.spawn()?;
    let output = child.stdout.take().map(|output| tokio::spawn(read_lines(output, diary.clone())));
    let errors = child.stderr.take().map(|errors| tokio::spawn(read_lines(errors, diary.clone())));
    Ok((child, output.into_iter().chain(errors).collect()))
}

/// The common arguments: line-buffered debug output, QoS 1.
fn mosquitto(cluster: &Cluster, name: &str, service: &Endpoint, id: &str, topic: &str) -> Program {
    let words = ["-oL", name, "-d", "-k", "5", "-i", id, "-q", "1", "-t", topic];
    cluster.program("stdbuf").args(words).args(service.arguments()).deadline(LIFE)
}

async fn read_lines(output: impl AsyncRead + Unpin, diary: Arc<Mutex<Diary>>) {
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        diary.lock().unwrap_or_else(PoisonError::into_inner).note(line);
    }
}

async fn write_lines(mut input: ChildStdin, diary: Arc<Mutex<Diary>>) {
    let first = diary.lock().unwrap_or_else(PoisonError::into_inner).first;
    for number in first.. {
        if input.write_all(format!("message {number}\n").as_bytes()).await.is_err() {
            return;
        }
        diary.lock().unwrap_or_else(PoisonError::into_inner).sent = number + 1;
        tokio::time::sleep(PACE).await;
    }
}

impl Diary {
    fn note(&mut self, line: String) {
        if let Some(number) = line.strip_prefix("message ").and_then(|number| number.parse().ok()) {
            self.received.insert(number);
            return;
        }
        let number = |after: &str| {
            let rest = line.split(after).nth(1)?;
            rest.split([',', ')']).next()?.parse::<u64>().ok()
        };
        if line.contains("received PUBACK") {
            let verdict = number("RC:").and_then(|code| u8::try_from(code).ok()).unwrap_or(0);
            self.verdicts.push(verdict);
            if verdict < REFUSALS {
                self.acknowledged.extend(number("Mid: ").map(|id| self.first + id.saturating_sub(1)));
            }
        }
        self.connected |= line.contains("received CONNACK (0)");
        if ["Received DISCONNECT", "Connection error", "Error:"].iter().any(|end| line.starts_with(end)) {
            self.lost.get_or_insert_with(|| line.clone());
        }
        self.subscribed |= line.starts_with("Subscribed ");
        self.last_line = line;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_publisher_that_was_refused_goes_on_with_the_first_unacknowledged_message() {
        let folder = tempfile::tempdir().unwrap();
        // It is refused at once, then after two of three messages, and then no more.
        let script = r#"cd "$0"; echo >>starts; start=$(wc -l <starts); [ $start != 1 ] || exit 3
            echo 'received CONNACK (0)'; id=0
            while read -r line; do
                id=$((id + 1)); [ $start$id != 23 ] || exit 3
                echo "$line" >>taken; echo "received PUBACK (Mid: $id, RC:0)"
            done"#;
        let mut client = Client::start(Program::new("sh").args(["-c", script]).args([folder.path()])).unwrap();
        client.wait("connected", |diary| diary.connected).await.unwrap();
        client.publish().unwrap();
        client.wait("five are acknowledged", |diary| diary.acknowledged.len() >= 5).await.unwrap();
        let count = client.finish(CONNECT_DEADLINE).await.unwrap();
        let taken = std::fs::read_to_string(folder.path().join("taken")).unwrap();
        assert_eq!(taken, String::from_iter((0..count).map(|number| format!("message {number}\n"))));
    }

    #[test]
    fn the_debug_output_is_understood() {
        let mut diary = Diary::default();
        for line in [
            "Client a received CONNACK (0)",
            "Subscribed (mid: 1): 1",
            "Client a received PUBLISH (d0, q1, r0, m7, 't', ... (9 bytes))",
            "message 12",
            "message 12",
            "Client b received PUBACK (Mid: 3, RC:0)",
            "Client b received PUBACK (Mid: 4, RC:16)",
            "Client b received PUBACK (Mid: 5, RC:151)",
            "Warning: Publish 5 failed: Quota exceeded.",
            "Received DISCONNECT (156)",
            "Error: The client is not currently connected.",
        ] {
            diary.note(line.to_owned());
        }
        assert!(diary.connected && diary.subscribed);
        assert_eq!((diary.received.len(), diary.acknowledged.len()), (1, 2));
        assert_eq!(diary.verdicts, [0, 16, 151]);
        assert_eq!(diary.lost.as_deref(), Some("Received DISCONNECT (156)"));
    }
}
