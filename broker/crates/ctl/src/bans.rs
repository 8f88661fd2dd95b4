//! `mqtt-broker ctl ban`, `bans` and `unban`.

use std::net::SocketAddr;

use anyhow::{Result, bail};
use jiff::Timestamp;
use mqtt_admin_api::Paging;
use mqtt_admin_api::bans::{self, Ban, BanKind, NewBan, add_ban, count_banned_clients, list_bans, remove_ban};
use mqtt_runtime::terminal::printable;
use mqtt_shard::ban::{self as stored, Network};
use serde_json::json;

use crate::admin_client::AdminClient;
use crate::confirm::confirm;
use crate::flags::{BanQuestion, Banned, CtlArguments};
use crate::output::{answer, counted};
use crate::table::ago;

/// Returns what is to be printed.
pub(super) fn ask(asked: &CtlArguments, broker: &AdminClient, question: &BanQuestion) -> Result<String> {
    match question {
        BanQuestion::Ban { whom, reason, seconds, shorten, literal, yes } => {
            let (banned, words) = named(whom)?;
            if !yes {
                let found = broker.ask(count_banned_clients(&banned))?;
                let at_least = if found.missing.is_empty() { "" } else { "at least " };
                confirm(&format!("ban {words} and disconnect {at_least}{}", counted(found.count, "client")), false)?;
            }
            let bans::Banned { kind, value } = banned;
            let new =
                NewBan { kind, value, reason: reason.clone(), seconds: *seconds, shorten: *shorten, literal: *literal };
            let ban = broker.verbatim(add_ban(&new))?;
            Ok(answer(asked, &ban.json, || format!("{words} is banned until {}; sessions stay\n", until(&ban))))
        }
        BanQuestion::Bans { limit } => {
            let all = broker.list(*limit, |after, limit| list_bans(&Paging { after, limit }))?;
            Ok(answer(asked, &all.json, || {
                table!(&all.bans, |ban| [
                    ("KIND", ban.kind.name()),
                    ("VALUE", ban.value),
                    ("AGE", ago(ban.created_at_ms)),
                    ("UNTIL", until(ban)),
                    ("REASON", ban.reason),
                ])
            }))
        }
        BanQuestion::Unban { whom } => {
            let (banned, words) = named(whom)?;
            broker.ask(remove_ban(&banned))?;
            Ok(answer(asked, &json!(banned), || format!("the ban of {words} is lifted\n")))
        }
    }
}

/// Whether an address, with or without a port, is in a network.
pub(crate) fn is_within(address: Option<&str>, network: &str) -> bool {
    let address = address.and_then(|text| text.parse::<SocketAddr>().map(|address| address.ip()).or(text.parse()).ok());
    address.zip(Network::parse(network)).is_some_and(|(address, network)| network.has_in_family(address))
}

/// The ban with its value as the brokers store it, and in words.
fn named(whom: &Banned) -> Result<(bans::Banned, String)> {
    let (kind, stored_kind, value) = match (&whom.client_id, &whom.user, &whom.address) {
        (Some(client_id), ..) => (BanKind::ClientId, stored::BanKind::ClientId, client_id),
        (_, Some(user), _) => (BanKind::User, stored::BanKind::User, user),
        (.., Some(address)) => (BanKind::Address, stored::BanKind::Address, address),
        _ => bail!("give one of --client-id, --user and --address"),
    };
    let value = stored_kind.canonical(value)?.to_string();
    let words = format!("the {stored_kind} {}", printable(&value));
    Ok((bans::Banned { kind, value }, words))
}

fn until(ban: &Ban) -> String {
    let end = ban.expires_at_ms.and_then(|at_ms| Timestamp::from_second((at_ms / 1000) as i64).ok());
    end.map_or_else(|| "lifted".to_owned(), |end| end.to_string())
}
