//! The findings about the store of one node, and about the publishers that wait for room.

use std::cmp::Reverse;

use jiff::Timestamp;
use mqtt_admin_api::monitoring::Finding;
use mqtt_admin_api::monitoring::Severity::{self, Critical, Warning};
use mqtt_admin_api::node::{FillCause, HolderKind, LargeHolder, Outlook, Waiting};
use mqtt_runtime::progress::size;

use crate::monitoring::facts::{Facts, NodeFacts, Store};
use crate::monitoring::limits::FILL_WARNING_PERCENT;
use crate::monitoring::wording::{counted, duration};

const UNAVAILABLE: &str = "storage_unavailable";
const PUBLISHERS_WAITING: &str = "publishers_waiting";

pub(super) fn state(name: &str, node: &NodeFacts) -> Option<Finding> {
    let said = |state: &str| format!("The store of {name} {state}.");
    Some(match &node.store {
        Store::Failed(reason) => {
            let next_step = "Check its disk or database, then restart the node.";
            Finding::new("storage_failed", Critical, said(&format!("has failed: {reason}")), next_step)
        }
        Store::Short(reason) => {
            let next_step =
                "Check its disk or database, and stop no other node meanwhile; the node tries again by itself.";
            Finding::new(UNAVAILABLE, Warning, said(&format!("accepts no writes for now: {reason}")), next_step)
        }
        Store::Full => shortage("storage_full", Critical, &said("is full, and accepts no writes"), &node.outlook),
        Store::Healthy if node.outlook.is_filling(node.fill_percent) => {
            shortage("storage_filling", Warning, &said(&filling(node.fill_percent, &node.outlook)), &node.outlook)
        }
        Store::Healthy => return None,
    })
}

/// One finding for all nodes. A quota or the limit of a queue concerns only its owner, so those alone are not critical.
pub(super) fn waiting_publishers(facts: &Facts) -> Option<Finding> {
    let waiting = facts.nodes.values().filter_map(|node| node.waiting).reduce(Waiting::and)?;
    let causes = [
        (waiting.publishers_for_store, "for room in a store"),
        (waiting.publishers_at_limit(), "at a quota or the limit of a queue"),
    ];
    let clause =
        |(count, cause)| format!("{} wait{} {cause}", counted(count, "publisher"), if count == 1 { "s" } else { "" });
    let since = Timestamp::from_millisecond(waiting.since_ms.cast_signed()).unwrap_or(Timestamp::MAX);
    let what = format!(
        "{}, since {} ({}). Their unacknowledged messages take {} of memory.",
        Vec::from_iter(causes.into_iter().filter(|(count, _)| *count > 0).map(clause)).join(", and "),
        since.strftime("%Y-%m-%d %H:%M:%S UTC"),
        duration(waiting.seconds),
        size(waiting.bytes)
    );
    if waiting.publishers_for_store == 0 {
        let next_step = "`mqtt-broker ctl quotas`, `mqtt-broker ctl sessions` and `mqtt-broker ctl queue list` show what is full. Let \
                         its subscribers take their messages, or raise its limit.";
        return Some(Finding::new(PUBLISHERS_WAITING, Warning, what, next_step));
    }
    let fullest = facts.nodes.values().max_by_key(|node| node.fill_percent)?;
    let enlarge = match fullest.fill_percent {
        FILL_WARNING_PERCENT.. => "Enlarge the store",
        _ => "Raise `queues.per_shard.queue_bytes_max`",
    };
    let what = what + &largest_of(&fullest.outlook.largest_holders());
    Some(Finding::new(PUBLISHERS_WAITING, Critical, what, make_room(enlarge, &fullest.outlook)))
}

/// Stores that accept no writes are critical if the others are no majority, as when the database of all nodes is away.
pub(super) fn escalate(findings: &mut [Finding], members: usize) {
    let unavailable: Vec<_> = findings.iter_mut().filter(|finding| finding.kind == UNAVAILABLE).collect();
    if unavailable.len() * 2 >= members {
        unavailable.into_iter().for_each(|finding| finding.severity = Critical);
    }
}

/// It names no node, so that the nodes of one database tell it once.
pub(super) fn unknown_size(node: &NodeFacts) -> Option<Finding> {
    let what =
        "The size of the store is unknown, so each node assumes 8 GiB. A smaller store fills up without a warning.";
    let next_step = "Set `storage.size_bytes`, or `maxmemory` in Redis; on Kubernetes, set `spec.storage.size`.";
    node.size_is_unknown.then(|| Finding::new("storage_size_unknown", Warning, what.to_owned(), next_step))
}

fn filling(percent: u64, outlook: &Outlook) -> String {
    let when = match outlook.seconds_until_full {
        _ if percent >= 100 => String::new(),
        Some(seconds) => format!(" at 100 %, in about {}", duration(seconds)),
        None => " at 100 %".to_owned(),
    };
    format!("is {percent} % full: {}{when}", outlook.consequence())
}

fn make_room(enlarge: &str, outlook: &Outlook) -> String {
    let (action, command) = outlook.remedy();
    format!("{enlarge}, let subscribers take their queues, or {action}: `mqtt-broker ctl {command}`.")
}

fn shortage(kind: &'static str, severity: Severity, state: &str, outlook: &Outlook) -> Finding {
    let make_room = &*make_room("Enlarge it", outlook);
    let (cause, next_step) = match outlook.cause {
        FillCause::Queues | FillCause::OwnData | FillCause::Unknown => ("", make_room),
        FillCause::OverLimit => (
            " It holds more than its room, as after a burst, with many messages in flight, or after a restore or a move of shards.",
            make_room,
        ),
        FillCause::ForeignData => (
            " Other files, or a database's overhead and other data, take space there.",
            "Remove what else is on its file system or in its database, enlarge it, or shorten the queues.",
        ),
        FillCause::DeadRows => (
            " Dead rows take space there, which PostgreSQL has not reclaimed.",
            "End the long transaction or the replication slot that holds back VACUUM; the node goes on by itself.",
        ),
    };
    let holders = outlook.largest_holders();
    let largest = holders.first().filter(|_| outlook.cause == FillCause::Queues);
    let named = |kind| largest.filter(|holder| holder.kind == kind).map(|holder| holder.name.clone());
    let details = kinds(outlook) + &largest_of(&holders);
    Finding {
        client_id: named(HolderKind::Session),
        queue: named(HolderKind::MessageQueue),
        ..Finding::new(kind, severity, format!("{state}{cause}{details}"), next_step)
    }
}

/// A sentence with the kinds that take a hundredth of the room, the largest first.
fn kinds(outlook: &Outlook) -> String {
    let Some(contents) = &outlook.contents else { return String::new() };
    let mut kinds =
        Vec::from_iter(contents.by_kind().into_iter().filter(|(_, bytes)| *bytes > contents.room_bytes / 100));
    kinds.sort_by_key(|(_, bytes)| Reverse(*bytes));
    let kinds = Vec::from_iter(kinds.into_iter().map(|(kind, bytes)| format!("{kind} {}", size(bytes)))).join(", ");
    if kinds.is_empty() { kinds } else { format!(" Of its room of {}: {kinds}.", size(contents.room_bytes)) }
}

fn largest_of(holders: &[LargeHolder]) -> String {
    let describe = |holder: &LargeHolder| format!("{} ({})", name_of(holder), size(holder.bytes));
    let (plural, names) =
        (HolderKind::plural(holders.iter().map(|holder| holder.kind)), Vec::from_iter(holders.iter().map(describe)));
    if names.is_empty() { String::new() } else { format!(" Largest {plural}: {}.", names.join(", ")) }
}

fn name_of(holder: &LargeHolder) -> String {
    match holder.kind {
        HolderKind::RetainedMessages | HolderKind::Wills => holder.kind.words(),
        _ => format!("{} {}", holder.kind.words(), holder.name),
    }
}
