//! The interface of a database: the requests that it carries out, and how they fail.

use std::cell::Cell;
use std::collections::BTreeMap;

use bytes::Bytes;
use mqtt_model::identity::NodeIncarnation;
use mqtt_postgres::{Error, Keys};
use tokio::time::{Duration, timeout};

use super::super::{Extent, FileName};
use super::claim::{Claimant, Holder};

/// The settings that errors about a connection name.
pub(super) const KEYS: Keys = Keys { url: "storage.url", ca_file: "storage.ca_file", schema: "storage.schema" };

/// A database, and how to be one of its nodes.
pub(super) trait Server: Send + 'static {
    /// A connection that has no purpose yet.
    type Connection;
    /// A connection for one purpose.
    type Session: Session<Connection = Self::Connection>;
    /// How the database names a process.
    type Process;

    /// Whether the database may have a limit that [`Request::Measure`] finds.
    const IS_MEASURABLE: bool = false;
    /// Whether deleted data takes space until [`Server::vacuum`].
    const NEEDS_VACUUM: bool = false;

    /// The name of the node.
    fn node(&self) -> &str;

    /// What is to become of a server that may lose what it has confirmed.
    fn weak_servers(&self) -> &WeakServers;

    /// Connects, and checks the server's durability settings. Unlike the other methods, it has timeouts of its own.
    async fn connect(&self) -> Result<Self::Connection, Failure>;

    /// The standbys that could take over without the last writes, and the remedy; `None` if there are none.
    async fn weak_standbys(connection: &mut Self::Connection) -> Result<Option<Weakness>, Failure>;

    /// Checks the format of the data, and creates what a new node needs.
    async fn prepare(&self, connection: &mut Self::Connection, claimant: Claimant) -> Result<(), Failure>;

    /// The process that was the node last.
    async fn holder(
        &self,
        connection: &mut Self::Connection,
        claimant: Claimant,
    ) -> Result<Holder<Self::Process>, Failure>;

    /// Makes this process the one that may write as the node if that is still `holder`, and counts a start of the node.
    async fn claim(
        &mut self,
        connection: &mut Self::Connection,
        claimant: Claimant,
        holder: Self::Process,
    ) -> Result<Claimed, Failure>;

    /// From now on, this is the only connection for its purpose that may change something.
    async fn session(&self, connection: Self::Connection, purpose: Purpose) -> Result<Self::Session, Failure>;

    /// Makes the space of deleted data reusable, on a connection of its own. Returns about how many bytes it had to keep.
    async fn vacuum(&self) -> Result<u64, Failure> {
        Ok(0)
    }
}

/// A connection to a database.
pub(super) trait Session {
    /// See [`Server::Connection`].
    type Connection;

    /// The connection itself, for a question that changes nothing.
    fn connection(&mut self) -> &mut Self::Connection;

    /// Does what is asked, durably. Returns bytes if some were asked for.
    async fn carry_out(&mut self, request: &Request) -> Result<Bytes, Failure>;

    /// The length of a file, 0 if there is none.
    async fn length(&mut self, file: FileName) -> Result<u64, Failure>;
}

/// The result of a successful claim.
pub(super) struct Claimed {
    pub origin: NodeIncarnation,
    /// All files with their lengths.
    pub files: BTreeMap<FileName, u64>,
}

/// The purpose of a connection. Each carries out its requests in order, and all changes of one file go over the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    /// The segments of the log: what acknowledgements wait for.
    Log,
    /// Snapshots and the node's records.
    Bulk,
    /// Everything that is read.
    Read,
}

impl Purpose {
    /// Where the database counts the connections for it.
    pub(super) fn name(self) -> &'static str {
        match self {
            Purpose::Log => "log",
            Purpose::Bulk => "bulk",
            Purpose::Read => "read",
        }
    }
}

/// A request to a database. To repeat a request that was carried out changes nothing.
#[derive(Clone, Debug)]
pub(super) enum Request {
    /// Show other processes that this one lives, as every change does.
    Heartbeat,
    /// Store these bytes at `offset`; what the file has from there on is not kept.
    Write { file: FileName, offset: u64, bytes: Bytes },
    /// Remove everything from `length` on. A file without bytes does not exist.
    Truncate { file: FileName, length: u64 },
    /// Give a file another name, in place of the file that has it.
    Rename { from: FileName, to: FileName },
    /// Return these bytes, with zeros where something is missing.
    Read(Extent),
    /// Count the node's next start from this one, if that is higher.
    RaiseStart(u64),
    /// Return the size, the free bytes and the reserve of the database, eight bytes each; nothing if it has no limit.
    Measure,
}

/// Why a request was not carried out.
#[derive(Debug)]
pub(super) enum Failure {
    /// Nobody knows whether it was carried out, or the database refuses everything at the moment: repeat it on another connection.
    Away(String),
    /// The database has no space. Nothing was changed.
    Full(String),
    /// The server or a file has a setting that is not safe or does not work. A start fails; a running node waits for the correction.
    Misconfigured(String),
    /// It will not be carried out, however often it is repeated.
    Refused(String),
}

impl Failure {
    pub(super) fn reason(&self) -> &str {
        let (Failure::Away(reason) | Failure::Full(reason) | Failure::Misconfigured(reason) | Failure::Refused(reason)) =
            self;
        reason
    }

    /// This process is the node no longer.
    pub(super) fn fenced(node: &str) -> Failure {
        Failure::Refused(format!(
            "another process has become node {node} in the database, or the node was deleted: this one can store nothing more until it is started again"
        ))
    }

    /// A later connection may have been made by this process, too: connecting again tells.
    pub(super) fn replaced() -> Failure {
        Failure::Away("a later connection has replaced this one".to_owned())
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Away(reason) => Failure::Away(reason),
            Error::Full(reason) => Failure::Full(reason),
            Error::Misconfigured(reason) => Failure::Misconfigured(reason),
            Error::Refused(reason) => Failure::Refused(reason),
        }
    }
}

/// The result of `work`, unless it takes longer than `limit`.
pub(super) async fn within<T>(limit: Duration, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    timeout(limit, work).await.unwrap_or_else(|_| Err(Error::late(limit).into()))
}

/// Why a database may lose what it has confirmed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Weakness {
    /// What is so.
    pub what: String,
    /// How to change that.
    pub remedy: &'static str,
}

/// Decides about a server that confirms writes before they are durable.
pub(super) struct WeakServers {
    pub are_accepted: bool,
    has_warned: Cell<bool>,
}

impl WeakServers {
    pub(super) fn new(are_accepted: bool) -> WeakServers {
        WeakServers { are_accepted, has_warned: Cell::new(false) }
    }

    /// Refuses a server with this `weakness`, or warns of it once.
    pub(super) fn admit(&self, weakness: &str, remedy: &str) -> Result<(), Failure> {
        let risk = format!("{weakness}, so acknowledged messages may be lost if its machine fails");
        if !self.are_accepted {
            return Err(Failure::Misconfigured(format!("{risk}: {remedy}, or accept that by storage.accept_weaker")));
        }
        if !self.has_warned.replace(true) {
            tracing::warn!("storage.accept_weaker: {risk}");
        }
        Ok(())
    }
}
