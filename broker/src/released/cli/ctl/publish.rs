//! The arguments of `mqtt-broker ctl publish`.

use clap::Subcommand;
use mqtt_ctl::flags::PublishArguments;

/// What `mqtt-broker ctl` can publish by the admin API.
#[derive(Clone, Debug, Subcommand)]
pub enum PublishQuestion {
    /// Publish a message by the admin API, without an MQTT login, and wait until it is acknowledged
    Publish(Box<PublishArguments>),
}
