//! The last subscriber that has slowed a publisher for long. The publisher sees only late acknowledgements, so a finding names the cause.

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::cut;
use crate::limits::SLOW_SUBSCRIBER_SHOWN;

/// A subscriber that lags, and one of the publishers that wait for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SlowSubscriber {
    /// The client id of the subscriber.
    pub client_id: String,
    /// That of the publisher.
    pub publisher: String,
}

/// The last one, and when its publisher last waited.
#[derive(Debug, Default)]
pub(super) struct SlowSubscribers(Option<(SlowSubscriber, Instant)>);

impl SlowSubscribers {
    pub(super) fn note(&mut self, client_id: &str, publisher: &str, now: Instant) {
        let (client_id, publisher) = (cut(client_id).to_owned(), cut(publisher).to_owned());
        self.0 = Some((SlowSubscriber { client_id, publisher }, now));
    }

    pub(super) fn recent(&self, now: Instant) -> Option<SlowSubscriber> {
        self.0.as_ref().filter(|(_, at)| now < *at + SLOW_SUBSCRIBER_SHOWN).map(|(subscriber, _)| subscriber.clone())
    }
}
