//! What brokers are short of: space in their stores, memory, and room in the queues of sessions.

use mqtt_admin_api::node::{FillCause, HolderKind, LargeHolder, Outlook};

use crate::{
    broker::{names::Names, observe::Observed},
    broker_client::Space,
    kubernetes::event::Event,
    resources::{MqttBroker, MqttBrokerStatus, StoreStatus, condition},
};

use super::{
    diagnosis::{Diagnosis, one_line},
    volumes,
};

/// From this fill level on, the resource is degraded.
pub(crate) const FILL_WARNING_PERCENT: i64 = 80;
/// Figures in the status stay as they are until one has moved by this share of the store: a log grows even at rest.
const STEP_PERCENT: i64 = 5;
/// The same for a store of unknown size.
const STEP_BYTES: i64 = 64 << 20;
/// A queue is named if it has one part in so many of the largest. Short ones come and go.
const NAMED_PARTS: u64 = 8;

const VOLUME_FILLING: &str = "VolumeFilling";
const DATABASE_FILLING: &str = "DatabaseFilling";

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
        fill_percent: (space.size_bytes > 0 || space.fill_percent > 0).then_some(space.fill_percent),
    }
}

fn has_moved(before: &StoreStatus, now: &StoreStatus) -> bool {
    let used = (now.used_bytes - before.used_bytes).abs();
    let have_bytes_moved = match (before.free_bytes, now.free_bytes) {
        (Some(free_before), Some(free)) => {
            used.max((free - free_before).abs()) > (now.used_bytes + free) / 100 * STEP_PERCENT
        }
        (free_before, free) => used >= STEP_BYTES || free_before != free,
    };
    let (fill_before, fill) = (before.fill_percent.unwrap_or(0), now.fill_percent.unwrap_or(0));
    have_bytes_moved
        || (fill - fill_before).abs() >= STEP_PERCENT
        || [FILL_WARNING_PERCENT, 100].into_iter().any(|mark| fill >= mark && fill_before < mark)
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
    let filling: Vec<StoreStatus> = stores.filter(|store| store.fill_percent >= Some(FILL_WARNING_PERCENT)).collect();
    let fullest = filling.iter().max_by_key(|store| store.fill_percent)?;
    let outlook = observed.nodes.get(&fullest.broker).and_then(|node| node.outlook.as_ref());
    let (reason, store, remedy) = match broker.spec.database() {
        None => (VOLUME_FILLING, "volume", volumes::remedy(broker, observed)),
        Some(_) => (DATABASE_FILLING, "database", "give it more space and raise storage.size".to_owned()),
    };
    let message = format!(
        "the {store} of {} is at least {FILL_WARNING_PERCENT} % full, and at 100 % messages are {}: {remedy}, let subscribers take \
         their queues, or delete sessions",
        filling.iter().map(|store| store.broker.as_str()).collect::<Vec<_>>().join(", "),
        outlook.map_or("dropped or refused".to_owned(), |outlook| in_words(outlook, fullest)),
    );
    Some(Diagnosis { reason, message })
}

/// The words are coarse, so that the status is not written again at every look.
fn in_words(outlook: &Outlook, store: &StoreStatus) -> String {
    let when = match outlook.seconds_until_full {
        _ if store.fill_percent >= Some(100) => ", which it has reached",
        None => "",
        Some(0..600) => ", within ten minutes",
        Some(600..3_600) => ", within an hour",
        Some(3_600..21_600) => ", within six hours",
        Some(21_600..86_400) => ", within a day",
        Some(_) => ", in more than a day",
    };
    let holders = outlook.largest_holders();
    let large = || holders.iter().filter(|holder| holder.bytes >= holders[0].bytes / NAMED_PARTS);
    let name = |holder: &LargeHolder| match holder.kind {
        HolderKind::RetainedMessages => holder.kind.words(),
        _ => format!("{} {:?}", holder.kind.words(), one_line(&holder.name)),
    };
    let mut names: Vec<_> = large().map(name).collect();
    names.sort();
    let plural = HolderKind::plural(large().map(|holder| holder.kind));
    let names =
        if names.is_empty() { String::new() } else { format!("; the largest {plural} are {}", names.join(", ")) };
    format!("{}{when}{}{names}", outlook.when_full, cause(Some(outlook)))
}

/// A clause about what has made a store short, unless that is the growth of its own data.
pub(super) fn cause(outlook: Option<&Outlook>) -> &'static str {
    match outlook.map(|outlook| outlook.cause) {
        Some(FillCause::ForeignData) => "; other files, or a database's overhead and other data, take space there",
        Some(FillCause::DeadRows) => {
            "; dead rows take space there, which a long transaction or a replication slot may keep"
        }
        Some(FillCause::OverLimit) => "; it holds more than its room, as after a burst, a restore or a move of shards",
        _ => "",
    }
}

/// A remark for a resource that is not degraded. Many run well without a size, so it is no fault.
pub(super) fn unknown_size(broker: &MqttBroker, observed: &Observed) -> &'static str {
    let is_unknown = observed.nodes.values().any(|node| node.space.is_some_and(|space| space.size_bytes == 0));
    match is_unknown && broker.spec.storage.as_ref().is_some_and(|storage| storage.size.is_none()) {
        true => "the size of the database is unknown, so it may fill up without a warning: set storage.size",
        false => "",
    }
}

/// Whether the resource is degraded by more than a filling store. One forgotten session can keep a store at 100 % for good, and that
/// holds up no change.
pub(crate) fn is_hindered(status: &MqttBrokerStatus) -> bool {
    let degraded = status.condition(condition::DEGRADED).filter(|degraded| degraded.status == "True");
    degraded.is_some_and(|degraded| ![VOLUME_FILLING, DATABASE_FILLING].contains(&degraded.reason.as_str()))
}

/// Names the session that has last lost a message. The Event stays the same until another message is lost.
pub(crate) fn overflow(observed: &Observed) -> Option<Event> {
    let overflows = observed.nodes.values().filter_map(|node| node.last_overflow.as_ref());
    // A full store also reports the sessions whose publishers it refuses.
    let last = overflows.filter(|last| last.dropped_messages > 0).max_by_key(|last| last.at_ms)?;
    let note = format!(
        "the queue of session {:?} is full and has lost {} messages: let its client connect, end the session, enlarge the \
         store, or raise the limits in spec.queues if there are any; `kubectl mqtt sessions` lists all sessions",
        one_line(&last.client_id),
        last.dropped_messages
    );
    Some(Event::warning("MessagesDropped", note))
}

#[cfg(test)]
mod tests {
    use mqtt_admin_api::node::Overflow;

    use super::*;
    use crate::{
        broker_client::Node,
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
    fn the_warning_names_the_large_queues_and_the_time_left() {
        let mut scene = Scene::new();
        let outlook = "{when_full: dropped, seconds_until_full: 900, largest_queues: \
            [{kind: session, name: away, bytes: 90}, {kind: message_queue, name: jobs, bytes: 50}, {kind: session, name: short, bytes: 1}]}";
        scene.draft.observed.nodes.entry("mqtt-0".to_owned()).or_default().outlook =
            serde_yaml::from_str(outlook).unwrap();
        for (percent, when) in [(98, "within an hour"), (100, "which it has reached"), (97, "which it has reached")] {
            scene.look(600, percent);
            let message = shortage(&scene.broker, &scene.draft.observed, &scene.draft.broker.names).unwrap().message;
            let words = format!(
                "messages are dropped, {when}; the largest queues are message queue \"jobs\", session \"away\": "
            );
            assert!(message.contains(&words), "{message}");
        }
    }

    #[test]
    fn scarce_memory_and_lost_messages_are_told() {
        let mut scene = Scene::new();
        assert_eq!(overflow(&scene.draft.observed), None);
        for (pod, client_id, dropped_messages, at_ms) in
            [("mqtt-0", "later", 90, 2), ("mqtt-1", "earlier", 90, 1), ("mqtt-2", "refused", 0, 3)]
        {
            let last_overflow = Some(Overflow { client_id: client_id.to_owned(), dropped_messages, at_ms });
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
