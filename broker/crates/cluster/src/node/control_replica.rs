//! This node's replica of the control group: its proposals, and the node's reaction to each change of the control state.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{FutureExt as _, Shared};
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{GroupId, NodeIncarnation};
use mqtt_replication::{Group, LocalFuture, Position};
use tokio::sync::oneshot;

use crate::control::state::{Answered, Control, ControlAnswer, ControlCommand, Proposal};
use crate::control::view::ControlView;
use crate::node::ClusterNode;

/// How long the first renewal waits for those of the other members, which send them at the same time.
const GATHER: Duration = Duration::from_millis(5);

#[derive(Default)]
pub(super) struct ControlReplica {
    /// Only a leader reads its state; all else reads `view`.
    group: Option<Group<Control>>,
    view: ControlView,
    /// Unanswered proposals of this node, by number.
    proposals: BTreeMap<u64, oneshot::Sender<ControlAnswer>>,
    last_proposal: u64,
    /// The latest version that the node has acted on. The replica's version goes back when it is rebuilt.
    acted_on: u64,
    /// The ended incarnations of that version.
    ended: BTreeSet<NodeIncarnation>,
    /// The next check that a majority follows this node, for all renewals that wait.
    next_confirmation: Option<Shared<LocalFuture<bool>>>,
}

impl ControlReplica {
    pub(super) fn group(&self) -> Option<Group<Control>> {
        self.group.clone()
    }

    pub(super) fn view(&self) -> &ControlView {
        &self.view
    }

    /// The cluster version that the replica has applied; `None` before the bootstrap.
    pub(super) fn cluster_version(&self) -> Option<ClusterVersion> {
        self.view.latest().filter(|control| control.cluster != 0).map(|control| control.cluster_version)
    }

    pub(super) fn leader_has(&mut self, version: u64) {
        self.view.leader_has(version);
    }

    pub(super) fn stopped(&mut self) {
        self.group = None;
        self.view.forget();
    }

    /// Numbers a proposal that waits for its answer.
    fn register(&mut self, answer: oneshot::Sender<ControlAnswer>) -> u64 {
        self.last_proposal += 1;
        self.proposals.insert(self.last_proposal, answer);
        self.last_proposal
    }

    /// Answers the proposals of `me`. Returns the state to act on, if there is one, and the incarnations that have newly ended.
    fn applied(&mut self, me: NodeIncarnation, answers: Vec<Answered>) -> Option<(Rc<Control>, Vec<NodeIncarnation>)> {
        for answered in answers.into_iter().filter(|answered| answered.origin == me) {
            if let Some(waiting) = self.proposals.remove(&answered.number) {
                // The proposer may have given up.
                let _ = waiting.send(answered.answer);
            }
        }
        // While the replica starts there is nothing to read yet; the start calls this function again.
        self.group.as_ref()?.with(|control| self.view.update(control));
        // A replica that is rebuilt reports old members once more, although routes have reached other members since.
        let control = self.view.latest().filter(|control| control.version >= self.acted_on)?.clone();
        self.acted_on = control.version;
        self.ended.retain(|origin| control.ended.contains(origin));
        let ended = control.ended.iter().copied().filter(|origin| self.ended.insert(*origin)).collect();
        Some((control, ended))
    }
}

impl ClusterNode {
    /// The latest control state that this node knows, if it has a replica.
    pub(super) fn control(&self) -> Option<Rc<Control>> {
        self.control.borrow().view.latest().cloned()
    }

    /// The same, unless that state is known to be behind the cluster's.
    pub(super) fn current_control(&self) -> Option<Rc<Control>> {
        self.control.borrow().view.current().cloned()
    }

    pub(super) fn is_alone(&self) -> bool {
        self.control.borrow().view.current().is_some_and(|control| control.members.len() == 1)
    }

    /// Opens the replica from the log.
    pub(super) async fn open_control(&self) -> io::Result<()> {
        let Some(transport) = self.me.upgrade() else { return Ok(()) };
        let me = self.me.clone();
        let sink = Rc::new(move |_: Position, answers: Option<Vec<Answered>>| {
            if let Some(this) = me.upgrade() {
                this.control_applied(answers.unwrap_or_default());
            }
        });
        let (id, settings) = (GroupId::CONTROL, self.config.settings.watched());
        let (node, log) = (self.myself().node, self.log.group(id));
        let group = Group::start(node, id, Control::default(), log, transport, settings, sink).await?;
        self.replicas.insert(id, Rc::new(group.clone()));
        self.control.borrow_mut().group = Some(group);
        self.control_applied(Vec::new());
        Ok(())
    }

    /// Proposes a command to the control group; the answer arrives only if this node leads the group.
    pub(super) async fn propose(&self, command: ControlCommand) -> Option<ControlAnswer> {
        let group = self.control.borrow().group()?;
        let (answer, answered) = oneshot::channel();
        let number = self.control.borrow_mut().register(answer);
        let entry = Proposal { origin: self.myself(), number, command }.encode();
        if group.propose(entry).await.is_err() {
            self.control.borrow_mut().proposals.remove(&number);
            return None;
        }
        answered.await.ok()
    }

    /// Whether a majority follows this leader at some time after the call. Calls within [`GATHER`] share one round of heartbeats.
    pub(super) fn confirmation(&self) -> Shared<LocalFuture<bool>> {
        let (me, is_alone) = (self.me.clone(), self.is_alone());
        let confirm = async move {
            if !is_alone {
                tokio::time::sleep(GATHER).await;
            }
            let Some(this) = me.upgrade() else { return false };
            // This round may be too early for a call that comes from now on.
            this.control.borrow_mut().next_confirmation = None;
            let Some(group) = this.control.borrow().group() else { return false };
            group.linearizable().await.is_ok()
        };
        self.control.borrow_mut().next_confirmation.get_or_insert_with(|| confirm.boxed_local().shared()).clone()
    }

    fn control_applied(&self, answers: Vec<Answered>) {
        let me = self.myself();
        let change = self.control.borrow_mut().applied(me, answers);
        self.follow_cluster_version();
        let Some((control, ended)) = change else { return };
        if control.recovery_number() > self.volume.borrow().recoveries() {
            self.note_given_up(control.recovery_number(), &control.given_up());
        }
        // A node that is no longer the only member needs a lease that ends.
        self.publish_lease();
        self.route_to_members(&control);
        self.links.remember(control.members.values().map(|member| (member.origin.node, member.address.clone())));
        for origin in &ended {
            self.membership.borrow_mut().forget_report(origin.node);
            self.forwards.borrow_mut().ended(*origin);
            // This node's batches to itself are still answered by its workers.
            if origin.node != me.node {
                self.inbound.borrow_mut().ended(*origin);
            }
        }
        control.denied.iter().for_each(|origin| self.forwards.borrow_mut().ended(*origin));
        if !ended.is_empty() {
            self.host().ended(&ended);
        }
        self.workers.borrow_mut().set_bans(&control.bans);
        self.host().settings_changed();
        self.routes.borrow_mut().answer_syncs(control.version);
        self.end_of_turn.ask();
    }
}
