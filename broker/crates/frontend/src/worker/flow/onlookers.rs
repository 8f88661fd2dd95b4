//! Keeps a subscriber that only looks on from ending the protection of one that [lags](super::laggards).
//!
//! An *onlooker* of a message gets it at QoS 0, or not at all because of No Local or its rights. Its route looks like any other, and
//! whether it looks on depends on the message. So a worker with slow subscribers names some of their topics and publishers, and every
//! worker marks its routes that have only onlookers and laggards for these. While nobody is slow, onlookers cost nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::identity::stable_hash;
use mqtt_model::message::{Message, QoS};
use mqtt_model::shared_subscription::shared_filter;
use mqtt_model::trie::levels::matches;
use mqtt_shard::bus::RouteOwner;
use mqtt_shard::limits::FILTER_BYTES_MAX;

use crate::limits::{
    LAG_SUBSCRIPTIONS_PER_SESSION_MAX, NAMED_TOPIC_MS, NAMED_TOPIC_SAMPLES_MAX, NAMED_TOPICS_MAX, NAMED_TOPICS_STEP,
    ONLOOKERS_WORK_MAX,
};
use crate::router::{Mark, NamedTopic, Subscriber};
use crate::session::Session;
use crate::worker::{Connections, Core, ticks};

/// The work for a topic in [`ONLOOKERS_WORK_MAX`].
const TOPIC_WORK: usize = 64;

/// The topics that a worker has named, and since which tick.
pub(super) type NamedTopics = BTreeMap<NamedTopic, u32>;

impl Connections {
    /// Whether a subscriber gets a message of this topic above QoS 0, and does not lag. A persistent session never does: its shard
    /// stores the message.
    pub(super) fn keeps_up(&self, subscriber: &Subscriber, topic: &str, is_publisher: impl Fn(&str) -> bool) -> bool {
        subscriber.qos > QoS::AtMostOnce
            && self.at(subscriber.slot).is_some_and(|connection| {
                connection.session().is_some_and(|session| {
                    (subscriber.persistent || !session.backlog().is_lagging())
                        && !(subscriber.no_local && is_publisher(&session.params.client_id))
                        && connection.may_read(topic, false)
                })
            })
    }
}

impl Core {
    /// Called at every tick: updates the topics that this worker names. It begins before a subscriber lags, so that the marks come in time.
    pub(super) fn name_topics(&mut self, named: &mut NamedTopics) {
        let (now, samples) = (self.now(), self.sample_backlogs());
        if samples.is_empty() {
            return named.clear();
        }
        // The marks that a topic has caused would end with it, and publishers would run ahead until it is named again.
        named.retain(|named, since| {
            now < *since + ticks(NAMED_TOPIC_MS) || !self.router.keeps_up_by_marks(&named.topic)
        });
        let most = NAMED_TOPICS_MAX.min(named.len() + NAMED_TOPICS_STEP);
        for message in samples.iter().filter(|message| message.topic.len() <= FILTER_BYTES_MAX) {
            if named.len() < NAMED_TOPICS_STEP || (named.len() < most && self.router.keeps_up_by_marks(&message.topic))
            {
                let (topic, publisher) = (message.topic.clone(), stable_hash(message.publisher.as_bytes()));
                named.entry(NamedTopic { topic, publisher }).or_insert(now);
            }
        }
    }

    /// The marks for this worker's onlookers of the topics that any worker has named.
    pub(super) fn marks_of_onlookers(&mut self) -> BTreeSet<Mark> {
        let (mut marks, mut work) = (BTreeSet::new(), 0);
        for named in Vec::from_iter(self.router.named_topics().take(ONLOOKERS_WORK_MAX / TOPIC_WORK).cloned()) {
            work += TOPIC_WORK + self.router.find(&named.topic).local().map(<[Subscriber]>::len).sum::<usize>();
            marks.extend(self.marks_of_members(&named.topic));
            for filter in self.filters_of_onlookers(&named) {
                marks.extend(self.marks_of_filter(&filter));
            }
            if work >= ONLOOKERS_WORK_MAX {
                break;
            }
        }
        marks
    }

    /// The newest messages above QoS 0 of each slow subscriber; none if publishers wait for all anyway.
    fn sample_backlogs(&self) -> Vec<Message> {
        if self.connections.limits.wait_for_slow_subscribers {
            return Vec::new();
        }
        let sessions = self.connections.slow.congested().filter_map(|key| self.connections.session_at(key.slot));
        let backlogs = Vec::from_iter(sessions.map(Session::backlog).filter(|backlog| backlog.acknowledged() > 0));
        let each = NAMED_TOPIC_SAMPLES_MAX.div_ceil(backlogs.len().max(1));
        let newest = backlogs.into_iter().flat_map(|backlog| backlog.newest_acknowledged().take(each));
        newest.take(NAMED_TOPIC_SAMPLES_MAX).cloned().collect()
    }

    /// This worker's filters that match a topic, and of whose subscribers none keeps up with it.
    fn filters_of_onlookers(&mut self, NamedTopic { topic, publisher }: &NamedTopic) -> Vec<Arc<str>> {
        let Core { router, connections, .. } = self;
        let is_publisher = |client_id: &str| stable_hash(client_id.as_bytes()) == *publisher;
        let has_none =
            |subscribers: &[Subscriber]| !subscribers.iter().any(|one| connections.keeps_up(one, topic, is_publisher));
        // A search does not tell the text of a filter, but any of its subscribers does.
        let firsts = router.find(topic).local().filter(|subscribers| has_none(subscribers)).filter_map(<[_]>::first);
        let sessions = Vec::from_iter(firsts.filter_map(|first| connections.session_at(first.slot)));
        let subscriptions = sessions
            .into_iter()
            .flat_map(|session| session.subscriptions.iter().take(LAG_SUBSCRIPTIONS_PER_SESSION_MAX));
        let filters = subscriptions.map(|subscription| &subscription.filter);
        let matching =
            filters.filter(|filter| shared_filter(filter).is_none() && matches(filter.as_bytes(), topic.as_bytes()));
        matching.filter(|filter| has_none(router.subscribers(filter))).cloned().collect()
    }

    /// The marks for this worker's members of shared subscriptions at QoS 0. A member has no No Local, and may read all of its filter.
    fn marks_of_members(&mut self, topic: &str) -> Vec<Mark> {
        let (own, found) = (RouteOwner::Worker(self.index), self.router.find(topic));
        let members = found.shared().flat_map(|group| group.ephemeral_members_of(own));
        let onlookers =
            members.filter(|(text, _)| found.member(text).is_some_and(|member| member.qos == QoS::AtMostOnce));
        onlookers.map(|(_, hash)| Mark::Onlooker(hash)).collect()
    }
}
