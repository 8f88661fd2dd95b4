//! The streams of numbered commands: the next number of each node.

use std::collections::{BTreeMap, BTreeSet};

use mqtt_model::identity::{Incarnation, NodeId, NodeIncarnation};
use serde::{Deserialize, Serialize};

use crate::limits;

/// The next command that a shard accepts from an origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// The command with this number; those before it were applied.
    Next(u64),
    /// None: this incarnation has ended, or a later one of the node is known.
    Nothing,
}

/// The last known incarnation of each node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Streams {
    nodes: BTreeMap<NodeId, Stream>,
}

/// The last applied command of a stream, and its refused commands.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Stream {
    incarnation: Incarnation,
    pub last: u64,
    gone: bool,
    /// Publishes that were refused recently.
    refused: BTreeSet<u64>,
    /// Up to this number, refusals are forgotten.
    forgotten_to: u64,
}

impl Streams {
    pub(crate) fn expected(&self, origin: NodeIncarnation) -> Expected {
        match self.nodes.get(&origin.node) {
            Some(stream) if stream.incarnation == origin.incarnation && !stream.gone => Expected::Next(stream.last + 1),
            Some(stream) if stream.incarnation >= origin.incarnation => Expected::Nothing,
            _ => Expected::Next(1),
        }
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.keys().copied()
    }

    /// Advances the stream of `origin` to its next number. Returns the earlier incarnation that this ends, if any.
    pub(crate) fn advance(&mut self, origin: NodeIncarnation, seq: u64) -> Option<NodeIncarnation> {
        match self.nodes.get_mut(&origin.node) {
            Some(stream) if stream.incarnation == origin.incarnation => {
                stream.last = seq;
                None
            }
            _ => {
                let stream = Stream { incarnation: origin.incarnation, last: seq, ..Stream::default() };
                let earlier = self.nodes.insert(origin.node, stream).filter(|earlier| !earlier.gone)?;
                Some(NodeIncarnation { node: origin.node, incarnation: earlier.incarnation })
            }
        }
    }

    /// Remembers that a publish was refused, so that a repetition is not answered as stored (K1).
    pub(crate) fn refuse(&mut self, origin: NodeIncarnation, seq: u64) {
        if let Some(stream) = self.nodes.get_mut(&origin.node) {
            stream.refuse(seq);
        }
    }

    /// Whether a publish that was applied before may have been refused.
    pub(crate) fn may_have_refused(&self, origin: NodeIncarnation, seq: u64) -> bool {
        self.nodes.get(&origin.node).is_none_or(|stream| stream.may_have_refused(seq))
    }

    /// Ends an incarnation and all before it; their later commands are refused. False if it had ended, or a later one
    /// is known.
    pub(crate) fn end(&mut self, origin: NodeIncarnation) -> bool {
        match self.nodes.get_mut(&origin.node) {
            Some(stream) if stream.incarnation > origin.incarnation => false,
            Some(stream) if stream.incarnation == origin.incarnation => !std::mem::replace(&mut stream.gone, true),
            _ => {
                let gone = Stream { incarnation: origin.incarnation, gone: true, ..Stream::default() };
                self.nodes.insert(origin.node, gone);
                true
            }
        }
    }
}

impl Stream {
    pub(crate) fn refuse(&mut self, seq: u64) {
        self.refused.insert(seq);
        if self.refused.len() > limits::STREAM_REFUSALS_MAX {
            self.forgotten_to = self.refused.pop_first().unwrap_or_default();
        }
    }

    pub(crate) fn may_have_refused(&self, seq: u64) -> bool {
        seq <= self.forgotten_to || self.refused.contains(&seq)
    }
}
