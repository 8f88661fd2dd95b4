//! Asks the broker whether the bridge may publish, and publishes nothing.
//!
//! A broker checks the topic of a will as that of a message, and discards the will when the client leaves with DISCONNECT.

use mqtt_admin_api::bridges::STATUS_TOPIC_PREFIX;
use mqtt_client::{Error, Message, Options, QoS, ReasonCode};
use mqtt_model::protocol::{PropertiesBuilder, PropertyId};
use mqtt_pages::BRIDGE_ID_PREFIX;
use mqtt_runtime::note;

use crate::config::Config;

/// A client id that takes no session from a running bridge. The broker finds the bridge's name before its last hyphen.
pub(crate) fn client_id(config: &Config) -> String {
    format!("{BRIDGE_ID_PREFIX}{}-check{:08x}", config.name, fastrand::u32(..))
}

/// Fails unless the user may publish the status, and on `inbound`, which has a topic for each kind of inbound message.
pub(crate) async fn check(config: &Config, inbound: &[String]) -> Result<(), String> {
    let status = format!("{STATUS_TOPIC_PREFIX}{}", config.name);
    let denied = |topic: &str, purpose: &str| {
        format!("broker {}: the user may not publish on {topic}, {purpose}; allow it", config.broker.url)
    };
    // A refusal of the login has the same code as one of the will.
    visit(config, None).await.map_err(|error| config.broker.blame(error))?;
    if !may_publish(config, &status).await? {
        return Err(denied(&status, "where the bridge reports its state"));
    }
    for topic in inbound {
        if !may_publish(config, topic).await? {
            return Err(denied(topic, "and an inbound message with such a topic would hold up all others"));
        }
    }
    let rejected = format!("{status}/rejected");
    if !inbound.is_empty() && !config.discards_unstorable && !may_publish(config, &rejected).await? {
        note!("warning: {}", denied(&rejected, "so a rejected inbound message holds up all others"));
    }
    Ok(())
}

async fn may_publish(config: &Config, topic: &str) -> Result<bool, String> {
    // If the connection breaks before the DISCONNECT, the will has expired when it is published.
    let properties = PropertiesBuilder::new().int(PropertyId::MessageExpiryInterval, 0).into_raw().into();
    let will = Message { properties, ..Message::new(topic.to_owned(), Vec::new(), QoS::AtLeastOnce) };
    let Err(error) = visit(config, Some(will)).await else { return Ok(true) };
    match error.downcast_ref() {
        Some(Error::Refused(reason)) if reason.code == ReasonCode::NOT_AUTHORIZED => Ok(false),
        _ => Err(config.broker.blame(error)),
    }
}

async fn visit(config: &Config, will: Option<Message>) -> anyhow::Result<()> {
    let options = Options { client_id: client_id(config), will, ..Options::default() };
    Ok(config.broker.connect::<()>(options).await?.disconnect().await?)
}
