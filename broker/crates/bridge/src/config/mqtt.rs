//! The sections `to.mqtt` and `from.mqtt`, which have most keys in common.

use std::num::{NonZeroU16, NonZeroU32};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_client::Version;
use serde::Deserialize;

use super::{broker_settings, file};
use crate::limits::MQTT_IN_FLIGHT_DEFAULT;
use crate::mqtt::{Direction, Filters, Route, Settings};

/// The section as it is written. `docs/src/bridges-mqtt.md` has its keys.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", expecting = "keys such as `url`")]
pub(crate) struct Section {
    url: String,
    user: Option<String>,
    password: Option<String>,
    password_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
    cert_file: Option<PathBuf>,
    key_file: Option<PathBuf>,
    version: Option<String>,
    client_id: Option<String>,
    filters: Option<Vec<String>>,
    strip_prefix: Option<String>,
    add_prefix: Option<String>,
    rate: Option<NonZeroU32>,
    retain: Option<bool>,
    in_flight: Option<NonZeroU16>,
    payload_bytes_max: Option<usize>,
    inbound: Option<Way>,
}

/// The keys of one direction.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", expecting = "keys such as `filters`")]
struct Way {
    filters: Option<Vec<String>>,
    strip_prefix: Option<String>,
    add_prefix: Option<String>,
    rate: Option<NonZeroU32>,
    retain: Option<bool>,
}

impl Section {
    /// As `to.mqtt`.
    pub(super) fn outbound(mut self, name: &str, folder: &Path) -> Result<Settings> {
        let remedy = "the queue's filters choose what goes out, and to.mqtt.inbound.filters what comes in";
        ensure!(self.filters.is_none(), "to.mqtt.filters: {remedy}");
        let outbound = self.take_way().direction("to.mqtt")?;
        let inbound = self.inbound.take().map(|way| way.inbound("to.mqtt.inbound")).transpose()?;
        let settings = Settings { outbound, inbound, ..self.connection("to.mqtt", "to.mqtt.password", name, folder)? };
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

    /// As `from.mqtt`.
    pub(super) fn inbound(mut self, name: &str, folder: &Path) -> Result<Settings> {
        let is_outbound = self.inbound.is_some() || self.in_flight.is_some() || self.payload_bytes_max.is_some();
        ensure!(
            !is_outbound,
            "from.mqtt: `inbound`, `inFlight` and `payloadBytesMax` are keys of to.mqtt: remove them"
        );
        let inbound = Some(self.take_way().inbound("from.mqtt")?);
        Ok(Settings { inbound, ..self.connection("from.mqtt", "from.mqtt.password", name, folder)? })
    }

    fn take_way(&mut self) -> Way {
        let (strip_prefix, add_prefix) = (self.strip_prefix.take(), self.add_prefix.take());
        Way { filters: self.filters.take(), strip_prefix, add_prefix, rate: self.rate, retain: self.retain }
    }

    fn connection(self, key: &'static str, password_key: &'static str, name: &str, folder: &Path) -> Result<Settings> {
        let Section { url, user, password, password_file, ca_file, cert_file, key_file, .. } = self;
        let login = file::Broker { url, user, password, password_file, ca_file, cert_file, key_file };
        let client_id = self.client_id.unwrap_or_else(|| format!("bridge-{name}"));
        ensure!(!client_id.is_empty(), "{key}.clientId is empty: name one that no other client has, or remove the key");
        Ok(Settings {
            broker: broker_settings(key, password_key, login, folder)?,
            version: match self.version.as_deref() {
                None | Some("5.0" | "5") => Version::V5,
                Some("3.1.1") => Version::V3_1_1,
                Some(other) => bail!("{key}.version: {other:?}: write \"5.0\" or \"3.1.1\""),
            },
            client_id,
            in_flight_max: self.in_flight.map_or(MQTT_IN_FLIGHT_DEFAULT, |count| count.get().into()),
            payload_bytes_max: self.payload_bytes_max.unwrap_or(usize::MAX),
            outbound: Direction::default(),
            inbound: None,
        })
    }
}

impl Way {
    fn inbound(mut self, key: &str) -> Result<(Filters, Direction)> {
        let filters =
            Filters::new(self.filters.take().unwrap_or_default()).with_context(|| format!("{key}.filters"))?;
        Ok((filters, self.direction(key)?))
    }

    fn direction(self, key: &str) -> Result<Direction> {
        let prefix = |name: &str, text: Option<String>| {
            let text = text.unwrap_or_default();
            let is_valid = !text.contains(|letter: char| "+#".contains(letter) || letter.is_control());
            ensure!(
                is_valid,
                "{key}.{name}: {text:?}: write the beginning of a topic without + and #, such as site/7/"
            );
            Ok(text)
        };
        let (strip_prefix, add_prefix) =
            (prefix("stripPrefix", self.strip_prefix)?, prefix("addPrefix", self.add_prefix)?);
        Ok(Direction {
            route: Route { strip_prefix, add_prefix, retain: self.retain.unwrap_or(true) },
            rate: self.rate,
        })
    }
}
