//! The rules of the database that keeps the state of the brokers.

use crate::api::{MqttBrokerSpec, Persistence};

pub(super) fn check(spec: &MqttBrokerSpec, report: &mut impl FnMut(&str, String)) {
    let Some(storage) = &spec.storage else { return };
    if storage.postgres.is_some() == storage.redis.is_some() {
        report("spec.storage", "must have either postgres or redis: set one of them".to_owned());
    }
    if spec.persistence != Persistence::default() {
        report("spec.persistence", "is for volumes, which spec.storage replaces: remove it".to_owned());
    }
    let schema = storage.database().and_then(|(database, _)| database.schema.as_ref());
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '_';
    if let Some(schema) = schema.filter(|schema| schema.is_empty() || !schema.chars().all(is_plain)) {
        report(
            "spec.storage",
            format!("has the schema {schema:?}, which must hold only small letters, digits and '_'"),
        );
    }
}
