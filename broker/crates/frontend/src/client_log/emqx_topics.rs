//! The last clients that have used EMQX's `$queue/` and `$delayed/`. Here these are ordinary topics: the client is acknowledged, and
//! nothing arrives, so only a finding can tell its owner.

use tokio::time::Instant;

use super::cut;
use crate::limits::EMQX_TOPIC_SHOWN;

/// A prefix that has a meaning in EMQX.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EmqxPrefix {
    /// `$queue/FILTER`, a shared subscription without a group.
    Queue,
    /// `$delayed/SECONDS/TOPIC`, a message that is published later.
    Delayed,
}

/// For each prefix, the id of its last client and the time.
#[derive(Debug, Default)]
pub(super) struct EmqxTopics([Option<(String, Instant)>; 2]);

impl EmqxTopics {
    pub(super) fn note(&mut self, prefix: EmqxPrefix, client_id: &str, now: Instant) {
        self.0[prefix as usize] = Some((cut(client_id).to_owned(), now));
    }

    pub(super) fn recent_client(&self, prefix: EmqxPrefix, now: Instant) -> Option<String> {
        let (client_id, at) = self.0[prefix as usize].as_ref()?;
        (now < *at + EMQX_TOPIC_SHOWN).then(|| client_id.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_named_for_its_prefix_and_for_a_while() {
        let (mut topics, now) = (EmqxTopics::default(), Instant::now());
        topics.note(EmqxPrefix::Delayed, "timer", now);
        assert_eq!(topics.recent_client(EmqxPrefix::Delayed, now).as_deref(), Some("timer"));
        assert_eq!(topics.recent_client(EmqxPrefix::Queue, now), None);
        assert_eq!(topics.recent_client(EmqxPrefix::Delayed, now + EMQX_TOPIC_SHOWN), None);
    }
}
