//! The rules of the volumes or the database that keep the state of the brokers.

use crate::{
    kubernetes::quantity,
    resources::{MqttBrokerSpec, Persistence},
};

/// The smallest store that a broker works with.
const BROKER_BYTES_MIN: i128 = 16 << 20;

pub(super) fn check(spec: &MqttBrokerSpec, report: &mut impl FnMut(&str, String)) {
    let Persistence { size, max_size, .. } = &spec.persistence;
    if let Some(max) = max_size.as_ref().filter(|max| quantity::milli(max) < quantity::milli(size)) {
        report("spec.persistence.maxSize", format!("is {max}, must be a quantity of at least the size of {size}"));
    }
    let Some(storage) = &spec.storage else { return };
    if storage.postgres.is_some() == storage.redis.is_some() {
        report("spec.storage", "must have either postgres or redis: set one of them".to_owned());
    }
    if spec.persistence != Persistence::default() {
        report("spec.persistence", "is for volumes, which spec.storage replaces: remove it".to_owned());
    }
    if let Some(size) =
        storage.size.as_ref().filter(|_| storage.bytes_per_broker(spec.replicas) < Some(BROKER_BYTES_MIN))
    {
        report(
            "spec.storage.size",
            format!("is {size:?}: write a quantity of at least 16Mi for each broker, such as 20Gi"),
        );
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
