//! What this node knows of the stores of the cluster, and the plan for each. `docs/internals/space.md` has the design; `rule` makes a
//! plan, and the leaders carry it out.

pub(super) mod quotas;
pub(super) mod rule;
mod shard_limits;

use std::collections::{BTreeMap, BTreeSet};

use mqtt_model::identity::{NodeId, ShardId};
use mqtt_shard::Command;
use mqtt_shard::space::holders::{HolderUsage, Scope, Surveyed, holder_usage};
use mqtt_shard::space::quota::QuotaUsage;
use mqtt_shard::space::{Outlook, SessionSizes, Usage};
use mqtt_storage::{Fill, QueueRoom, nominal_queue_room, queue_room_beside};
use serde::{Deserialize, Serialize};

use self::quotas::{QuotaPlans, QuotaReport};
use self::rule::{Contents, Plan, Rule, ScopeKind};
pub(super) use self::shard_limits::ShardLimits;
use crate::host::frames::ShardFrame;
use crate::host::io::Io;
use crate::host::replicas::Replicas;

/// Queues leave one part in so many of the room to segments that wait to be removed, and to growth until the next limit is in force.
const SLACK_PARTS: u64 = 8;
/// Other files have *crowded out* the queues if they leave less than one part in so many of the room, and less than so many bytes.
const CROWDED_PARTS: u64 = 4;
const CROWDED_BYTES: u64 = 128 << 20;
/// A capacity is announced when it has changed by one part in so many.
const CHANGE_PARTS: u64 = 128;
/// One part in so many of the limit stays as headroom when anything but growth has used that up.
const KEPT_HEADROOM_PARTS: u64 = 64;
/// Stores whose limits differ by one part in so many count as equally large, since each limit varies with the size of its snapshots.
const SAME_SIZE_PARTS: u64 = 32;
/// The messages in flight from a node, and those that no report has yet, each take at most one part in so many of a limit.
const UNREPORTED_PARTS: u64 = 64;
/// The size that the unsealed messages of sessions and of message queues reach in a snapshot.
const USUAL_UNSEALED_BYTES: u64 = 2 * mqtt_shard::limits::SEGMENT_BYTES as u64;
/// At most one part in so many of a store is set aside for their second copy.
const UNSEALED_PARTS: u64 = 6;
/// After so many ticks without a report of new data, no space is taken back.
const IDLE_TICKS: u32 = 2;
/// Publishers wait for space to be taken back for so many ticks at most.
const PAUSE_TICKS_MAX: u32 = 3;
/// The same while a database has many dead rows. Its vacuum takes seconds.
const VACUUM_PAUSE_TICKS_MAX: u32 = 20;

/// A store that is full for so many ticks while most others are not sends its publishers to other nodes.
const FULL_ALONE_TICKS: u32 = 3;
/// A store that is away limits its shards for so many ticks, which outlast a restart.
const AWAY_TICKS: u32 = 240;

/// The live bytes that a store can take.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Capacity {
    /// Beside the foreign files that are there.
    now_bytes: u64,
    /// Without them.
    alone_bytes: u64,
    state: StoreState,
}

/// Whether a store takes new messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum StoreState {
    Open,
    Full,
    /// It is full of its own data, and has just refused a message.
    Refusing,
}

/// A leader's report on its shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    /// With the learners that are copying a sole replica.
    pub voters: BTreeSet<NodeId>,
    pub usage: Usage,
    /// Measured only while a store is filling.
    pub sessions: Option<SessionSizes>,
    /// They are sent beside the report.
    #[serde(skip)]
    pub holders: HolderUsage,
}

/// A leader's report on the store or on a quota.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ScopeReport {
    Store(Report),
    Quota(QuotaReport),
}

/// What the plans ask of a shard for one scope.
pub(super) struct Instructions<'p> {
    /// `None` while they would be too high, for want of reports.
    pub limits: Option<ShardLimits>,
    pub orders: &'p [Command],
    /// By how much the shard may change before it needs a report.
    pub unreported_bytes_max: u64,
}

/// The stores of the nodes that are linked, including this one.
#[derive(Default)]
pub(super) struct Stores {
    stores: BTreeMap<NodeId, Store>,
    /// Those that were linked lately, and the ticks for which they still count.
    away: BTreeMap<NodeId, (Store, u32)>,
    /// The last report on each shard, and its sender.
    reports: BTreeMap<ShardId, (NodeId, Report)>,
    /// The plans are older than a capacity or a report.
    has_news: bool,
    /// Ticks for which publishers have outrun the plans.
    outrun_ticks: u32,
    ticks_until_idle: u32,
    /// Ticks for which the store of this node has been full, and most others have not.
    full_alone_ticks: u32,
    /// Quotas follow the same rule, whatever the stores.
    pub quotas: QuotaPlans,
}

struct Store {
    capacity: Capacity,
    /// The size of each shard in the last plan, unless it was being restored.
    sizes: BTreeMap<ShardId, Size>,
    plan: Option<Plan>,
}

/// What a shard takes of a store.
#[derive(Clone, Copy)]
struct Size {
    live_bytes: u64,
    snapshot_bytes: u64,
}

/// What publishers have lately asked of the stores.
#[derive(Clone, Copy, PartialEq)]
enum Traffic {
    /// No publish adds anything, so no history is dropped, even without headroom.
    Idle,
    Stored,
    /// Most stores are full. They cannot grow, so a refused message has to count as new data.
    Refused,
}

impl ScopeReport {
    pub(super) fn scope(&self) -> Scope {
        match self {
            ScopeReport::Store(_) => Scope::Store,
            ScopeReport::Quota(report) => Scope::Quota(report.usage.name.clone()),
        }
    }

    /// Its live bytes and its garbage.
    pub(super) fn sizes(&self) -> (u64, u64) {
        let (ScopeReport::Store(Report { usage, .. })
        | ScopeReport::Quota(QuotaReport { usage: QuotaUsage { usage, .. }, .. })) = self;
        (usage.live_bytes, usage.garbage_bytes)
    }

    pub(super) fn with_holders(mut self, usage: HolderUsage) -> ScopeReport {
        *self.holders_mut() = usage;
        self
    }

    pub(super) fn into_frame(mut self, shard: ShardId) -> ShardFrame {
        let mut holders = std::mem::take(self.holders_mut());
        let payers = holders.payers.take().unwrap_or_default().into();
        ShardFrame::PayerUsage { shard, report: self.into(), holders, payers }
    }

    fn holders_mut(&mut self) -> &mut HolderUsage {
        let (ScopeReport::Store(Report { holders, .. }) | ScopeReport::Quota(QuotaReport { holders, .. })) = self;
        holders
    }
}

impl Stores {
    /// Whether a report has a larger snapshot than the last, which takes from the capacity.
    pub(super) fn enlarges_snapshot(&self, shard: ShardId, report: &ScopeReport) -> bool {
        let last = self.reports.get(&shard).map(|(_, last)| last.holders.snapshot_bytes);
        matches!(report, ScopeReport::Store(report) if Some(report.holders.snapshot_bytes) > last)
    }

    /// Called at intervals, and when a setting changes: announces this node's capacity if it has changed.
    pub(super) fn measure(&mut self, io: &Io, replicas: &Replicas) {
        let (mut overhead, mut largest, mut unsealed) = (0, 0, 0);
        for group in replicas.groups() {
            let counted = group.with(|shard| shard.live_bytes().saturating_sub(shard.sealed_live_bytes()));
            let snapshot_bytes = group.state_size().live_bytes;
            overhead += snapshot_bytes.saturating_sub(counted);
            if snapshot_bytes > largest {
                let HolderUsage { retained_bytes, will_bytes, .. } =
                    group.with(|shard| holder_usage(shard, None, Surveyed::default()));
                (largest, unsealed) = (snapshot_bytes, snapshot_bytes.saturating_sub(retained_bytes + will_bytes));
            }
        }
        let Some(room) = queue_room_beside(&io.deps.log, largest).map(usable) else { return };
        let limit = |room: u64| limit_of(room, largest, unsealed).saturating_sub(overhead);
        let own_bytes = io.deps.log.fill().map_or(0, |fill| fill.live_bytes);
        let state = match (io.deps.log.is_full(), io.has_refused.take()) {
            (false, _) => StoreState::Open,
            (true, true) if own_bytes > room.alone_bytes - room.alone_bytes / SLACK_PARTS => StoreState::Refusing,
            (true, _) => StoreState::Full,
        };
        let new = Capacity { now_bytes: limit(room.now_bytes), alone_bytes: limit(room.alone_bytes), state };
        let is_news = |old: u64, new: u64| old.abs_diff(new) > old / CHANGE_PARTS;
        let old = self.stores.get(&io.me().node).map(|store| store.capacity).filter(|old| old.state == state);
        if old.is_none_or(|old| is_news(old.now_bytes, new.now_bytes) || is_news(old.alone_bytes, new.alone_bytes)) {
            io.broadcast(&ShardFrame::Capacity(new));
        }
    }

    pub(super) fn tick(&mut self, io: &Io) {
        self.outrun_ticks = if self.is_outrun(io) { self.outrun_ticks.saturating_add(1) } else { 0 };
        self.has_news |= self.ticks_until_idle == 1;
        self.ticks_until_idle = self.ticks_until_idle.saturating_sub(1);
        let is_full_alone = self.is_full(io.me().node) && 2 * self.count(StoreState::Open) > self.stores.len();
        self.full_alone_ticks = if is_full_alone { self.full_alone_ticks.saturating_add(1) } else { 0 };
        self.tick_away();
        self.quotas.tick();
    }

    fn tick_away(&mut self) {
        self.away.values_mut().for_each(|(_, ticks)| *ticks -= 1);
        self.has_news |= self.away.extract_if(.., |_, (_, ticks)| *ticks == 0).count() > 0;
    }

    pub(super) fn announced(&mut self, node: NodeId, capacity: Capacity) {
        let store = Store { capacity, sizes: BTreeMap::new(), plan: None };
        self.stores.entry(node).or_insert(store).capacity = capacity;
        self.away.remove(&node);
        self.has_news = true;
    }

    pub(super) fn reported(&mut self, leader: NodeId, shard: ShardId, report: ScopeReport) {
        let report = match report {
            ScopeReport::Store(report) => report,
            ScopeReport::Quota(report) => return self.quotas.reported(shard, report),
        };
        let Usage { publishes, live_bytes, .. } = report.usage;
        let has_new_data = |last: &Report| publishes != last.usage.publishes && live_bytes > last.usage.live_bytes;
        if self.report_by(leader, shard).is_some_and(has_new_data) {
            self.ticks_until_idle = IDLE_TICKS;
        }
        self.reports.insert(shard, (leader, report));
        self.has_news = true;
    }

    /// Tells a node that is linked anew this node's capacity. The leaders repeat their reports.
    pub(super) fn link_up(&self, io: &Io, node: NodeId) {
        if let Some(store) = self.stores.get(&io.me().node) {
            io.send(node, ShardFrame::Capacity(store.capacity));
        }
    }

    /// A store that is away orders nothing. It keeps its limits for a while, or waiting publishers would overfill it at each restart. The
    /// reports of its node hold until the next leaders have sent theirs.
    pub(super) fn link_down(&mut self, node: NodeId) {
        self.away.extend(self.stores.remove(&node).map(|store| (node, (store, AWAY_TICKS))));
        self.has_news = true;
    }

    /// Makes new plans where there is news, and returns the scopes that the leaders have to look at.
    pub(super) fn plan(&mut self) -> Vec<Scope> {
        let mut scopes = Vec::from_iter(self.quotas.plan().into_iter().map(Scope::Quota));
        if std::mem::take(&mut self.has_news) {
            self.plan_stores();
            scopes.push(Scope::Store);
        }
        scopes
    }

    /// What the plans ask of a shard that this node leads, among so many. `None` while they lack its report, or news.
    pub(super) fn instructions(
        &self,
        scope: &Scope,
        me: NodeId,
        shard: ShardId,
        shards: u16,
    ) -> Option<Instructions<'_>> {
        match scope {
            Scope::Quota(name) => self.quotas.instructions(name, shard, shards),
            Scope::Store if self.has_news || self.report_by(me, shard).is_none() => None,
            Scope::Store => Some(Instructions {
                limits: self.limits(shard).filter(|_| self.reports.len() >= shards.into()),
                orders: self.orders(shard),
                unreported_bytes_max: self.unreported_bytes_max(shard),
            }),
        }
    }

    /// Whether the plans have this report of this node, but for the sizes of the sessions in a store.
    pub(super) fn has_report(&self, me: NodeId, shard: ShardId, report: &ScopeReport) -> bool {
        match report {
            ScopeReport::Quota(report) => self.quotas.has_report(shard, report),
            ScopeReport::Store(Report { voters, usage, holders, .. }) => self
                .report_by(me, shard)
                .is_some_and(|known| (&known.voters, &known.usage, &known.holders) == (voters, usage, holders)),
        }
    }

    fn plan_stores(&mut self) {
        let mut capacities: Vec<_> = self.stores.values().map(|store| store.capacity.now_bytes).collect();
        capacities.sort_unstable();
        let traffic = self.traffic();
        let away = self.away.iter_mut().map(|(node, (store, _))| (node, store));
        for (node, store) in self.stores.iter_mut().chain(away) {
            let reports = self.reports.iter().map(|(shard, (_, report))| (*shard, report));
            let reports: Vec<_> = reports.filter(|(_, report)| report.voters.contains(node)).collect();
            store.plan(capacities.get(capacities.len() / 2).copied().unwrap_or_default(), traffic, &reports);
        }
    }

    fn count(&self, state: StoreState) -> usize {
        self.stores.values().filter(|store| store.capacity.state == state).count()
    }

    fn traffic(&self) -> Traffic {
        if self.count(StoreState::Refusing) > 0 && 2 * self.count(StoreState::Open) < self.stores.len() {
            return Traffic::Refused;
        }
        if self.ticks_until_idle > 0 { Traffic::Stored } else { Traffic::Idle }
    }

    /// Whether the queues of a store may soon have no room.
    pub(super) fn is_short(&self) -> bool {
        self.plans().any(|plan| plan.admission.is_short())
    }

    /// Whether the publishers of this node would find room at another.
    pub(super) fn is_full_alone(&self) -> bool {
        self.full_alone_ticks >= FULL_ALONE_TICKS
    }

    /// Whether new plans are due at the end of the turn.
    pub(super) fn has_news(&self) -> bool {
        self.has_news
    }

    /// The last report on a shard, if this node has sent it.
    pub(super) fn report_by(&self, node: NodeId, shard: ShardId) -> Option<&Report> {
        self.reports.get(&shard).filter(|(leader, _)| *leader == node).map(|(_, report)| report)
    }

    /// Whether the reports on a shard need the sizes of its sessions.
    pub(super) fn needs_sessions(&self, shard: ShardId) -> bool {
        self.limiting_plans(shard).any(|plan| plan.admission.limits.is_filling)
    }

    /// Whether one of the stores of a shard is at least half full; `None` without a plan.
    pub(super) fn is_half_full(&self, shard: ShardId) -> Option<bool> {
        self.limiting_plans(shard).map(|plan| plan.admission.outlook.percent >= 50).max()
    }

    fn unreported_bytes_max(&self, shard: ShardId) -> u64 {
        let of_store = |plan: &Plan| {
            (plan.admission.outlook.left_bytes.min(plan.headroom.max(0) as u64) / 8)
                .max(plan.admission.outlook.limit_bytes / UNREPORTED_PARTS)
        };
        self.plans_for(shard).map(of_store).min().unwrap_or(u64::MAX) / self.reports.len().max(1) as u64
    }

    /// The strictest limits among the stores of a shard; `None` while a report is incomplete.
    fn limits(&self, shard: ShardId) -> Option<ShardLimits> {
        let (_, report) = self.reports.get(&shard)?;
        let of_store = |Plan { admission, is_incomplete, .. }: &Plan| {
            let (holders, reserves) = (admission.holder_limits(report), admission.reserves(report));
            (!is_incomplete).then(|| ShardLimits::of_store(admission.limits.clone(), holders, reserves))
        };
        let limits = self.limiting_plans(shard).map(of_store).reduce(|one, other| Some(one?.strictest(other?)))??;
        // A group has to know that its dead-letter queue is full, in whatever store that lies.
        Some(self.plans().fold(limits, |limits, plan| limits.with_full_queues_of(&plan.admission.limits)))
    }

    /// What a shard has to do for its stores.
    fn orders(&self, shard: ShardId) -> &[Command] {
        let ordering = self.plans_for(shard).filter_map(|plan| Some((plan.headroom, plan.orders.get(&shard)?)));
        ordering.min_by_key(|(headroom, _)| *headroom).map_or(&[], |(_, orders)| orders)
    }

    pub(super) fn is_full(&self, node: NodeId) -> bool {
        self.stores.get(&node).is_some_and(|store| store.capacity.state != StoreState::Open)
    }

    /// Whether the store of a node can hold all of these shards; `None` while a report is missing. A store that has not announced its
    /// capacity is taken to be like that of `me`.
    pub(super) fn can_hold(&self, me: NodeId, node: NodeId, shards: impl Iterator<Item = ShardId>) -> Option<bool> {
        let Some(store) = self.stores.get(&node).or(self.stores.get(&me)) else { return Some(true) };
        let reports: Vec<&Report> = shards.map(|shard| Some(&self.reports.get(&shard)?.1)).collect::<Option<_>>()?;
        let limit = store.capacity.now_bytes;
        // Segments are copied whole, with their garbage.
        let bytes: u64 = reports.iter().map(|report| report.usage.live_bytes + report.usage.garbage_bytes).sum();
        // A full store is beyond its limit by its reserves, and shows that another of its size can hold the same.
        let shows_room = |(holder, other): (&NodeId, &Store)| {
            other.capacity.now_bytes <= limit + limit / SAME_SIZE_PARTS
                && reports.iter().all(|report| report.voters.contains(holder))
        };
        Some(bytes <= limit || self.stores.iter().any(shows_room))
    }

    /// Whether a shard of this size is so small that all shards like it would fit into the headroom that a full store keeps.
    pub(super) fn is_negligible(&self, node: NodeId, live_bytes: u64, shards: u16) -> bool {
        let kept_bytes = |store: &Store| store.capacity.now_bytes / KEPT_HEADROOM_PARTS;
        live_bytes.saturating_mul(shards.into()) <= self.stores.get(&node).map_or(0, kept_bytes)
    }

    pub(super) fn outlook(&self, node: NodeId) -> Option<Outlook> {
        Some(self.stores.get(&node)?.plan.as_ref()?.admission.outlook.clone())
    }

    pub(super) fn contents(&self, node: NodeId) -> Option<Contents> {
        Some(self.stores.get(&node)?.plan.as_ref()?.admission.contents.clone())
    }

    /// Whether the publishers of this node have to wait, with so many bytes in flight.
    pub(super) fn pauses_publishers(&mut self, io: &Io, bytes_in_flight: usize) -> bool {
        let is_outrun = self.is_outrun(io);
        self.outrun_ticks *= u32::from(is_outrun);
        let is_too_much = |plan: &Plan| {
            bytes_in_flight as u64
                > (plan.headroom.max(0) as u64 / 8).max(plan.admission.outlook.limit_bytes / UNREPORTED_PARTS)
        };
        let ticks_max = || if io.deps.log.dead_bytes() > 0 { VACUUM_PAUSE_TICKS_MAX } else { PAUSE_TICKS_MAX };
        (is_outrun && self.outrun_ticks < ticks_max()) || self.plans().any(is_too_much)
    }

    /// Whether a store fills faster than orders take space back, or than this node deletes the files.
    fn is_outrun(&self, io: &Io) -> bool {
        let here = io.deps.log.fill().zip(io.deps.log.queue_room()).filter(|_| !self.stores.is_empty());
        let is_nearly_full = |(fill, room): (Fill, QueueRoom)| {
            // A growing snapshot can take its part of a small store between two measurements.
            let steady_bytes = nominal_queue_room(&io.deps.log).map_or(u64::MAX, |bytes| bytes - usual_unsealed(bytes));
            let room_bytes = room.now_bytes.min(steady_bytes);
            let slack = room_bytes / SLACK_PARTS;
            fill.live_bytes > room_bytes - slack / 2 || (fill.size_bytes > 0 && fill.free_bytes < slack)
        };
        self.plans().any(|plan| plan.is_outrun) || here.is_some_and(is_nearly_full)
    }

    fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.stores.values().filter_map(|store| store.plan.as_ref())
    }

    /// The plans of a shard's stores, also of those that are away.
    fn limiting_plans(&self, shard: ShardId) -> impl Iterator<Item = &Plan> {
        let voters = self.reports.get(&shard).into_iter().flat_map(|(_, report)| &report.voters);
        self.plans_for(shard).chain(voters.filter_map(|node| self.away.get(node)?.0.plan.as_ref()))
    }

    fn plans_for(&self, shard: ShardId) -> impl Iterator<Item = &Plan> {
        let voters = self.reports.get(&shard).into_iter().flat_map(|(_, report)| &report.voters);
        voters.filter_map(|node| self.stores.get(node)?.plan.as_ref())
    }
}

impl Store {
    /// Plans for the shards in this store. Foreign files leave a majority of the stores no more than `majority_bytes`.
    fn plan(&mut self, majority_bytes: u64, traffic: Traffic, reports: &[(ShardId, &Report)]) {
        let Capacity { now_bytes, alone_bytes, .. } = self.capacity;
        let limit = alone_bytes.min(now_bytes.max(majority_bytes));
        let live: u64 = reports.iter().map(|(_, report)| report.usage.live_bytes).sum();
        let serving = reports.iter().filter(|(_, report)| !report.usage.is_restoring);
        let serving = serving.map(|(shard, report)| (*shard, Size::of(report))).collect();
        let growth = growth(&std::mem::replace(&mut self.sizes, serving), &self.sizes);
        let kept_max = (limit / KEPT_HEADROOM_PARTS) as i64;
        let kept = self.plan.as_ref().map_or(kept_max, |plan| kept_max.min(plan.headroom - growth));
        let kept = if traffic == Traffic::Refused { kept.min(alone_bytes as i64 - live as i64) } else { kept };
        let rule = Rule::of(ScopeKind::Store, (limit, kept.max(limit as i64 - live as i64)), reports);
        self.plan = Some(Plan::of(&rule, traffic != Traffic::Idle));
    }
}

impl Size {
    fn of(report: &Report) -> Size {
        Size { live_bytes: report.usage.live_bytes, snapshot_bytes: report.holders.snapshot_bytes }
    }
}

/// The limit that a room gives, beside the largest snapshot and the unsealed messages in it.
fn limit_of(room: u64, largest_bytes: u64, unsealed_bytes: u64) -> u64 {
    // The room excludes a second copy of the largest snapshot. In a small store, its usual growth alone would take all slack.
    let room = room.saturating_sub(usual_unsealed(room + largest_bytes).saturating_sub(unsealed_bytes));
    room - room / SLACK_PARTS
}

/// The part of a room that is set aside for the second copy of the unsealed messages in a snapshot.
fn usual_unsealed(room: u64) -> u64 {
    USUAL_UNSEALED_BYTES.min(room / UNSEALED_PARTS)
}

/// By how much the shards that a store had before and still has have grown: their live bytes, and the second copy of the largest snapshot.
fn growth(before: &BTreeMap<ShardId, Size>, now: &BTreeMap<ShardId, Size>) -> i64 {
    let (mut live_bytes, mut largest_before, mut largest_now) = (0, 0, 0);
    for (old, new) in now.iter().filter_map(|(shard, new)| Some((before.get(shard)?, new))) {
        live_bytes += new.live_bytes as i64 - old.live_bytes as i64;
        (largest_before, largest_now) = (largest_before.max(old.snapshot_bytes), largest_now.max(new.snapshot_bytes));
    }
    live_bytes + largest_now as i64 - largest_before as i64
}

/// The room to plan with. Queues that are crowded out are not limited for that: the node becomes full, and the others go on.
fn usable(room: QueueRoom) -> QueueRoom {
    let is_crowded_out = room.now_bytes < CROWDED_BYTES.min(room.alone_bytes / CROWDED_PARTS);
    if is_crowded_out { QueueRoom { now_bytes: room.alone_bytes, ..room } } else { room }
}

#[cfg(test)]
mod tests;
