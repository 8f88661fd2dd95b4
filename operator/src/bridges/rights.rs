//! The topics to which a bridge publishes what it takes from the other side, as the narrowest filters that cover them. Pure.
//!
//! A prefix is text, and may end within a level. Since a wildcard stands for a whole level, `site-` and `+/temp` become `+/temp`.

use std::collections::BTreeSet;

use mqtt_settings::bridge::resource::{KafkaSource, Subscription};

use crate::resources::Side;

pub(super) fn published(side: Side<'_>) -> BTreeSet<String> {
    let (filters, prefix) = match side {
        Side::FromKafka(source) => (of_kafka(source), &source.add_prefix),
        Side::FromMqtt(source) => (of_mqtt(&source.subscription), &source.subscription.forwarding.add_prefix),
        Side::ToMqtt(target) => match &target.inbound {
            Some(inbound) => (of_mqtt(inbound), &inbound.forwarding.add_prefix),
            None => return BTreeSet::new(),
        },
        Side::ToPostgres(_) | Side::ToHttp(_) | Side::ToKafka(_) => return BTreeSet::new(),
    };
    let prefixed = filters.iter().map(|filter| with_prefix(prefix.as_deref().unwrap_or_default(), filter));
    prefixed.filter(|filter| !filter.is_empty()).collect()
}

fn of_kafka(source: &KafkaSource) -> Vec<String> {
    if source.topic_from_key == Some(true) { vec!["#".to_owned()] } else { source.topics.clone() }
}

fn of_mqtt(subscription: &Subscription) -> Vec<String> {
    let prefix = subscription.forwarding.strip_prefix.as_deref().unwrap_or_default();
    let mut filters = Vec::new();
    for filter in subscription.filters.iter().map(|filter| unshared(filter)) {
        filters.extend(without_prefix(prefix, filter));
        // Topics that lack the prefix stay as they are. `a/#` also matches `a`.
        match filter.strip_prefix(prefix) {
            None => filters.push(filter.to_owned()),
            Some("#") => filters.extend(prefix.strip_suffix('/').map(str::to_owned)),
            Some(_) => {}
        }
    }
    filters
}

fn unshared(filter: &str) -> &str {
    filter.strip_prefix("$share/").and_then(|rest| rest.split_once('/')).map_or(filter, |(_, filter)| filter)
}

/// What is left of the topics that match the filter and have the prefix, if there are such.
fn without_prefix(prefix: &str, filter: &str) -> Option<String> {
    let (level, deeper) = filter.split_once('/').map_or((filter, None), |(level, deeper)| (level, Some(deeper)));
    match prefix.split_once('/') {
        _ if level == "#" => Some(level.to_owned()),
        Some((first, rest)) => without_prefix(rest, deeper.filter(|_| level == "+" || level == first)?),
        None if level == "+" => Some(filter.to_owned()),
        None => filter.strip_prefix(prefix).map(str::to_owned),
    }
}

fn with_prefix(prefix: &str, filter: &str) -> String {
    let whole_levels = &prefix[..prefix.rfind('/').map_or(0, |slash| slash + 1)];
    format!("{}{filter}", if filter.starts_with(['+', '#']) { whole_levels } else { prefix })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;
    use crate::{resources::MqttBridgeSpec, users::is_filter};

    fn rights(kind: &str, mut source: Value) -> Vec<String> {
        (source["url"], source["brokers"]) = (json!("mqtt://other"), json!(["other:9092"]));
        let spec = json!({"brokerRef": {"name": "mqtt"}, "from": {kind: source}});
        Vec::from_iter(published(serde_json::from_value::<MqttBridgeSpec>(spec).unwrap().side().unwrap()))
    }

    fn is_match(filter: &str, topic: &str) -> bool {
        let mut levels = topic.split('/');
        for wanted in filter.split('/') {
            if wanted == "#" {
                return true;
            }
            if levels.next().is_none_or(|level| wanted != "+" && wanted != level) {
                return false;
            }
        }
        levels.next().is_none()
    }

    #[test]
    fn the_rights_are_no_wider_than_needed() {
        let rows: [(&str, &str, &[&str]); 9] = [
            ("mqtt", "{filters: [a/+/b, '$share/g/c']}", &["a/+/b", "c"]),
            ("mqtt", "{filters: ['#', $SYS/#], addPrefix: x/}", &["x/#", "x/$SYS/#"]),
            ("mqtt", "{filters: [a/+/b, c], stripPrefix: a/, addPrefix: x/}", &["x/+/b", "x/c"]),
            ("mqtt", "{filters: [a/#], stripPrefix: a/, addPrefix: x/}", &["x/#", "x/a"]),
            ("mqtt", "{filters: [+/b], stripPrefix: a/}", &["+/b", "b"]),
            ("mqtt", "{filters: [+/b, c], addPrefix: x/site-}", &["x/+/b", "x/site-c"]),
            ("kafka", "{topics: [a, b]}", &["a", "b"]),
            ("kafka", "{topics: [a], addPrefix: x/}", &["x/a"]),
            ("kafka", "{topics: [a], addPrefix: x/, topicFromKey: true}", &["x/#"]),
        ];
        for (kind, source, expected) in rows {
            assert_eq!(rights(kind, serde_yaml::from_str(source).unwrap()), expected, "{source}");
        }
    }

    proptest! {
        #[test]
        fn the_rights_cover_every_topic_that_can_arrive(
            filter in "((a|ab|[+]|)/){0,2}(a|ab|[+]|#)",
            strip in "[ab/]{0,3}",
            add in "[x/]{0,2}",
        ) {
            let rights = rights("mqtt", json!({"filters": [filter], "stripPrefix": strip, "addPrefix": add}));
            prop_assert!(rights.iter().all(|right| is_filter(right)), "{rights:?}");
            let longer = |topics: &Vec<String>| Some(topics.iter().flat_map(|one| ["a", "b", "/"].map(|end| format!("{one}{end}"))).collect());
            let topics = std::iter::successors(Some(vec![String::new()]), longer).skip(1).take(5).flatten();
            for topic in topics.filter(|topic| is_match(&filter, topic)) {
                let local = format!("{add}{}", topic.strip_prefix(&strip).unwrap_or(&topic));
                prop_assert!(local.is_empty() || rights.iter().any(|right| is_match(right, &local)), "{local} {rights:?}");
            }
        }
    }
}
