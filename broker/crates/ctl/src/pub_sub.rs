//! `mqtt-broker ctl pub` and `sub`: clients of MQTT 5.0, to try a broker from where it runs.

use std::time::Duration;

use anyhow::Result;
use mqtt_admin_api::message::MessageProperties;
use mqtt_client::{Connection, Error, Event, Message, QoS, ReasonCode, Subscription};
use mqtt_runtime::terminal::printable;
use serde_json::json;
use tokio::time::{Instant, timeout_at};

use crate::brokers::{Brokers, escaped, runtime};
use crate::flags::{MqttAccess, Output};
use crate::locator::Locator;
use crate::output::say;

/// How long the broker may take for an answer.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Publishes, and waits until the exchange has ended.
pub(super) fn publish(to: &MqttAccess, locator: &Locator, message: Message) -> Result<()> {
    let (brokers, qos) = (Brokers::of(to, locator, TIMEOUT)?, message.qos);
    runtime()?.block_on(async {
        let mut connection = brokers.connect().await?;
        connection.publish(message, ())?;
        let result = |event| if let Event::Published((), result) = event { Some(result) } else { None };
        wait_for(&mut connection, Error::Unacknowledged(TIMEOUT), result).await?.map_err(escaped)?;
        if qos == QoS::ExactlyOnce {
            wait_for(&mut connection, Error::Late("PUBCOMP", TIMEOUT), |event| {
                (event == Event::Completed).then_some(())
            })
            .await?;
        }
        Ok(connection.disconnect().await?)
    })
}

/// Prints messages until there were `count`, or it has lasted so long; in JSON, one line for each.
pub(super) fn subscribe(
    to: &MqttAccess,
    locator: &Locator,
    output: Output,
    filters: &[String],
    count: Option<usize>,
    lasts: Option<Duration>,
) -> Result<()> {
    let brokers = Brokers::of(to, locator, TIMEOUT)?;
    runtime()?.block_on(async {
        let mut connection = brokers.connect().await?;
        let wanted: Vec<_> = filters.iter().map(|filter| Subscription::new(filter, QoS::AtLeastOnce)).collect();
        connection.subscribe(&wanted)?;
        // A broker may send messages before its SUBACK.
        let (mut is_subscribed, mut end, mut arrived) = (false, Instant::now().checked_add(TIMEOUT), 0);
        while count.is_none_or(|count| arrived < count) {
            match next_before(&mut connection, end).await? {
                Some(Event::Subscribed { granted, .. }) => {
                    granted.map_err(escaped)?;
                    (is_subscribed, end) = (true, lasts.and_then(|lasts| Instant::now().checked_add(lasts)));
                }
                Some(Event::Message(message, receipt)) => {
                    say(&line(&message, output))?;
                    connection.acknowledge(receipt, ReasonCode::SUCCESS);
                    arrived += 1;
                }
                Some(_) => {}
                None if is_subscribed => break,
                None => return Err(Error::Late("SUBACK", TIMEOUT).into()),
            }
        }
        // Everything is printed, and the session ends with the connection in any case.
        let _ = connection.disconnect().await;
        Ok(())
    })
}

fn line(message: &Message, output: Output) -> String {
    let (topic, payload) = (&message.topic, String::from_utf8_lossy(&message.payload));
    match output {
        Output::Json => {
            let (qos, retain, properties) =
                (message.qos as u8, message.retain, MessageProperties::of(&message.properties));
            let all =
                json!({ "topic": topic, "payload": payload, "qos": qos, "retain": retain, "properties": properties });
            format!("{all}\n")
        }
        Output::Table => format!("{} {}\n", printable(topic), printable(&payload)),
    }
}

/// Waits for an event of which `answer` makes something.
async fn wait_for<T>(connection: &mut Connection, late: Error, answer: impl Fn(Event) -> Option<T>) -> Result<T> {
    let end = Instant::now() + TIMEOUT;
    while let Some(event) = next_before(connection, Some(end)).await? {
        if let Some(answer) = answer(event) {
            return Ok(answer);
        }
    }
    Err(late.into())
}

/// The next event; `None` from `end` on.
async fn next_before(connection: &mut Connection, end: Option<Instant>) -> Result<Option<Event>> {
    let event = match end {
        None => Some(connection.next().await),
        Some(end) if Instant::now() >= end => None,
        Some(end) => timeout_at(end, connection.next()).await.ok(),
    };
    event.transpose().map_err(escaped)
}
