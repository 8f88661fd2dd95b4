//! What a restart of the whole cluster would do to its shards, by the commands that their leaders would propose: connections end,
//! loans return, and outboxes are delivered. The wills of those connections become due or wait, and the restored cluster publishes them.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, bail};

use super::{Command, Destination, Effect, Entry, Expected, Numbered, Outcome, Refusal, Relayed, Shard};
use crate::identity::{Incarnation, NodeId, Origin, ShardId};

/// Who numbers these commands. No run of a node has incarnation 0.
const EXPORTER: Origin = Origin { node: NodeId(0), incarnation: Incarnation(0) };

/// Leaves every message in a queue, among the retained messages or among the strays. Gives the time of the cluster's last entry.
pub fn settle(shards: &mut [Shard]) -> Result<u64> {
    let now_ms = shards.iter().map(Shard::now_ms).max().unwrap_or_default();
    // First, so that what the outboxes bring does not count as sent.
    for shard in shards.iter_mut() {
        shard.apply_entry(Entry { now_ms, commands: Vec::new() }, &mut Vec::new());
        for node in nodes_with_connections(shard) {
            apply(shard, Command::NodeGone(Origin { node, incarnation: Incarnation(u64::MAX) }));
        }
    }
    for from in 0..shards.len() {
        for to in shards[from].destinations() {
            deliver(shards, ShardId(from as u16), to)?;
        }
    }
    Ok(now_ms)
}

/// A node that has a loan also has an outbox, which stays when it is empty.
fn nodes_with_connections(shard: &Shard) -> BTreeSet<NodeId> {
    let holders = shard.sessions.values().filter_map(|session| Some(session.holder?.origin));
    let destinations = shard.traffic.outboxes.keys().filter_map(Destination::run);
    holders.chain(destinations).map(|run| run.node).collect()
}

/// Empties an outbox. Its destination passes over what it has taken before.
fn deliver(shards: &mut [Shard], from: ShardId, to: Destination) -> Result<()> {
    let (Destination::Shard(other) | Destination::Keeper(other)) = to else {
        bail!("shard {} still has messages for {to:?}, whose run was ended", from.0);
    };
    let source = usize::from(from.0);
    for (number, message) in shards[source].leaving(to, shards[source].first_leaving(to), usize::MAX) {
        let command = match to {
            Destination::Keeper(_) => {
                Command::KeepRelayed { from, number, message, sender: shards[source].sender(to, number) }
            }
            _ => Command::Relay { from, number, message, keep: false },
        };
        let destination =
            shards.get_mut(usize::from(other.0)).with_context(|| format!("there is no shard {}", other.0))?;
        let refused = match apply(destination, command) {
            Some(Outcome::Stored(_)) => None,
            Some(Outcome::Refused(Refusal::Quota)) => Some(Refusal::Quota),
            _ => bail!(
                "shard {} lacks messages that it has confirmed to shard {}: give directories that were copied after all nodes had stopped",
                other.0,
                from.0,
            ),
        };
        apply(&mut shards[source], Command::Relayed(vec![Relayed { to, number, refused }]));
    }
    Ok(())
}

fn apply(shard: &mut Shard, command: Command) -> Option<Outcome> {
    let Expected::Next(seq) = shard.expected(EXPORTER) else { return None };
    let mut effects = Vec::new();
    let commands = vec![Numbered { origin: EXPORTER, seq, command }];
    shard.apply_entry(Entry { now_ms: shard.now_ms(), commands }, &mut effects);
    effects.into_iter().find_map(|effect| match effect {
        Effect::Reply { origin: EXPORTER, outcome, .. } => Some(outcome),
        _ => None,
    })
}
