//! A client that publishes at QoS 1 and waits until its messages are acknowledged.

use std::io::{BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use mqtt_model::identity::ShardId;

use crate::client::{self, Client};
use crate::{cluster, wire};

const ANSWER_MAX: Duration = Duration::from_secs(30);
/// The pause before a client that was refused or disconnected connects again.
const RETRY_PAUSE: Duration = Duration::from_millis(2);

/// A connected publisher.
pub(crate) struct Publisher {
    node: SocketAddr,
    stream: TcpStream,
}

impl Publisher {
    pub(crate) fn connect(node: SocketAddr) -> Result<Publisher> {
        let id = format!("bench-publisher-{}", rand::random::<u32>());
        let stream = client::open(&[node], &[Client::publisher(id)])?.pop().context("one client, one stream")?;
        stream.set_read_timeout(Some(ANSWER_MAX))?;
        Ok(Publisher { node, stream })
    }

    /// Sends these PUBLISH packets at once, and waits for all their PUBACKs.
    pub(crate) fn store(&mut self, publishes: &[Vec<u8>]) -> Result<()> {
        self.stream.write_all(&publishes.concat())?;
        let mut answers = BufReader::new(&self.stream);
        for _ in publishes {
            let mut answer = [0; 4];
            answers.read_exact(&mut answer).context("waiting for a PUBACK")?;
            ensure!(answer == wire::puback([0, 1]), "answered {answer:02x?} instead of a PUBACK");
        }
        Ok(())
    }

    /// Stores them even if that takes new connections: a busy node disconnects its publishers. Returns whether it took any.
    pub(crate) fn insist(mut self, publishes: &[Vec<u8>]) -> Result<bool> {
        let deadline = Instant::now() + ANSWER_MAX;
        let mut stored = self.store(publishes);
        let disconnected = stored.is_err();
        while let Err(error) = stored {
            ensure!(Instant::now() < deadline, "{} stored nothing within {ANSWER_MAX:?}: {error:#}", self.node);
            std::thread::sleep(RETRY_PAUSE);
            stored = Publisher::connect(self.node).and_then(|mut again| again.store(publishes));
        }
        Ok(disconnected)
    }
}

/// A PUBLISH that the shard of its topic has to store, in place of the one before.
pub(crate) fn retained(topic: &str) -> Vec<u8> {
    let mut publish = wire::publish(topic, 1, b"retained");
    publish[0] |= wire::RETAIN;
    publish
}

/// One such PUBLISH for each shard of the cluster of `node`.
pub(crate) fn one_for_each_shard(node: SocketAddr) -> Result<Vec<Vec<u8>>> {
    let shards = cluster::shards(node)?;
    let topic_of = |shard| {
        let mut topics = (0..u32::MAX).map(|number| format!("bench/shard/{number}"));
        topics.find(|topic| ShardId::of_topic(topic, shards) == ShardId(shard))
    };
    Ok((0..shards).filter_map(topic_of).map(|topic| retained(&topic)).collect())
}
