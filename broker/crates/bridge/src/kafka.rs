//! Kafka as the other side, through librdkafka. `docs/src/bridges-kafka.md` is its manual, and `docs/internals/kafka.md` has the design.
//!
//! Nearly every call of librdkafka blocks, and so does dropping a client. So clients live on other threads than the event loop.
//!
//! Without the feature `kafka`, only the settings and what is pure are compiled, so that `cargo test` tests them.
#![cfg_attr(not(feature = "kafka"), allow(dead_code, reason = "the modules that use it are not compiled"))]

mod limits;
mod messages;
mod records;
mod stored;

#[cfg(feature = "kafka")]
mod client;
#[cfg(feature = "kafka")]
mod consumption;
#[cfg(feature = "kafka")]
mod positions;
#[cfg(feature = "kafka")]
mod source;
#[cfg(feature = "kafka")]
mod target;
#[cfg(feature = "kafka")]
mod topics;
#[cfg(feature = "kafka")]
mod writer;
#[cfg(feature = "kafka")]
mod writers;

use std::collections::BTreeMap;
use std::num::NonZeroU32;

pub(crate) use self::messages::Route;
pub(crate) use self::records::{Mapping, Topic, check_topic_name};
#[cfg(feature = "kafka")]
pub(crate) use self::source::FromKafka;
#[cfg(feature = "kafka")]
pub(crate) use self::target::Kafka;
use crate::broker::TlsFiles;
use crate::config::Credential;

/// Why a program without the feature refuses a configuration.
#[cfg(not(feature = "kafka"))]
pub(crate) const ABSENT: &str = "this mqtt-bridge was built without Kafka; use that of the image, \
    or build it with `cargo build --release -p mqtt-bridge --features kafka`";

/// The section `to.kafka`.
pub(crate) struct Outbound {
    pub access: Access,
    pub mapping: Mapping,
}

/// The section `from.kafka`.
pub(crate) struct Inbound {
    pub access: Access,
    pub topics: Vec<String>,
    pub group: String,
    /// `start: latest`.
    pub skips_old: bool,
    pub route: Route,
    pub rate: Option<NonZeroU32>,
}

/// How the bridge reaches Kafka.
pub(crate) struct Access {
    /// With commas between them.
    pub brokers: String,
    pub has_tls: bool,
    pub files: TlsFiles,
    pub login: Option<Login>,
    pub options: Options,
}

/// Properties of librdkafka, by name.
pub(crate) type Options = BTreeMap<String, String>;

/// The section `sasl`.
pub(crate) struct Login {
    pub mechanism: &'static str,
    pub user: String,
    pub password: Credential,
}
