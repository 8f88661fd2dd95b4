//! `mqtt-broker ctl clients`, `ctl disconnect`, `ctl top` and `ctl refusals`.

use std::io::{IsTerminal as _, Write as _, stdout};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, bail};
use mqtt_admin_api::Verbatim;
use mqtt_admin_api::clients::{
    ClientQuery, ClientSort, RefusalQuery, Scoped, disconnect_client_by_path, list_clients, list_refusals,
};
use mqtt_admin_api::topics::{BusiestQuery, TopicSort, list_busiest_topics};
use mqtt_runtime::terminal::printable;

use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, Output, RefusalsArguments, TopArguments, TopOrder};
use crate::output::{answer, say, say_line, tell_missing};
use crate::table::ago;

/// Moves the cursor to the top of an empty screen.
const CLEAR: &str = "\u{1b}[H\u{1b}[2J";

pub(crate) fn list(asked: &CtlArguments, broker: &AdminClient, search: Option<&str>, limit: usize) -> Result<String> {
    let query = ClientQuery { search: search.unwrap_or_default().to_owned(), ..ClientQuery::default() };
    let found = broker.list(limit, |after, limit| list_clients(&ClientQuery { after, limit, ..query.clone() }))?;
    Ok(answer(asked, &found.json, || {
        table!(&found.clients, |client| [
            ("CLIENT", client.client_id),
            ("USER", client.user),
            ("ADDRESS", client.address),
            ("NODE", client.node),
            ("LISTENER", client.listener),
            ("SUBSCRIPTIONS", client.subscriptions),
            ("WAITING", client.waiting),
            ("IN/S", client.received_per_second),
            ("OUT/S", client.sent_per_second),
            ("CONNECTED", client.connected_at_ms.map(ago)),
        ])
    }))
}

pub(crate) fn disconnect(broker: &AdminClient, client_id: &str) -> Result<String> {
    broker.ask(disconnect_client_by_path(client_id, &Scoped::default()))?;
    Ok(format!("{} is disconnected; its session continues\n", printable(client_id)))
}

/// The busiest clients or topics as a table, and the members that are missing in it.
type Ranking = Verbatim<(String, Vec<String>)>;

#[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
pub(crate) fn top(asked: &CtlArguments, broker: &AdminClient, wanted: &TopArguments) -> Result<String> {
    loop {
        let Verbatim { answer: (table, missing), json } =
            if wanted.topics { top_topics(broker, wanted) } else { top_clients(broker, wanted) }?;
        let Some(seconds) = wanted.watch else {
            tell_missing(&missing);
            return Ok(answer(asked, &json, || table));
        };
        if asked.output == Output::Table && stdout().is_terminal() {
            // Not by `say`, which is for text that must not control the terminal.
            let _ = stdout().write_all(CLEAR.as_bytes());
            say(&table)?;
        } else {
            say_line(asked.output, &json, || table)?;
        }
        tell_missing(&missing);
        sleep(Duration::from_secs(seconds));
    }
}

fn top_clients(broker: &AdminClient, wanted: &TopArguments) -> Result<Ranking> {
    let sort = match wanted.sort {
        TopOrder::Messages => ClientSort::ReceivedPerSecond,
        TopOrder::Bytes => ClientSort::BytesReceivedPerSecond,
        TopOrder::Sent => ClientSort::SentPerSecond,
        TopOrder::BytesSent => ClientSort::BytesSentPerSecond,
        TopOrder::Waiting => ClientSort::Waiting,
        TopOrder::Subscriptions => ClientSort::Subscriptions,
    };
    let query = ClientQuery { sort: Some(sort), limit: Some(wanted.limit.into()), ..ClientQuery::default() };
    let Verbatim { answer: found, json } = broker.verbatim(list_clients(&query))?;
    let table = table!(&found.clients, |client| [
        ("CLIENT", client.client_id),
        ("IN/S", client.received_per_second),
        ("BYTES IN/S", client.bytes_received_per_second),
        ("OUT/S", client.sent_per_second),
        ("BYTES OUT/S", client.bytes_sent_per_second),
        ("WAITING", client.waiting),
        ("SUBSCRIPTIONS", client.subscriptions),
        ("USER", client.user),
        ("ADDRESS", client.address),
        ("NODE", client.node),
    ]);
    Ok(Verbatim { answer: (table, found.missing), json })
}

fn top_topics(broker: &AdminClient, wanted: &TopArguments) -> Result<Ranking> {
    let sort = match wanted.sort {
        TopOrder::Messages => TopicSort::MessagesPerSecond,
        TopOrder::Bytes => TopicSort::BytesPerSecond,
        _ => bail!("this order is one of clients; with --topics, give --sort messages or --sort bytes"),
    };
    let query = BusiestQuery { sort: Some(sort), limit: Some(wanted.limit.into()) };
    let Verbatim { answer: found, json } = broker.verbatim(list_busiest_topics(&query))?;
    let table = table!(&found.topics, |topic| [
        ("TOPIC", topic.topic),
        ("MESSAGES/S", topic.messages_per_second),
        ("BYTES/S", topic.bytes_per_second),
    ]);
    Ok(Verbatim { answer: (table, found.missing), json })
}

pub(crate) fn refusals(asked: &CtlArguments, broker: &AdminClient, wanted: &RefusalsArguments) -> Result<String> {
    let found = broker.list(wanted.limit, |after, limit| {
        let (client_id, search) = (wanted.client.clone(), wanted.search.clone().unwrap_or_default());
        list_refusals(&RefusalQuery { client_id, address: wanted.address, search, after, limit })
    })?;
    Ok(answer(asked, &found.json, || {
        table!(&found.refusals, |refusal| [
            ("AGO", ago(refusal.at_ms)),
            ("TIMES", refusal.times),
            ("CLIENT", refusal.client_id),
            ("USER", refusal.user),
            ("ADDRESS", refusal.address),
            ("NODE", refusal.nodes.join(",")),
            ("EVENT", refusal.event),
            ("TOPIC", refusal.topic),
            ("WHY", refusal.why),
        ])
    }))
}
