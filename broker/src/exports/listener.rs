//! Accepts client connections and distributes them to the workers, which perform the handshakes.

#[doc(hidden)]
pub use mqtt_frontend::listener::TurnTaking;
pub use mqtt_frontend::listener::{
    Accepted, Certificates, ClientCapacity, ConnectionInfo, ConnectionPermit, HandshakeError, ListenerState,
    PendingConnection, StepScheduler, bind, bind_all,
};

pub use crate::released::listener::{run, run_counting};

/// The PROXY protocol, versions 1 and 2, by which a load balancer names the client's address.
pub mod proxy {
    pub use mqtt_frontend::listener::proxy::read;
}

/// Connections within the process, by which the admin API publishes.
pub mod requests {
    pub use mqtt_frontend::listener::requests::USER_PROPERTY;
}

/// The settings of a listener, checked by the configuration.
pub mod settings {
    pub use mqtt_frontend::listener::settings::{
        CertificateFiles, ClientCertificates, ListenTls, Network, TlsVersion, UserFrom,
    };

    pub use crate::released::listener::Listen;
}

/// TLS for clients.
pub mod tls {
    pub use mqtt_frontend::listener::tls::{Loaded, load};
}

/// The HTTP request that starts MQTT over WebSocket (RFC 6455, section 4.2), and its answer.
pub mod upgrade {
    pub use mqtt_frontend::listener::upgrade::answer;
}
