//! The validated configuration.

#[doc(hidden)]
pub use mqtt_node::config::Devices;
pub use mqtt_node::config::{
    CertificateFiles, ClientCertificates, ConfigError, ListenTls, Network, StorageSize, TlsVersion, UserFrom,
};

pub use crate::released::config::{Admin, Config, Peers};
pub use crate::released::listener::Listen;

/// The configuration file as it is written.
pub mod file {
    pub use crate::released::config::file::{
        Admin, Auth, Cluster, Devices, File, Jwt, Limits, Listener, ListenerTls, Logging, LoginServer, Node, PeerTls,
        Presence, Queues, Replication, Sessions, SharedSubscriptions, Storage, Telemetry, parse,
    };
}
