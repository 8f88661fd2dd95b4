//! The client of the brokers' admin API: HTTP with a bearer token, over TLS. The operations and
//! their types are those of `mqtt_admin_api`; this module chooses whom to ask.
//!
//! Any broker can answer for the whole cluster, so a request goes to several at once, and the first useful answer
//! counts: a suspended or disconnected broker delays nothing. Deliberately absent: retries, which are up to the next
//! reconcile.

mod access;
mod node;
mod queues;
mod survives;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use http::StatusCode;
use mqtt_admin_api::{
    Client, Dial, Error, Paging, Refusal, Request, cluster,
    message_queues::{self, Discard, OfGroup},
    settings::{self, QueuesWanted},
    subscriptions,
};
use serde::de::DeserializeOwned;

pub use self::access::AdminAccess;
pub(crate) use self::{
    node::{Engine, Node},
    queues::QueueLimits,
    survives::Survives,
};

/// How long one request to one broker may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The same for message queues: a broker waits up to eight seconds for their partitions.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// The most pages of users that are read: more users than an operator makes for one broker, but somebody else may make users, too.
const USER_PAGES_MAX: usize = 64;

/// Greatest size of an answer.
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// How many connections users have to the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserConnections {
    /// By user name; nobody else has any.
    pub by_user: BTreeMap<String, i64>,
    /// Members that did not say how many they have.
    pub missing: BTreeSet<String>,
}

type Result<T> = std::result::Result<T, BrokerError>;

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

impl From<Error> for BrokerError {
    fn from(error: Error) -> Self {
        match error {
            Error::Connect(address, error) => Self::Connect(address, error),
            Error::Timeout(address, timeout) => Self::Timeout(address, timeout),
            Error::Http(address, error) => Self::Http(address, error),
            Error::Refused(address, status, body) => Self::Refused(address, status, body),
            Error::Unreadable(address, error) => Self::Unreadable(address, error),
        }
    }
}

/// The client of the admin API.
#[derive(Clone, derive_more::Debug)]
pub struct BrokerClient {
    port: u16,
    /// TCP or TLS, if there is none.
    #[debug(skip)]
    dial: Option<Dial>,
    timeout: Duration,
}

impl BrokerClient {
    /// A client for brokers whose admin API has this port.
    pub fn new(port: u16) -> Self {
        Self { port, dial: None, timeout: REQUEST_TIMEOUT }
    }

    /// A client that opens connections in another way than TCP.
    #[cfg(test)]
    pub(crate) fn dialling(port: u16, dial: Dial) -> Self {
        Self { dial: Some(dial), ..Self::new(port) }
    }

    /// Asks all of them. The first that knows decides, then one that belongs to a founded cluster.
    pub(crate) async fn get_cluster(&self, brokers: &[IpAddr], access: &AdminAccess) -> Result<cluster::Cluster> {
        let ask = |broker: IpAddr| async move { (broker, self.ask(broker, access, &cluster::get_cluster()).await) };
        let mut answers: FuturesUnordered<_> = brokers.iter().map(|broker| ask(*broker)).collect();
        let mut second_best: Option<cluster::Cluster> = None;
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

    /// Has one broker found a cluster; asking again changes nothing, nor does a broker that belongs to one.
    pub async fn found(&self, broker: IpAddr, access: &AdminAccess) -> Result<()> {
        tolerate(StatusCode::CONFLICT, self.send(broker, access, &cluster::bootstrap_cluster()).await)
    }

    /// Raises the cluster version to the newest that all members support, and returns it. Can be repeated.
    pub async fn finalize(&self, brokers: &[IpAddr], access: &AdminAccess) -> Result<u32> {
        let request = cluster::finalize_cluster();
        Ok(in_turn(brokers, |broker| self.ask(broker, access, &request)).await?.cluster_version)
    }

    /// Has the queues of the cluster hold this, and returns whether that is news.
    pub async fn keep_queues(&self, brokers: &[IpAddr], access: &AdminAccess, wanted: &QueueLimits) -> Result<bool> {
        let read = &settings::get_queue_limits().answered_by::<QueueLimits>();
        if in_turn(brokers, |broker| self.ask(broker, access, read)).await? == *wanted {
            return Ok(false);
        }
        let body = serde_json::to_vec(wanted).expect("limits have only text for keys");
        let set = settings::set_queue_limits(&QueuesWanted::default()).with_body(body);
        self.first_to_accept(brokers, access, &set).await.map(|()| true)
    }

    /// How many connections each user has. The first broker that can tell decides.
    pub async fn connections_by_user(&self, brokers: &[IpAddr], access: &AdminAccess) -> Result<UserConnections> {
        in_turn(brokers, |broker| self.read_users(broker, access)).await
    }

    async fn read_users(&self, broker: IpAddr, access: &AdminAccess) -> Result<UserConnections> {
        let (mut users, mut paging) = (UserConnections::default(), Paging::default());
        for _ in 0..USER_PAGES_MAX {
            let page = self.ask(broker, access, &subscriptions::list_users(&paging)).await?;
            users.by_user.extend(page.users.into_iter().map(|one| (one.user, one.connections.cast_signed())));
            users.missing.extend(page.missing);
            match page.next {
                Some(next) => paging.after = next,
                None => return Ok(users),
            }
        }
        Err(BrokerError::TooManyUsers(SocketAddr::new(broker, self.port)))
    }

    /// Asks whether this text is a valid configuration file. The first broker that can tell decides. Returns the error
    /// if it is invalid.
    pub async fn refusal_of(&self, brokers: &[IpAddr], access: &AdminAccess, config: &str) -> Option<String> {
        let request = settings::check_config().with_body(config.to_owned());
        for broker in brokers {
            match self.send(*broker, access, &request).await {
                Ok(()) => return None,
                Err(error @ BrokerError::Refused(_, StatusCode::UNPROCESSABLE_ENTITY, _)) => {
                    return Some(error.words());
                }
                Err(error) => tracing::debug!(%error, "a broker could not check the configuration"),
            }
        }
        None
    }

    /// Whether a broker says that it would start with this configuration file.
    pub(crate) async fn accepts_config(&self, broker: IpAddr, access: &AdminAccess, config: &str) -> bool {
        self.send(broker, access, &settings::check_config().with_body(config.to_owned())).await.is_ok()
    }

    /// The result of a broker's last reload.
    pub async fn last_reload(&self, broker: IpAddr, access: &AdminAccess) -> Result<settings::Report> {
        self.ask(broker, access, &settings::get_last_reload()).await
    }

    /// The state of a single broker.
    pub async fn node(&self, broker: IpAddr, access: &AdminAccess) -> Result<Node> {
        self.ask(broker, access, &mqtt_admin_api::node::get_node()).await
    }

    /// Deletes a queue; without `discard`, only an empty one. Can be repeated.
    pub async fn delete_queue(&self, broker: IpAddr, access: &AdminAccess, name: &str, discard: bool) -> Result<()> {
        let request = message_queues::delete_message_queue(name, &Discard { discard });
        tolerate(StatusCode::NOT_FOUND, self.patient().send(broker, access, &request).await)
    }

    /// The same client for requests that wait for the partitions of message queues.
    pub(crate) fn patient(&self) -> Self {
        Self { timeout: QUEUE_TIMEOUT, ..self.clone() }
    }

    /// Sends a request to one broker, and reads its answer.
    pub(crate) async fn ask<A: DeserializeOwned>(
        &self,
        broker: IpAddr,
        access: &AdminAccess,
        request: &Request<A>,
    ) -> Result<A> {
        Ok(self.client(broker, access)?.ask(request).await?)
    }

    /// The same for a request whose answer does not matter.
    pub(crate) async fn send<A>(&self, broker: IpAddr, access: &AdminAccess, request: &Request<A>) -> Result<()> {
        Ok(self.client(broker, access)?.send(request).await.map(drop)?)
    }

    /// Sends a request that can be repeated to one broker after the other. What is not found has gone already.
    pub(crate) async fn first_to_accept<A>(
        &self,
        brokers: &[IpAddr],
        access: &AdminAccess,
        request: &Request<A>,
    ) -> Result<()> {
        let send = |broker| async move { tolerate(StatusCode::NOT_FOUND, self.send(broker, access, request).await) };
        in_turn(brokers, send).await
    }

    fn client(&self, broker: IpAddr, access: &AdminAccess) -> Result<Client> {
        let client = Client::new(SocketAddr::new(broker, self.port), Some(access.token.clone()));
        let dial = self.dial.clone().map_or_else(|| access.dial_tls(broker), Ok);
        let dial = dial.map_err(|error| BrokerError::Http(client.address, error.into()))?;
        Ok(Client { timeout: self.timeout, answer_bytes_max: ANSWER_BYTES_MAX, dial, ..client })
    }
}

/// The path at which the admin API serves the backlog of a queue.
pub(crate) fn backlog_path(queue: &str) -> String {
    message_queues::get_message_queue_backlog(queue, &OfGroup::default()).target
}

/// Asks one broker after the other until one answers. Otherwise the error is that of the last.
async fn in_turn<T, F>(brokers: &[IpAddr], ask: impl Fn(IpAddr) -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let mut failure = BrokerError::NobodyToAsk;
    for broker in brokers {
        match ask(*broker).await {
            Ok(answer) => return Ok(answer),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Counts a refusal with this status as a success.
fn tolerate(status: StatusCode, result: Result<()>) -> Result<()> {
    match result {
        Err(BrokerError::Refused(_, refused, _)) if refused == status => Ok(()),
        result => result,
    }
}
