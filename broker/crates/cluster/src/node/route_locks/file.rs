//! The file with the routes of one locked shard: a snapshot of a group that has no log. Its data are pages of filters in postcard.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::encoding::encoded;
use mqtt_model::identity::{GroupId, NodeId, ShardId};
use mqtt_storage::{GroupLog, Log, SnapshotReader, remove_snapshot};
use serde::{Deserialize, Serialize};

use crate::control::state::Control;
use crate::links::frames::RouteSource;

/// Bytes that are written at once.
const WRITE_BYTES: usize = 128 << 10;

pub(super) struct RouteFile(GroupLog);

/// The description of the snapshot.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Header {
    pub lock: Lock,
    /// The last known term of the shard, and its leader.
    pub term: u64,
    pub leader: NodeId,
}

/// Identifies a lock. The versions of the control state may repeat after a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lock {
    recoveries: u32,
    version: u64,
}

/// The encoded filters of a shard, in order.
#[derive(Default)]
pub(super) struct Pages(Vec<Bytes>);

/// Some filters, and whether they are the last.
type Page = (Vec<Arc<str>>, bool);

impl RouteFile {
    /// Its group is counted from the highest id down, which no shard reaches.
    pub(super) fn of(log: &Log, shard: ShardId) -> RouteFile {
        RouteFile(log.group(GroupId(u16::MAX - shard.0)))
    }

    pub(super) async fn write(&self, header: &Header, Pages(pages): Pages) -> io::Result<()> {
        let bytes = pages.iter().map(|page| page.len() as u64).sum();
        let _room = self.0.reserve_snapshot(bytes).ok_or(io::ErrorKind::StorageFull)?;
        let pieces = pages.iter().flat_map(|page| page.chunks(WRITE_BYTES).map(|piece| page.slice_ref(piece)));
        self.0.write_snapshot(encoded(header), pieces).await.map(drop)
    }

    pub(super) async fn header(&self) -> io::Result<Option<Header>> {
        Ok(self.open().await?.map(|(header, _)| header))
    }

    /// The whole file is verified before its first page is returned.
    pub(super) async fn read(&self) -> io::Result<Option<(Header, impl Iterator<Item = io::Result<Page>> + use<>)>> {
        let Some((header, reader)) = self.open().await? else { return Ok(None) };
        let mut data = self.remove_if_damaged(reader.map().await).await?.data;
        let next_page = move || {
            let bytes = Some(std::mem::take(&mut data)).filter(|bytes| !bytes.is_empty())?;
            Some(postcard::take_from_bytes(&bytes).map_err(invalid).map(|(filters, rest)| {
                data = bytes.slice_ref(rest);
                (filters, rest.is_empty())
            }))
        };
        Ok(Some((header, std::iter::from_fn(next_page))))
    }

    pub(super) async fn remove(&self) -> io::Result<()> {
        remove_snapshot(&self.0).await
    }

    async fn open(&self) -> io::Result<Option<(Header, SnapshotReader)>> {
        let Some(reader) = self.remove_if_damaged(self.0.read_snapshot().await).await? else { return Ok(None) };
        Ok(Some((postcard::from_bytes(reader.meta()).map_err(invalid)?, reader)))
    }

    /// A damaged file is no replica that others could rebuild.
    async fn remove_if_damaged<T>(&self, read: io::Result<T>) -> io::Result<T> {
        if read.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidData) {
            self.remove().await?;
        }
        read
    }
}

impl Header {
    pub(super) fn source(&self, shard: ShardId) -> RouteSource {
        RouteSource::Heard { shard, term: self.term, leader: self.leader }
    }
}

impl Lock {
    pub(super) fn of(control: &Control, shard: ShardId) -> Option<Lock> {
        Some(Lock { recoveries: control.recovery_number(), version: *control.route_locks.get(&shard)? })
    }
}

impl Pages {
    pub(super) fn push(&mut self, filters: &[Arc<str>]) {
        self.0.push(encoded(&filters));
    }
}

fn invalid(error: postcard::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the stored routes cannot be decoded: {error}"))
}

#[cfg(test)]
mod tests {
    use mqtt_test_support::golden::check_golden_bytes;

    use super::*;

    #[test]
    fn golden_bytes_of_stored_routes() {
        check_golden_bytes::<(Header, Vec<Arc<str>>)>("stored-routes");
    }
}
