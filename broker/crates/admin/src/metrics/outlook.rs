//! The metrics of what takes the space of a store, and of the publishers that wait for it. An alert names the time left, the
//! largest holders and the remedy with them.

use std::collections::BTreeMap;

use mqtt_admin_api::node::{Contents, HolderKind, LargeHolder};
use mqtt_cluster::control::status::Status;

use super::families::Families;
use super::label_value;
use crate::AdminState;

pub(super) fn add(metrics: &mut Families, node: &AdminState, status: &Status, names_clients: bool) {
    let outlook = node.monitor.outlook(status, node.cluster.contents.borrow().as_ref());
    let help = "Time until the store is 100 % full at its recent rate; absent unless its queues grow";
    metrics.gauge("storage_seconds_until_full", help).set_known(outlook.seconds_until_full);

    // The largest of many short queues change all the time, and each name is a new series. So names appear only with a warning.
    let is_filling = outlook.is_filling(status.fill.percent);
    let holders = outlook.largest_holders().into_iter().enumerate().rev().filter(|_| is_filling);
    let holders = BTreeMap::from_iter(holders.map(|(index, LargeHolder { kind, name, bytes })| {
        let is_shown = names_clients || kind == HolderKind::MessageQueue || name.is_empty();
        ((kind.words(), if is_shown { label_value(&name) } else { format!("no. {}", index + 1) }), bytes)
    }));
    let help = "Size of the five largest holders by kind and name, while health warns that the store fills; without a token, sessions and users have their rank for a name";
    let family = metrics.gauge("storage_largest_queue_bytes", help);
    for ((kind, name), bytes) in holders {
        family.set_for(&[("kind", kind.as_str()), ("name", name.as_str())], bytes);
    }
    let remedy = is_filling.then(|| (outlook.remedy_for(names_clients).1, 1_u64));
    let help = "1 while health warns that the store fills; the label has the arguments of ctl that free it or show what to delete";
    metrics.gauge("storage_remedy", help).set_by("command", remedy);

    let waiting = node.monitor.waiting(status).unwrap_or_default();
    let causes = [("store", waiting.publishers_for_store), ("limit", waiting.publishers_at_limit())];
    let help =
        "Publishers of this node that wait for room, by cause: store, or limit for a quota or the limit of a queue";
    metrics.gauge("publishers_waiting", help).set_by("cause", causes);
    let help = "How long the first of those publishers has waited";
    metrics.gauge("publishers_waiting_seconds", help).set(waiting.seconds);
    metrics.gauge("publishers_waiting_bytes", "Memory that their unacknowledged messages take").set(waiting.bytes);

    let room_bytes = outlook.contents.as_ref().map(|contents| contents.room_bytes);
    metrics.gauge("storage_room_bytes", "The room of the store for messages and sessions").set_known(room_bytes);
    let held = outlook.contents.iter().flat_map(Contents::by_kind);
    metrics.gauge("storage_held_bytes", "What takes that room, by kind").set_by("kind", held);
}
