//! Members that have lost their lease and keep their connections. `docs/internals/pauses.md` says why that is safe.
//!
//! Deliberately absent: when a member is suspended (`leases`), and what nodes do about it (`node::pauses`).

use std::collections::BTreeMap;

use mqtt_model::identity::{ConnectionId, NodeIncarnation};
use mqtt_shard::Evicted;
use serde::{Deserialize, Serialize};

use crate::control::capabilities::Capabilities;
use crate::control::state::{Control, ControlAnswer};
use crate::limits::REVOKED_CONNECTIONS_MAX;

/// What a suspended member has to learn before it gets a lease again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspension {
    /// The version of the control state in which this last changed.
    pub(crate) version: u64,
    /// Its connections that have lost their client ids.
    pub(crate) revoked: BTreeMap<ConnectionId, Evicted>,
}

/// A change of a member's suspension.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SuspensionStep {
    /// Its lease has ended, and it gets no other while the control state has this version.
    Begin(u64),
    /// These connections of it count as closed.
    Revoke(Vec<(ConnectionId, Evicted)>),
    /// It has learnt of the suspension with this version.
    End(u64),
}

impl Control {
    /// The current incarnations that are suspended.
    pub(crate) fn suspended(&self) -> impl Iterator<Item = NodeIncarnation> {
        self.reachable().map(|member| member.origin).filter(|origin| self.suspensions.contains_key(origin))
    }

    /// True if the state has changed.
    pub(super) fn step_suspension(
        &mut self,
        origin: NodeIncarnation,
        step: &SuspensionStep,
    ) -> Result<bool, ControlAnswer> {
        if !self.cluster_version.has_suspensions() || !self.reachable().any(|member| member.origin == origin) {
            return Err(ControlAnswer::Refused);
        }
        let next_version = self.version + 1;
        match (step, self.suspensions.get_mut(&origin)) {
            (SuspensionStep::Begin(version), None) if *version == self.version => {
                self.suspensions.insert(origin, Suspension { version: next_version, revoked: BTreeMap::new() });
            }
            (SuspensionStep::Revoke(connections), Some(suspension)) => {
                let before = suspension.revoked.len();
                suspension.revoked.extend(connections.iter().copied());
                match suspension.revoked.len() {
                    count if count == before => return Ok(false),
                    count if count > REVOKED_CONNECTIONS_MAX => return self.unreachable(origin),
                    _ => suspension.version = next_version,
                }
            }
            (SuspensionStep::End(version), Some(suspension)) if *version == suspension.version => {
                self.suspensions.remove(&origin);
            }
            _ => return Err(ControlAnswer::Outdated),
        }
        Ok(true)
    }
}
