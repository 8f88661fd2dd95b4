//! The keys for which the exported types of [`file`] have no room.
//!
//! Each type here has the name of the one that it extends, and the doc comments are written as there. The text is parsed twice: the
//! exported types skip these keys, and these types skip all others.

use serde::{Deserialize, Deserializer};

use super::skipping::{Released, skipping};
use crate::config::file;

/// The whole file.
#[derive(Debug, Default, Deserialize)]
pub(in crate::config) struct File {
    /// How long the oldest message of a group, a bridge or a connected client may stay unfinished before health reports
    /// [a stall](../operating/monitoring.md#consumers). Raise it for groups whose workers run only now and then. 0 reports no stalls.
    /// Default: `60`.
    /// Reload: yes.
    pub consumer_stall_seconds: Option<u32>,
    /// The percentage of a store's room, or of a quota, below which no queue loses a message [when that is full](../sizing.md#when-the-disk-fills).
    /// Lower it, down to 0, to have the largest queues drop their oldest messages for longer before new ones are refused. The default is
    /// also the highest value. Give every broker the same.
    /// Default: `12.5`.
    /// Reload: yes.
    pub drop_floor_percent: Option<f64>,
    /// Silence after which the broker sends TCP keepalive probes to a client that has a Keep Alive of 0. If the client's system answers
    /// nothing for half as long again, and at least 5 seconds, the connection ends and its will is published. Clients with a Keep Alive get
    /// no probes. 0 turns the probes off. A change applies to new connections.
    /// Default: `limits.keep_alive_seconds_max` if that is set, otherwise 300.
    /// Range: 0 to 32767.
    /// Reload: yes.
    pub tcp_keepalive_seconds: Option<u64>,
    /// The default of `listeners[].trusted_proxies`, for all `ws` and `wss` listeners. An MqttBroker sets it in `spec.config`.
    /// Default: none.
    pub trusted_proxies: Option<Vec<String>>,
    /// Slow QoS 1 and 2 publishers down for every subscriber that lags, even while other receivers of their messages keep up, and leave a
    /// member of a shared subscription its turns. One slow subscriber then holds up all others.
    /// Default: `false`.
    /// Reload: yes.
    pub wait_for_slow_subscribers: Option<bool>,
    pub listeners: Option<Vec<Listener>>,
}

impl Released for file::File {
    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        skipping(
            deserializer,
            &[
                "consumer_stall_seconds",
                "drop_floor_percent",
                "tcp_keepalive_seconds",
                "trusted_proxies",
                "wait_for_slow_subscribers",
            ],
        )
    }
}

/// An element of `listeners`.
#[derive(Debug, Deserialize)]
pub(in crate::config) struct Listener {
    pub url: String,
    /// [HTTP proxies](../operating/proxies.md) whose header `X-Forwarded-For` is believed by `ws` and `wss`: addresses, or networks such as
    /// `10.0.0.0/8`. The client's address is the last one in the header that is not in this list.
    /// Default: `trusted_proxies` at the top of the file, or none.
    pub trusted_proxies: Option<Vec<String>>,
}

impl Released for file::Listener {
    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        skipping(deserializer, &["trusted_proxies"])
    }
}
