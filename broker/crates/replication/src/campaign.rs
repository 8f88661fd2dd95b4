//! Elections: the timing of a replica's campaigns, and its resignation when it stops.
//!
//! In `openraft`, each group has timers of its own, and an idle node with many groups never sleeps. Here the node knows
//! which other nodes are alive, and one periodic check serves all its groups.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::NodeId;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{TransferLeaderRequest, VoteRequest};
use tokio::time::Instant;

use super::network::{Answer, Request};
use super::raft::{LogId, Vote};
use super::replica::Replica;
use super::runtime::between;
use super::status::{ReplicationStatus, is_majority, leads_alone};
use super::wire::{Candidacy, decode, encode};
use crate::{StateMachine, Urgency};

/// The interval at which a node checks its groups.
pub const LOOK: Duration = Duration::from_millis(100);
/// How long a replica without a leader waits before it campaigns, at random, so that members rarely do at the same time
/// (Raft paper, section 5.2).
const CAMPAIGN_MS: (u64, u64) = (50, 350);
/// Every second campaign that fails although a majority is alive adds that wait once more, up to this factor: among busy members, each
/// campaign would otherwise end the one before it.
const CAMPAIGN_BACKOFF_MAX: u32 = 4;
/// A leader whose node is alive is only busy until it has been silent for this long.
const BUSY_SILENCE: Duration = Duration::from_millis(2_500);
/// After a start, an election waits this long for members that cannot be reached yet.
const ABSENT: Duration = Duration::from_secs(1);
/// After a start, a member with a later log goes first for this long. Raft needs neither this nor [`ABSENT`]; but if the disks of a
/// majority have lost their last seconds, the member that still has them has to lead, or they are lost for good.
const LATER_LOG: Duration = Duration::from_secs(4);
/// After a start, a leader is known from the stored vote only. It has to be heard within this time.
const FIRST_SILENCE: Duration = Duration::from_millis(1_500);
/// How long a member has to tell its last entry.
const LAST_ENTRY: Duration = Duration::from_millis(200);
/// A leader that reaches no majority for this long leads no longer.
const WITHOUT_MAJORITY: Duration = Duration::from_secs(3);
/// After a leader has asked whether it still leads, the members need no other heartbeat for this long.
const ASKED_LATELY: Duration = Duration::from_millis(220);
/// How long a member has to hear that its leader has stopped.
const RESIGNATION: Duration = Duration::from_secs(1);

/// When a replica without a leader campaigns next.
#[derive(Default)]
pub(super) struct Campaign {
    due: Cell<Option<Instant>>,
    /// Campaigns since there was last a leader, or no living majority.
    attempts: Cell<u32>,
    /// The vote of a leader that has resigned, or whose link has closed. Its node may be back before another leads.
    ended: Cell<Option<Vote>>,
    /// Since when this replica leads without a majority.
    alone_since: Cell<Option<Instant>>,
    /// When a leader sent entries or a heartbeat last; at first, when this was first asked.
    heard: Cell<Option<Instant>>,
    /// When this leader last asked whether it still leads, which sends a heartbeat to all members.
    asked: Cell<Option<Instant>>,
    /// The first check after this replica's start; `None` before, and `Some(None)` since it has had one.
    leaderless_since: Cell<Option<Option<Instant>>>,
}

impl Campaign {
    /// The leader with this vote leads no longer, as far as this node knows.
    pub(super) fn leader_ended(&self, vote: Vote) {
        self.ended.set(Some(vote));
    }

    /// A leader with this vote has sent entries or a heartbeat.
    pub(super) fn leader_heard(&self, vote: &Vote) {
        self.heard.set(Some(Instant::now()));
        self.leaderless_since.set(Some(None));
        if self.ended.get().as_ref() == Some(vote) {
            self.ended.set(None);
        }
    }

    /// This leader asks the members whether it still leads.
    pub(super) fn members_asked(&self) {
        self.asked.set(Some(Instant::now()));
    }

    /// How long no leader has sent anything.
    fn silence(&self, now: Instant) -> Duration {
        let heard = self.heard.get().unwrap_or(now);
        self.heard.set(Some(heard));
        now.duration_since(heard)
    }

    /// For how long this replica has waited for its first leader since its start; `None` if it has had one.
    fn without_first_leader(&self, now: Instant) -> Option<Duration> {
        let since = self.leaderless_since.get().unwrap_or(Some(now));
        self.leaderless_since.set(Some(since));
        since.map(|since| now.duration_since(since))
    }
}

impl<S: StateMachine> Replica<S> {
    /// See [`Group::watch_leader`](super::Group::watch_leader).
    pub(super) fn watch_leader(self: &Rc<Self>, round: u64, alive: &dyn Fn(NodeId) -> bool) {
        let me = self.parts.node;
        let settings = &self.parts.settings;
        let (leader, vote, is_voter, alone, has_majority, needs_heartbeat) = {
            let metrics = self.raft().metrics();
            let metrics = metrics.borrow_watched();
            let membership = metrics.membership_config.membership();
            let is_voter = membership.voter_ids().any(|voter| voter == me.0);
            let has_majority = is_majority(&metrics.membership_config, |voter| voter == me.0 || alive(NodeId(voter)));
            let alone = membership.voter_ids().eq([me.0]);
            let asked_lately = self.campaign.asked.get().is_some_and(|asked| asked.elapsed() < ASKED_LATELY);
            // Learners, too, hear from their leader. The only voter confirms its leadership without a word to them.
            let needs_heartbeat = if alone { !leads_alone(&metrics) } else { !asked_lately };
            (metrics.current_leader.map(NodeId), metrics.vote, is_voter, alone, has_majority, needs_heartbeat)
        };
        self.step_down_without_majority(leader == Some(me) && !has_majority);
        if !settings.is_watched {
            return;
        }
        let now = Instant::now();
        if leader == Some(me) {
            self.campaign.leaderless_since.set(Some(None));
        }
        if leader == Some(me)
            && needs_heartbeat
            && round.is_multiple_of((settings.heartbeat_ms / LOOK.as_millis() as u64).max(1))
        {
            let raft = self.raft();
            // A group that has stopped has no heartbeats.
            tokio::task::spawn_local(async move { raft.trigger().heartbeat().await });
        }
        let leaderless = self.campaign.without_first_leader(now);
        let timeout = Duration::from_millis(settings.election_timeout_min_ms);
        let silent =
            self.campaign.silence(now) >= leaderless.map_or(timeout.max(BUSY_SILENCE), |_| timeout.min(FIRST_SILENCE));
        let ended = silent || self.campaign.ended.get() == Some(vote);
        if !is_voter || leader.is_some_and(|leader| leader == me || (alive(leader) && !ended)) {
            self.campaign.due.set(None);
            self.campaign.attempts.set(0);
            return;
        }
        if !has_majority || leaderless.is_some() {
            self.campaign.attempts.set(0);
        }
        self.campaign_if_due(leader, vote, alone, leaderless, now, alive);
    }

    /// Handles a group without a living leader: stops trusting the last one, and campaigns after a random wait. `leaderless` is
    /// [the time without a first leader](Campaign::without_first_leader).
    fn campaign_if_due(
        self: &Rc<Self>,
        leader: Option<NodeId>,
        vote: Vote,
        alone: bool,
        leaderless: Option<Duration>,
        now: Instant,
        alive: &dyn Fn(NodeId) -> bool,
    ) {
        let me = self.parts.node;
        let wait = if alone { Duration::ZERO } else { between(CAMPAIGN_MS.0, CAMPAIGN_MS.1) };
        let due = self.campaign.due.get();
        if due.is_some_and(|due| now < due) {
            return;
        }
        let attempts = self.campaign.attempts.get();
        self.campaign.attempts.set(attempts.saturating_add(1));
        self.campaign.due.set(Some(now + wait * attempts.div_ceil(2).clamp(1, CAMPAIGN_BACKOFF_MAX)));
        let campaigns = due.is_some() || alone;
        let voters = ReplicationStatus::read(&self.raft().metrics().borrow_watched()).voters;
        let others = voters.into_iter().filter(|voter| *voter != me);
        let (reached, absent): (Vec<_>, Vec<_>) = others.partition(|other| alive(*other));
        let waits = leaderless.is_some_and(|since| since < ABSENT && !absent.is_empty());
        let asks = leaderless.is_some_and(|since| since < LATER_LOG);
        let replica = self.clone();
        // A group that has stopped elects nobody, so the results do not matter.
        tokio::task::spawn_local(async move {
            if let Some(silent) = leader {
                // From now on, and until it hears a leader again, this replica grants its vote to others. This request alone
                // does not make it campaign, since it is not for this node.
                let request = TransferLeaderRequest::new(vote, silent.0, None);
                let _ = replica.raft().handle_transfer_leader(request).await;
            }
            if campaigns
                && !waits
                && replica.may_vouch().await
                && !(asks && replica.is_behind_one_of(reached, vote).await)
            {
                let _ = replica.raft().trigger().elect(true).await;
            }
        });
    }

    /// See [`Group::peer_closed`](super::Group::peer_closed).
    pub(super) async fn replace_leader(&self, closed: NodeId) {
        let (raft, me) = (self.raft(), self.parts.node);
        let (vote, mut survivors) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            if metrics.current_leader != Some(closed.0) || closed == me {
                return;
            }
            (metrics.vote, ReplicationStatus::read(&metrics).voters)
        };
        self.campaign.leader_ended(vote);
        if !self.may_vouch().await {
            return;
        }
        // From now on this replica grants its vote to others. Here and below, a group that has stopped elects nobody.
        let _ = raft.handle_transfer_leader(TransferLeaderRequest::new(vote, closed.0, None)).await;
        survivors.remove(&closed);
        if !survivors.remove(&me) {
            return;
        }
        let logs = self.last_entries(survivors, vote).await;
        let latest = logs.values().max();
        let candidates: Vec<NodeId> = logs.keys().copied().filter(|node| logs.get(node) == latest).collect();
        // Every survivor makes the same choice, and the groups of one leader get different ones.
        let place = usize::from(self.parts.id.0).checked_rem(candidates.len());
        if place.is_some_and(|place| candidates[place] == me) {
            // Only this node's link may have failed. The members that still hear the leader refuse the pre-vote, and no term is raised.
            let _ = raft.trigger().elect(!faults::has(Bug::SkipPreVote)).await;
        }
    }

    /// Whether one of these members has a later log than this replica.
    async fn is_behind_one_of(&self, members: Vec<NodeId>, vote: Vote) -> bool {
        let logs = self.last_entries(members, vote).await;
        logs.values().max() > logs.get(&self.parts.node)
    }

    /// The last entry of this replica and of each of these members. One that does not vote cannot lead either, and is left out.
    async fn last_entries(
        &self,
        members: impl IntoIterator<Item = NodeId>,
        vote: Vote,
    ) -> BTreeMap<NodeId, Option<LogId>> {
        let Ok(last) = self.raft().with_raft_state(|state| state.log_ids.last().copied()).await else {
            return BTreeMap::new();
        };
        // This question changes nothing at the member, which answers with its last entry.
        let question = encode(&Request::PreVote(Candidacy::of(VoteRequest::new(vote, last))));
        let (id, transport) = (self.parts.id, &self.parts.transport);
        let ask = async |member| {
            let answer = transport.call(member, id, Urgency::Heartbeat, question.clone(), LAST_ENTRY).await.ok()?;
            let Ok(Answer::Vote(answer)) = decode("answer", &answer) else { return None };
            Some((member, answer.last_log_id))
        };
        let answers = futures_util::future::join_all(members.into_iter().map(ask)).await;
        answers.into_iter().flatten().chain([(self.parts.node, last)]).collect()
    }

    /// Ends a leadership that can decide nothing (Raft dissertation, section 6.2). `openraft` ends one only when it hears of
    /// another, so what asks who leads would be told of a leader that is none.
    fn step_down_without_majority(&self, leads_alone: bool) {
        let now = Instant::now();
        let since = leads_alone.then(|| self.campaign.alone_since.get().unwrap_or(now));
        self.campaign.alone_since.set(since);
        if since.is_some_and(|since| now.duration_since(since) >= WITHOUT_MAJORITY) {
            self.campaign.alone_since.set(None);
            tracing::warn!(group = %self.parts.id, "no majority of the voters is reached; the replica leads no longer");
            let raft = self.raft();
            // The task that watches the replica opens it again, as a follower.
            tokio::task::spawn_local(async move { raft.shutdown().await });
        }
    }

    /// Tells the other members that this replica stops, if it leads: its node is alive, so nothing else would tell them.
    pub(super) fn resign(&self) {
        if !self.leadership().borrow().is_leader {
            return;
        }
        let (me, id) = (self.parts.node.0, self.parts.id);
        let raft = self.raft();
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let matched = |node: &u64| metrics.replication.as_ref().and_then(|known| known.get(node).copied().flatten());
        let others: Vec<u64> = membership.voter_ids().filter(|voter| *voter != me).collect();
        let Some(successor) = others.iter().copied().max_by_key(matched) else { return };
        let request = Request::TransferLeader(TransferLeaderRequest::new(metrics.vote, successor, None));
        let request = encode(&request);
        for member in others {
            let told = self.parts.transport.call(NodeId(member), id, Urgency::Heartbeat, request.clone(), RESIGNATION);
            // A member that does not hear it finds out by its own election timeout.
            tokio::task::spawn_local(told);
        }
    }
}
