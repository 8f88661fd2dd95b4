//! The resources as `mqtt_operator::api` has them: with the fields, defaults and serialized form of release 0.5.
//!
//! Each type has the schema of its working type, so that `crd()` defines all that the controller reads and writes. Deliberately
//! absent: later fields, which reading skips.

#![allow(clippy::duplicated_attributes, reason = "several printer columns have the same type")]

/// Ties each released type to the working type of the same name.
macro_rules! released {
    ($($name:ident),+) => {$(
        impl super::Released for $name {
            type Working = crate::resources::$name;
        }

        impl schemars::JsonSchema for $name {
            fn inline_schema() -> bool {
                crate::resources::$name::inline_schema()
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                crate::resources::$name::schema_name()
            }

            fn schema_id() -> std::borrow::Cow<'static, str> {
                crate::resources::$name::schema_id()
            }

            fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                crate::resources::$name::json_schema(generator)
            }
        }
    )+};
}

mod auth;
mod backup;
mod behaviour;
mod bridge;
mod bridge_sides;
mod broker;
mod listeners;
mod queue;
mod status;
mod storage;
mod user;

use serde::{Serialize, de::DeserializeOwned};

use self::bridge_sides::*;
pub use self::{
    auth::*, backup::*, behaviour::*, bridge::*, broker::*, listeners::*, queue::*, status::*, storage::*, user::*,
};
use crate::resources::is_default;

/// A released type. Its working type reads all that it writes, as it must for the resources that a release has stored.
pub(super) trait Released: Serialize {
    type Working: DeserializeOwned;

    /// Later fields get their defaults.
    fn to_working(&self) -> Self::Working {
        serde_json::to_value(self).and_then(serde_json::from_value).expect("a working type reads its released form")
    }
}
