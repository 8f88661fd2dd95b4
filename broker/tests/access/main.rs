//! Authentication, listeners and authorization: a real `mqtt-broker` process, with clients that are not part of this
//! project.

#![allow(clippy::unwrap_used, missing_docs)]
#![allow(clippy::disallowed_methods, reason = "these processes live in real time")]

mod administrators;
mod control_characters;
mod floods;
mod hostile;
mod http_login;
mod listeners;
mod passwd;
mod rates;
mod refusals;
mod stopping;
mod tokens;
mod users;
mod wide_filters;

use mqtt_test_support::{authority, broker, client, mosquitto, token, wire};
