//! Redis or Valkey: a string for each file, and for each node a hash that says who may write them.
//!
//! Every change is a script, which the server runs as one step: it finds that this connection may write, and writes.
//!
//! A server that has reached `maxmemory` refuses a script only if its first write needs memory. Scripts that must succeed then begin
//! by deleting a field that does not exist.
//!
//! Connections for reading need no number, so the field `read` also counts changes and heartbeats.

mod connection;
mod session;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::{fmt, io};

use mqtt_model::identity::{Incarnation, NodeId, NodeIncarnation};
use mqtt_model::loopback::is_loopback;
use redis::{ConnectionAddr, IntoConnectionInfo as _, Script, cmd};

use self::connection::{Connection, Connector, optional};
use self::session::RedisSession;
use super::super::FileName;
use super::Database;
use super::claim::{Claimant, Holder, Presence, taken, unknown};
use super::server::{Claimed, Failure, Purpose, Server, WeakServers, Weakness};
use crate::{limits, newer_format};

/// The format of a node's keys. The field `format` of its hash has it from the second on.
const FORMAT: u64 = 1;

/// The end of the name of a process that sends heartbeats. Earlier releases send PING instead.
const SENDS_HEARTBEATS: &str = "-heartbeats";

/// Becomes the node if the process that was it before is still the one that was seen. Returns its id and the number of this start.
const CLAIM: &str = "
local node, seen, process, fresh = KEYS[1], ARGV[1], ARGV[2], ARGV[3]
if (redis.call('HGET', node, 'process') or '') ~= seen then return false end
redis.call('HDEL', node, 'none')
redis.call('HSETNX', node, 'id', fresh)
redis.call('HSET', node, 'process', process)
return {redis.call('HGET', node, 'id'), tostring(redis.call('HINCRBY', node, 'starts', 1))}
";

/// A Redis or Valkey server.
#[derive(Clone, PartialEq, Eq)]
pub struct RedisPlace {
    url: String,
    prefix: String,
    ca_file: Option<PathBuf>,
    accept_weaker: bool,
}

impl fmt::Debug for RedisPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The URL may have a password.
        f.debug_struct("RedisPlace").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}

impl RedisPlace {
    /// The place that a `redis://` or `rediss://` URL names. `prefix` begins the names of all keys; the others are as for
    /// [`PostgresPlace`](super::postgres::PostgresPlace).
    ///
    /// # Errors
    /// What is wrong with the URL; it does not repeat it, since it may have a password.
    pub fn new(url: &str, prefix: String, ca_file: Option<PathBuf>, accept_weaker: bool) -> Result<RedisPlace, String> {
        url.into_connection_info().map_err(|error| error.to_string())?;
        RedisPlace::exposure(url).map_or(Ok(()), Err)?;
        Ok(RedisPlace { url: url.to_owned(), prefix, ca_file, accept_weaker })
    }

    /// Why this is refused, if it is a URL of Redis that would send its password to another machine in readable form.
    pub fn exposure(url: &str) -> Option<&'static str> {
        let parsed = url.into_connection_info().ok()?;
        let is_remote = matches!(&parsed.addr, ConnectionAddr::Tcp(host, _) if !is_loopback(host));
        (is_remote && parsed.redis.password.is_some() && !url.ends_with("#insecure")).then_some(
            "the password would cross the network in readable form; write rediss:// for TLS, or on a network that you trust end the \
             URL with #insecure",
        )
    }

    /// Becomes the node called `node`; see [`Database::open`].
    #[expect(
        clippy::disallowed_methods,
        reason = "two processes must never have the same number, and simulations have no databases"
    )]
    pub(crate) async fn open(&self, node: &str, claimant: Claimant) -> io::Result<(Database, NodeIncarnation)> {
        let process = format!("{:016x}{SENDS_HEARTBEATS}", rand::random::<u64>());
        let server = Redis {
            connector: Connector::new(self, name(&process))?,
            keys: Keys(format!("{{{}:{node}}}", self.prefix)),
            node: node.to_owned(),
            process,
            uses_reserve: Arc::default(),
        };
        Database::open(server, claimant).await
    }
}

/// The keys of one node. The braces keep them together where keys are spread over servers.
#[derive(Clone)]
struct Keys(String);

impl Keys {
    fn node(&self) -> String {
        format!("{}:node", self.0)
    }

    fn files(&self) -> String {
        format!("{}:files", self.0)
    }

    fn file(&self, file: FileName) -> String {
        format!("{}:{}", self.0, file.to_file_name())
    }
}

/// This process as a node in Redis.
struct Redis {
    connector: Connector,
    keys: Keys,
    node: String,
    process: String,
    /// Writes may exceed `maxmemory`, according to the last measurement.
    uses_reserve: Arc<AtomicBool>,
}

/// By this name a process recognizes the connections of another one.
fn name(process: &str) -> String {
    format!("mqtt-broker-{process}")
}

/// The lines of `CLIENT LIST` for the connections of a process.
fn clients_of<'a>(process: &str, clients: &'a str) -> Vec<&'a str> {
    let name = name(process);
    clients.lines().filter(|client| property(client, "name") == Some(&name)).collect()
}

fn property<'a>(client: &'a str, name: &str) -> Option<&'a str> {
    client.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
}

impl Redis {
    /// What is known of another process from its `heartbeat` and from `CLIENT LIST`, which not every user may ask.
    fn presence(&self, process: &str, heartbeat: String, clients: Option<&str>) -> Presence {
        let sends_heartbeats = process.ends_with(SENDS_HEARTBEATS);
        // Behind a proxy, the list may lack the names.
        let clients = clients.filter(|clients| !sends_heartbeats || !clients_of(&self.process, clients).is_empty());
        let connections = match clients {
            Some(clients) => clients_of(process, clients),
            None if sends_heartbeats => return Presence::Connected { address: None, heartbeat: Some(heartbeat) },
            None => {
                return Presence::Unknown(format!(
                    "node {} was last used by a release without heartbeats, and only CLIENT LIST tells whether that still runs: allow \
                     the user this command for one start",
                    self.node
                ));
            }
        };
        let Some(first) = connections.first() else { return Presence::Gone };
        let is_active = |client: &&str| {
            let idle_seconds = property(client, "idle").and_then(|idle| idle.parse::<u64>().ok());
            idle_seconds.is_none_or(|idle| idle <= limits::DATABASE_HEARTBEAT_INTERVAL.as_secs())
        };
        let sends_pings = !sends_heartbeats && connections.iter().any(is_active);
        Presence::Connected {
            address: property(first, "addr").map(str::to_owned),
            heartbeat: (!sends_pings).then_some(heartbeat),
        }
    }
}

impl Server for Redis {
    type Connection = Connection;
    type Session = RedisSession;
    type Process = String;

    const IS_MEASURABLE: bool = true;

    fn node(&self) -> &str {
        &self.node
    }

    fn weak_servers(&self) -> &WeakServers {
        &self.connector.weak_servers
    }

    async fn connect(&self) -> Result<Connection, Failure> {
        self.connector.connect().await
    }

    /// Redis never waits for a replica. A backup by `redis-cli --rdb` is listed as one, but has no port.
    async fn weak_standbys(connection: &mut Connection) -> Result<Option<Weakness>, Failure> {
        let info: String = cmd("INFO").arg("replication").query_async(&mut connection.commands).await?;
        let count = info.lines().filter(|line| line.contains(",state=") && !line.contains(",port=0,")).count();
        Ok((count > 0).then(|| Weakness {
            what: format!("the server has {count} replica(s), which are asynchronous"),
            remedy: "use a server without replicas",
        }))
    }

    async fn prepare(&self, connection: &mut Connection, _: Claimant) -> Result<(), Failure> {
        let node = self.keys.node();
        let format: Option<u64> = cmd("HGET").arg(&node).arg("format").query_async(&mut connection.commands).await?;
        match format.filter(|found| *found > FORMAT) {
            Some(found) => Err(Failure::Refused(newer_format(&format!("the key {node}"), found, FORMAT).to_string())),
            None => Ok(()),
        }
    }

    async fn holder(&self, connection: &mut Connection, claimant: Claimant) -> Result<Holder<String>, Failure> {
        let commands = &mut connection.commands;
        let known =
            cmd("HMGET").arg(self.keys.node()).arg(&["process", "id", "starts", "read"]).query_async(commands).await?;
        let (process, id, starts, heartbeat): (Option<String>, Option<u64>, Option<u64>, Option<String>) = known;
        if matches!(claimant, Claimant::InPlaceOf(gone) if id != Some(gone.node.0)) {
            return Err(unknown(&self.node));
        }
        let (process, starts) = (process.unwrap_or_default(), starts.unwrap_or(0));
        if process.is_empty() || process == self.process {
            return Ok(Holder { process, starts, presence: Presence::Gone });
        }
        let clients: Option<String> = optional(cmd("CLIENT").arg("LIST").query_async(commands).await)?;
        let presence = self.presence(&process, heartbeat.unwrap_or_default(), clients.as_deref());
        Ok(Holder { process, starts, presence })
    }

    async fn claim(
        &mut self,
        connection: &mut Connection,
        claimant: Claimant,
        holder: String,
    ) -> Result<Claimed, Failure> {
        let commands = &mut connection.commands;
        let (Claimant::Itself(fresh) | Claimant::InPlaceOf(NodeIncarnation { node: fresh, .. })) = claimant;
        let claim = Script::new(CLAIM);
        let mut claim = claim.key(self.keys.node());
        claim.arg(holder).arg(&self.process).arg(fresh.0.to_string());
        let (id, starts) =
            claim.invoke_async::<Option<(u64, u64)>>(commands).await?.ok_or_else(|| taken(&self.node))?;
        let mut claimed = Claimed {
            origin: NodeIncarnation { node: NodeId(id), incarnation: Incarnation(starts) },
            files: Default::default(),
        };
        let files: Vec<String> = cmd("SMEMBERS").arg(self.keys.files()).query_async(commands).await?;
        for file in files.iter().filter_map(|file| FileName::parse(file)) {
            let length: u64 = match file.length_max() {
                Some(length) => length,
                None => cmd("STRLEN").arg(self.keys.file(file)).query_async(commands).await?,
            };
            claimed.files.insert(file, length);
        }
        Ok(claimed)
    }

    async fn session(&self, connection: Connection, purpose: Purpose) -> Result<RedisSession, Failure> {
        RedisSession::begin(self, connection, purpose).await
    }
}
