//! Redis or Valkey: a string for each file, and for each node a hash that says who may write them.
//!
//! Every change is a script, which the server runs as one step: it finds that this connection may write, and writes.
//!
//! A server that has reached `maxmemory` refuses a script only if its first write needs memory. Scripts that must succeed then begin
//! by deleting a field that does not exist.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Bytes, BytesMut};
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, ErrorKind, RedisError, Script, TlsCertificates, cmd};

use super::super::FileName;
use super::{
    Claimant, Claimed, Database, Failure, Purpose, Request, Server, Session, fenced, in_use, replaced, taken, unknown,
};
use crate::identity::{Incarnation, NodeId, NodeIncarnation};
use crate::limits;
use crate::storage::newer_format;

/// The format of a node's keys. The field `format` of its hash has it from the second on.
const FORMAT: u64 = 1;

/// To free a full server, writes may exceed `maxmemory` by one part in so many,
const RESERVE_PARTS: u64 = 8;
/// and at most by this.
const RESERVE_BYTES_MAX: u64 = 16 << 20;

/// Becomes the node if the process that was it before is still the one that was seen. Returns its id and the number of this start.
const CLAIM: &str = "
local node, seen, process, fresh = KEYS[1], ARGV[1], ARGV[2], ARGV[3]
if (redis.call('HGET', node, 'process') or '') ~= seen then return false end
redis.call('HDEL', node, 'none')
redis.call('HSETNX', node, 'id', fresh)
redis.call('HSET', node, 'process', process)
return {redis.call('HGET', node, 'id'), tostring(redis.call('HINCRBY', node, 'starts', 1))}
";

/// Makes this connection the latest for its purpose, and returns its number.
const CONNECT: &str = "
local node, process, purpose = KEYS[1], ARGV[1], ARGV[2]
if redis.call('HGET', node, 'process') ~= process then return false end
redis.call('HDEL', node, 'none')
return redis.call('HINCRBY', node, purpose, 1)
";

/// Changes a file if this connection may. Returns 0 if it may not.
const CHANGE: &str = "
local node, files, file, other = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local process, purpose, turn, change, name, at, value, uses_reserve = unpack(ARGV)
if redis.call('HGET', node, 'process') ~= process or redis.call('HGET', node, purpose) ~= turn then return 0 end
if change ~= 'write' or uses_reserve == '1' then redis.call('HDEL', node, 'none') end
if change == 'write' then
    redis.call('SETRANGE', file, at, value)
    redis.call('SADD', files, name)
elseif change == 'truncate' and at == '0' then
    redis.call('UNLINK', file)
    redis.call('SREM', files, name)
elseif change == 'truncate' then
    redis.call('SET', file, redis.call('GETRANGE', file, 0, tonumber(at) - 1))
elseif change == 'rename' and redis.call('EXISTS', file) == 1 then
    redis.call('RENAME', file, other)
    redis.call('SREM', files, name)
    redis.call('SADD', files, value)
elseif change == 'start' and tonumber(redis.call('HGET', node, 'starts')) < tonumber(at) then
    redis.call('HSET', node, 'starts', at)
end
return 1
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
        Client::open(url).map_err(|error| error.to_string())?;
        Ok(RedisPlace { url: url.to_owned(), prefix, ca_file, accept_weaker })
    }

    /// Becomes the node called `node`; see [`Database::open`].
    #[expect(
        clippy::disallowed_methods,
        reason = "two processes must never have the same number, and simulations have no databases"
    )]
    pub(in crate::storage) async fn open(
        &self,
        node: &str,
        claimant: Claimant,
    ) -> io::Result<(Database, NodeIncarnation)> {
        let client = match &self.ca_file {
            None => Client::open(self.url.as_str()),
            Some(path) => {
                let root_cert = std::fs::read(path).map_err(|error| {
                    io::Error::new(error.kind(), format!("storage.ca_file: {}: {error}", path.display()))
                })?;
                Client::build_with_tls(
                    self.url.as_str(),
                    TlsCertificates { client_tls: None, root_cert: Some(root_cert) },
                )
            }
        };
        let server = Redis {
            client: client.map_err(io::Error::other)?,
            accept_weaker: self.accept_weaker,
            keys: Keys(format!("{{{}:{node}}}", self.prefix)),
            node: node.to_owned(),
            process: format!("{:016x}", rand::random::<u64>()),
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

impl From<RedisError> for Failure {
    fn from(error: RedisError) -> Failure {
        let reason = error.to_string();
        let code = error.code().unwrap_or_default();
        if code == "OOM" || reason.contains("OOM command not allowed") {
            return Failure::Full(reason);
        }
        let passes = ["BUSY", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "MISCONF", "NOREPLICAS", "READONLY", "TRYAGAIN"];
        match error.kind() {
            ErrorKind::IoError | ErrorKind::ParseError => Failure::Away(reason),
            _ if passes.contains(&code) => Failure::Away(reason),
            _ => Failure::Refused(reason),
        }
    }
}

/// This process as a node in Redis.
struct Redis {
    client: Client,
    accept_weaker: bool,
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

impl Redis {
    async fn connection(&self) -> Result<MultiplexedConnection, Failure> {
        // Whoever asks has a time-out of its own, which depends on the request.
        let config = AsyncConnectionConfig::new().set_connection_timeout(limits::DATABASE_CONNECT_PATIENCE);
        let mut connection = self.client.get_multiplexed_async_connection_with_config(&config).await?;
        cmd("CLIENT").arg("SETNAME").arg(name(&self.process)).exec_async(&mut connection).await?;
        Ok(connection)
    }

    /// By default, Redis forgets the last second when it fails, and everything when it is started again.
    async fn check_promises(&self, connection: &mut MultiplexedConnection) -> Result<(), Failure> {
        let info: String = cmd("INFO").query_async(connection).await?;
        let has = |line: &str| info.lines().any(|found| found.starts_with(line));
        if has("maxmemory_policy:allkeys") {
            return Err(Failure::Refused(
                "the server removes any key when its memory is full (maxmemory-policy): set it to noeviction"
                    .to_owned(),
            ));
        }
        // Some providers do not tell.
        let asked = cmd("CONFIG").arg("GET").arg("appendfsync").query_async::<Vec<String>>(connection).await;
        let synced = asked.is_ok_and(|answer| answer.get(1).is_some_and(|value| value == "always"));
        if has("aof_enabled:1") && synced {
            return Ok(());
        }
        let weak = "the server is not known to write everything to disk before it confirms (appendonly yes, appendfsync always)";
        if self.accept_weaker {
            tracing::warn!("{weak}: acknowledged messages may be lost if it fails");
            return Ok(());
        }
        Err(Failure::Refused(format!(
            "{weak}: set both, or accept the loss of acknowledged messages by storage.accept_weaker"
        )))
    }

    /// Fails while the process that was this node last is connected.
    async fn check_alone(
        &self,
        connection: &mut MultiplexedConnection,
        process: &str,
        claimant: Claimant,
    ) -> Result<(), Failure> {
        if process.is_empty() || process == self.process {
            return Ok(());
        }
        let clients: String = cmd("CLIENT").arg("LIST").query_async(connection).await?;
        let name = format!(" name={} ", name(process));
        let Some(client) = clients.lines().find(|client| client.contains(&name)) else { return Ok(()) };
        let address = client.split(' ').find_map(|word| word.strip_prefix("addr=")).unwrap_or("an unknown address");
        Err(claimant.in_use(in_use(&self.node, address)))
    }
}

impl Server for Redis {
    type Session = RedisSession;

    const IS_MEASURABLE: bool = true;

    async fn claim(&mut self, claimant: Claimant) -> Result<Claimed, Failure> {
        let mut connection = self.connection().await?;
        self.check_promises(&mut connection).await?;
        let node = self.keys.node();
        let format: Option<u64> = cmd("HGET").arg(&node).arg("format").query_async(&mut connection).await?;
        if let Some(found) = format.filter(|found| *found > FORMAT) {
            return Err(Failure::Refused(newer_format(&format!("the key {node}"), found, FORMAT).to_string()));
        }
        let known = cmd("HMGET").arg(&node).arg(&["process", "id", "starts"]).query_async(&mut connection).await?;
        let (before, id, starts): (Option<String>, Option<u64>, Option<u64>) = known;
        let fresh = match claimant {
            Claimant::Itself(fresh) => fresh,
            Claimant::InPlaceOf(gone) if id == Some(gone.node.0) => gone.node,
            Claimant::InPlaceOf(_) => return Err(unknown(&self.node)),
        };
        let before = before.unwrap_or_default();
        if !claimant.deposes(starts.unwrap_or(0)) {
            self.check_alone(&mut connection, &before, claimant).await?;
        }
        let claim = Script::new(CLAIM);
        let mut claim = claim.key(node);
        claim.arg(before).arg(&self.process).arg(fresh.0.to_string());
        let Some((id, starts)) = claim.invoke_async::<Option<(u64, u64)>>(&mut connection).await? else {
            return Err(Failure::Away(taken(&self.node)));
        };
        let mut claimed = Claimed {
            origin: NodeIncarnation { node: NodeId(id), incarnation: Incarnation(starts) },
            files: Default::default(),
        };
        let files: Vec<String> = cmd("SMEMBERS").arg(self.keys.files()).query_async(&mut connection).await?;
        for file in files.iter().filter_map(|file| FileName::parse(file)) {
            let length: u64 = cmd("STRLEN").arg(self.keys.file(file)).query_async(&mut connection).await?;
            claimed.files.insert(file, length);
        }
        Ok(claimed)
    }

    async fn connect(&self, purpose: Purpose) -> Result<RedisSession, Failure> {
        let mut connection = self.connection().await?;
        let purpose = purpose.name();
        let connect = Script::new(CONNECT);
        let mut connect = connect.key(self.keys.node());
        connect.arg(&self.process).arg(purpose);
        let turn: Option<i64> = connect.invoke_async(&mut connection).await?;
        let turn = turn.ok_or_else(|| Failure::Refused(fenced(&self.node)))?;
        let (keys, process, uses_reserve) = (self.keys.clone(), self.process.clone(), self.uses_reserve.clone());
        Ok(RedisSession { connection, keys, process, purpose, turn, change: Script::new(CHANGE), uses_reserve })
    }
}

struct RedisSession {
    connection: MultiplexedConnection,
    keys: Keys,
    process: String,
    purpose: &'static str,
    /// Which of the connections for its purpose this is.
    turn: i64,
    change: Script,
    uses_reserve: Arc<AtomicBool>,
}

impl RedisSession {
    /// The answer to [`Request::Measure`].
    async fn measure(&mut self) -> Result<Bytes, Failure> {
        let info: String = cmd("INFO").arg("memory").query_async(&mut self.connection).await?;
        let number = |name: &str| {
            let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
            value.and_then(|value| value.trim().parse::<u64>().ok()).unwrap_or(0)
        };
        let size = number("maxmemory");
        let used = number("used_memory").saturating_sub(number("mem_not_counted_for_evict"));
        let (free, reserve) = (size.saturating_sub(used), (size / RESERVE_PARTS).min(RESERVE_BYTES_MAX));
        let reserve_left = reserve.saturating_sub(used.saturating_sub(size));
        self.uses_reserve.store(free < reserve && reserve_left > 0, Ordering::Relaxed);
        Ok(match size {
            0 => Bytes::new(),
            _ => [size, free, reserve_left].map(u64::to_be_bytes).concat().into(),
        })
    }

    async fn change(
        &mut self,
        change: &str,
        file: FileName,
        at: u64,
        value: &[u8],
        other: FileName,
    ) -> Result<(), Failure> {
        let mut asked = self.change.key(self.keys.node());
        asked.key(self.keys.files()).key(self.keys.file(file)).key(self.keys.file(other));
        asked.arg(&self.process).arg(self.purpose).arg(self.turn);
        asked.arg(change).arg(file.to_file_name()).arg(at).arg(value);
        asked.arg(u8::from(self.uses_reserve.load(Ordering::Relaxed)).to_string());
        match asked.invoke_async::<i64>(&mut self.connection).await? {
            0 => Err(replaced()),
            _ => Ok(()),
        }
    }
}

impl Session for RedisSession {
    async fn carry_out(&mut self, request: &Request) -> Result<Bytes, Failure> {
        match request {
            Request::Connect => cmd("PING").exec_async(&mut self.connection).await?,
            Request::Write { file, offset, bytes } => self.change("write", *file, *offset, bytes, *file).await?,
            Request::Truncate { file, length } => self.change("truncate", *file, *length, &[], *file).await?,
            Request::Rename { from, to } => {
                self.change("rename", *from, 0, to.to_file_name().as_bytes(), *to).await?;
            }
            Request::RaiseStart(start) => {
                self.change("start", FileName::Identity, *start, &[], FileName::Identity).await?;
            }
            Request::Measure => return self.measure().await,
            Request::Read(extent) => {
                let mut asked = cmd("GETRANGE");
                asked.arg(self.keys.file(extent.file)).arg(extent.offset).arg(extent.offset + extent.length as u64 - 1);
                let found: Bytes = asked.query_async(&mut self.connection).await?;
                if found.len() == extent.length {
                    return Ok(found);
                }
                let mut bytes = BytesMut::from(&found[..]);
                bytes.resize(extent.length, 0);
                return Ok(bytes.freeze());
            }
        }
        Ok(Bytes::new())
    }

    async fn length(&mut self, file: FileName) -> Result<u64, Failure> {
        Ok(cmd("STRLEN").arg(self.keys.file(file)).query_async(&mut self.connection).await?)
    }
}
