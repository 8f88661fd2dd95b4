//! The frames on a link: each is a length followed by one [`Frame`] in postcard.
//!
//! New variants go to the end, so that neighbouring versions understand each other. The bodies of Raft and shard frames
//! are opaque here.

use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{GroupId, Incarnation, NodeId, NodeIncarnation, ShardId};
use mqtt_model::message::Message;
use mqtt_replication::Position;
use serde::{Deserialize, Serialize};

/// The newest version of this protocol that this node speaks. It tells peers which cluster versions the node supports.
pub const PROTOCOL: u16 = ClusterVersion::NEWEST.link_protocol();

/// The oldest version that this node speaks. It demands a later one by its cluster version.
pub const PROTOCOL_MIN: u16 = ClusterVersion::OLDEST_SERVING.link_protocol();

/// The first frame in both directions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The newest version that the sender speaks.
    pub protocol: u16,
    /// The oldest version that the sender speaks.
    pub protocol_min: u16,
    /// The cluster of the sender; `None` if it belongs to none.
    pub cluster: Option<u64>,
    /// The node and its incarnation.
    pub origin: NodeIncarnation,
    /// A random number of the process, which distinguishes two processes with one identity.
    pub process: u64,
    /// Its name, unique within a cluster.
    pub name: String,
    /// Address at which peers reach it.
    pub address: String,
    /// Version of its software, for display.
    pub version: String,
}

impl Hello {
    /// The newest version that both ends speak; `None` if there is none. Both ends compute the same.
    pub fn agreed_protocol(&self, other: &Hello) -> Option<u16> {
        let newest = self.protocol.min(other.protocol);
        (newest >= self.protocol_min.max(other.protocol_min)).then_some(newest)
    }
}

/// Any frame after the hello.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Frame {
    /// Keeps an idle link alive.
    Ping,
    /// A call between members of a Raft group. Answered by [`Frame::Answer`].
    Raft {
        /// Number chosen by the caller.
        call: u64,
        /// The group.
        group: GroupId,
        /// The request, encoded by `replication`.
        request: Bytes,
    },
    /// A request to the leader of a group. Answered by [`Frame::Answer`].
    Ask {
        /// Number chosen by the caller.
        call: u64,
        /// A `ControlRequest` in postcard.
        request: Bytes,
    },
    /// The answer to a call; `None` if the peer has no such group.
    Answer {
        /// The number of the call.
        call: u64,
        /// The encoded answer.
        answer: Option<Bytes>,
    },
    /// A frame between the shard hosts of two nodes.
    Shard(Bytes),
    /// A frame between the routing tables of two nodes.
    Route(RouteFrame),
    /// Messages for the connected subscribers of the receiver.
    Forward {
        /// Grows by one with each batch. One that comes again may be without its messages, which the receiver has.
        number: u64,
        /// The messages, in the order in which they were published.
        messages: Vec<Message>,
    },
    /// The workers of the receiver of [`Frame::Forward`] have gone through this batch, and its subscribers taken all but some
    /// messages.
    Forwarded {
        /// Number of the batch.
        number: u64,
        /// Positions of messages that wait for a slow subscriber: [`Frame::Taken`] follows for them.
        held: Vec<u32>,
    },
    /// Subscribers have now taken messages that were held.
    Taken {
        /// Number of the batch.
        number: u64,
        /// Positions of the messages in the batch.
        places: Vec<u32>,
    },
    /// Sent to a member before all other frames except pings: what the sender knows about the member's promises.
    Known {
        /// The member's latest incarnation.
        incarnation: Incarnation,
        /// The random number of that incarnation's process.
        process: u64,
        /// For each group, the last committed entry that the member has reported as durable. Term 0: unknown.
        promised: Vec<(GroupId, Position)>,
    },
    /// The cluster was recovered without the receiver, which has no place in it any more.
    GivenUp {
        /// How often it has been recovered.
        recoveries: u32,
    },
}

impl Frame {
    /// Its name in the log.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Frame::Ping => "ping",
            Frame::Raft { .. } => "raft",
            Frame::Ask { .. } => "ask",
            Frame::Answer { .. } => "answer",
            Frame::Shard(_) => "shard",
            Frame::Route(_) => "route",
            Frame::Forward { .. } => "forward",
            Frame::Forwarded { .. } => "forwarded",
            Frame::Taken { .. } => "taken",
            Frame::Known { .. } => "known",
            Frame::GivenUp { .. } => "given up",
        }
    }
}

/// The source of the filters in a route frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RouteSource {
    /// The connected subscribers of the sender.
    Node,
    /// The persistent sessions of a shard that the sender leads.
    Shard {
        /// The shard.
        shard: ShardId,
        /// The leader's term.
        term: u64,
    },
    /// The persistent sessions of a shard that the sender does not lead, as its last leader has announced them.
    Heard {
        /// The shard.
        shard: ShardId,
        /// The term of that leader.
        term: u64,
        /// The leader.
        leader: NodeId,
    },
}

/// Routes between two nodes. A link starts with the complete list of each source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RouteFrame {
    /// All filters of a source, with those of the [parts](RouteFrame::Part) before: replaces what was known of it.
    Whole {
        /// Incremented by each `Whole` and [`RouteFrame::Changes`] frame on a link.
        number: u64,
        /// The source of the filters.
        source: RouteSource,
        /// All of them, or the last.
        filters: Vec<Arc<str>>,
    },
    /// Changes of a source, in order.
    Changes {
        /// Numbered like `Whole`.
        number: u64,
        /// The source of the filters.
        source: RouteSource,
        /// Each filter, and whether the source still wants it.
        changes: Vec<(Arc<str>, bool)>,
    },
    /// All workers of the sender have applied the route frames up to this number.
    Applied {
        /// Number of the route frame.
        number: u64,
    },
    /// Asks for [`RouteFrame::Synced`] once the receiver counts the sender among the members that routes must reach.
    Sync {
        /// The control version at which the sender joined.
        version: u64,
    },
    /// Everything that the sender of this frame wants was announced before it.
    Synced {
        /// The version from [`RouteFrame::Sync`].
        version: u64,
    },
    /// Some filters of a source that has more than a frame should: [`RouteFrame::Whole`] follows.
    Part {
        /// The source of the filters.
        source: RouteSource,
        /// Some of them.
        filters: Vec<Arc<str>>,
    },
    /// Asks a member that serves clients for the filters of shards whose leaders do not announce them. Answered by lists of
    /// [`RouteSource::Heard`], as far as it knows them.
    Recall {
        /// The shards.
        shards: Vec<ShardId>,
    },
}

/// The node at the other end of a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The node and its incarnation.
    pub origin: NodeIncarnation,
    /// The random number of its process.
    pub process: u64,
    /// Name of the node.
    pub name: String,
    /// Address at which peers reach it.
    pub address: String,
    /// Version of its software.
    pub version: String,
    /// Version of the link protocol on this link.
    pub protocol: u16,
}

impl Peer {
    /// Id of the node.
    pub fn node(&self) -> NodeId {
        self.origin.node
    }

    /// The newest cluster version that both ends support.
    pub(crate) fn link_version(&self) -> ClusterVersion {
        ClusterVersion::from_link_protocol(self.protocol)
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use mqtt_model::message::MessageFields;
    use serde::de::DeserializeOwned;

    use super::*;

    const ORIGIN: NodeIncarnation = NodeIncarnation { node: NodeId(2), incarnation: Incarnation(3) };

    /// Version 0 of the frames, made up for these tests: the release before the first one would have had these.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum OlderFrame {
        Ping,
        Raft { call: u64, group: GroupId, request: Bytes },
        Ask { call: u64, request: Bytes },
        Answer { call: u64, answer: Option<Bytes> },
        Shard(Bytes),
    }

    fn decoded<T: DeserializeOwned + PartialEq + Debug>(bytes: &[u8], expected: &T) {
        assert_eq!(postcard::from_bytes::<T>(bytes).as_ref(), Ok(expected), "{bytes:x?}");
    }

    /// If this fails, a node of this version no longer understands its neighbours during a rolling upgrade. Never change
    /// the bytes: append a variant, or raise [`PROTOCOL`] and convert.
    #[test]
    fn the_bytes_of_frames_never_change() {
        let message =
            Message::new(MessageFields { topic: "t".into(), payload: Bytes::from_static(b"p"), ..Default::default() });
        let source = RouteSource::Shard { shard: ShardId(5), term: 6 };
        let heard = RouteSource::Heard { shard: ShardId(5), term: 6, leader: NodeId(2) };
        let table: [(Frame, &[u8]); 16] = [
            (Frame::Ping, &[0]),
            (
                Frame::Raft { call: 300, group: GroupId(1), request: Bytes::from_static(b"r") },
                &[1, 0xac, 2, 1, 1, b'r'],
            ),
            (Frame::Ask { call: 1, request: Bytes::from_static(b"q") }, &[2, 1, 1, b'q']),
            (Frame::Answer { call: 1, answer: Some(Bytes::from_static(b"a")) }, &[3, 1, 1, 1, b'a']),
            (Frame::Shard(Bytes::from_static(b"s")), &[4, 1, b's']),
            (
                Frame::Route(RouteFrame::Whole { number: 1, source: RouteSource::Node, filters: vec!["f".into()] }),
                &[5, 0, 1, 0, 1, 1, b'f'],
            ),
            (
                Frame::Route(RouteFrame::Changes { number: 2, source, changes: vec![("f".into(), true)] }),
                &[5, 1, 2, 1, 5, 6, 1, 1, b'f', 1],
            ),
            (Frame::Route(RouteFrame::Applied { number: 2 }), &[5, 2, 2]),
            (Frame::Route(RouteFrame::Sync { version: 9 }), &[5, 3, 9]),
            (Frame::Route(RouteFrame::Synced { version: 9 }), &[5, 4, 9]),
            (Frame::Route(RouteFrame::Part { source: heard, filters: vec![] }), &[5, 5, 2, 5, 6, 2, 0]),
            (Frame::Route(RouteFrame::Recall { shards: vec![ShardId(5)] }), &[5, 6, 1, 5]),
            (
                Frame::Forward { number: 1, messages: vec![message] },
                &[6, 1, 1, 1, b't', 1, b'p', 0, 0, 0, 0, 0, 0, 0, 0],
            ),
            (Frame::Forwarded { number: 1, held: vec![0] }, &[7, 1, 1, 0]),
            (Frame::Taken { number: 1, places: vec![0] }, &[8, 1, 1, 0]),
            (
                Frame::Known {
                    incarnation: Incarnation(3),
                    process: 4,
                    promised: vec![(GroupId(1), Position { term: 2, index: 5 })],
                },
                &[9, 3, 4, 1, 1, 2, 5],
            ),
        ];
        for (frame, bytes) in table {
            assert_eq!(postcard::to_stdvec(&frame).as_deref(), Ok(bytes), "{frame:?}");
            decoded(bytes, &frame);
        }
    }

    #[test]
    fn neighbouring_versions_understand_each_other() {
        let request = Bytes::from_static(b"r");
        let older = [
            (OlderFrame::Ping, Frame::Ping),
            (
                OlderFrame::Raft { call: 1, group: GroupId(2), request: request.clone() },
                Frame::Raft { call: 1, group: GroupId(2), request: request.clone() },
            ),
            (OlderFrame::Ask { call: 1, request: request.clone() }, Frame::Ask { call: 1, request: request.clone() }),
            (OlderFrame::Answer { call: 1, answer: None }, Frame::Answer { call: 1, answer: None }),
            (OlderFrame::Shard(request.clone()), Frame::Shard(request)),
        ];
        for (older, newer) in older {
            decoded(&postcard::to_stdvec(&older).unwrap(), &newer);
            decoded(&postcard::to_stdvec(&newer).unwrap(), &older);
        }
    }

    /// The hello is read before the versions are known, so it can only grow at its end.
    #[test]
    fn a_hello_is_understood_by_every_version() {
        let hello = Hello {
            protocol: 1,
            protocol_min: 1,
            cluster: Some(7),
            origin: ORIGIN,
            process: 4,
            name: "a".into(),
            address: "b".into(),
            version: "c".into(),
        };
        let bytes = [1, 1, 1, 7, 2, 3, 4, 1, b'a', 1, b'b', 1, b'c'];
        assert_eq!(postcard::to_stdvec(&hello).as_deref(), Ok(&bytes[..]));
        let with_a_newer_field = [&bytes[..], &[1, b'd']].concat();
        decoded(&with_a_newer_field, &hello);
    }

    #[test]
    fn both_ends_agree_on_the_newest_common_version() {
        let speaks = |protocol_min, protocol| Hello {
            protocol,
            protocol_min,
            cluster: None,
            origin: ORIGIN,
            process: 0,
            name: String::new(),
            address: String::new(),
            version: String::new(),
        };
        let table =
            [((1, 1), (1, 1), Some(1)), ((0, 1), (1, 2), Some(1)), ((1, 2), (1, 2), Some(2)), ((0, 1), (2, 3), None)];
        for ((min, max), (other_min, other_max), agreed) in table {
            let (one, other) = (speaks(min, max), speaks(other_min, other_max));
            assert_eq!(one.agreed_protocol(&other), agreed);
            assert_eq!(other.agreed_protocol(&one), agreed);
        }
    }
}
