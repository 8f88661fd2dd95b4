//! `mqtt-broker ctl ban`, `bans` and `unban`.

use std::net::SocketAddr;

use anyhow::{Result, bail};
use jiff::Timestamp;
use mqtt_shard::ban::{BanKind, Network};
use serde_json::{Value, json};

use super::confirm::confirm;
use super::table::{Columns, printable, table};
use super::{PAGE, answer, encoded, pages};
use crate::admin_client::AdminClient;
use crate::flags::{BanQuestion, Banned, CtlArguments};

const BAN: Columns =
    &[("KIND", "kind"), ("VALUE", "value"), ("AGE", "created_at_ms"), ("UNTIL", "until"), ("REASON", "reason")];

/// Pages of clients that are read to count those of a new ban.
const COUNTED_PAGES_MAX: usize = 20;

/// Returns what is to be printed.
pub(super) fn ask(asked: &CtlArguments, broker: &AdminClient, question: &BanQuestion) -> Result<String> {
    match question {
        BanQuestion::Ban { whom, reason, seconds, yes } => {
            let (kind, value) = named(whom)?;
            if !yes {
                let connected = count_connected(broker, kind, &value)?;
                confirm(&format!("ban the {kind} {} and disconnect {connected}", printable(&value)), false)?;
            }
            let new = json!({ "kind": kind, "value": value, "reason": reason, "seconds": seconds });
            Ok(answer(asked, &broker.ask("POST", "/api/v1/bans", &new)?, |ban| {
                format!("the {kind} {} is banned until {}; sessions stay\n", printable(&value), until(ban))
            }))
        }
        BanQuestion::Bans { limit } => Ok(answer(asked, &pages(broker, "bans", "", *limit)?, |all| {
            let mut bans = all["bans"].clone();
            for ban in bans.as_array_mut().into_iter().flatten().filter(|ban| ban.is_object()) {
                ban["until"] = until(ban).into();
            }
            table(BAN, &bans)
        })),
        BanQuestion::Unban { whom } => {
            let (kind, value) = named(whom)?;
            broker.ask(
                "DELETE",
                &format!("/api/v1/bans?kind={}&value={}", kind.name(), encoded(&value)),
                &Value::Null,
            )?;
            let lifted = json!({ "kind": kind, "value": value });
            Ok(answer(asked, &lifted, |_| format!("the ban of the {kind} {} is lifted\n", printable(&value))))
        }
    }
}

/// The kind, and the value as the brokers store it.
fn named(whom: &Banned) -> Result<(BanKind, String)> {
    let (kind, value) = match (&whom.client_id, &whom.user, &whom.address) {
        (Some(client_id), ..) => (BanKind::ClientId, client_id),
        (_, Some(user), _) => (BanKind::User, user),
        (.., Some(address)) => (BanKind::Address, address),
        _ => bail!("give one of --client-id, --user and --address"),
    };
    Ok((kind, kind.canonical(value)?.to_string()))
}

fn until(ban: &Value) -> String {
    let end = ban["expires_at_ms"].as_i64().and_then(|at_ms| Timestamp::from_second(at_ms / 1000).ok());
    end.map_or_else(|| "lifted".to_owned(), |end| end.to_string())
}

/// How many connected clients a ban would name, in words.
fn count_connected(broker: &AdminClient, kind: BanKind, value: &str) -> Result<String> {
    let network = Network::parse(value).filter(|_| kind == BanKind::Address);
    let is_named = |client: &&Value| match network {
        Some(network) => {
            let address = client["address"].as_str().and_then(|address| address.parse::<SocketAddr>().ok());
            address.is_some_and(|address| network.has_in_family(address.ip()))
        }
        None => client[kind.name()] == value,
    };
    // The search knows no networks.
    let search = if network.is_some() && value.contains('/') { String::new() } else { encoded(value) };
    let (mut count, mut after, mut has_missed) = (0, Some(String::new()), false);
    for _ in 0..COUNTED_PAGES_MAX {
        let Some(last) = &after else { break };
        let path = format!("/api/v1/clients?search={search}&after={}&limit={PAGE}", encoded(last));
        let page = broker.ask("GET", &path, &Value::Null)?;
        count += page["clients"].as_array().into_iter().flatten().filter(is_named).count();
        has_missed |= page["missing"].as_array().is_some_and(|missing| !missing.is_empty());
        after = page["next"].as_str().map(str::to_owned);
    }
    let at_least = if has_missed || after.is_some() { "at least " } else { "" };
    Ok(format!("{at_least}{count} {}", if count == 1 { "client" } else { "clients" }))
}
