//! What brokers are short of: space in their stores, memory, and room in the queues of sessions.

use crate::{
    api::{MqttBroker, StoreStatus},
    broker_client::Space,
    event::Event,
    names::Names,
    observe::Observed,
};

use super::diagnosis::{Diagnosis, one_line};

/// From this fill level on, the resource is degraded.
const FILL_WARNING_PERCENT: i64 = 80;
/// Figures in the status stay as they are until one has moved by this share of the store: a log grows even at rest.
const STEP_PERCENT: i64 = 5;
/// The same for a store of unknown size.
const STEP_BYTES: i64 = 64 << 20;

/// The store of each broker. One that does not answer keeps its last figures.
pub(super) fn stores(broker: &MqttBroker, observed: &Observed, names: &Names) -> Vec<StoreStatus> {
    let store = |pod: String| {
        let before = broker.status.iter().flat_map(|status| &status.stores).find(|store| store.broker == pod);
        let now = observed.nodes.get(&pod).and_then(|node| node.space).map(|space| described(pod, space));
        match (before, now) {
            (Some(before), Some(now)) if !has_moved(before, &now) => Some(before.clone()),
            (before, now) => now.or(before.cloned()),
        }
    };
    let mut ordinals: Vec<i32> = observed.pods.iter().map(|(ordinal, _)| *ordinal).collect();
    ordinals.sort_unstable();
    ordinals.into_iter().filter_map(|ordinal| store(names.pod(ordinal))).collect()
}

fn described(broker: String, space: Space) -> StoreStatus {
    let if_sized = |figure| (space.size_bytes > 0).then_some(figure);
    StoreStatus {
        broker,
        used_bytes: space.used_bytes,
        free_bytes: if_sized(space.free_bytes),
        fill_percent: if_sized(space.fill_percent),
    }
}

fn has_moved(before: &StoreStatus, now: &StoreStatus) -> bool {
    let used = (now.used_bytes - before.used_bytes).abs();
    let (Some((free_before, fill_before)), Some((free, fill))) =
        (before.free_bytes.zip(before.fill_percent), now.free_bytes.zip(now.fill_percent))
    else {
        return used >= STEP_BYTES || before.free_bytes.is_some() != now.free_bytes.is_some();
    };
    let step = (now.used_bytes + free) / 100 * STEP_PERCENT;
    used.max((free - free_before).abs()) > step
        || (fill - fill_before).abs() >= STEP_PERCENT
        || (fill >= FILL_WARNING_PERCENT && fill_before < FILL_WARNING_PERCENT)
}

/// Brokers that refuse work for lack of memory, or else stores that will be full soon.
pub(super) fn shortage(broker: &MqttBroker, observed: &Observed, names: &Names) -> Option<Diagnosis> {
    let scarce = observed.nodes.iter().filter(|(_, node)| node.memory_scarce).map(|(pod, _)| pod.as_str());
    let scarce = scarce.collect::<Vec<_>>().join(", ");
    if !scarce.is_empty() {
        let message =
            format!("the memory of {scarce} is scarce, what would be stored is refused: raise resources.limits.memory");
        return Some(Diagnosis { reason: "MemoryScarce", message });
    }
    let stores = stores(broker, observed, names).into_iter();
    let filling = stores.filter(|store| store.fill_percent >= Some(FILL_WARNING_PERCENT)).map(|store| store.broker);
    let filling = filling.collect::<Vec<_>>().join(", ");
    let (reason, store, remedy) = match broker.spec.database() {
        None => ("VolumeFilling", "volume", "raise persistence.size"),
        Some(_) => ("DatabaseFilling", "database", "give it more space"),
    };
    let message = format!(
        "the {store} of {filling} is at least {FILL_WARNING_PERCENT} % full, and at 100 % what would be stored is refused: \
         {remedy}, let subscribers take their queues, or delete sessions"
    );
    (!filling.is_empty()).then_some(Diagnosis { reason, message })
}

/// Names the session that has last lost a message. The Event stays the same until another message is lost.
pub(crate) fn overflow(observed: &Observed) -> Option<Event> {
    let last = observed.nodes.values().filter_map(|node| node.last_overflow.as_ref()).max_by_key(|last| last.at_ms)?;
    let note = format!(
        "the queue of session {:?} is full and has lost {} messages: let its client connect, end the session, or raise \
         queues.messagesMax and queues.bytesMax; `kubectl mqtt sessions` lists all sessions",
        one_line(&last.client_id),
        last.dropped_messages
    );
    Some(Event::warning("MessagesDropped", note))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        api::MqttBrokerStatus,
        broker_client::{Node, Overflow},
        fixtures::{Draft, pod},
    };

    const MIB: i64 = 1 << 20;

    /// A resource with one broker, and its status after each look.
    struct Scene {
        broker: MqttBroker,
        draft: Draft,
    }

    impl Scene {
        fn new() -> Scene {
            let mut draft = Draft::of("{image: i, replicas: 1}");
            draft.observed.pods = vec![(0, pod(0, true, ""))];
            Scene { broker: MqttBroker::new("mqtt", draft.broker.spec.clone()), draft }
        }

        /// The used MiB in the status and the reason of `Degraded`, after the broker has reported these figures.
        fn look(&mut self, used: i64, fill_percent: i64) -> (i64, Option<&'static str>) {
            let space = Space {
                size_bytes: 1_000 * MIB,
                used_bytes: used * MIB,
                free_bytes: (1_000 - used) * MIB,
                fill_percent,
            };
            let Draft { observed, broker: valid, .. } = &mut self.draft;
            observed.nodes.entry("mqtt-0".to_owned()).or_default().space = Some(space);
            let reason = shortage(&self.broker, observed, &valid.names).map(|shortage| shortage.reason);
            let stores = stores(&self.broker, observed, &valid.names);
            let used = stores[0].used_bytes / MIB;
            self.broker.status = Some(MqttBrokerStatus { stores, ..MqttBrokerStatus::default() });
            (used, reason)
        }
    }

    #[test]
    fn figures_move_in_steps_and_the_warning_does_not_flutter() {
        let mut scene = Scene::new();
        let filling = Some("VolumeFilling");
        assert_eq!([scene.look(10, 1), scene.look(40, 4), scene.look(70, 7)], [(10, None), (10, None), (70, None)]);
        assert_eq!([scene.look(400, 79), scene.look(401, 80)], [(400, None), (401, filling)]);
        assert_eq!([scene.look(399, 79), scene.look(380, 75)], [(401, filling), (380, None)]);
        scene.draft.observed.nodes.clear();
        assert_eq!(stores(&scene.broker, &scene.draft.observed, &scene.draft.broker.names).len(), 1, "it is silent");
    }

    #[test]
    fn scarce_memory_and_lost_messages_are_told() {
        let mut scene = Scene::new();
        assert_eq!(overflow(&scene.draft.observed), None);
        for (pod, client_id, at_ms) in [("mqtt-0", "later", 2), ("mqtt-1", "earlier", 1)] {
            let last_overflow = Some(Overflow { client_id: client_id.to_owned(), dropped_messages: 90, at_ms });
            scene
                .draft
                .observed
                .nodes
                .insert(pod.to_owned(), Node { memory_scarce: true, last_overflow, ..Node::default() });
        }
        assert_eq!(scene.look(0, 0), (0, Some("MemoryScarce")));
        let event = overflow(&scene.draft.observed).unwrap();
        assert!(event.warning && event.note.contains("\"later\" is full and has lost 90 messages"), "{event:?}");
    }
}
