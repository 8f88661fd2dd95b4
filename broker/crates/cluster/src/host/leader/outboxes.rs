//! The way of messages from the outboxes of a shard to the shards and nodes that want them. `outbox_cursors` decides what to send.

use std::time::Duration;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{NodeIncarnation, ShardId};
use mqtt_model::message::Message;
use mqtt_replication::{LocalFuture, StateMachine as _};
use mqtt_shard::backup::ShardPosition;
use mqtt_shard::{Command, Destination, Relayed, Sender, Shard, encoded_leaving};
use tokio::time::sleep;

use super::Leader;
use crate::host::frames::ShardFrame;
use crate::host::origin::{LeaderRequest, ReplyTo};

impl Leader {
    pub(crate) fn relay_to_node(&mut self, node: NodeIncarnation) {
        self.relay(Destination::Node(node));
        self.relay(Destination::LeaseHolder(node));
    }

    /// Pauses or resumes the relays to other shards, and finds the position after everything that was committed until now.
    pub(crate) fn position(&mut self, pauses: bool) -> LocalFuture<Option<ShardPosition>> {
        self.relays.set_paused(pauses);
        self.read(Shard::destinations).into_iter().for_each(|to| self.relay(to));
        let (leader, group, node) = (self.me.clone(), self.group.clone(), self.io.me().node);
        Box::pin(async move {
            leader.confirm().await.then_some(())?;
            while group.with(Shard::is_applying) {
                sleep(Duration::from_millis(1)).await;
                leader.with(|_| ())?;
            }
            let next_index = group.next_to_apply();
            leader.with(|_| group.with(|state| state.position(node, next_index)))
        })
    }

    /// The connection that has published a message in an outbox.
    fn sender(&self, to: ShardId, number: u64, message: &Message) -> Sender {
        self.read(|state| match state.retaining_sender(to, number, message) {
            _ if faults::has(Bug::RetainLateMessages) => Sender::Unknown,
            Sender::Over(epoch) => {
                let at_ms = state.node_of_will(epoch).and_then(|node| self.io.lost_at_ms(node));
                at_ms.map_or(Sender::Over(epoch), |at_ms| Sender::Lost { epoch, at_ms })
            }
            sender => sender,
        })
    }

    /// Ends the wait for a node that will be evicted. A message for a member of a shared subscription stays until then, since it needs
    /// another member.
    fn give_up(&self, to: Destination) {
        let leaving = self.read(|state| encoded_leaving(state, to, state.first_leaving(to), usize::MAX));
        let for_all = leaving.into_iter().take_while(|(_, message)| message.view().recipient.is_none());
        if let Some((number, _)) = for_all.last() {
            self.submit(Command::Relayed(vec![Relayed { to, number, refused: None }]));
        }
    }

    /// Sends the next messages of the outbox for a destination, if there is room on the way there.
    pub(super) fn relay(&mut self, to: Destination) {
        let must_wait = match to {
            Destination::Node(node) if self.io.deps.directory.denied().contains(&node) => return self.give_up(to),
            Destination::Node(node) | Destination::LeaseHolder(node) => self.io.deps.mesh.is_crowded(node.node),
            // Until this shard knows of a recovery it has its old numbers, and the other would take a message for one that it has.
            Destination::Shard(other) | Destination::RetainedShard(other) => {
                self.origin.is_full(other)
                    || self.relays.is_paused()
                    || self.read(Shard::recoveries) < self.io.deps.directory.recoveries()
            }
        };
        if must_wait {
            return;
        }
        let (shard, messages) = (self.shard, self.group.with(|state| self.relays.next(state, to)));
        if let (Destination::LeaseHolder(node), Some(&(first, _))) = (to, messages.first()) {
            let messages = messages.into_iter().map(|(_, message)| message).collect();
            return self.io.send_to(node, ShardFrame::LeasesOut { shard, to: node.incarnation, first, messages });
        }
        for (number, message) in messages.into_iter().map(|(number, message)| (number, message.decode())) {
            let reply_to = ReplyTo::Leader(shard, LeaderRequest::Relay { to, number });
            match to {
                Destination::Shard(other) => {
                    let command = match self.read(|state| state.relay_kind(other, number, &message)) {
                        Some(kind) => Command::RelayAs { from: shard, number, message, kind },
                        None => Command::Relay { from: shard, number, message },
                    };
                    self.origin.submit(other, command, reply_to);
                    if faults::has(Bug::CountRelaysAsStored) {
                        self.submit(Command::Relayed(vec![Relayed { to, number, refused: None }]));
                    }
                }
                Destination::RetainedShard(other) => {
                    let sender = self.sender(other, number, &message);
                    self.origin.submit(
                        other,
                        Command::RetainRelayed { from: shard, number, message, sender },
                        reply_to,
                    );
                }
                // Its messages have left in one frame.
                Destination::LeaseHolder(_) => {}
                Destination::Node(node) => {
                    self.io.send_to(node, ShardFrame::Relay { shard, to: node.incarnation, number, message });
                }
            }
        }
    }
}
