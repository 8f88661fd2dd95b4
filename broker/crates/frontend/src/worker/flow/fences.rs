//! Makes a PUBLISH wait until the earlier messages that take another way have reached the workers of its subscribers (K5).
//!
//! `docs/internals/order.md` has the ways. A connection that publishes at one QoS uses one of them, and never comes here again after
//! its first message.

use mqtt_model::fence::fence_of;
use mqtt_model::identity::ClientId;
use mqtt_model::message::QoS;
use mqtt_model::protocol::Publish;
use mqtt_shard::bus::{PeerMessage, Recipients, RouteOwner, Targets};

use crate::connection::{ConnectionKey, Pause};
use crate::router::{Found, Group};
use crate::session::{Session, Way};
use crate::worker::Core;
use crate::worker::publish::fanout::Routed;

/// The token of a fence, which no receipt has.
pub(crate) const FENCE_TOKEN: u64 = u64::MAX;

/// The bit of a QoS in [`Connection::qos_levels`](crate::connection::Connection::qos_levels).
#[inline]
pub(crate) fn level_bit(qos: QoS) -> u8 {
    1 << qos as u8
}

impl Core {
    /// Whether a PUBLISH has to wait for a fence. If so, its client is paused.
    #[inline(never)]
    pub(crate) fn waits_for_fence(&mut self, key: ConnectionKey, publish: &Publish<'_>) -> bool {
        let Some(connection) = self.connections.get(key) else { return false };
        connection.qos_levels |= level_bit(publish.qos);
        let mixes = connection.qos_levels.count_ones() > 1;
        let Some(session) = connection.session_mut().filter(|_| mixes) else { return false };
        if !session.awaits_fence() {
            let aliased = session.aliased_topic(publish);
            let found = self.router.find(aliased.as_deref().unwrap_or(publish.topic));
            let Some(owners) = plan_fence(session, found, publish.qos, self.index) else { return false };
            let publisher = session.params.client_id.clone();
            self.send_fence(key, publisher, owners);
        }
        let Some(connection) = self.connections.get(key) else { return false };
        let waits = connection.session().is_some_and(Session::awaits_fence);
        if waits {
            connection.pauses.set(Pause::Receipts);
        }
        waits
    }

    /// Another worker or the cluster thread has answered a fence.
    pub(crate) fn fence_answered(&mut self, key: ConnectionKey) {
        if let Some(fences) = self.connections.session(key).and_then(Session::fences_mut) {
            fences.outstanding = fences.outstanding.saturating_sub(1);
        }
        self.resume_below_bound(key);
    }

    fn send_fence(&mut self, key: ConnectionKey, publisher: ClientId, owners: Targets) {
        let (fence, awaits) = (fence_of(publisher), Some((self.id_of(key), FENCE_TOKEN)));
        let (mut targets, mut outstanding) = (Targets::new(), 0);
        for owner in owners {
            match owner {
                RouteOwner::Worker(worker) => {
                    if let Some(peer) = self.peers.get(worker).filter(|_| worker != self.index) {
                        let message = PeerMessage { message: fence.clone(), publisher: awaits };
                        peer.hand(message, None, &mut self.connections);
                        outstanding += 1;
                    }
                }
                RouteOwner::Node(_) | RouteOwner::Shard(_) => targets.push(owner),
            }
        }
        if !targets.is_empty() {
            self.send_routed(key, FENCE_TOKEN, 0, Routed { message: fence, targets, recipients: Recipients::new() });
            outstanding += 1;
        }
        if let Some(fences) = self.connections.session(key).and_then(Session::fences_mut) {
            fences.outstanding = outstanding;
        }
    }
}

/// Notes the way of a message on worker `own`. Returns where a fence must go before it, if it needs one.
fn plan_fence(session: &mut Session, found: Found<'_>, qos: QoS, own: u16) -> Option<Targets> {
    let way = match qos {
        QoS::AtMostOnce => Way::Forwarded,
        QoS::ExactlyOnce if session.params.persistent => Way::Relayed,
        QoS::AtLeastOnce | QoS::ExactlyOnce => Way::Stored,
    };
    let is_queued = found.targets(qos).iter().any(is_shard) || found.shared().any(Group::has_persistent_member);
    if !is_queued && way != Way::Relayed && session.extras.fences.is_none() {
        return None;
    }
    let fences = session.extras.fences.get_or_insert_default();
    fences.plan(way, is_queued.then_some(&**found.topic()), &session.receipts, || receivers(found, own))
}

/// The workers and nodes of the connected receivers of a topic, and the shards of their sessions; none if no way ends at a client. An
/// ephemeral session on worker `own` has had each earlier message at once.
fn receivers(found: Found<'_>, own: u16) -> Targets {
    let mut owners = Targets::from_slice(found.targets(QoS::AtMostOnce));
    let here = found.local().flatten().any(|subscriber| subscriber.persistent).then_some(RouteOwner::Worker(own));
    for owner in found.shared().flat_map(Group::connected_owners).chain(here) {
        if !owners.contains(&owner) {
            owners.push(owner);
        }
    }
    if owners.iter().all(is_shard) { Targets::new() } else { owners }
}

fn is_shard(owner: &RouteOwner) -> bool {
    matches!(owner, RouteOwner::Shard(_))
}
