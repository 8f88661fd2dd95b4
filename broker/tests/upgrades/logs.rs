//! Reads the logs in a data directory, without a broker. That may change the directory, so it has to be a copy.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;
use std::path::Path;

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use mqtt_cluster::control::state::Control;
use mqtt_model::identity::{GroupId, NodeId, ShardId};
use mqtt_replication::{Image, StateMachine, foresee};
use mqtt_shard::{Command, Entry, Shard};
use mqtt_storage::{GroupLog, Log, Options, Place, Store};
use mqtt_test_support::golden::hexadecimal;

/// The log of a shard after its snapshot, whether or not the entries are committed.
#[derive(Default)]
pub(crate) struct ShardLog {
    pub next_index: u64,
    pub commands: Vec<Command>,
}

/// A line for each group: its number, and the SHA-256 of the snapshot of the state that its log gives.
pub(crate) fn hashes_of_states(directory: &Path) -> String {
    let mut lines = String::new();
    for_each_group(directory, async |group, log| {
        let hash = match group.shard() {
            None => hash_of_state::<Control>(log).await,
            Some(_) => hash_of_state::<Shard>(log).await,
        };
        writeln!(lines, "{} {hash}", group.0).unwrap();
    });
    lines
}

pub(crate) fn shard_logs(directory: &Path) -> BTreeMap<ShardId, ShardLog> {
    let mut logs = BTreeMap::new();
    for_each_group(directory, async |group, log| {
        let Some(shard) = group.shard() else { return };
        let mut read = ShardLog { next_index: log.next_index(), commands: Vec::new() };
        foresee(log, &mut read).await.unwrap();
        logs.insert(shard, read);
    });
    logs
}

fn for_each_group(directory: &Path, mut visit: impl AsyncFnMut(GroupId, &GroupLog)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    tokio::task::LocalSet::new().block_on(&runtime, async {
        let store = Store::open(&Place::Directory(directory.to_owned()), "node", NodeId(1)).await.unwrap();
        let options = Options { identity: store.origin.node.0, limits: store.limits() };
        let (log, recovered) = Log::open(store.disk().unwrap(), options).await.unwrap();
        for group in recovered.groups {
            visit(group, &log.group(group)).await;
        }
    });
}

async fn hash_of_state<S: StateMachine + Default>(log: &GroupLog) -> String {
    let mut state = S::default();
    foresee(log, &mut state).await.unwrap();
    hexadecimal(digest(&SHA256, &state.snapshot().to_bytes()).as_ref())
}

/// It only collects the numbered commands.
impl StateMachine for ShardLog {
    type Effect = ();
    type Draft = ();

    fn apply(&mut self, _index: u64, entry: &[u8], _effects: &mut Vec<()>) -> io::Result<()> {
        let (entry, _unnumbered) = postcard::take_from_bytes::<Entry>(entry).map_err(io::Error::other)?;
        self.commands.extend(entry.commands.into_iter().map(|numbered| numbered.command));
        Ok(())
    }

    fn snapshot(&self) -> Image {
        Vec::new().into()
    }

    fn restore(&mut self, _snapshot: &Bytes) -> io::Result<()> {
        Ok(())
    }
}
