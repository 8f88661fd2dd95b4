//! Gives a held message of a shared subscription to a connected member, if the one that was chosen for it is away. An absent member
//! frees no space, so the publisher could otherwise wait for ever.

use std::sync::Arc;

use mqtt_model::message::Message;
use mqtt_shard::bus::{Recipient, SelectionRequest, ToWorker};
use mqtt_shard::{Command, member_of};

use super::Origin;
use super::held::{FlowKey, Part};
use crate::host::fanout::{member_copy, selection_request};
use crate::limits::MEMBER_CHECKS_PER_TICK_MAX;

/// A flow, and the members for which a worker chooses others.
pub(super) struct MemberCheck {
    key: FlowKey,
    members: Vec<Arc<str>>,
}

impl Origin {
    /// Called at intervals. The flows take turns, and wait while the worker has not answered for the last ones. True if it has asked.
    pub(super) fn check_members(&mut self) -> bool {
        if !self.waits.member_checks.is_empty() {
            return false;
        }
        for (key, first) in self.waits.held.next_in_lines(MEMBER_CHECKS_PER_TICK_MAX) {
            let copies = copies_for_members(&first.command);
            if !copies.is_empty() {
                let (token, wanted) = (self.io.keys.next(), copies.iter().map(request_for_another).collect());
                let members = copies.iter().filter_map(|copy| copy.recipient.clone()).collect();
                self.waits.member_checks.insert(token, MemberCheck { key, members });
                self.io.deps.workers.send(0, ToWorker::Choose { token, wanted });
            }
        }
        !self.waits.member_checks.is_empty()
    }

    /// A worker has chosen a connected member for each absent one, where there is any.
    pub(super) fn members_checked(&mut self, check: MemberCheck, chosen: Vec<Option<Recipient>>) {
        self.replace_members(check, chosen);
        if self.waits.member_checks.is_empty() {
            self.try_next_lines();
        }
    }

    fn replace_members(&mut self, MemberCheck { key, members }: MemberCheck, chosen: Vec<Option<Recipient>>) {
        for (absent, connected) in members.iter().zip(chosen) {
            let Some(connected) = connected else { continue };
            let Some(flow) = self.waits.held.flow(key).filter(|flow| flow.waits_for.is_some()) else { return };
            let mut direct = Vec::new();
            for mut part in std::mem::take(&mut flow.parts) {
                let Command::PublishOnce(publish) = &mut part.command else {
                    direct.push(part);
                    continue;
                };
                for copy in publish.fanout.recipients.iter_mut().filter(|(_, member)| member == absent) {
                    *copy = member_copy(&self.io, key.shard, connected.clone());
                }
                flow.parts.push_back(part);
            }
            direct.into_iter().for_each(|part| self.publish_again(part, connected.clone()));
        }
    }

    /// Ends a held part, and has its publisher wait for a new publish to this member instead.
    fn publish_again(&mut self, Part { receipt, command }: Part, member: Recipient) {
        let Some(message) = command.as_publish().filter(|_| self.waits.held.is_awaited(receipt.publisher)) else {
            return;
        };
        let (key, connection, token) = (self.io.keys.next(), receipt.publisher.connection, receipt.publisher.token);
        self.io.to_worker(connection, ToWorker::AwaitReaders { connection, token });
        self.publishes.begin(key, receipt.clone(), 1, None);
        self.give_member(Some(key), member, message.decode());
        self.end_stored_parts([receipt.clone()]);
        // The part may now be the first of a flow that has stood behind a later message.
        self.repeat_flows_behind(&receipt);
    }
}

/// The copies of a command's message that are for members of shared subscriptions.
fn copies_for_members(command: &Command) -> Vec<Message> {
    if let Some(publish) = command.as_publish_once() {
        let members = publish.fanout.recipients.iter().filter(|(_, recipient)| member_of(recipient).is_some());
        return members.map(|(_, member)| publish.message.clone().with_recipient(member.clone())).collect();
    }
    let message = command.as_publish().filter(|message| message.view().recipient.and_then(member_of).is_some());
    Vec::from_iter(message.map(|message| message.decode()))
}

fn request_for_another(copy: &Message) -> SelectionRequest {
    let unless_connected = copy.recipient.as_deref().and_then(member_of).map(|member| member.client_id.into());
    SelectionRequest { unless_connected, ..selection_request(copy, true) }
}
