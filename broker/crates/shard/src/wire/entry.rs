//! An entry in the log: the [`Entry`], then possibly a cluster version, and then possibly the leader's unnumbered commands.

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::encoding::encoded;
use mqtt_model::identity::ClientId;
use mqtt_model::read_rules::{ReadRules, RuleList};
use serde::{Deserialize, Serialize};

use crate::command::{Command, Entry};
use crate::space::holders::{HolderLimits, Scope};
use crate::state_machine::Shard;

/// The [unnumbered](Command::is_unnumbered) commands, with the variant indices that they have behind an entry.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename = "AddedCommand")]
pub(super) enum Trailing {
    SetHolderLimits(Scope, Box<HolderLimits>),
    DropOfflineStates { bytes: u64 },
    SetAclRules { client_id: ClientId, epoch: u64, rules: Option<RuleList> },
    SetReadRules { client_id: ClientId, epoch: u64, rules: Option<ReadRules> },
}

/// The bytes of an entry for the log of `shard`. Each entry sets a later `cluster_version` until the shard has it.
pub fn encode_entry(shard: &Shard, entry: &Entry, cluster_version: ClusterVersion, unnumbered: Vec<Command>) -> Bytes {
    let version = cluster_version.max(shard.step.version);
    if !unnumbered.is_empty() {
        encoded(&(entry, version, Vec::from_iter(unnumbered.into_iter().filter_map(Trailing::of))))
    } else if version > shard.step.version {
        encoded(&(entry, version))
    } else {
        encoded(entry)
    }
}

/// An entry, and the unnumbered commands that are applied before its own.
pub(crate) fn decode_entry(bytes: &[u8]) -> postcard::Result<(Entry, Vec<Command>)> {
    let (entry, rest) = postcard::take_from_bytes(bytes)?;
    if rest.is_empty() {
        return Ok((entry, Vec::new()));
    }
    let (version, rest) = postcard::take_from_bytes(rest)?;
    let mut unnumbered = vec![Command::SetVersion(version)];
    if !rest.is_empty() {
        unnumbered.extend(postcard::from_bytes::<Vec<Trailing>>(rest)?.into_iter().map(Trailing::into_command));
    }
    Ok((entry, unnumbered))
}

impl Command {
    /// Whether a leader gives this command to [`encode_entry`] instead of submitting it. It is then applied before the commands of that
    /// entry, and not answered. Each names the state that is to result, so one that is lost is made again.
    pub fn is_unnumbered(&self) -> bool {
        matches!(self, Command::SetHolderLimits(..) | Command::DropOfflineStates { .. } | Command::SetAclRules { .. })
    }
}

impl Trailing {
    fn of(command: Command) -> Option<Trailing> {
        match command {
            Command::SetHolderLimits(scope, limits) => Some(Trailing::SetHolderLimits(scope, limits)),
            Command::DropOfflineStates { bytes } => Some(Trailing::DropOfflineStates { bytes }),
            Command::SetAclRules { client_id, epoch, rules } => Some(Trailing::SetAclRules { client_id, epoch, rules }),
            // A worker's has a number. One that a leader of release 0.6 has inferred has none.
            Command::SetReadRules { client_id, epoch, rules } => {
                Some(Trailing::SetReadRules { client_id, epoch, rules })
            }
            _ => {
                debug_assert!(false, "{command:?} needs a number");
                None
            }
        }
    }

    fn into_command(self) -> Command {
        match self {
            Trailing::SetHolderLimits(scope, limits) => Command::SetHolderLimits(scope, limits),
            Trailing::DropOfflineStates { bytes } => Command::DropOfflineStates { bytes },
            Trailing::SetAclRules { client_id, epoch, rules } => Command::SetAclRules { client_id, epoch, rules },
            Trailing::SetReadRules { client_id, epoch, rules } => Command::SetReadRules { client_id, epoch, rules },
        }
    }
}
