//! The cluster version as this node knows it, and how an upgrade is finalized.
//!
//! A member's link protocol tells which cluster versions it supports. Once the version has risen, no node has a link to an older
//! release, which therefore neither joins nor gets an entry that it cannot read.

use mqtt_model::cluster_version::ClusterVersion;

use crate::control::rpc::ControlRequest;
use crate::control::state::{ControlAnswer, Member};
use crate::links::frames::PROTOCOL;
use crate::node::ClusterNode;
use crate::node::api::FinalizeError;

impl ClusterNode {
    /// The version of this node's cluster. The volume has it before the control log is applied, and when that log is rebuilt. A node
    /// without data joins no cluster that needs the migration.
    pub(super) fn cluster_version(&self) -> ClusterVersion {
        let known = self.volume.borrow().cluster_version().max(self.control.borrow().cluster_version());
        known.unwrap_or(ClusterVersion::OLDEST_SERVING)
    }

    /// Has the links and the shards that this node leads follow the cluster version.
    pub(super) fn follow_cluster_version(&self) {
        let version = self.cluster_version();
        if self.followed_version.replace(Some(version)) == Some(version) {
            return;
        }
        tracing::info!(cluster_version = version.number(), "using this cluster version");
        // The previous release has the oldest protocol, and would go on serving at a version that needs the migration.
        self.links.require_protocol(if version.needs_migration() { PROTOCOL } else { version.link_protocol() });
        self.host().settings_changed();
    }

    /// Raises the cluster version to the newest of this release, if all members support that.
    pub(super) async fn finalize(&self) -> Result<ClusterVersion, FinalizeError> {
        let control = self.current_control().filter(|_| self.has_lease()).ok_or(FinalizeError::Unavailable)?;
        let version = ClusterVersion::NEWEST;
        if self.control.borrow().cluster_version() == Some(version) {
            return Ok(version);
        }
        control.members.values().try_for_each(|member| self.check_support(member, version))?;
        match self.command(ControlRequest::SetVersion { version, checked: control.version }).await {
            Some(ControlAnswer::Done(_)) => Ok(version),
            Some(ControlAnswer::Outdated) => Err(FinalizeError::Outdated),
            _ => Err(FinalizeError::Unavailable),
        }
    }

    fn check_support(&self, member: &Member, version: ClusterVersion) -> Result<(), FinalizeError> {
        if member.origin == self.myself() {
            return Ok(());
        }
        let name = member.name.clone();
        match self.links.peers().into_iter().find(|peer| peer.origin == member.origin && !member.unreachable) {
            None => Err(FinalizeError::Unreachable { name }),
            Some(peer) if peer.link_version() < version => Err(FinalizeError::Older { name, version }),
            Some(_) => Ok(()),
        }
    }
}
