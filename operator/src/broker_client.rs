//! The client of the brokers' admin API: plain HTTP inside the cluster network, with a bearer token.
//!
//! Any broker can answer for the whole cluster, so a request goes to several at once, and the first useful answer
//! counts: a suspended or disconnected broker delays nothing. Deliberately absent: retries, which are up to the next
//! reconcile.

mod message_queues;
mod queues;
pub(crate) mod rebalance;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Method, Request, StatusCode, body::Bytes, header};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};

pub use message_queues::{Declaration, GroupDeclaration, GroupFigures, HeldQueue, KeepDeclaration};
pub use queues::{ClassLimits, LONG_QUEUES_VERSION, QueueLimits, ShardLimits};

/// How long one request to one broker may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Where the limits of the queues are read and set.
const QUEUES_PATH: &str = "/api/v1/queues";

/// The most pages of users that are read: more users than an operator makes for one broker, but somebody else may make users, too.
const USER_PAGES_MAX: usize = 64;

/// Greatest size of an answer.
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// The cluster, as a broker reports it.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
pub struct Cluster {
    /// Its id.
    #[serde(default)]
    pub cluster_id: String,
    /// The cluster exists.
    pub initialised: bool,
    /// Whether a broker says this that has contact with a majority, so that it was true a moment ago. Where an older version doesn't
    /// say, its pod's readiness decides.
    #[serde(default = "yes")]
    pub by_majority: bool,
    /// Version of the broker that answered.
    #[serde(default)]
    pub version: String,
    /// Version of the formats in use.
    #[serde(default = "first_cluster_version")]
    pub cluster_version: u32,
    /// The newest cluster version that the broker that answered supports.
    #[serde(default = "first_cluster_version")]
    pub cluster_version_max: u32,
    /// Every shard has all its replicas in sync, and more than one.
    pub failover_ready: bool,
    /// Why `failover_ready` is false.
    #[serde(default)]
    pub failover_reason: String,
    /// What may fail now; an older version doesn't say.
    #[serde(default)]
    pub survives: Option<Survives>,
    /// Current number of replicas of each shard.
    #[serde(default)]
    pub replication_factor: Option<u32>,
    /// Copies of each shard that the brokers were told to keep.
    #[serde(default)]
    pub replication_factor_wanted: Option<u32>,
    /// How far they are from there, in words.
    #[serde(default)]
    pub replication_progress: String,
    /// All members, including leaving and unreachable ones.
    pub members: Vec<Member>,
    /// The number of shards by state.
    pub shards: Shards,
    /// Number of client connections of all members.
    #[serde(default)]
    pub connections: i64,
    /// Number of persistent sessions.
    #[serde(default)]
    pub sessions: i64,
}

/// That of release 0.2, whose brokers report none.
fn first_cluster_version() -> u32 {
    2
}

fn yes() -> bool {
    true
}

/// What may fail at once without a shard losing its majority.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
pub struct Survives {
    /// So many brokers; in the status of a resource, so many nodes of Kubernetes.
    pub nodes: u32,
    /// So many zones, with all that is in them; unknown where brokers don't know their zones.
    pub zones: Option<u32>,
}

impl fmt::Display for Survives {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counted = |count: u32, one: &str| format!("{count} {one}{}", if count == 1 { "" } else { "s" });
        f.write_str(&counted(self.nodes, "node"))?;
        match self.zones {
            None => Ok(()),
            Some(zones) => write!(f, ", {}", counted(zones, "zone")),
        }
    }
}

/// A member of the cluster.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
pub struct Member {
    /// Name of the node and of its pod.
    pub name: String,
    /// State of the member.
    pub state: MemberState,
    /// Number of shard replicas on the member.
    #[serde(default)]
    pub replicas: u32,
    /// Number of shards that the member leads.
    #[serde(default)]
    pub shards_led: u32,
    /// Version of its software.
    #[serde(default)]
    pub version: String,
    /// Its zone; empty if it does not know.
    #[serde(default)]
    pub zone: String,
    /// Why it can't be stopped now without an interruption; empty when it can.
    #[serde(default)]
    pub why_not_stop: String,
}

/// The state of a member.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    /// Joined, but not serving yet.
    Joining,
    /// Serving.
    #[default]
    Active,
    /// Its replicas are moving to other members.
    Leaving,
    /// Cannot be reached.
    Unreachable,
    /// A state that this version of the operator does not know.
    #[serde(other)]
    Unknown,
}

/// The number of shards by state.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
pub struct Shards {
    /// All shards.
    pub total: u32,
    /// Shards without their full set of in-sync replicas.
    pub under_replicated: u32,
    /// Shards without a leader.
    #[serde(default)]
    pub without_leader: u32,
}

/// How many connections users have to the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserConnections {
    /// By user name; nobody else has any.
    pub by_user: BTreeMap<String, i64>,
    /// Members that did not say how many they have.
    pub missing: BTreeSet<String>,
}

/// One page of that.
#[derive(Deserialize)]
struct UserPage {
    users: Vec<ConnectedUser>,
    next: Option<String>,
    missing: Vec<String>,
}

#[derive(Deserialize)]
struct ConnectedUser {
    user: String,
    connections: i64,
}

/// The result of a broker's last reload.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
pub struct Reload {
    /// SHA-256 of the configuration file that was read.
    pub config_sha256: Option<String>,
    /// SHA-256 of the password file that was read; an older version doesn't say.
    #[serde(default)]
    pub users_sha256: Option<String>,
    /// Errors; the previous settings stay in force.
    pub failed: Vec<String>,
}

/// The state of a single broker.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
pub struct Node {
    /// Whether its volume holds nothing of any cluster; an older version can't say.
    #[serde(default)]
    pub empty: Option<bool>,
    /// Whether it has left its cluster for good: it serves nobody any more.
    #[serde(default)]
    pub left: bool,
    /// Why it is not ready, in its own words; empty when it is.
    #[serde(default)]
    pub not_ready: String,
    /// Whether its cluster awaits or receives a backup, and serves nobody until it has it.
    #[serde(default)]
    pub restoring: bool,
    /// Where it has its state; an older version doesn't say.
    #[serde(default)]
    pub engine: Engine,
    /// Whether its volume accepts writes.
    pub storage: Storage,
    /// How full its store is; an older version doesn't say.
    #[serde(default)]
    pub space: Option<Space>,
    /// What happens when its store is full; an older version doesn't say.
    #[doc(hidden)]
    #[serde(default)]
    pub outlook: Option<Outlook>,
    /// Whether it has lately refused work for lack of memory.
    #[serde(default)]
    pub memory_scarce: bool,
    /// The session that has last lost a message to its full queue, if that was lately.
    #[serde(default)]
    pub last_overflow: Option<Overflow>,
    /// What it has found about its certificates, refused connections and its probe; an older version doesn't say.
    #[doc(hidden)]
    #[serde(default)]
    pub faults: Vec<Fault>,
}

/// A finding of a broker about itself.
#[doc(hidden)]
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub struct Fault {
    pub(crate) kind: String,
    /// `warning` or `critical`.
    pub(crate) severity: String,
    pub(crate) what: String,
    pub(crate) next_step: String,
}

/// How full a broker's store is.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub struct Space {
    /// Its size; 0 if that is unknown.
    pub size_bytes: i64,
    /// Bytes in use.
    pub used_bytes: i64,
    /// Free bytes.
    pub free_bytes: i64,
    /// At 100, the first message is dropped or refused.
    pub fill_percent: i64,
}

/// What happens when a broker's store is full, to which queues, and when.
#[doc(hidden)]
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub struct Outlook {
    pub(crate) cause: String,
    /// `dropped`, `refused`, or both in words.
    pub(crate) when_full: String,
    pub(crate) seconds_until_full: Option<u64>,
    /// The largest first.
    pub(crate) largest_queues: Vec<LargeQueue>,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub(crate) struct LargeQueue {
    /// `session` or `message_queue`.
    pub kind: String,
    pub name: String,
    pub bytes: u64,
}

/// A session that has lost messages to its full queue.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub struct Overflow {
    /// Its client id.
    pub client_id: String,
    /// All that it has lost.
    pub dropped_messages: u64,
    /// When it lost the last one (Unix time).
    pub at_ms: u64,
}

/// Where a broker has its state.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Engine {
    /// On a volume.
    Files,
    /// In a PostgreSQL database.
    Postgres,
    /// In Redis or Valkey.
    Redis,
    /// Nobody says.
    #[default]
    #[serde(other)]
    Unknown,
}

/// Whether a broker's volume accepts writes.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
pub struct Storage {
    /// The state of the volume.
    pub state: StorageState,
    /// Details of a failure.
    #[serde(default)]
    pub reason: String,
}

/// The state of a broker's volume.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum StorageState {
    /// It accepts writes.
    #[default]
    Healthy,
    /// It is full; the broker tries again by itself.
    Full,
    /// It can't be written to for now, for another reason; the broker tries again by itself.
    Short,
    /// It has failed; the broker needs a restart.
    Failed,
    /// A state that this version of the operator does not know.
    #[serde(other)]
    Unknown,
}

/// Why a request to the brokers has failed.
#[derive(Debug, thiserror::Error)]
pub enum BrokerError {
    /// There is no running broker.
    #[error("no broker is running")]
    NobodyToAsk,
    /// The broker did not answer in time.
    #[error("broker at {0} did not answer within {1:?}")]
    Timeout(SocketAddr, Duration),
    /// The connection has failed.
    #[error("broker at {0} cannot be reached: {1}")]
    Connect(SocketAddr, io::Error),
    /// The HTTP request has failed.
    #[error("request to broker at {0} failed: {1}")]
    Http(SocketAddr, Box<dyn std::error::Error + Send + Sync>),
    /// The broker has refused the request.
    #[error("broker at {0} answered {1}: {2}")]
    Refused(SocketAddr, StatusCode, String),
    /// More users have connections than the operator reads of.
    #[error("broker at {0} has connections of more than {USER_PAGES_MAX} pages of users, too many to count")]
    TooManyUsers(SocketAddr),
    /// The answer is not valid JSON of the expected form.
    #[error("broker at {0} sent an invalid answer: {1}")]
    Unreadable(SocketAddr, serde_json::Error),
}

impl BrokerError {
    /// The message of a broker that has refused; otherwise the error as a sentence.
    pub fn words(&self) -> String {
        match self {
            Self::Refused(_, _, said) => {
                serde_json::from_str::<Refusal>(said).map_or_else(|_| said.clone(), |refusal| refusal.error)
            }
            other => other.to_string(),
        }
    }
}

/// A connection to a broker.
pub trait Wire: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Wire for T {}

/// Opens a connection to an address.
pub type Dial = Arc<dyn Fn(SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Wire>>> + Send + Sync>;

/// The client of the admin API.
#[derive(Clone)]
pub struct BrokerClient {
    port: u16,
    dial: Dial,
    timeout: Duration,
}

impl fmt::Debug for BrokerClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BrokerClient").field("port", &self.port).finish_non_exhaustive()
    }
}

impl BrokerClient {
    /// A client for brokers whose admin API has this port.
    pub fn new(port: u16) -> Self {
        Self::dialling(port, Arc::new(|address| Box::pin(connect(address))))
    }

    /// A client that opens connections in another way than TCP.
    pub fn dialling(port: u16, dial: Dial) -> Self {
        Self { port, dial, timeout: REQUEST_TIMEOUT }
    }

    /// Asks all of them how the cluster is. The first that knows decides, then one that belongs to a founded cluster.
    pub async fn cluster(&self, brokers: &[IpAddr], token: &str) -> Result<Cluster, BrokerError> {
        let ask =
            |broker: IpAddr| async move { (broker, self.read::<Cluster>(broker, token, "/api/v1/cluster").await) };
        let mut answers: FuturesUnordered<_> = brokers.iter().map(|broker| ask(*broker)).collect();
        let mut second_best: Option<Cluster> = None;
        let mut failure = BrokerError::NobodyToAsk;
        while let Some((broker, answer)) = answers.next().await {
            match answer {
                Ok(cluster) if cluster.initialised && cluster.by_majority => return Ok(cluster),
                Ok(cluster) if second_best.as_ref().is_some_and(|best| best.initialised && !cluster.initialised) => {}
                Ok(cluster) => second_best = Some(cluster),
                // Always that of the same broker, so that the status does not change with the order of the answers.
                Err(error) if brokers.first() == Some(&broker) => failure = error,
                Err(_) => {}
            }
        }
        second_best.ok_or(failure)
    }

    /// Makes a member leave the cluster. Can be repeated, even after the member has gone.
    pub async fn leave(&self, brokers: &[IpAddr], token: &str, member: &str) -> Result<(), BrokerError> {
        let path = format!("/api/v1/cluster/members/{member}/leave");
        self.first_to_accept(brokers, token, Method::POST, &path, Bytes::new()).await
    }

    /// Cancels a leave that is not complete.
    pub async fn cancel_leave(&self, brokers: &[IpAddr], token: &str, member: &str) -> Result<(), BrokerError> {
        let path = format!("/api/v1/cluster/members/{member}/leave");
        self.first_to_accept(brokers, token, Method::DELETE, &path, Bytes::new()).await
    }

    /// Has one broker found a cluster; asking again changes nothing, nor does a broker that belongs to one.
    pub async fn found(&self, broker: IpAddr, token: &str) -> Result<(), BrokerError> {
        match self.request(broker, token, Method::POST, "/api/v1/cluster/bootstrap", Bytes::new()).await {
            Ok(_) | Err(BrokerError::Refused(_, StatusCode::CONFLICT, _)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Raises the cluster version to the newest that all members support, and returns it. Can be repeated.
    pub async fn finalize(&self, brokers: &[IpAddr], token: &str) -> Result<u32, BrokerError> {
        let mut failure = BrokerError::NobodyToAsk;
        for broker in brokers {
            match self.request(*broker, token, Method::POST, "/api/v1/cluster/finalize", Bytes::new()).await {
                Ok(body) => {
                    let answer = serde_json::from_slice::<Finalized>(&body).map(|answer| answer.cluster_version);
                    return answer.map_err(|error| BrokerError::Unreadable(SocketAddr::new(*broker, self.port), error));
                }
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Has the brokers keep so many copies of each shard.
    pub async fn set_factor(&self, brokers: &[IpAddr], token: &str, factor: Option<i32>) -> Result<(), BrokerError> {
        let body = Bytes::from(serde_json::json!({ "factor": factor }).to_string());
        self.first_to_accept(brokers, token, Method::PUT, "/api/v1/replication", body).await
    }

    /// Has the queues of the cluster hold this, and returns whether that is news. An older version knows no such request.
    pub async fn keep_queues(
        &self,
        brokers: &[IpAddr],
        token: &str,
        wanted: &QueueLimits,
    ) -> Result<bool, BrokerError> {
        let mut failure = BrokerError::NobodyToAsk;
        for broker in brokers {
            match self.read::<QueueLimits>(*broker, token, QUEUES_PATH).await {
                Ok(held) if held == *wanted => return Ok(false),
                Ok(_) => {
                    let body = Bytes::from(serde_json::json!(wanted).to_string());
                    return self.first_to_accept(brokers, token, Method::PUT, QUEUES_PATH, body).await.map(|()| true);
                }
                Err(BrokerError::Refused(_, StatusCode::NOT_FOUND, _)) => return Ok(false),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// How many connections each user has. The first broker that can tell decides.
    pub async fn connections_by_user(&self, brokers: &[IpAddr], token: &str) -> Result<UserConnections, BrokerError> {
        let mut failure = BrokerError::NobodyToAsk;
        for broker in brokers {
            match self.read_users(*broker, token).await {
                Ok(users) => return Ok(users),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    async fn read_users(&self, broker: IpAddr, token: &str) -> Result<UserConnections, BrokerError> {
        let (mut users, mut after) = (UserConnections::default(), String::new());
        for _ in 0..USER_PAGES_MAX {
            let path = format!("/api/v1/users?after={}", utf8_percent_encode(&after, NON_ALPHANUMERIC));
            let page: UserPage = self.read(broker, token, &path).await?;
            users.by_user.extend(page.users.into_iter().map(|one| (one.user, one.connections)));
            users.missing.extend(page.missing);
            match page.next {
                Some(next) => after = next,
                None => return Ok(users),
            }
        }
        Err(BrokerError::TooManyUsers(SocketAddr::new(broker, self.port)))
    }

    /// The result of a broker's last reload.
    pub async fn last_reload(&self, broker: IpAddr, token: &str) -> Result<Reload, BrokerError> {
        self.read(broker, token, "/api/v1/reload").await
    }

    /// The state of a single broker.
    pub async fn node(&self, broker: IpAddr, token: &str) -> Result<Node, BrokerError> {
        self.read(broker, token, "/api/v1/node").await
    }

    /// Asks whether this text is a valid configuration file. The first broker that can tell decides. Returns the error
    /// if it is invalid.
    pub async fn refusal_of(&self, brokers: &[IpAddr], token: &str, config: &str) -> Option<String> {
        for broker in brokers {
            let body = Bytes::copy_from_slice(config.as_bytes());
            match self.request(*broker, token, Method::POST, "/api/v1/config/check", body).await {
                Ok(_) => return None,
                Err(error @ BrokerError::Refused(_, StatusCode::UNPROCESSABLE_ENTITY, _)) => {
                    return Some(error.words());
                }
                Err(error) => tracing::debug!(%error, "a broker could not check the configuration"),
            }
        }
        None
    }

    async fn read<T: DeserializeOwned>(&self, broker: IpAddr, token: &str, path: &str) -> Result<T, BrokerError> {
        let body = self.request(broker, token, Method::GET, path, Bytes::new()).await?;
        let address = SocketAddr::new(broker, self.port);
        serde_json::from_slice(&body).map_err(|error| BrokerError::Unreadable(address, error))
    }

    async fn first_to_accept(
        &self,
        brokers: &[IpAddr],
        token: &str,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<(), BrokerError> {
        let mut failure = BrokerError::NobodyToAsk;
        for broker in brokers {
            match self.request(*broker, token, method.clone(), path, body.clone()).await {
                Ok(_) => return Ok(()),
                Err(BrokerError::Refused(_, StatusCode::NOT_FOUND, _)) => return Ok(()),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    async fn request(
        &self,
        broker: IpAddr,
        token: &str,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Bytes, BrokerError> {
        let address = SocketAddr::new(broker, self.port);
        let exchange = async {
            let wire = (self.dial)(address).await.map_err(|error| BrokerError::Connect(address, error))?;
            exchange(wire, address, token, method, path, body).await
        };
        tokio::time::timeout(self.timeout, exchange).await.map_err(|_| BrokerError::Timeout(address, self.timeout))?
    }
}

#[derive(Deserialize)]
struct Finalized {
    cluster_version: u32,
}

/// The body of an error response.
#[derive(Deserialize)]
struct Refusal {
    error: String,
}

async fn connect(address: SocketAddr) -> io::Result<Box<dyn Wire>> {
    Ok(Box::new(TcpStream::connect(address).await?))
}

async fn exchange(
    wire: Box<dyn Wire>,
    address: SocketAddr,
    token: &str,
    method: Method,
    path: &str,
    body: Bytes,
) -> Result<Bytes, BrokerError> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(wire))
        .await
        .map_err(|error| BrokerError::Http(address, error.into()))?;
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header(header::HOST, address.to_string())
        .header(header::AUTHORIZATION, format!("Bearer {token}"))
        .body(Full::new(body))
        .map_err(|error| BrokerError::Http(address, error.into()))?;

    let answer = async {
        let response = sender.send_request(request).await.map_err(|error| BrokerError::Http(address, error.into()))?;
        let status = response.status();
        let body = Limited::new(response.into_body(), ANSWER_BYTES_MAX)
            .collect()
            .await
            .map_err(|error| BrokerError::Http(address, error))?
            .to_bytes();
        if status.is_success() {
            return Ok(body);
        }
        Err(BrokerError::Refused(address, status, String::from_utf8_lossy(&body).trim().to_owned()))
    };
    // The connection only makes progress while it is polled, and it ends with the answer.
    tokio::pin!(answer, connection);
    tokio::select! {
        // `biased` makes the order deterministic, for the simulation.
        biased;
        answer = &mut answer => answer,
        ended = &mut connection => match ended {
            // The broker has closed the connection after the last byte, so the answer is complete.
            Ok(()) => answer.await,
            Err(error) => Err(BrokerError::Http(address, error.into())),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_of_the_contract_is_read() {
        let cluster: Cluster = serde_json::from_str(
            r#"{"cluster_id":"c","initialised":true,"version":"0.1.0","failover_ready":true,"failover_reason":"",
                "survives":{"nodes":1,"zones":null},
                "replication_factor":3,
                "members":[{"id":"0a","name":"mqtt-0","address":"x:7883","state":"leaving","shards_led":6,"replicas":16,"connections":12,"version":"0.1.0"},
                           {"id":"0b","name":"mqtt-1","address":"y:7883","state":"sleeping","shards_led":6,"replicas":16,"connections":12,"version":"0.1.0"}],
                "shards":{"total":16,"under_replicated":0,"without_leader":0},"connections":36,"sessions":12}"#,
        )
        .unwrap();
        assert_eq!(cluster.members[0].state, MemberState::Leaving);
        assert_eq!(cluster.members[1].state, MemberState::Unknown);
        assert_eq!((cluster.connections, cluster.sessions, cluster.shards.total), (36, 12, 16));
        assert_eq!(cluster.survives, Some(Survives { nodes: 1, zones: None }));
    }

    #[test]
    fn what_may_fail_is_said_in_words() {
        for (nodes, zones, words) in [
            (0, None, "0 nodes"),
            (1, None, "1 node"),
            (1, Some(0), "1 node, 0 zones"),
            (1, Some(1), "1 node, 1 zone"),
            (2, Some(2), "2 nodes, 2 zones"),
        ] {
            assert_eq!(Survives { nodes, zones }.to_string(), words);
        }
    }

    #[test]
    fn what_a_node_says_of_itself_is_read() {
        let node: Node = serde_json::from_str(
            r#"{"name":"mqtt-0","version":"0.1.0","ready":false,"not_ready":"drains","storage":{"state":"failed","reason":"sync failed"}}"#,
        )
        .unwrap();
        assert_eq!(node.storage, Storage { state: StorageState::Failed, reason: "sync failed".to_owned() });
        assert_eq!(node.not_ready, "drains");
        let newer: Node = serde_json::from_str(r#"{"storage":{"state":"tired"}}"#).unwrap();
        assert_eq!(newer.storage.state, StorageState::Unknown);
    }
}
