//! What brokers are short of: space in their stores, memory, and room in the queues of sessions.

use jiff::Timestamp;
use mqtt_admin_api::limits;
use mqtt_admin_api::node::{FillCause, HolderKind, LargeHolder, Outlook, Space, Waiting};

use crate::{
    broker::{names::Names, observe::Observed, plan::growth},
    kubernetes::event::Event,
    resources::{MqttBroker, MqttBrokerStatus, StoreStatus, condition},
};

use super::{
    diagnosis::{Diagnosis, one_line},
    volumes,
};

/// From this fill level on, the resource is degraded however slowly the store grows.
pub(crate) const FILL_WARNING_PERCENT: i64 = limits::FILL_WARNING_PERCENT.cast_signed();
/// Figures in the status stay as they are until one has moved by this share of the store: a log grows even at rest.
const STEP_PERCENT: i64 = 5;
/// The same for a store of unknown size.
const STEP_BYTES: i64 = 64 << 20;
/// A queue is named if it has one part in so many of the largest. Short ones come and go.
const NAMED_PARTS: u64 = 8;

const VOLUME_FILLING: &str = "VolumeFilling";
const DATABASE_FILLING: &str = "DatabaseFilling";
const STORE_FULL: &str = "StoreFull";

/// The store of each broker. One that does not answer keeps its last figures.
pub(super) fn stores(broker: &MqttBroker, observed: &Observed, names: &Names) -> Vec<StoreStatus> {
    let store = |pod: String| {
        let before = broker.status.iter().flat_map(|status| &status.stores).find(|store| store.broker == pod);
        let now =
            observed.nodes.get(&pod).and_then(|node| node.shortages.space.as_ref()).map(|space| described(pod, space));
        match (before, now) {
            (Some(before), Some(now)) if !has_moved(before, &now) => Some(before.clone()),
            (before, now) => now.or(before.cloned()),
        }
    };
    let mut ordinals: Vec<i32> = observed.pods.iter().map(|(ordinal, _)| *ordinal).collect();
    ordinals.sort_unstable();
    ordinals.into_iter().filter_map(|ordinal| store(names.pod(ordinal))).collect()
}

fn described(broker: String, space: &Space) -> StoreStatus {
    let if_sized = |figure| (space.size_bytes > 0).then_some(figure);
    StoreStatus {
        broker,
        used_bytes: space.used_bytes.cast_signed(),
        free_bytes: if_sized(space.free_bytes.cast_signed()),
        fill_percent: (space.size_bytes > 0 || space.fill_percent > 0).then_some(space.fill_percent.cast_signed()),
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

/// Brokers that refuse work for lack of memory, publishers that wait for a store, or else stores that will be full soon.
pub(super) fn shortage(broker: &MqttBroker, observed: &Observed, names: &Names) -> Option<Diagnosis> {
    let scarce = observed.nodes.iter().filter(|(_, node)| node.shortages.memory_scarce).map(|(pod, _)| pod.as_str());
    let scarce = scarce.collect::<Vec<_>>().join(", ");
    if !scarce.is_empty() {
        let message =
            format!("the memory of {scarce} is scarce, what would be stored is refused: raise resources.limits.memory");
        return Some(Diagnosis { reason: "MemoryScarce", message });
    }
    if let Some(waiting) = waiting(broker, observed).filter(|waiting| waiting.reason == STORE_FULL) {
        return Some(waiting);
    }
    let (reason, store) = match broker.spec.database() {
        None => (VOLUME_FILLING, "volume"),
        Some(_) => (DATABASE_FILLING, "database"),
    };
    let outlook = |store: &StoreStatus| observed.nodes.get(&store.broker)?.shortages.outlook.as_ref();
    // Volumes that may still grow do so at the usual warning, and need nobody before that.
    let grows = broker.spec.persistence.max_size.is_some() && growth::reached_max(&broker.spec, observed).is_none();
    let is_filling = |store: &StoreStatus| match (outlook(store), store.fill_percent.unwrap_or(0)) {
        (Some(outlook), percent) if !grows => outlook.is_filling(percent.cast_unsigned()),
        (_, percent) => percent >= FILL_WARNING_PERCENT,
    };
    let filling: Vec<StoreStatus> = stores(broker, observed, names).into_iter().filter(is_filling).collect();
    let fullest = filling.iter().max_by_key(|store| store.fill_percent)?;
    let outlook = outlook(fullest).cloned().unwrap_or_default();
    let message = format!(
        "the {store} of {} is about {} % full, and at 100 % {}{}{}",
        filling.iter().map(|store| store.broker.as_str()).collect::<Vec<_>>().join(", "),
        fullest.fill_percent?,
        outlook.consequence(),
        time_left(&outlook, fullest),
        holders_and_remedy(broker, observed, &outlook),
    );
    Some(Diagnosis { reason, message })
}

/// The publishers of all brokers that wait for room. The figures are coarse, so that the status is not written for each of them.
pub(super) fn waiting(broker: &MqttBroker, observed: &Observed) -> Option<Diagnosis> {
    let waiting = observed.nodes.values().filter_map(|node| node.shortages.waiting).reduce(Waiting::and)?;
    let since = Timestamp::from_millisecond(waiting.since_ms.cast_signed()).ok()?.strftime("%Y-%m-%d %H:%M UTC");
    let count = |publishers: u64| match publishers {
        1 => "1 publisher waits".to_owned(),
        0..10 => format!("{publishers} publishers wait"),
        _ => format!("at least {} publishers wait", publishers - publishers % 10_u64.pow(publishers.ilog10())),
    };
    if waiting.publishers_for_store == 0 {
        let message = format!(
            "{} at a quota or the limit of a queue, since {since}: `{} status` says what is full",
            count(waiting.publishers),
            plugin(broker)
        );
        return Some(Diagnosis { reason: "LimitReached", message });
    }
    let fullest =
        observed.nodes.values().max_by_key(|node| node.shortages.space.as_ref().map(|space| space.fill_percent))?;
    let remedy = holders_and_remedy(broker, observed, &fullest.shortages.outlook.clone().unwrap_or_default());
    let message = format!("{} for room in a store, since {since}{remedy}", count(waiting.publishers_for_store));
    Some(Diagnosis { reason: STORE_FULL, message })
}

/// What runs `mqtt-broker ctl` for this resource.
fn plugin(broker: &MqttBroker) -> String {
    let Names { broker, namespace } = Names::of(broker);
    format!("kubectl mqtt -n {namespace} -b {broker}")
}

/// The words are coarse, so that the status is not written again at every look.
fn time_left(outlook: &Outlook, store: &StoreStatus) -> &'static str {
    match outlook.seconds_until_full {
        _ if store.fill_percent >= Some(100) => ", which it has reached",
        None => "",
        Some(0..600) => ", within ten minutes",
        Some(600..3_600) => ", within an hour",
        Some(3_600..21_600) => ", within six hours",
        Some(21_600..86_400) => ", within a day",
        Some(_) => ", in more than a day",
    }
}

fn holders_and_remedy(broker: &MqttBroker, observed: &Observed, outlook: &Outlook) -> String {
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
    let enlarge = match broker.spec.database() {
        None => volumes::remedy(broker, observed),
        Some(_) => "give the database more space and raise storage.size".to_owned(),
    };
    let (cause, (action, command)) = (cause(Some(outlook)), outlook.remedy());
    format!("{cause}{names}: {enlarge}, let subscribers take their queues, or {action}: `{} {command}`", plugin(broker))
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
    let is_unknown =
        observed.nodes.values().any(|node| node.shortages.space.as_ref().is_some_and(|space| space.size_bytes == 0));
    match is_unknown && broker.spec.storage.as_ref().is_some_and(|storage| storage.size.is_none()) {
        true => "the size of the database is unknown, so it may fill up without a warning: set storage.size",
        false => "",
    }
}

/// Whether the resource is degraded by more than the level of a store. That holds up no change, since a change may be the remedy.
pub(crate) fn is_hindered(status: &MqttBrokerStatus) -> bool {
    let degraded = status.condition(condition::DEGRADED).filter(|degraded| degraded.status == "True");
    degraded.is_some_and(|degraded| ![VOLUME_FILLING, DATABASE_FILLING, STORE_FULL].contains(&degraded.reason.as_str()))
}

/// Names the session that has last lost a message. The Event stays the same until another message is lost.
pub(crate) fn overflow(observed: &Observed) -> Option<Event> {
    let overflows = observed.nodes.values().filter_map(|node| node.shortages.last_overflow.as_ref());
    // Brokers also report the sessions whose publishers they refuse.
    let last = overflows.filter(|last| last.dropped_messages > 0).max_by_key(|last| last.at_ms)?;
    let note = format!(
        "the queue of session {:?} is full and has lost {} messages: let its client connect, end the session, or raise \
         the limits in spec.queues; `kubectl mqtt sessions` lists all sessions",
        one_line(&last.client_id),
        last.dropped_messages
    );
    Some(Event::warning("MessagesDropped", note))
}

#[cfg(test)]
mod tests {
    use mqtt_admin_api::node::{Overflow, Shortages};

    use super::*;
    use crate::{
        broker_client::Node,
        fixtures::{Draft, healthy_node, pod},
    };

    const MIB: u64 = 1 << 20;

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
        fn look(&mut self, used: u64, fill_percent: u64) -> (u64, Option<&'static str>) {
            let space = Space {
                size_bytes: 1_000 * MIB,
                used_bytes: used * MIB,
                live_bytes: used * MIB,
                free_bytes: (1_000 - used) * MIB,
                fill_percent,
            };
            let Draft { observed, broker: valid, .. } = &mut self.draft;
            observed.nodes.entry("mqtt-0".to_owned()).or_insert_with(healthy_node).shortages.space = Some(space);
            let reason = shortage(&self.broker, observed, &valid.names).map(|shortage| shortage.reason);
            let stores = stores(&self.broker, observed, &valid.names);
            let used = stores[0].used_bytes.cast_unsigned() / MIB;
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
        scene.draft.observed.nodes.entry("mqtt-0".to_owned()).or_insert_with(healthy_node).shortages.outlook =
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
    fn a_store_that_will_be_full_soon_is_told_early_with_its_command_unless_its_volume_will_grow() {
        let mut scene = Scene::new();
        scene.broker.metadata.namespace = Some("plant".to_owned());
        let outlook =
            "{when_full: delayed, seconds_until_full: 9000, largest_queues: [{kind: session, name: a b, bytes: 9}]}";
        scene.draft.observed.nodes.entry("mqtt-0".to_owned()).or_insert_with(healthy_node).shortages.outlook =
            serde_yaml::from_str(outlook).unwrap();
        assert_eq!([scene.look(200, 30), scene.look(300, 45)], [(200, None), (300, Some("VolumeFilling"))]);
        assert_eq!(
            shortage(&scene.broker, &scene.draft.observed, &scene.draft.broker.names).unwrap().message,
            "the volume of mqtt-0 is about 45 % full, and at 100 % publishers wait, within six hours; the largest queues are \
             session \"a b\": raise persistence.size, let subscribers take their queues, or delete a session that nobody needs: \
             `kubectl mqtt -n plant -b mqtt session end 'a b'`"
        );
        scene.broker.spec.persistence.max_size = Some("100Gi".to_owned());
        assert_eq!([scene.look(300, 45), scene.look(600, 80)], [(300, None), (600, Some("VolumeFilling"))]);
    }

    #[test]
    fn scarce_memory_and_lost_messages_are_told() {
        let mut scene = Scene::new();
        assert_eq!(overflow(&scene.draft.observed), None);
        for (pod, client_id, dropped_messages, at_ms) in
            [("mqtt-0", "later", 90, 2), ("mqtt-1", "earlier", 90, 1), ("mqtt-2", "refused", 0, 3)]
        {
            let last_overflow = Some(Overflow { client_id: client_id.to_owned(), dropped_messages, at_ms });
            let shortages = Shortages { memory_scarce: true, last_overflow, ..Shortages::default() };
            scene.draft.observed.nodes.insert(pod.to_owned(), Node { shortages, ..healthy_node() });
        }
        assert_eq!(scene.look(0, 0), (0, Some("MemoryScarce")));
        let event = overflow(&scene.draft.observed).unwrap();
        assert!(event.warning && event.note.contains("\"later\" is full and has lost 90 messages"), "{event:?}");
    }
}
