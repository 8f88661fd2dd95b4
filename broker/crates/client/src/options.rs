//! What a client asks of the broker, and who it says it is.

use std::time::Duration;

use mqtt_model::message::{QoS, SubscriptionOptions};
use mqtt_model::protocol::Version;

use crate::event::Message;

/// The settings of a session and of its connections.
#[derive(Clone, Debug)]
pub struct Options {
    /// The version of MQTT. Before 5.0, properties and reason codes are not sent.
    pub version: Version,
    /// If it is empty, the broker assigns another at each connection.
    pub client_id: String,
    /// How long the session outlives a connection. With 0, each connection deletes an earlier session and begins a new one. With more,
    /// it continues the session; before 5.0, the broker decides how long it keeps that.
    pub session_expiry_seconds: u32,
    /// Keep Alive, unless the broker demands another; 0 turns it off.
    pub keep_alive_seconds: u16,
    /// How long each step of connecting and of disconnecting may take.
    pub timeout: Duration,
    /// A connection on which the broker is silent for so long has failed. After a quarter of it, the client sends a PINGREQ.
    pub silence_max: Duration,
    /// Published messages whose exchange has not ended. No more of them are in flight than the broker's Receive Maximum allows.
    pub window: usize,
    /// The window is also full when its messages have so many bytes.
    pub window_bytes: usize,
    /// Receive Maximum: messages above QoS 0 that the caller has not acknowledged. A broker may send more, up to 65,535.
    pub receive_maximum: u16,
    /// Maximum Packet Size. A broker of 5.0 discards larger messages without a word, and a larger packet ends the connection.
    pub packet_bytes_max: u32,
    /// The broker is not told `packet_bytes_max`, and a message that is larger or invalid becomes an
    /// [`Event::Unreadable`](crate::Event::Unreadable).
    pub reports_unreadable: bool,
    /// CONNECT has a Request Problem Information of 1, instead of leaving it at that default.
    pub asks_about_problems: bool,
    /// The message that the broker publishes if a connection ends without DISCONNECT.
    pub will: Option<Message>,
}

/// Who a client is. It has no `Debug`, so that it gets into no log.
#[derive(Clone, Default)]
pub struct Credentials {
    /// The user name.
    pub user_name: Option<String>,
    /// The password. Before 5.0, it is only sent with a user name.
    pub password: Option<Vec<u8>>,
    /// Authentication Method and Authentication Data of 5.0, for a method that needs no AUTH packet.
    pub authentication: Option<(String, Vec<u8>)>,
}

/// A topic filter with its options.
#[derive(Clone, Debug)]
pub struct Subscription {
    /// The topic filter.
    pub filter: String,
    /// Before 5.0, only the QoS is sent. The identifier is never sent.
    pub options: SubscriptionOptions,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            version: Version::V5,
            client_id: String::new(),
            session_expiry_seconds: 0,
            keep_alive_seconds: 60,
            timeout: Duration::from_secs(10),
            silence_max: Duration::from_secs(60),
            window: 1024,
            window_bytes: 16 << 20,
            receive_maximum: u16::MAX,
            packet_bytes_max: 16 << 20,
            reports_unreadable: false,
            asks_about_problems: false,
            will: None,
        }
    }
}

impl Subscription {
    /// A subscription with the default options.
    pub fn new(filter: impl Into<String>, qos: QoS) -> Subscription {
        Subscription { filter: filter.into(), options: SubscriptionOptions { qos, ..SubscriptionOptions::default() } }
    }
}
