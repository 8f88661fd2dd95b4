//! The replicas of shards on this node, whether they lead or not.

use std::cell::RefCell;
use std::collections::BTreeMap;

use mqtt_model::identity::ShardId;
use mqtt_replication::Group;
use mqtt_shard::Shard;

#[derive(Default)]
pub(super) struct Replicas(RefCell<BTreeMap<ShardId, Hosted>>);

#[derive(Default)]
pub(super) struct Hosted {
    /// `None` while it starts.
    pub group: Option<Group<Shard>>,
    /// It has a leader here, which may have commands that it has not proposed yet.
    pub is_led: bool,
}

impl Replicas {
    pub(super) fn add(&self, shard: ShardId) {
        self.0.borrow_mut().insert(shard, Hosted::default());
    }

    /// Changes a replica, unless it was removed.
    pub(super) fn update(&self, shard: ShardId, change: impl FnOnce(&mut Hosted)) {
        self.0.borrow_mut().entry(shard).and_modify(change);
    }

    pub(super) fn remove(&self, shard: ShardId) -> Option<Group<Shard>> {
        self.0.borrow_mut().remove(&shard)?.group
    }

    pub(super) fn group(&self, shard: ShardId) -> Option<Group<Shard>> {
        self.0.borrow().get(&shard)?.group.clone()
    }

    /// The replica of a shard if this node alone decides its content and no proposal is pending.
    pub(super) fn settled(&self, shard: ShardId) -> Option<Group<Shard>> {
        self.0.borrow().get(&shard).filter(|hosted| !hosted.is_led)?.group.clone().filter(Group::is_settled)
    }

    /// The replicas that run.
    pub(super) fn groups(&self) -> Vec<Group<Shard>> {
        self.0.borrow().values().filter_map(|hosted| hosted.group.clone()).collect()
    }

    /// The latest time in the entries that the replicas have applied.
    pub(super) fn applied_ms(&self) -> u64 {
        self.0
            .borrow()
            .values()
            .filter_map(|hosted| Some(hosted.group.as_ref()?.with(Shard::now_ms)))
            .max()
            .unwrap_or(0)
    }
}
