//! `mqtt-broker export`: the data directories of a stopped cluster as the records of a backup, in JSON lines.
//!
//! The files of this folder belong to no crate of today's workspace. `e2e/releases/build` adds them to `broker/src` of release 0.1,
//! and `modules.patch` declares them, so that the release's own code reads its logs and applies them.

mod directory;

use std::collections::BTreeSet;
use std::io::{self, BufWriter, Write as _};
use std::path::PathBuf;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};

use crate::cluster::control::Control;
use crate::identity::{GroupId, NodeId, ShardId};
use crate::replication::StateMachine;
use crate::replication::replay::{Voters, last_position, replay};
use crate::shard::{Shard, records, settlement};
use directory::Directory;

/// The kinds of lines that the end of a backup does not count.
const UNCOUNTED: [&str; 2] = ["exchange", "will"];

/// The arguments of `mqtt-broker export`.
#[derive(Clone, Debug, clap::Args)]
pub struct Arguments {
    /// An empty directory with room for copies of the data directories.
    #[arg(long, value_name = "DIR")]
    scratch: PathBuf,
    /// The data directories of the stopped nodes.
    #[arg(required = true, value_name = "DATA_DIR")]
    directories: Vec<PathBuf>,
}

/// Writes the records to standard output; nothing, if the directories are refused.
pub async fn run(arguments: &Arguments) -> Result<()> {
    tokio::task::LocalSet::new().run_until(export(arguments)).await
}

async fn export(arguments: &Arguments) -> Result<()> {
    let directories = directory::open_all(&arguments.directories, &arguments.scratch).await?;
    check_one_cluster(&directories)?;

    let newest = most_up_to_date(&directories, GroupId::CONTROL).await?;
    let control = &newest.directory.control;
    newest.check_majority(&newest.directory.control_voters, control)?;

    let mut shards = Vec::new();
    for group in (0..control.shards).map(ShardId).map(GroupId::of_shard) {
        let newest = most_up_to_date(&directories, group).await?;
        let mut shard = Shard::on(newest.directory.log.shelf());
        let voters = newest.replay(&mut shard).await?;
        newest.check_majority(&voters, control)?;
        shards.push(shard);
    }
    let time_ms = settlement::settle(&mut shards)?;
    write(control, time_ms, &shards).context("the records cannot be written")
}

fn check_one_cluster(directories: &[Directory]) -> Result<()> {
    for (place, one) in directories.iter().enumerate() {
        for other in &directories[..place] {
            let (first, second) = (other.path.display(), one.path.display());
            ensure!(
                one.control.cluster == other.control.cluster,
                "{first} and {second} belong to different clusters, {:016x} and {:016x}: export each cluster by itself",
                other.control.cluster,
                one.control.cluster,
            );
            ensure!(
                one.node != other.node,
                "{first} and {second} are of the same node, {}: give each node once",
                one.node
            );
        }
    }
    Ok(())
}

/// The most up-to-date log of a group.
struct Newest<'a> {
    group: GroupId,
    directory: &'a Directory,
    /// The nodes that have any log of the group. One that has erased its replica cannot vouch for it.
    replicas: BTreeSet<NodeId>,
}

async fn most_up_to_date(directories: &[Directory], group: GroupId) -> Result<Newest<'_>> {
    let mut logs = Vec::new();
    for directory in directories {
        let last = last_position(&directory.log.group(group)).await.with_context(|| directory.damaged(group))?;
        logs.extend(last.map(|last| ((last.term, last.index), directory)));
    }
    let Some(&(_, directory)) = logs.iter().max_by_key(|(last, _)| *last) else {
        bail!("none of these directories has the log of {group}: give the data directories of all nodes");
    };
    Ok(Newest { group, directory, replicas: logs.iter().map(|(_, directory)| directory.node).collect() })
}

impl Newest<'_> {
    async fn replay(&self, state: &mut impl StateMachine) -> Result<Voters> {
        replay(&self.directory.log.group(self.group), state).await.with_context(|| self.directory.damaged(self.group))
    }

    /// The commit index is not stored. But a log that would win an election has every committed entry (Raft paper, section 5.4.1),
    /// and as the leader's it would commit the rest.
    fn check_majority(&self, voters: &Voters, control: &Control) -> Result<()> {
        let name = |node: &NodeId| control.members.get(node).map_or(node.to_string(), |member| member.name.clone());
        for voters in voters {
            let missing: Vec<String> = voters.difference(&self.replicas).map(name).collect();
            ensure!(
                2 * missing.len() < voters.len(),
                "these directories have the log of {} from {} of its {} voters, and only a majority has every acknowledged message: \
                 add the data directories of {}",
                self.group,
                voters.len() - missing.len(),
                voters.len(),
                missing.join(", "),
            );
        }
        Ok(())
    }
}

/// The release had no settings for queues, so the header has none.
fn write(control: &Control, time_ms: u64, shards: &[Shard]) -> io::Result<()> {
    let mut output = BufWriter::new(io::stdout().lock());
    let mut line = |record: Value| writeln!(output, "{record}");
    let cluster = format!("{:016x}", control.cluster);
    line(json!({"header": {"release": "0.1", "time_ms": time_ms, "cluster": cluster, "shards": control.shards}}))?;
    let mut count = 0_u64;
    for record in shards.iter().flat_map(records::of_shard) {
        count += u64::from(UNCOUNTED.iter().all(|kind| record.get(kind).is_none()));
        line(record)?;
    }
    line(json!({"end": {"records": count}}))?;
    output.flush()
}
