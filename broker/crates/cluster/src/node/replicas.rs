//! The replicas on this node: starts those that are placed here, moves their groups towards the placement, and stops
//! those that have moved away.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::identity::{GroupId, NodeId, ShardId};
use mqtt_replication::{Arriving, ReplicationStatus};
use mqtt_runtime::log_rate::LogRate;
use mqtt_runtime::progress::Progress;
use tokio::time::{Instant, sleep};

use crate::control::placement;
use crate::control::reconfiguration::{self, IN_SYNC_ENTRIES, Step, TargetMembership};
use crate::control::replica::Replica;
use crate::control::rpc::{ControlRequest, ControlResponse};
use crate::control::state::Control;
use crate::control::status::{LACKS_ROOM, Overview};
use crate::limits::CATCH_UP_BYTES_PER_SECOND;
use crate::links::frames::Frame;
use crate::links::link::Lane;
use crate::links::pace::Pace;
use crate::node::ClusterNode;
use crate::node::lease::RENEWAL_MS;

/// An answer of this size is a piece of a queue segment, which must not delay heartbeats.
const BULK_ANSWER_BYTES_MIN: usize = 4 << 10;

/// How long to wait before trying again to start a replica.
const START_AGAIN: Duration = Duration::from_secs(1);

/// If the leader has not counted a replica as a member for this long, the replica is stopped, and its node asks whether
/// it may erase the data.
const MOVED_FOR: Duration = Duration::from_secs(1);

/// A draining node keeps its shards until the other nodes know of the drain, or they would hand them back. One renewal tells the
/// control leader, the next one tells them, and a third may be lost to a change of the control leader.
const DRAIN_NOTICE: Duration = Duration::from_millis(3 * RENEWAL_MS);

/// Interval of the warnings about copies that have no room.
const ROOM_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The running replicas. It returns handles and never a borrow, since a replica calls back into the node.
pub(super) struct Replicas {
    running: RefCell<BTreeMap<GroupId, Rc<dyn Replica>>>,
    /// Groups whose replica is starting or stopping, or whose members are being changed.
    busy: Rc<RefCell<BTreeSet<GroupId>>>,
    /// Replicas that have moved away, and since when.
    moved_since: RefCell<BTreeMap<GroupId, Instant>>,
    /// The progress of the snapshots that this node receives, and its last description.
    receiving: RefCell<(Progress, String)>,
    /// The rate of snapshots and entries for members that catch up.
    pace: Pace,
    room_warnings: RefCell<LogRate>,
}

/// Keeps other tasks from starting, stopping or changing a group until it is dropped.
pub(super) struct Busy(Rc<RefCell<BTreeSet<GroupId>>>, GroupId);

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.borrow_mut().remove(&self.1);
    }
}

impl Replicas {
    pub(super) fn new() -> Replicas {
        let (running, busy, moved_since, receiving) = Default::default();
        let room_warnings = RefCell::new(LogRate::new(1, ROOM_WARNING_INTERVAL));
        Replicas { running, busy, moved_since, receiving, pace: Pace::of(CATCH_UP_BYTES_PER_SECOND), room_warnings }
    }

    pub(super) fn get(&self, group: GroupId) -> Option<Rc<dyn Replica>> {
        self.running.borrow().get(&group).cloned()
    }

    pub(super) fn all(&self) -> Vec<(GroupId, Rc<dyn Replica>)> {
        self.running.borrow().iter().map(|(group, replica)| (*group, replica.clone())).collect()
    }

    /// The status of a group, without members if its replica does not run.
    pub(super) fn status(&self, group: GroupId) -> ReplicationStatus {
        self.get(group).map(|replica| replica.replication_status()).unwrap_or_default()
    }

    pub(super) fn pace(&self) -> &Pace {
        &self.pace
    }

    /// Whether this node leads a group with a voter that `may_follow` it as the leader.
    pub(super) fn can_transfer_any(&self, may_follow: impl Fn(NodeId) -> bool) -> bool {
        let leads = |replica: &Rc<dyn Replica>| replica.leadership().borrow().is_leader;
        let has_successor =
            |replica: &Rc<dyn Replica>| replica.replication_status().voters.into_iter().any(&may_follow);
        self.all().iter().any(|(_, replica)| leads(replica) && has_successor(replica))
    }

    pub(super) fn insert(&self, group: GroupId, replica: Rc<dyn Replica>) {
        self.running.borrow_mut().insert(group, replica);
    }

    /// `None` if another task works on the group.
    pub(super) fn occupy(&self, group: GroupId) -> Option<Busy> {
        let is_free = self.busy.borrow_mut().insert(group);
        is_free.then(|| Busy(self.busy.clone(), group))
    }

    /// The same for a bootstrap, during which the other task can only be one that starts the replica.
    pub(super) fn occupy_to_start(&self, group: GroupId) -> io::Result<Busy> {
        self.occupy(group)
            .ok_or_else(|| io::Error::new(io::ErrorKind::ResourceBusy, format!("{group} is being started")))
    }

    /// The leader does not count this replica as a member. Occupies the group once that has lasted [`MOVED_FOR`]: the overview may
    /// be out of date, and a replica that is just becoming a member must not be stopped.
    fn occupy_moved(&self, group: GroupId) -> Option<Busy> {
        self.get(group)?;
        let since = *self.moved_since.borrow_mut().entry(group).or_insert_with(Instant::now);
        let busy = if since.elapsed() < MOVED_FOR { None } else { self.occupy(group) };
        busy.inspect(|_| self.stays(group))
    }

    fn stays(&self, group: GroupId) {
        self.moved_since.borrow_mut().remove(&group);
    }

    pub(super) fn snapshot_progress(&self) -> String {
        self.receiving.borrow().1.clone()
    }

    /// Says every few seconds how far the snapshots are that this node receives, in the log and in its next report.
    pub(super) fn update_snapshot_progress(&self) {
        let arriving: Vec<Arriving> = self.running.borrow().values().map(|replica| replica.arriving()).collect();
        let sum = |of: fn(&Arriving) -> u64| arriving.iter().map(of).sum::<u64>();
        let (received, total, ever) = (sum(|one| one.received), sum(|one| one.total), sum(|one| one.ever));
        let (progress, description) = &mut *self.receiving.borrow_mut();
        if total == 0 {
            (*progress, *description) = Default::default();
        } else if let Some(how_far) = progress.tell(Instant::now(), received, total, ever) {
            let snapshots = arriving.iter().filter(|one| one.total > 0).count();
            *description = format!("gets snapshots of {snapshots} shards: {how_far}");
            tracing::info!("{description}");
        }
    }
}

impl ClusterNode {
    /// Handles a call from another member of a Raft group. It never starts a replica: only the control group decides
    /// whether this node has one, and a member that was away may call a replica that has been removed since.
    pub(super) fn receive_raft(&self, from: NodeId, call: u64, group: GroupId, request: Bytes) {
        // A damaged replica is about to be stopped, and must promise nothing as soon as the damage is known.
        let Some(replica) = self.replicas.get(group).filter(|_| self.log.group(group).damage().is_none()) else {
            self.links.send(from, &Frame::Answer { call, answer: None });
            return;
        };
        let received = replica.receive(request);
        self.spawn(|this| async move {
            let answer = received.await;
            let lane = if answer.len() >= BULK_ANSWER_BYTES_MIN { Lane::Bulk } else { Lane::Control };
            this.links.send_in(lane, from, &Frame::Answer { call, answer: Some(answer) });
        });
    }

    /// Starts this node's replica of the control group, unless it is already starting.
    pub(super) async fn start_control(&self) -> io::Result<()> {
        let Some(_busy) = self.replicas.occupy(GroupId::CONTROL) else { return Ok(()) };
        self.open_control().await
    }

    /// Starts a replica in the background, if it may run and does not.
    pub(super) fn start_replica(&self, group: GroupId) {
        if self.is_given_up() || self.replicas.get(group).is_some() || (group.shard().is_some() && self.is_migrating())
        {
            return;
        }
        // A damaged replica does not run until it is rebuilt. Nor does one of which another log may still have the group.
        let log = self.log.group(group);
        if log.damage().is_some() || !matches!(mqtt_replication::marked_copy(&log), Ok(None)) {
            return;
        }
        let Some(busy) = self.replicas.occupy(group) else { return };
        self.spawn(|this| async move {
            if let Err(error) = this.open_replica(group).await {
                // The log stays as it is: a voter with an erased log would vote as if it had never promised anything.
                // If the log is damaged, `rebuild` finds it.
                tracing::error!(%group, %error, "cannot start the replica; will try again");
                sleep(START_AGAIN).await;
            }
            drop(busy);
        });
    }

    async fn open_replica(&self, group: GroupId) -> io::Result<()> {
        let Some(shard) = group.shard() else { return self.open_control().await };
        self.replicas.insert(group, self.host().start(shard).await?);
        Ok(())
    }

    /// Stops the replica, if it runs.
    pub(super) async fn stop_replica(&self, group: GroupId) {
        let replica = self.replicas.running.borrow_mut().remove(&group);
        if let Some(replica) = &replica {
            replica.shutdown().await;
        }
        if let Some(shard) = group.shard() {
            self.host().stopped(shard);
        } else if replica.is_some() {
            // Without the control state this node does not know the members. It learns them again like a node that
            // has just joined.
            self.control.borrow_mut().stopped();
            self.membership.borrow_mut().rejoin();
            self.forget_routes();
            self.set_serving(false);
        }
    }

    /// Creates the groups of all shards with this node as their only voter, before other members exist. Repeated after
    /// a crash in between.
    pub(super) async fn create_shards(&self, shards: u16) -> anyhow::Result<()> {
        for group in (0..shards).map(ShardId).map(GroupId::of_shard) {
            if self.replicas.get(group).is_none() {
                let _busy = self.replicas.occupy_to_start(group)?;
                self.open_replica(group).await?;
            }
            if let Some(replica) = self.replicas.get(group) {
                replica.initialize(self.myself().node).await?;
            }
        }
        Ok(())
    }

    /// Starts the replicas that are placed here, stops those that have moved away, and takes one step with each group
    /// that this node leads.
    pub(super) fn follow_placement(&self) {
        let Some(control) = self.control() else {
            if self.joined().is_some() {
                self.start_replica(GroupId::CONTROL);
            }
            return;
        };
        let me = self.myself().node;
        for group in control.placed_on(me).map(GroupId::of_shard) {
            self.replicas.stays(group);
            self.start_replica(group);
        }
        for shard in (0..control.shards).map(ShardId).filter(|shard| !control.voters(*shard).contains(&me)) {
            self.stop_if_moved(shard);
        }
        for (group, replica) in self.replicas.all().into_iter().filter(|(_, replica)| replica.led_term().is_some()) {
            self.converge(group, replica);
        }
    }

    /// Erases a replica that has moved away, once the shard's leader has confirmed, while the replica is stopped, that
    /// a committed configuration has removed it. Until then the replica runs, since its vote may still be needed.
    fn stop_if_moved(&self, shard: ShardId) {
        let (me, group, overview) = (self.myself().node, GroupId::of_shard(shard), self.membership.borrow().overview());
        if overview.shards.get(&shard).is_none_or(|(leader, report)| *leader == me || report.has_replica_on(me)) {
            self.replicas.stays(group);
            return self.start_if_stored(group);
        }
        let Some(busy) = self.replicas.occupy_moved(group) else { return };
        self.spawn(|this| async move {
            this.stop_replica(group).await;
            let ask = ControlRequest::ConfirmRemoval { group, origin: this.myself() };
            if let Some(ControlResponse::Removed(Some(removal))) = this.ask_leader_of(group, ask).await {
                match mqtt_replication::erase(&this.log.group(group), removal).await {
                    Ok(()) => tracing::info!(%group, "the replica has moved away and is erased"),
                    Err(error) => {
                        tracing::warn!(%group, %error, "the log of a replica that moved away could not be erased");
                    }
                }
            }
            drop(busy);
            this.start_if_stored(group);
        });
    }

    fn start_if_stored(&self, group: GroupId) {
        if self.log.group(group).next_index() > 0 {
            self.start_replica(group);
        }
    }

    /// Takes the next step towards the members that a group should have.
    fn converge(&self, group: GroupId, replica: Rc<dyn Replica>) {
        let (me, status) = (self.myself().node, replica.replication_status());
        let usable = |node| node == me || self.links.hears(node);
        let is_full = |node| self.host().is_store_full(node);
        let overview = self.membership.borrow().overview();
        let stays = |node| usable(node) && !overview.is_draining(node);
        let may_lead = |node| stays(node) && self.is_ready_to_lead(node);
        let is_ready = |node| may_lead(node) && status.in_sync(node, IN_SYNC_ENTRIES);
        // An earlier placement of a shard may have a single replica.
        let control = if group.shard().is_some() { self.current_control() } else { self.control() };
        let target = control.filter(|_| !self.is_migrating()).map(|control| {
            target(&control, group, me, &status.voters, is_full, is_ready)
                .without(&self.rebuilds.borrow_mut().excluded_from(group), &status)
        });
        let draining_since = self.membership.borrow().draining_since();
        let step = match (draining_since, target) {
            (Some(since), _) if group.shard().is_some() && since.elapsed() < DRAIN_NOTICE => Step::None,
            // When the whole cluster stops, no node stays.
            (Some(_), _) => reconfiguration::successor(me, &status, &status.voters, may_lead)
                .or_else(|| reconfiguration::successor(me, &status, &status.voters, stays))
                .or_else(|| reconfiguration::successor(me, &status, &status.voters, usable))
                .map_or(Step::None, Step::Transfer),
            _ if let Some(successor) = self.fit_successor(group, &status) => Step::Transfer(successor),
            (None, Some(target)) if !target.voters.is_empty() => {
                match reconfiguration::step(me, &status, &target, usable) {
                    // A leader that is to be removed stays until another voter is ready.
                    Step::Transfer(to) if group.shard().is_some() && !may_lead(to) => {
                        reconfiguration::successor(me, &status, &target.voters, may_lead)
                            .map_or(Step::None, Step::Transfer)
                    }
                    Step::AddLearner(to) if self.must_wait_for_room(group, &status, to) => Step::None,
                    step => step,
                }
            }
            _ => Step::None,
        };
        if step != Step::None
            && let Some(busy) = self.replicas.occupy(group)
        {
            tracing::debug!(%group, ?step, "changing the group's membership");
            self.tasks.spawn(async move {
                if let Err(error) = replica.take(step).await {
                    tracing::debug!(%group, %error, "the group's membership was not changed");
                }
                drop(busy);
            });
        }
    }

    /// Whether the sole replica of a shard may not be copied to a node yet. More copies need more room, and a store that they overran
    /// could no longer write the snapshots by which it frees consumed messages. All leaders decide at once, so each asks whether
    /// the store can hold every shard that is placed on it.
    fn must_wait_for_room(&self, group: GroupId, status: &ReplicationStatus, to: NodeId) -> bool {
        let (Some(shard), Some(control)) = (group.shard(), self.control()) else { return false };
        let gains_copies = status.voters.len() == 1 && control.voters(shard).len() > 1;
        if !gains_copies || self.host().is_negligible_for(to, shard, control.shards) {
            return false;
        }
        let has_room = self.host().can_store_hold(to, control.placed_on(to));
        if has_room == Some(false) && self.replicas.room_warnings.borrow_mut().admit(Instant::now()).is_some() {
            let name = control.members.get(&to).map_or("a member", |member| &member.name);
            tracing::warn!("shards keep a single copy, because {name} {LACKS_ROOM}");
        }
        has_room != Some(true)
    }

    /// Whether leaders hold back a replica that is placed on this node, because its store is too small.
    pub(super) fn lacks_room_for_replicas(&self, control: &Control, overview: &Overview) -> bool {
        let me = self.myself().node;
        let is_held_back = |shard| {
            overview
                .shards
                .get(&shard)
                .is_some_and(|(_, report)| report.voters.len() == 1 && !report.has_replica_on(me))
        };
        control.placed_on(me).any(is_held_back) && self.host().can_store_hold(me, control.placed_on(me)) == Some(false)
    }
}

/// The members that a group should have.
fn target(
    control: &Control,
    group: GroupId,
    me: NodeId,
    now: &BTreeSet<NodeId>,
    is_full: impl Fn(NodeId) -> bool,
    is_ready: impl Fn(NodeId) -> bool,
) -> TargetMembership {
    match group.shard() {
        Some(shard) => {
            let voters = control.voters(shard);
            let leader = preferred_leader(voters, is_full(me), |voter| {
                !is_full(voter)
                    && is_ready(voter)
                    && control.members.get(&voter).is_some_and(|member| !member.unreachable && !member.leaving)
            });
            TargetMembership { voters: voters.iter().copied().collect(), learners: BTreeSet::new(), leader }
        }
        None => {
            let now: Vec<NodeId> = now.iter().copied().collect();
            let voters: BTreeSet<NodeId> = placement::control_voters(control, &now).into_iter().collect();
            let learners = control.members.keys().copied().filter(|node| !voters.contains(node)).collect();
            TargetMembership { voters, learners, leader: None }
        }
    }
}

/// The first voter, if it can lead. A leader whose store is full would hold up the majority, so it gives way to any voter that can.
fn preferred_leader(voters: &[NodeId], is_leader_full: bool, can_lead: impl Fn(NodeId) -> bool) -> Option<NodeId> {
    voters.iter().copied().take(if is_leader_full { voters.len() } else { 1 }).find(|voter| can_lead(*voter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k14_only_a_full_leader_looks_beyond_a_voter_that_cannot_lead() {
        let voters = [1, 2, 3].map(NodeId);
        assert_eq!(preferred_leader(&voters, true, |voter| voter == NodeId(3)), Some(NodeId(3)));
        assert_eq!(preferred_leader(&voters, false, |voter| voter != NodeId(1)), None);
        assert_eq!(preferred_leader(&voters, false, |_| true), Some(NodeId(1)));
    }
}
