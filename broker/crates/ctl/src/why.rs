//! `mqtt-broker ctl why`: what is known of one client id.

use std::net::SocketAddr;

use anyhow::Result;
use mqtt_shard::ban::Network;
use serde_json::Value;

use super::clients::refusal_table;
use super::table::{Columns, ago, printable};
use super::{answer, encoded, pages, tell_missing};
use crate::admin_client::{AdminClient, Refusal};
use crate::flags::CtlArguments;

/// Returns what is to be printed.
pub(super) fn ask(asked: &CtlArguments, broker: &AdminClient, client_id: &str) -> Result<String> {
    // In the path, where brokers of older releases expect it.
    let mut known = broker.ask("GET", &format!("/api/v1/clients/{}", encoded(client_id)), &Value::Null)?;
    tell_missing(&known);
    let bans = match pages(broker, "bans", "", usize::MAX) {
        Ok(all) => items(&all["bans"]).filter(|ban| is_named(&known, ban)).cloned().collect(),
        // An older release has no bans.
        Err(error) if error.downcast_ref::<Refusal>().is_some_and(|refusal| !refusal.is_temporary) => {
            Value::Array(Vec::new())
        }
        Err(_) => Value::Null,
    };
    if let Value::Object(fields) = &mut known {
        fields.insert("bans".to_owned(), bans);
    }
    Ok(answer(asked, &known, explain))
}

fn explain(known: &Value) -> String {
    let missing = items(&known["missing"]).filter_map(Value::as_str);
    let (shards, nodes): (Vec<&str>, Vec<&str>) = missing.partition(|name| name.starts_with("shard "));
    let mut lines = connection(known, &printable(&nodes.join(", ")));
    lines.extend(session(known, shards.first().copied()));
    let end = &known["last_disconnect"];
    if let Some(at_ms) = end["at_ms"].as_u64() {
        let (node, address, why) = (shown(&end["node"]), shown(&end["address"]), shown(&end["why"]));
        lines.push(format!("Its last disconnect was {} ago, on {node}, from {address}: {why}.", ago(at_ms)));
    }
    if known["bans"].is_null() {
        lines.push("Whether it is banned is unknown.".to_owned());
    }
    for ban in items(&known["bans"]) {
        let reason = ban["reason"].as_str().filter(|reason| !reason.is_empty());
        let reason = reason.map(|reason| format!(" ({})", printable(reason))).unwrap_or_default();
        let (kind, value) = (shown(&ban["kind"]).replace('_', " "), shown(&ban["value"]));
        lines.push(format!("Its {kind} is banned: {value}{reason}."));
    }
    let is_seen = ["client", "session", "last_disconnect"].iter().any(|key| !known[key].is_null());
    lines.push(match items(&known["refusals"]).next() {
        Some(_) => format!("\n{}", refusal_table(REFUSAL, &known["refusals"]).trim_end()),
        None if !nodes.is_empty() => "The nodes that have answered remember no refusal.".to_owned(),
        None if is_seen || !shards.is_empty() => "No refusal is remembered.".to_owned(),
        None => {
            "No refusal is remembered. If it should be here, its packets may not arrive, or it uses another client id: \
                 see `ctl refusals ADDRESS`."
                .to_owned()
        }
    });
    lines.join("\n") + "\n"
}

/// Where the client is connected, and what it does there. `silent` names the nodes that did not answer.
fn connection(known: &Value, silent: &str) -> Vec<String> {
    let (client_id, client) = (shown(&known["client_id"]), &known["client"]);
    if client.is_null() {
        return vec![match silent.is_empty() || known["session"]["connected"] == false {
            true => format!("{client_id} is not connected."),
            false => format!(
                "Whether {client_id} is connected is unknown: {silent} did not answer, and no other node has it."
            ),
        }];
    }
    let mut lines =
        vec![format!("{client_id} is connected to {} from {}.", shown(&client["node"]), shown(&client["address"]))];
    if let Some(at_ms) = client["connected_at_ms"].as_u64() {
        let user =
            client["user"].as_str().map_or("without a user".to_owned(), |user| format!("as {}", printable(user)));
        let will = client["will_topic"]
            .as_str()
            .map_or("no will".to_owned(), |topic| format!("a will on {}", printable(topic)));
        let keep_alive = &client["keep_alive_seconds"];
        lines.push(format!("It connected {} ago {user}, with a keep alive of {keep_alive} s and {will}.", ago(at_ms)));
        lines.push(format!(
            "It has published {} messages (now {} a second) and was sent {} (now {} a second).",
            client["messages_received"],
            client["received_per_second"],
            client["messages_sent"],
            client["sent_per_second"]
        ));
    }
    lines
}

/// What its persistent session holds. `silent_shard` is its shard, if that did not answer.
fn session(known: &Value, silent_shard: Option<&str>) -> Option<String> {
    let session = &known["session"];
    let Some(queued) = session["queued_messages"].as_u64() else {
        return match silent_shard {
            Some(shard) => {
                Some(format!("Its session is unknown: {} did not answer; see `ctl status`.", printable(shard)))
            }
            None => known["client"].is_null().then(|| "It has no persistent session.".to_owned()),
        };
    };
    let why = match session["waits_for"].as_str() {
        Some("client") => ", which wait until it connects",
        Some("acknowledgements") => ", which wait until it acknowledges earlier ones",
        _ => "",
    };
    let oldest = session["oldest_message_at_ms"].as_u64();
    let oldest = oldest.map(|at_ms| format!(" (the oldest for {})", ago(at_ms))).unwrap_or_default();
    let dropped = session["dropped_messages"].as_u64().filter(|dropped| *dropped > 0);
    let dropped =
        dropped.map(|dropped| format!(" A full queue or an administrator has dropped {dropped}.")).unwrap_or_default();
    Some(format!("Its session has {queued} messages in its queue{oldest}{why}.{dropped}"))
}

/// Whether a ban names the client id, or a user or an address with which it was seen.
fn is_named(known: &Value, ban: &Value) -> bool {
    let mut seen = [&known["client"], &known["last_disconnect"]].into_iter().chain(items(&known["refusals"]));
    let Some(value) = ban["value"].as_str() else { return false };
    match ban["kind"].as_str() {
        Some("client_id") => known["client_id"] == value,
        Some("user") => seen.any(|one| one["user"] == value),
        Some("address") => seen.any(|one| one["address"].as_str().and_then(|at| is_within(at, value)) == Some(true)),
        _ => false,
    }
}

/// Whether an address, with or without a port, is in a network; `None` if one of them is malformed.
fn is_within(address: &str, network: &str) -> Option<bool> {
    let address = address.parse::<SocketAddr>().map(|address| address.ip()).or(address.parse()).ok()?;
    Some(Network::parse(network)?.has_in_family(address))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn shown(text: &Value) -> String {
    printable(text.as_str().unwrap_or("unknown"))
}

const REFUSAL: Columns = &[
    ("AGO", "at_ms"),
    ("TIMES", "times"),
    ("EVENT", "event"),
    ("WHY", "why"),
    ("TOPIC", "topic"),
    ("USER", "user"),
    ("ADDRESS", "address"),
    ("NODE", "node"),
    ("LISTENER", "listener"),
];

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn drops_are_not_blamed_on_a_full_queue_alone() {
        let said = session(&json!({ "session": { "queued_messages": 3, "dropped_messages": 1 } }), None).unwrap();
        assert!(said.ends_with("or an administrator has dropped 1."), "{said}");
    }

    #[test]
    fn a_ban_is_named_if_it_covers_the_id_the_user_or_the_address() {
        let mut known = json!({
            "client_id": "a",
            "last_disconnect": { "address": "10.1.2.3:4000", "user": "ann" },
            "refusals": [{ "address": "2001:db8::1", "user": "" }],
        });
        for (kind, naming, other) in [
            ("client_id", "a", "ann"),
            ("user", "ann", "a"),
            ("address", "10.1.2.3", "10.1.2.2"),
            ("address", "10.1.2.0/30", "10.1.2.0/31"),
            ("address", "::ffff:10.1.2.0/120", "::ffff:10.1.3.0/120"),
            ("address", "2001:db8::/32", "2001:db9::/32"),
        ] {
            let named = [naming, other].map(|value| is_named(&known, &json!({ "kind": kind, "value": value })));
            assert_eq!(named, [true, false], "{naming}");
        }
        known["bans"] = json!([{ "kind": "client_id", "value": "a", "reason": "floods\n" }]);
        assert!(explain(&known).contains("Its client id is banned: a (floods\\n).\n"), "{}", explain(&known));
    }
}
