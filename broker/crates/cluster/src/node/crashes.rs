//! Notices that the process of a member has ended, a second before its lease does. `docs/internals/pauses.md` says what that allows.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::control::leases::LEASE;
use crate::control::state::ControlCommand;
use crate::links::frames::Peer;
use crate::node::ClusterNode;

/// A member that lives, and that only this node cannot dial, has linked again by then.
const RELINK_TIME: Duration = Duration::from_millis(150);
/// The interval of the checks. The member may have led the control group, which then elects another leader first.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

impl ClusterNode {
    /// The link to a member has closed. If nothing listens at its address, the control leader denies it further leases.
    pub(super) async fn check_for_crash(self: Rc<Self>, peer: Peer) {
        let is_suspect = || {
            self.links.peer(peer.node()).is_none()
                && self.control().is_some_and(|control| control.may_deny_leases(peer.origin))
        };
        let checks = async {
            sleep(RELINK_TIME).await;
            while is_suspect() {
                // The majority comes first: a leader behind a firewall is refused by all members.
                let leads = self.led_control().is_ok() && self.confirmation().await;
                if leads && self.links.is_refused(&peer.address).await && is_suspect() {
                    tracing::info!(peer = peer.name, "a member refuses connections, and gets no further lease");
                    self.propose(ControlCommand::DenyLeases(peer.origin)).await;
                }
                sleep(CHECK_INTERVAL).await;
            }
        };
        // By then the member is evicted anyway, or it is back.
        let _ = timeout(LEASE, checks).await;
    }
}
