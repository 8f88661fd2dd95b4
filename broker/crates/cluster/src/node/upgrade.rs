//! The cluster version as this node knows it, and how an upgrade is finalized.
//!
//! A member's link protocol tells which cluster versions it supports. Once the version has risen, no node has a link to an older
//! release, which therefore neither joins nor gets an entry that it cannot read.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_shard::bus::ToWorker;

use crate::control::rpc::ControlRequest;
use crate::control::state::{ControlAnswer, Member};
use crate::node::ClusterNode;
use crate::node::api::FinalizeError;

impl ClusterNode {
    /// The version of this node's cluster. The volume has it before the control log is applied, and when that log is rebuilt.
    pub(super) fn cluster_version(&self) -> ClusterVersion {
        self.volume.borrow().cluster_version().max(self.control.borrow().cluster_version()).unwrap_or_default()
    }

    /// Has the links, the workers and the shards that this node leads follow the cluster version.
    pub(super) fn follow_cluster_version(&self) {
        let version = self.cluster_version();
        if self.links.require_protocol(version.link_protocol()) {
            tracing::info!(cluster_version = version.number(), "using this cluster version");
            self.host().settings_changed();
            self.tell_cluster_version();
        }
    }

    pub(super) fn tell_cluster_version(&self) {
        let version = self.cluster_version();
        self.to_all_workers(|| ToWorker::ClusterVersion(version));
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
