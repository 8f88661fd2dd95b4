//! `mqtt-broker ctl`: what the brokers know, as tables for people or as JSON for programs. One broker answers for all.
//!
//! Deliberately absent: the configuration of a broker. The program reads it, and passes on a [`LocalBroker`].

#![cfg_attr(
    not(test),
    warn(
        clippy::print_stdout,
        clippy::print_stderr,
        reason = "they panic on a closed pipe; see `mqtt_runtime::terminal`"
    )
)]

mod admin_client;
mod backup;
mod bans;
mod brokers;
mod choice;
mod clients;
mod confirm;
mod destructive;
mod drill;
pub mod flags;
mod import;
pub mod limits;
mod locator;
mod monitoring;
mod pub_sub;
mod publish;
mod queue;
mod queue_limits;
mod rebalance;
mod recover;
mod replay;
mod sessions;
mod status;
mod table;
mod topics;
mod why;

use mqtt_runtime::note;
use std::fs::OpenOptions;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use mqtt_client::{Message, QoS};
use serde_json::{Value, json};
use tokio::time::Instant;

use self::admin_client::AdminClient;
use self::choice::{first_that_answers, one_that_answers};
use self::locator::Locator;
pub use self::locator::{LocalBroker, ReadConfig, host_and_port, reachable};
pub use self::recover::recover;
use self::table::{Columns, printable, table, time_of_day};
use crate::flags::{CtlArguments, Output, Question};
use mqtt_runtime::terminal::printable_json;

/// The most items of a page of the API.
const PAGE: usize = 1000;
/// Pause between two questions of a trace.
const TRACE_INTERVAL: Duration = Duration::from_millis(500);

/// Nobody reads the output any more, as after `| head`.
#[derive(Debug, thiserror::Error)]
#[error("standard output is closed")]
struct OutputClosed;

/// Asks the question and prints the answer.
///
/// # Errors
/// If no broker answers, or it refuses.
pub fn ctl(asked: &CtlArguments, read_config: ReadConfig) -> Result<()> {
    match run(asked, &Locator { access: asked.broker.clone(), read_config }) {
        Err(error) if error.is::<OutputClosed>() => Ok(()),
        result => result,
    }
}

/// Prints a table or JSON. Hidden characters that are left in it get the escapes of JSON.
fn say(text: &str) -> Result<()> {
    say_unchanged(printable_json(text).as_bytes())
}

fn say_unchanged(bytes: &[u8]) -> Result<()> {
    let mut output = std::io::stdout();
    match output.write_all(bytes).and_then(|()| output.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Err(OutputClosed.into()),
        written => written.context("cannot write to standard output"),
    }
}

fn run(asked: &CtlArguments, locator: &Locator) -> Result<()> {
    match &asked.question {
        Question::Pub { topic, payload, qos, retain, to } => {
            let payload = publish::payload(payload.as_deref())?;
            let qos = QoS::from_bits(*qos).unwrap_or_default();
            return pub_sub::publish(to, locator, Message { retain: *retain, ..Message::new(topic, payload, qos) });
        }
        Question::Backup(arguments) => return backup::run(asked, locator, arguments),
        Question::Import(wanted) => return import::run(asked, locator, wanted),
        Question::Replay(wanted) => return replay::follow(&locator.admin_clients()?, wanted, asked.output),
        Question::Sub { filters, count, seconds, to } => {
            let lasts = seconds.map(Duration::from_secs);
            return pub_sub::subscribe(to, locator, asked.output, filters, *count, lasts);
        }
        Question::Drill { seconds, topic, to } => {
            let balance = drill::drill(to, locator, topic, Duration::from_secs(*seconds))?;
            let said = say(&answer(asked, &balance.to_json(), |all| table(DRILL, &all["results"])));
            return balance.judge().and(said);
        }
        _ => {}
    }
    // A drained broker is not ready, and a repeated drain must not go on to the next.
    let choose = if matches!(asked.question, Question::Drain) { first_that_answers } else { one_that_answers };
    let broker = choose(locator.admin_clients()?)?;
    destructive::ask_first(&asked.question, &broker)?;
    ask_admin_api(asked, &broker)
}

fn ask_admin_api(asked: &CtlArguments, broker: &AdminClient) -> Result<()> {
    let list = |path: &str, query: &str, limit: &usize, columns: Columns| {
        let found = pages(broker, path, query, *limit)?;
        Ok::<_, anyhow::Error>(answer(asked, &found, |all| table(columns, &all[path])))
    };
    let text = match &asked.question {
        Question::Status => return status::show(asked, broker),
        Question::Rebalance(wanted) => return rebalance::run(asked, broker, wanted),
        Question::AboutBans(question) => bans::ask(asked, broker, question)?,
        Question::AboutClients(question) => clients::ask(asked, broker, question)?,
        Question::AboutMonitoring(question) => monitoring::ask(asked, broker, question)?,
        Question::AboutPublish(question) => publish::ask(asked, broker, question)?,
        Question::AboutSessions(question) => sessions::ask(asked, broker, question)?,
        Question::AboutTopics(question) => topics::ask(asked, broker, question)?,
        Question::Queue(question) => queue::ask(asked, broker, question)?,
        Question::Clients { search, limit } => list(
            "clients",
            &format!("search={}", encoded(search.as_deref().unwrap_or_default())),
            limit,
            clients::CLIENT,
        )?,
        Question::Sessions { limit } => sessions::list(asked, broker, None, None, *limit)?,
        Question::Groups { limit } => list("groups", "", limit, GROUP)?,
        Question::Retained { filter, limit } => {
            list("retained", &format!("filter={}", encoded(filter)), limit, topics::RETAINED)?
        }
        Question::Subscriptions { of, limit } => {
            let (key, value) = match (&of.client, &of.filter, &of.topic) {
                (Some(client_id), ..) => ("client_id", client_id),
                (_, Some(filter), _) => ("filter", filter),
                (.., Some(topic)) => ("topic", topic),
                _ => bail!("give one of --client, --filter and --topic"),
            };
            list("subscriptions", &format!("{key}={}", encoded(value)), limit, SUBSCRIPTION)?
        }
        Question::Why { client_id } => why::ask(asked, broker, client_id)?,
        Question::Trace { client_id, filter, seconds } => {
            let named = |(key, value): (&str, &Option<String>)| Some(format!("{key}={}", encoded(value.as_ref()?)));
            let wanted: Vec<String> =
                [("client_id", client_id), ("filter", filter)].into_iter().filter_map(named).collect();
            return trace(asked, broker, &wanted.join("&"), Duration::from_secs(*seconds));
        }
        Question::SupportBundle { file } => return write_bundle(broker, file),
        // Answered by `run`.
        Question::Pub { .. }
        | Question::Sub { .. }
        | Question::Replay(_)
        | Question::Backup(_)
        | Question::Import(_)
        | Question::Drill { .. } => String::new(),
        Question::Confirmed(question) => {
            return ask_admin_api(&CtlArguments { question: (**question).clone(), ..asked.clone() }, broker);
        }
        Question::Disconnect { client_id } => {
            broker.ask("DELETE", &format!("/api/v1/clients/{}", encoded(client_id)), &Value::Null)?;
            format!("{} is disconnected; its session continues\n", printable(client_id))
        }
        Question::Finalize => {
            let raised = broker.ask("POST", "/api/v1/cluster/finalize", &Value::Null)?;
            answer(asked, &raised, |raised| {
                let version = &raised["cluster_version"];
                format!("the cluster version is {version}\n{}", queue_limits::describe(broker, version))
            })
        }
        Question::Drain => {
            broker.ask("POST", "/api/v1/drain", &Value::Null)?;
            format!(
                "the broker at {} hands over its shards and asks its clients to go; a restart ends that\n",
                broker.address
            )
        }
    };
    say(&text)
}

fn answer(asked: &CtlArguments, value: &Value, show: impl Fn(&Value) -> String) -> String {
    match asked.output {
        Output::Json => format!("{value:#}\n"),
        Output::Table => show(value),
    }
}

/// Says on standard error what an answer lacks.
fn tell_missing(answer: &Value) {
    let missing: Vec<&str> = answer["missing"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    if !missing.is_empty() {
        note!("left out, because there was no answer in time: {}", missing.join(", "));
    }
}

/// The items of a list of the API, page by page, up to `limit`.
fn pages(broker: &AdminClient, what: &str, query: &str, limit: usize) -> Result<Value> {
    let (mut items, mut after) = (Vec::new(), String::new());
    loop {
        let count = PAGE.min(limit - items.len());
        let path = format!("/api/v1/{what}?{query}&after={}&limit={count}", encoded(&after));
        let page = broker.ask("GET", &path, &Value::Null)?;
        items.extend(page[what].as_array().into_iter().flatten().cloned());
        let next = page["next"].as_str();
        match next {
            Some(next) if items.len() < limit => next.clone_into(&mut after),
            _ => {
                tell_missing(&page);
                if next.is_some() {
                    note!("there are more than {limit}; --limit shows more");
                }
                return Ok(json!({ what: items, "next": next, "missing": page["missing"] }));
            }
        }
    }
}

/// What is in a support bundle, by its path below `/api/v1`.
const BUNDLE: [&str; 14] = [
    "health",
    "events",
    "history",
    "cluster",
    "nodes",
    "shards",
    "node",
    "limits",
    "queues",
    "message-queues",
    "reload",
    "recovery",
    "groups",
    "refusals?limit=1000",
];

fn write_bundle(broker: &AdminClient, file: &Path) -> Result<()> {
    let mut bundle = serde_json::Map::new();
    for path in BUNDLE {
        // What does not answer is of interest too.
        let answer = broker.ask("GET", &format!("/api/v1/{path}"), &Value::Null);
        bundle.insert(path.to_owned(), answer.unwrap_or_else(|error| json!({ "error": format!("{error:#}") })));
    }
    let metrics = broker.text("GET", "/metrics", &Value::Null);
    bundle.insert("metrics".to_owned(), metrics.unwrap_or_else(|error| format!("{error:#}")).into());
    let text = format!("{:#}\n", Value::Object(bundle));
    if file == Path::new("-") || file == Path::new("/dev/stdout") {
        return say(&text);
    }
    let opened = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(file);
    let written = opened.and_then(|mut to| to.write_all(printable_json(&text).as_bytes()));
    written.with_context(|| format!("cannot write {}; name another file, or - for standard output", file.display()))?;
    note!("{} is written; it has names and addresses of clients", file.display());
    Ok(())
}

/// Prints what happens as it happens; in JSON, one line for each event.
#[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
fn trace(asked: &CtlArguments, broker: &AdminClient, wanted: &str, lasts: Duration) -> Result<()> {
    let (begin, mut after, mut missing) = (Instant::now(), "{}".to_owned(), Value::Null);
    loop {
        let path = format!("/api/v1/trace?{wanted}&after={}", encoded(&after));
        let page = broker.ask("GET", &path, &Value::Null)?;
        if page["missing"] != missing {
            tell_missing(&page);
            missing = page["missing"].clone();
        }
        for event in page["events"].as_array().into_iter().flatten() {
            match asked.output {
                Output::Json => say(&format!("{event}\n"))?,
                Output::Table => say(&format!("{}\n", traced(event)))?,
            }
        }
        page["next"].as_str().unwrap_or("{}").clone_into(&mut after);
        if begin.elapsed() >= lasts {
            return Ok(());
        }
        sleep(TRACE_INTERVAL);
    }
}

/// A line about an event of a trace.
fn traced(event: &Value) -> String {
    let text = |key: &str| printable(event[key].as_str().unwrap_or_default());
    let arrow = match event["way"].as_str() {
        Some("from_client") => "<",
        Some("to_client") => ">",
        _ => "|",
    };
    let (time, topic) = (time_of_day(event["at_ms"].as_u64().unwrap_or_default()), text("topic"));
    let topic = if topic.is_empty() { topic } else { format!(" {topic}") };
    format!("{time} {} {} {arrow} {}{topic}  {}", text("node"), text("client_id"), text("packet"), text("what"))
}

const SUBSCRIPTION: Columns =
    &[("CLIENT", "client_id"), ("FILTER", "filter"), ("QOS", "qos"), ("CONNECTED", "connected"), ("NODE", "node")];
const GROUP: Columns =
    &[("GROUP", "group"), ("CONNECTED", "connected"), ("AWAY", "away"), ("WAITING", "queued_messages")];
const DRILL: Columns = &[
    ("QOS", "qos"),
    ("ACKNOWLEDGED", "acknowledged"),
    ("RECEIVED", "received"),
    ("LOST", "lost"),
    ("TWICE", "twice"),
    ("LONGEST PAUSE (S)", "longest_pause_seconds"),
];

/// Text as a part of a URL.
fn encoded(text: &str) -> String {
    let part = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_client_id_is_one_part_of_a_path() {
        assert_eq!(encoded("a/b c?ü"), "a%2Fb%20c%3F%C3%BC");
    }
}
