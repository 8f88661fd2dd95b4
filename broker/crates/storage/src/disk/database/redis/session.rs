//! The requests of one connection to Redis.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Bytes, BytesMut};
use redis::{Script, cmd};

use super::super::server::{Failure, Purpose, Request, Session};
use super::connection::{Connection, field};
use super::{Keys, Redis};
use crate::disk::FileName;

/// To free a full server, writes may exceed `maxmemory` by one part in so many.
const RESERVE_PARTS: u64 = 8;
/// The cap of that excess.
const RESERVE_BYTES_MAX: u64 = 16 << 20;

/// Makes this connection the latest for its purpose, and returns its number.
const CONNECT: &str = "
local node, process, purpose = KEYS[1], ARGV[1], ARGV[2]
if redis.call('HGET', node, 'process') ~= process then return false end
redis.call('HDEL', node, 'none')
return redis.call('HINCRBY', node, purpose, 1)
";

/// Changes a file if this connection may, and counts that as a heartbeat. Returns 0 if it may not.
///
/// Redis allocates up to twice the length of a small string that grows. The `other` file is one that the change completes, and is replaced
/// by a copy that has no such slack. A server without `COPY`, or without memory for it, keeps the original.
const CHANGE: &str = "
local node, files, file, other = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local process, purpose, turn, change, name, at, value, uses_reserve, trimmed_max = unpack(ARGV)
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
if other ~= file and redis.call('STRLEN', other) <= tonumber(trimmed_max) and redis.pcall('COPY', other, other .. ':copy') == 1 then
    redis.call('RENAME', other .. ':copy', other)
end
redis.call('HINCRBY', node, 'read', 1)
return 1
";

/// The slack of a string is at most 1 MiB, so that of a longer file is not worth a copy.
const TRIMMED_BYTES_MAX: u64 = 4 << 20;

pub(super) struct RedisSession {
    connection: Connection,
    keys: Keys,
    process: String,
    purpose: &'static str,
    /// Which of the connections for its purpose this is.
    generation: i64,
    change: Script,
    uses_reserve: Arc<AtomicBool>,
}

impl RedisSession {
    /// Makes `connection` the latest for its purpose.
    pub(super) async fn begin(
        server: &Redis,
        mut connection: Connection,
        purpose: Purpose,
    ) -> Result<RedisSession, Failure> {
        let purpose = purpose.name();
        let connect = Script::new(CONNECT);
        let mut connect = connect.key(server.keys.node());
        connect.arg(&server.process).arg(purpose);
        let generation: Option<i64> = connect.invoke_async(&mut connection.commands).await?;
        let generation = generation.ok_or_else(|| Failure::fenced(&server.node))?;
        let (keys, process, uses_reserve) = (server.keys.clone(), server.process.clone(), server.uses_reserve.clone());
        Ok(RedisSession { connection, keys, process, purpose, generation, change: Script::new(CHANGE), uses_reserve })
    }

    /// The answer to [`Request::Measure`].
    async fn measure(&mut self) -> Result<Bytes, Failure> {
        let info: String = cmd("INFO").arg("memory").query_async(&mut self.connection.commands).await?;
        let number = |name: &str| field(&info, name).and_then(|value| value.parse::<u64>().ok()).unwrap_or(0);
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

    /// The first write of a log segment completes the one before it. Every other file is completed by its rename.
    async fn write(&mut self, file: FileName, offset: u64, bytes: &[u8]) -> Result<(), Failure> {
        let complete = match file {
            FileName::Segment(number) if offset == 0 => FileName::Segment(number.saturating_sub(1)),
            _ => file,
        };
        self.change("write", file, offset, bytes, complete).await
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
        asked.arg(&self.process).arg(self.purpose).arg(self.generation);
        asked.arg(change).arg(file.to_file_name()).arg(at).arg(value);
        asked.arg(u8::from(self.uses_reserve.load(Ordering::Relaxed)).to_string()).arg(TRIMMED_BYTES_MAX);
        match asked.invoke_async::<i64>(&mut self.connection.commands).await? {
            0 => Err(Failure::replaced()),
            _ => Ok(()),
        }
    }
}

impl Session for RedisSession {
    type Connection = Connection;

    fn connection(&mut self) -> &mut Connection {
        &mut self.connection
    }

    async fn carry_out(&mut self, request: &Request) -> Result<Bytes, Failure> {
        match request {
            Request::Heartbeat => self.change("none", FileName::Identity, 0, &[], FileName::Identity).await?,
            Request::Write { file, offset, bytes } => self.write(*file, *offset, bytes).await?,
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
                let found: Bytes = asked.query_async(&mut self.connection.commands).await?;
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
        Ok(cmd("STRLEN").arg(self.keys.file(file)).query_async(&mut self.connection.commands).await?)
    }
}
