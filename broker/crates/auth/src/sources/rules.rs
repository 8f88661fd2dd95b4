//! Rules in the configuration as a source.

mod settings;

use futures_util::future::LocalBoxFuture;
pub use mqtt_settings::sources::file::{Permission, RuleAction, RuleSettings};

pub(crate) use self::settings::{is_true, rule_of_json, texts};
use super::{Check, Gate, Role, Source, Unavailable};
use crate::{Rules, Ruling};

impl Source for Rules {
    fn role(&self) -> Role {
        Role { logins: false, topics: true, is_remote: false }
    }

    fn authorize<'a>(&'a self, check: Check<'a>, _: &'a Gate) -> LocalBoxFuture<'a, Result<Ruling, Unavailable>> {
        Box::pin(async move { Ok(check.by_rules(self)) })
    }

    fn rules(&self) -> Option<&Rules> {
        Some(self)
    }
}
