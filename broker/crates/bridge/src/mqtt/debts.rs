//! Which of two brokers lacks the retained messages of the other.
//!
//! The bridge has no disk, so each broker shows that itself: a new one at this side lacks the bridge's status, and a new one at the other
//! side lacks its session. Until the messages are sent, a user property of the status remembers it.

use anyhow::Result;
use mqtt_admin_api::bridges::STATUS_TOPIC_PREFIX;
use mqtt_client::{Error, Event, Options, QoS, Subscription};
use mqtt_model::protocol::PropertiesBuilder;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};

use super::user_properties;
use crate::bridge::Bridge;
use crate::config::Config;
use crate::limits::EARLIER_STATUS_TIMEOUT;
use crate::trial::rights;

const PROPERTY: &str = "debts";

#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Debts {
    /// The bridge has never reached the other broker, which can therefore have lost nothing.
    pub is_new: bool,
    /// This broker lacks those of the other.
    pub inbound: bool,
    /// How often the other broker has lost the session since it last got those of this one.
    pub outbound: u32,
}

impl Debts {
    /// Reads the earlier status. After the first time, only its absence counts.
    pub(crate) async fn recall(bridge: &Bridge) -> Result<()> {
        let (is_first, lacking) = (bridge.debts.borrow().is_none(), Debts { inbound: true, ..Debts::default() });
        let first = match earlier(&bridge.config).await {
            Ok(Some(debts)) => debts,
            Ok(None) => {
                Debts::change(bridge, |debts| debts.inbound = true);
                Debts { is_new: true, ..lacking }
            }
            // The user may not read it, so every start may be the first at this broker.
            Err(error) if error.downcast_ref().is_none_or(is_refusal) && !error.is::<std::io::Error>() => lacking,
            Err(error) => return Err(error),
        };
        if is_first {
            bridge.debts.send_replace(Some(first));
        }
        Ok(())
    }

    /// Changes them, if they are known.
    pub(super) fn change(bridge: &Bridge, change: impl FnOnce(&mut Debts)) {
        bridge.debts.send_if_modified(|debts| {
            let before = *debts;
            debts.as_mut().map(change).is_some() && *debts != before
        });
    }

    /// The properties of a status.
    pub(crate) fn properties(debts: Option<Debts>) -> Vec<u8> {
        let Some(debts) = debts.filter(|debts| *debts != Debts::default()) else { return Vec::new() };
        PropertiesBuilder::new().user(PROPERTY, &serde_json::to_string(&debts).expect("it has only numbers")).into_raw()
    }
}

fn is_refusal(error: &Error) -> bool {
    error.is_permanent() || matches!(error, Error::Subscription(_))
}

/// `None` if the broker has no status of the bridge.
async fn earlier(config: &Config) -> Result<Option<Debts>> {
    let options = Options { client_id: rights::client_id(config), ..Options::default() };
    let mut connection = config.broker.connect::<_, ()>(options, |stream| stream).await?;
    connection.subscribe(&[Subscription::new(format!("{STATUS_TOPIC_PREFIX}{}", config.name), QoS::AtMostOnce)])?;
    let patience = config.broker.patience();
    let (mut deadline, mut found) = (Instant::now() + patience, Err(Error::Late("SUBACK", patience)));
    while let Ok(event) = timeout_at(deadline, connection.next()).await {
        match event? {
            Event::Subscribed { granted, .. } => {
                granted.map_err(Error::from)?;
                (deadline, found) = (Instant::now() + EARLIER_STATUS_TIMEOUT, Ok(None));
            }
            Event::Message(status, _) => {
                let debts = user_properties(status.properties(), PROPERTY).next();
                found = Ok(Some(debts.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()));
                break;
            }
            _ => {}
        }
    }
    connection.disconnect().await?;
    Ok(found?)
}
