//! What the sections `to.mqtt` and `from.mqtt` mean.

use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_client::Version;
use mqtt_settings::bridge::file::{BridgeConnection, Forwarding, MqttSource, MqttTarget, RemoteBroker, Subscription};

use super::broker_settings;
use crate::limits::MQTT_IN_FLIGHT_DEFAULT;
use crate::mqtt::{Direction, Filters, Route, Settings};

/// Relative paths begin at `folder`.
pub(super) fn outbound(section: MqttTarget, folder: &Path) -> Result<Settings> {
    let remedy = "the queue's filters choose what goes out, and to.mqtt.inbound.filters what comes in";
    ensure!(section.filters.is_none(), "to.mqtt.filters: {remedy}");
    let settings = Settings {
        outbound: direction(section.forwarding, "to.mqtt")?,
        inbound: section.inbound.map(|inbound| subscription(inbound, "to.mqtt.inbound")).transpose()?,
        in_flight_max: section.in_flight.map_or(MQTT_IN_FLIGHT_DEFAULT, |count| count.get().into()),
        payload_bytes_max: section.payload_bytes_max.unwrap_or(usize::MAX),
        ..connection(section.broker, "to.mqtt", folder)?
    };
    if let (Version::V3_1_1, Some((filters, _))) = (settings.version, &settings.inbound) {
        // No filter names a level with a control character, so only wildcards match this topic.
        let any_topic =
            format!("{}\u{1}/\u{1}/\u{1}/\u{1}/\u{1}/\u{1}/\u{1}/\u{1}", settings.outbound.route.add_prefix);
        ensure!(
            !filters.matches(&any_topic),
            "to.mqtt.inbound.filters match all that the bridge sends, and with MQTT 3.1.1 every message would come back: \
                 use version 5.0, or different topics for the two directions"
        );
    }
    Ok(settings)
}

/// Relative paths begin at `folder`.
pub(super) fn inbound(section: MqttSource, folder: &Path) -> Result<Settings> {
    let is_outbound = section.inbound.is_some() || section.in_flight.is_some() || section.payload_bytes_max.is_some();
    ensure!(!is_outbound, "from.mqtt: `inbound`, `inFlight` and `payloadBytesMax` are keys of to.mqtt: remove them");
    let written = Subscription { filters: section.filters.unwrap_or_default(), forwarding: section.forwarding };
    let inbound = Some(subscription(written, "from.mqtt")?);
    Ok(Settings { inbound, ..connection(section.broker, "from.mqtt", folder)? })
}

/// Settings that carry no messages yet.
fn connection(remote: RemoteBroker, key: &'static str, folder: &Path) -> Result<Settings> {
    let RemoteBroker { url, user, password, password_file, ca_file, cert_file, key_file, version, client_id } = remote;
    let login = BridgeConnection { url, user, password, password_file, ca_file, cert_file, key_file };
    let client_id = client_id.filter(|id| !id.is_empty());
    let client_id =
        client_id.with_context(|| format!("{key}.clientId: write one that no other client of that broker has"))?;
    Ok(Settings {
        broker: broker_settings(key, login, folder)?,
        version: match version.as_deref() {
            None | Some("5.0" | "5") => Version::V5,
            Some("3.1.1") => Version::V3_1_1,
            Some(other) => bail!("{key}.version: {other:?}: write \"5.0\" or \"3.1.1\""),
        },
        client_id,
        in_flight_max: MQTT_IN_FLIGHT_DEFAULT,
        payload_bytes_max: usize::MAX,
        outbound: Direction::default(),
        inbound: None,
    })
}

fn subscription(Subscription { filters, forwarding }: Subscription, key: &str) -> Result<(Filters, Direction)> {
    Ok((Filters::new(filters).with_context(|| format!("{key}.filters"))?, direction(forwarding, key)?))
}

fn direction(Forwarding { strip_prefix, add_prefix, rate, retain }: Forwarding, key: &str) -> Result<Direction> {
    let prefix = |name: &str, text: Option<String>| {
        let text = text.unwrap_or_default();
        let is_valid = !text.contains(|letter: char| "+#".contains(letter) || letter.is_control());
        ensure!(is_valid, "{key}.{name}: {text:?}: write the beginning of a topic without + and #, such as site/7/");
        Ok(text)
    };
    let (strip_prefix, add_prefix) = (prefix("stripPrefix", strip_prefix)?, prefix("addPrefix", add_prefix)?);
    Ok(Direction { route: Route { strip_prefix, add_prefix, retain: retain.unwrap_or(true) }, rate })
}
