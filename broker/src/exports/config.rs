//! The validated configuration.

#[doc(hidden)]
pub use mqtt_node::config::Devices;
pub use mqtt_node::config::{
    Admin, CertificateFiles, ClientCertificates, Config, ConfigError, Listen, ListenTls, Network, Peers, StorageSize,
    TlsVersion, UserFrom,
};

/// The configuration file as it is written.
pub mod file {
    pub use mqtt_node::config::file::{
        Admin, Auth, Cluster, Devices, File, Jwt, Limits, Listener, ListenerTls, Logging, LoginServer, Node, PeerTls,
        Presence, Queues, Replication, Sessions, SharedSubscriptions, Storage, Telemetry, parse,
    };
}
