//! Which topics cross a bridge, and what they are called on the other side. Pure.

use anyhow::{Context as _, Result, ensure};
use mqtt_client::{QoS, Subscription, SubscriptionOptions};
use mqtt_model::limits::TOPIC_LEVELS_MAX;
use mqtt_model::protocol::{has_control_character, parse_filter, valid_topic_name};
use mqtt_model::trie::Trie;

use crate::inbound::ANY_LEVEL;
use crate::limits::FILTERS_MAX;

/// What one direction changes in a message.
#[derive(Default)]
pub(crate) struct Route {
    pub strip_prefix: String,
    pub add_prefix: String,
    /// Whether the RETAIN flag is kept.
    pub retain: bool,
}

/// The topic filters with which the bridge subscribes at the other broker.
pub(crate) struct Filters {
    pub subscriptions: Vec<Subscription>,
    /// Without `$share/NAME/`.
    trie: Trie<()>,
}

impl Route {
    /// An error is the reason of a dead letter.
    pub(crate) fn topic(&self, topic: &str) -> Result<String, String> {
        let topic = [&self.add_prefix, topic.strip_prefix(&self.strip_prefix).unwrap_or(topic)].concat();
        // A broker may close the connection for such a topic, and would do so for ever.
        if has_control_character(topic.as_bytes()) {
            return Err("the topic has a control character".to_owned());
        }
        if !valid_topic_name(&topic) {
            return Err(format!(
                "with its prefixes changed, the topic is empty or has more than {TOPIC_LEVELS_MAX} levels"
            ));
        }
        Ok(topic)
    }

    /// A filter that matches what the topics of this one become, and perhaps more.
    pub(super) fn filter(&self, filter: &str) -> String {
        let Route { strip_prefix, add_prefix, .. } = self;
        let is_partly_stripped = filter
            .split_once(['+', '#'])
            .is_some_and(|(start, _)| start.len() < strip_prefix.len() && strip_prefix.starts_with(start));
        let changed = [add_prefix, filter.strip_prefix(strip_prefix).unwrap_or(filter)].concat();
        if !is_partly_stripped && parse_filter(&changed).is_some() {
            return changed;
        }
        format!("{}#", &add_prefix[..add_prefix.rfind('/').map_or(0, |slash| slash + 1)])
    }
}

impl Filters {
    pub(crate) fn new(filters: Vec<String>) -> Result<Filters> {
        ensure!(!filters.is_empty(), "name at least one topic filter, as in [\"commands/#\"]");
        ensure!(filters.len() <= FILTERS_MAX, "there are {} filters; name at most {FILTERS_MAX}", filters.len());
        let (mut subscriptions, mut trie) = (Vec::new(), Trie::new());
        for filter in filters {
            let rule = "+ and # are whole levels, and # is the last";
            let parts = parse_filter(&filter).with_context(|| format!("{filter:?} is not a topic filter: {rule}"))?;
            trie.insert(parts.filter, ());
            let options = SubscriptionOptions {
                qos: QoS::AtLeastOnce,
                // [MQTT-3.8.3-4]
                no_local: parts.share.is_none(),
                retain_as_published: true,
                retain_handling: 1,
                identifier: None,
            };
            subscriptions.push(Subscription { filter, options });
        }
        Ok(Filters { subscriptions, trie })
    }

    pub(crate) fn matches(&self, topic: &str) -> bool {
        let mut matches = false;
        self.trie.for_each_match(topic, |_, ()| matches = true);
        matches
    }

    /// A topic for each filter that it matches.
    pub(super) fn examples(&self) -> impl Iterator<Item = String> {
        let filters = self.subscriptions.iter().filter_map(|subscription| parse_filter(&subscription.filter));
        filters.map(|parts| parts.filter.replace(['+', '#'], ANY_LEVEL))
    }

    pub(super) fn unshared(&self) -> Vec<Subscription> {
        self.subscriptions.iter().filter(|subscription| !subscription.filter.starts_with("$share/")).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_covers_what_its_topics_become() {
        for (strip, add, filter, expected) in [
            ("", "", "plant/+", "plant/+"),
            ("plant/", "sites/7/", "plant/+/t", "sites/7/+/t"),
            ("plant/", "sites/7/", "office/#", "sites/7/office/#"),
            ("plant/", "sites/7/", "+/oven", "sites/7/#"),
            ("", "sites/7-", "+/oven", "sites/#"),
        ] {
            let route = Route { strip_prefix: strip.to_owned(), add_prefix: add.to_owned(), retain: true };
            assert_eq!(route.filter(filter), expected);
        }
    }
}
