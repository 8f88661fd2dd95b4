//! The environment variables with credentials, for a container without mounted files.

use std::fmt;

/// The name of the only user.
pub const USER: &str = "MQTT_BROKER_USER";
/// The password of that user.
pub const PASSWORD: &str = "MQTT_BROKER_PASSWORD";
/// A token of the admin API.
pub const ADMIN_TOKEN: &str = "MQTT_BROKER_ADMIN_TOKEN";

/// A password or a token, which `Debug` does not show.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}
