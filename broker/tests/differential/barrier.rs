//! Waits until three nodes have finished what clients have asked of them, by sending markers the same ways.
//!
//! A node passes on its clients' commands and messages in order, and a shard its wills and QoS 2 messages. So they have arrived
//! when a later marker from there has reached a witness on each node and in each shard. No filter of a conversation matches a marker.

use std::net::SocketAddr;

use mqtt_model::identity::ShardId;
use mqtt_test_support::client::{Client, connected};
use mqtt_test_support::wire::*;

use super::generator::TOPICS;

pub(super) const SHARDS: u16 = 2;

pub(super) struct Barrier {
    /// An ephemeral session on each node, and then a persistent one in each shard.
    witnesses: Vec<Client>,
    /// A topic in each shard.
    topics: Vec<String>,
}

impl Barrier {
    pub(super) fn new(addresses: &[SocketAddr]) -> Barrier {
        let in_each_shard = |prefix: &'static str, shard_of: fn(&str, u16) -> ShardId| {
            (0..SHARDS).map(move |shard| {
                (0..).map(|n| format!("{prefix}{n}")).find(|name| shard_of(name, SHARDS).0 == shard).unwrap()
            })
        };
        let ephemeral = (0..addresses.len()).map(|node| Connect::clean(V5, &format!("node-{node}")));
        let persistent = in_each_shard("shard-", ShardId::of_client).map(|client_id| Connect::kept(V5, &client_id));
        let connects = ephemeral.chain(persistent).zip(addresses.iter().cycle());
        let mut witnesses: Vec<Client> = connects.map(|(connect, address)| connected(*address, &connect)).collect();
        for witness in &mut witnesses {
            assert_eq!(witness.subscribe("$barrier/#", 1), 1);
        }
        Barrier { witnesses, topics: in_each_shard("$barrier/", ShardId::of_topic).collect() }
    }

    /// Waits for what a node has begun to send.
    pub(super) fn pass_node(&mut self, node: usize) {
        self.witnesses[node].publish(1, &self.topics[0], "");
        self.collect(1, |witness| usize::from(witness == node));
    }

    /// Waits for what the shards have begun to send.
    pub(super) fn pass_shards(&mut self) {
        let (nodes, topics) = (self.witnesses.len() - usize::from(SHARDS), self.topics.len());
        for witness in &mut self.witnesses[nodes..] {
            // What is to be retained has a way of its own to each shard.
            for topic in &self.topics {
                witness.publish_with(2 << 1 | 1, topic, &[], "");
            }
        }
        self.collect(usize::from(SHARDS) * topics, |witness| if witness < nodes { 0 } else { topics });
    }

    /// Whether any node still has a route for a topic of the conversations.
    pub(super) fn finds_routes(&mut self) -> bool {
        self.witnesses.iter_mut().any(|witness| {
            TOPICS.iter().any(|topic| {
                let id = witness.publish(1, topic, "");
                witness.answered(PUBACK, id) == 0
            })
        })
    }

    /// Reads until each witness has all markers, and has completed those that it has `published`.
    fn collect(&mut self, markers: usize, published: impl Fn(usize) -> usize) {
        for (number, witness) in self.witnesses.iter_mut().enumerate() {
            let mut awaited = markers + published(number);
            while awaited > 0 {
                let packet = witness.next();
                match packet.first {
                    0x32 => witness.send(&answer(PUBACK, packet.message(V5).id)),
                    PUBREC => witness.send(&answer(PUBREL, u16::from_be_bytes([packet.body[0], packet.body[1]]))),
                    PUBACK | PUBCOMP => {}
                    _ => panic!("a witness gets {packet:?}"),
                }
                awaited -= usize::from(packet.first != PUBREC);
            }
        }
    }
}
