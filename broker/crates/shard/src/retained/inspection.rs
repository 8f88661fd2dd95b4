//! The administrators' view of a shard's retained messages: as a tree, and by filter. It leaves out those of the probe.

use std::ops::ControlFlow;
use std::sync::Arc;

use mqtt_model::message::Message;
use mqtt_model::trie::LevelPage;

use crate::limits::RETAINED_PAGE_STEPS_MAX;
use crate::state_machine::{Shard, Totals};

/// The broker's probe retains its messages below this topic.
pub const PROBE_TOPIC: &str = "$SYS/broker/probe";

/// A level in the tree of retained messages.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RetainedLevel {
    /// The message of the topic that ends with this level.
    pub message: Option<Message>,
    /// Topics below it have messages.
    pub has_children: bool,
}

impl Shard {
    /// The figures of the shard without the retained messages of the probe, of which each node has one in it.
    pub fn totals_of_clients(&self) -> Totals {
        let mut totals = self.totals();
        let following = self.retained.after(Some(PROBE_TOPIC)).map(|entry| entry.view().message);
        for message in following.take_while(|message| is_of_probe(message.topic)) {
            totals.retained_items -= 1;
            totals.retained_bytes -= message.size();
        }
        totals
    }

    /// Adds the levels that follow `prefix`, which is empty or ends with `/`.
    pub fn retained_levels(&self, prefix: &str, page: &mut LevelPage<RetainedLevel>) {
        for (name, kept, has_children) in self.retained.messages.levels(prefix, page.after(), PROBE_TOPIC) {
            let Some(level) = page.entry(name) else { return };
            level.has_children |= has_children;
            if let Some(kept) = kept {
                level.message = Some(kept.message());
            }
        }
    }

    /// Visits some of the topics after `after` that match `filter`. Returns the topic after which to continue; `None` at the end.
    pub fn retained_topics(
        &self,
        filter: &str,
        after: Option<&str>,
        mut visit: impl FnMut(&Arc<str>) -> ControlFlow<()>,
    ) -> Option<Arc<str>> {
        self.retained.search(filter, after, RETAINED_PAGE_STEPS_MAX, |message| match is_of_probe(message.topic) {
            true => ControlFlow::Continue(()),
            false => visit(&message.topic.into()),
        })
    }
}

fn is_of_probe(topic: &str) -> bool {
    topic.strip_prefix(PROBE_TOPIC).is_some_and(|rest| rest.starts_with('/'))
}
