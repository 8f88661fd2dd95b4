//! Which messages of a client that mixes QoS levels need a fence, and to where: `docs/internals/order.md`.

use mqtt_model::identity::Map;
use mqtt_shard::bus::Targets;

use super::receipts::{Receipts, topic_hash};
use crate::limits::FENCE_TOPICS_MAX;

/// The way of a message to a persistent session. An ephemeral one gets the first two alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// To its worker: QoS 0.
    Forwarded,
    /// Through its shard.
    Stored,
    /// Through the publisher's shard first: QoS 2 of a persistent session.
    Relayed,
}

/// What a connection knows of its earlier messages.
#[derive(Debug, Default)]
pub(crate) struct Fences {
    /// The answers that the next PUBLISH waits for.
    pub outstanding: u16,
    /// By the hash of a topic with persistent subscribers: whether its last message went through shards.
    topics: Map<u32, bool>,
    /// The receivers that have had a fence behind the messages of all other topics.
    fenced: Targets,
    /// Those that have had one behind all messages that were not relayed.
    caught_up: Targets,
}

impl Fences {
    /// Notes a message; `queued_topic` is its topic, if that has persistent subscribers. Returns its `receivers` if they need a fence first.
    pub(crate) fn plan(
        &mut self,
        way: Way,
        queued_topic: Option<&str>,
        receipts: &Receipts,
        receivers: impl FnOnce() -> Targets,
    ) -> Option<Targets> {
        let is_stored = way != Way::Forwarded;
        let was_stored = queued_topic.map(|topic| self.note(topic, is_stored, receipts));
        if way != Way::Relayed {
            self.caught_up.clear();
        }
        let safe = match was_stored {
            _ if way == Way::Relayed => &self.caught_up[..],
            Some(Some(was_stored)) if was_stored != is_stored => &[],
            Some(None) => &self.fenced[..],
            Some(Some(_)) | None => return None,
        };
        let receivers = Some(receivers()).filter(|receivers| receivers.iter().any(|owner| !safe.contains(owner)))?;
        for known in [&mut self.fenced, &mut self.caught_up] {
            known.retain(|owner| !receivers.contains(owner));
            known.extend_from_slice(&receivers);
        }
        Some(receivers)
    }

    /// Returns whether the last message of the topic went through shards, if that is known.
    fn note(&mut self, topic: &str, is_stored: bool, receipts: &Receipts) -> Option<bool> {
        if self.topics.is_empty() || self.topics.len() >= FENCE_TOPICS_MAX + receipts.len() {
            // A fence is not behind a message that its shard has yet to store.
            self.topics = receipts.storing_topics().map(|hash| (hash, true)).collect();
            self.fenced.clear();
        }
        self.topics.insert(topic_hash(topic), is_stored)
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::identity::NodeId;
    use mqtt_model::message::QoS;
    use mqtt_shard::bus::RouteOwner;

    use super::Way::{Forwarded, Relayed, Stored};
    use super::*;
    use crate::session::Storing;

    fn needs_fence(fences: &mut Fences, way: Way, topic: Option<&str>, node: u64, receipts: &Receipts) -> bool {
        fences.plan(way, topic, receipts, || Targets::from_slice(&[RouteOwner::Node(NodeId(node))])).is_some()
    }

    #[test]
    fn k5_a_run_of_relayed_messages_needs_one_fence_for_each_node() {
        let (mut fences, receipts) = Default::default();
        let messages =
            [(Relayed, 1), (Relayed, 1), (Relayed, 2), (Relayed, 1), (Forwarded, 1), (Stored, 1), (Relayed, 1)];
        let needs = messages.map(|(way, node)| needs_fence(&mut fences, way, None, node, &receipts));
        assert_eq!(needs, [true, false, true, false, false, false, true]);
    }

    #[test]
    fn k5_a_topic_needs_a_fence_when_it_changes_its_way_and_topics_that_keep_theirs_need_none() {
        let (mut fences, mut receipts): (Fences, Receipts) = Default::default();
        receipts.push_pending(1, QoS::AtLeastOnce, 1, 0, 0, Some(Storing::direct("early")));
        let mut needs = |way, topic| needs_fence(&mut fences, way, Some(topic), 1, &receipts);
        assert!(needs(Forwarded, "a"), "nothing is known of earlier messages");
        assert!(!(needs(Stored, "b") || needs(Forwarded, "a") || needs(Stored, "b") || needs(Forwarded, "c")));
        assert!(needs(Stored, "a") && needs(Forwarded, "a") && needs(Forwarded, "early"));
    }

    #[test]
    fn k9_forgetting_the_topics_costs_one_fence() {
        let (mut fences, receipts) = Default::default();
        let topics = (0..3 * FENCE_TOPICS_MAX).map(|number| number.to_string());
        let needs = topics.filter(|topic| needs_fence(&mut fences, Forwarded, Some(topic), 1, &receipts));
        assert_eq!(needs.count(), 3);
        assert!(fences.topics.len() <= FENCE_TOPICS_MAX);
    }
}
