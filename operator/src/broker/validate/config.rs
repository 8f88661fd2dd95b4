//! The rules of `spec.config`. Deliberately absent: its values, which the brokers check.

use serde_json::Value;

use crate::resources::{MOVED_KEYS, MovedKey, MqttBrokerSpec, RESERVED_CONFIG_KEYS};

pub(super) fn check(spec: &MqttBrokerSpec, report: &mut impl FnMut(&str, String)) {
    for section in RESERVED_CONFIG_KEYS {
        for path in spec.config.get(section).map(|written| reserved_paths(section, written)).unwrap_or_default() {
            let message = "is set by the operator: remove it and use the fields of spec";
            report(&format!("spec.config.{path}"), message.to_owned());
        }
    }
    for settings in MOVED_KEYS.map(|moved| moved.settings(spec)) {
        let Some(((first, wanted), others)) = settings.split_first() else { continue };
        for (path, value) in others.iter().filter(|(_, value)| value != wanted) {
            report(path, format!("is {value}, but {first} is {wanted}: they are the same setting, remove one of them"));
        }
    }
}

/// What is refused of a reserved section: the keys beside its moved keys, or all of it if it has none.
fn reserved_paths(section: &str, written: &Value) -> Vec<String> {
    let keys = written.as_object().into_iter().flat_map(|keys| keys.keys());
    let (moved, others): (Vec<_>, Vec<_>) =
        keys.partition(|key| MovedKey::in_section(section).any(|moved| moved.key == *key));
    if moved.is_empty() {
        vec![section.to_owned()]
    } else {
        others.iter().map(|key| format!("{section}.{key}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::{broker::validate::validate, fixtures::broker};

    #[test]
    fn a_conflict_or_a_reserved_key_is_named() {
        for (spec, words) in [
            (
                "{limits: {tcpKeepaliveSeconds: 1}, config: {tcp_keepalive_seconds: 2}}",
                "spec.config.tcp_keepalive_seconds: is 2, but spec.limits.tcpKeepaliveSeconds is 1: they are the same setting",
            ),
            (
                "{limits: {waitForSlowSubscribers: true}, config: {limits: {wait_for_slow_subscribers: false}}}",
                "spec.config.limits.wait_for_slow_subscribers: is false, but spec.limits.waitForSlowSubscribers is true",
            ),
            (
                "{config: {consumer_stall_seconds: 2, queues: {consumer_stall_seconds: 3}}}",
                "spec.config.consumer_stall_seconds: is 2, but spec.config.queues.consumer_stall_seconds is 3",
            ),
            (
                "{config: {queues: {consumer_stall_seconds: 2, bytes_max: 1}}}",
                "spec.config.queues.bytes_max: is set by the",
            ),
            ("{config: {limits: {consumer_stall_seconds: 2}}}", "spec.config.limits: is set by the operator"),
        ] {
            let said = validate(&broker(spec)).unwrap_err().to_string();
            assert!(said.starts_with(words), "{said}");
        }
    }

    #[test]
    fn places_that_agree_are_no_conflict() {
        validate(&broker("{queues: {consumerStallSeconds: 5}, config: {consumer_stall_seconds: 5}}")).unwrap();
    }
}
