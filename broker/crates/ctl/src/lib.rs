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

#[macro_use]
mod table;

pub mod flags;

mod admin_client;
mod brokers;
mod choice;
mod confirm;
mod destructive;
mod locator;
mod output;

mod auth;
mod backup;
mod bans;
mod bridges;
mod clients;
mod commands;
mod drill;
mod follow;
mod import;
mod monitoring;
mod presence;
mod pub_sub;
mod publish;
mod queue;
mod queue_limits;
mod quotas;
mod rebalance;
mod recover;
mod replay;
mod sessions;
mod status;
mod subscriptions;
mod support_bundle;
mod suspensions;
mod topics;
mod trace;
mod users;
mod why;

use std::time::Duration;

use anyhow::Result;
use mqtt_admin_api::cluster::{drain_node, finalize_cluster};
use mqtt_admin_api::flow::FlowQuery;
use mqtt_admin_api::subscriptions::TraceQuery;
use mqtt_client::{Message, QoS};
pub use mqtt_import::limits;

use self::admin_client::AdminClient;
use self::choice::{first_that_answers, one_that_answers};
use self::flags::{CtlArguments, Question};
use self::locator::Locator;
pub use self::locator::{LocalBroker, ReadConfig, host_and_port, reachable};
use self::output::{OutputClosed, answer, say};
pub use self::recover::recover;
use self::replay::Replay;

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

fn run(asked: &CtlArguments, locator: &Locator) -> Result<()> {
    match &asked.question {
        Question::Pub { topic, payload, qos, retain, to } => {
            let payload = publish::payload(payload.as_deref())?;
            let qos = QoS::from_bits(*qos).unwrap_or_default();
            return pub_sub::publish(to, locator, Message { retain: *retain, ..Message::new(topic, payload, qos) });
        }
        Question::Backup(arguments) => return backup::run(asked, locator, arguments),
        Question::User(action) => return users::run(asked, locator, action),
        Question::Import(wanted) => return import::run(asked, locator, wanted),
        Question::Sub { queue: Some(queue), since, count, seconds, .. } => {
            let wanted = Replay { queue: queue.clone(), since: since.clone(), count: *count, seconds: *seconds };
            return replay::follow(&locator.admin_clients()?, &wanted, asked.output);
        }
        Question::Sub { queue: None, filters, count, seconds, to, .. } => {
            let lasts = seconds.map(Duration::from_secs);
            return pub_sub::subscribe(to, locator, asked.output, filters, *count, lasts);
        }
        Question::Drill { seconds, topic, to } => {
            let balance = drill::drill(to, locator, topic, Duration::from_secs(*seconds))?;
            let said = say(&answer(asked, &balance.to_json(), || balance.table()));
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
    let text = match &asked.question {
        Question::Status => return status::show(asked, broker),
        Question::Rebalance(wanted) => return rebalance::run(asked, broker, wanted),
        Question::AboutBans(question) => bans::ask(asked, broker, question)?,
        Question::Top(wanted) => clients::top(asked, broker, wanted)?,
        Question::Refusals(wanted) => clients::refusals(asked, broker, wanted)?,
        Question::AboutCommands(question) => commands::ask(asked, broker, question)?,
        Question::AboutMonitoring(question) => monitoring::ask(asked, broker, question)?,
        Question::Publish(wanted) => publish::ask(asked, broker, wanted)?,
        Question::Session(action) => sessions::ask(asked, broker, action)?,
        Question::Suspensions(wanted) => suspensions::ask(asked, broker, wanted)?,
        Question::Topics(wanted) => topics::tree::show(asked, broker, wanted)?,
        Question::Topic(wanted) => topics::value::show(asked, broker, wanted)?,
        Question::Presence(wanted) => presence::ask(asked, broker, wanted)?,
        Question::Queue(question) => queue::ask(asked, broker, question)?,
        Question::Role(action) => users::ask_about_roles(asked, broker, action)?,
        Question::Clients { search, limit } => clients::list(asked, broker, search.as_deref(), *limit)?,
        Question::Disconnect { client_id, .. } => clients::disconnect(broker, client_id)?,
        Question::Sessions { limit, sort, search } => {
            sessions::list(asked, broker, sort.as_deref(), search.as_deref(), *limit)?
        }
        Question::Groups { limit } => subscriptions::groups(asked, broker, *limit)?,
        Question::Retained { delete: true, filter, yes, .. } => topics::delete_retained(asked, broker, filter, *yes)?,
        Question::Retained { delete: false, filter, limit, .. } => topics::retained(asked, broker, filter, *limit)?,
        Question::Subscriptions { of, limit } => subscriptions::list(asked, broker, of, *limit)?,
        Question::Why { client_id } => why::ask(asked, broker, client_id)?,
        Question::Bridges => bridges::list(asked, broker)?,
        Question::Auth(action) => auth::run(asked, broker, action)?,
        Question::Quotas => quotas::list(asked, broker)?,
        Question::Follow { topic, publisher, limit } => {
            let query = FlowQuery { topic: topic.clone(), publisher: publisher.clone(), limit: Some(*limit) };
            follow::ask(asked, broker, &query)?
        }
        Question::Trace { client_id, filter, seconds } => {
            let query =
                TraceQuery { client_id: client_id.clone(), filter: filter.clone(), after: Some("{}".to_owned()) };
            return trace::follow(asked.output, broker, query, Duration::from_secs(*seconds));
        }
        Question::SupportBundle { file } => return support_bundle::write(broker, file),
        // Answered by `run`.
        Question::Pub { .. }
        | Question::Sub { .. }
        | Question::Backup(_)
        | Question::Import(_)
        | Question::User(_)
        | Question::Drill { .. } => String::new(),
        Question::Finalize => {
            let raised = broker.verbatim(finalize_cluster())?;
            let version = raised.cluster_version;
            answer(asked, &raised.json, || {
                format!("the cluster version is {version}\n{}", queue_limits::describe(broker))
            })
        }
        Question::Drain => {
            broker.ask(drain_node())?;
            format!(
                "the broker at {} hands over its shards and asks its clients to go; a restart ends that\n",
                broker.address
            )
        }
    };
    say(&text)
}
