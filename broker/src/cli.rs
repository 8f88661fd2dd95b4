//! The command line, and the commands that work on a node from outside: `ctl`, `passwd` and `recover`.

mod admin_client;
mod ctl;
mod mqtt_client;
mod passwd;
mod recover;

pub(crate) use admin_client::AdminClient;
pub use ctl::ctl;
pub use passwd::{generate_passwords, passwd};
pub use recover::recover;

pub use crate::config::flags::*;
