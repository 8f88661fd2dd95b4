//! A command to a whole fleet expires, and other commands come in between.

use mqtt_model::cluster_version::ClusterVersion;

use super::*;
use crate::limits::SWEEP_BATCH_ITEMS;

const DEVICES: usize = SWEEP_BATCH_ITEMS - 96;

impl Given {
    /// The shard has so little room that it sweeps.
    fn with_little_room(mut self) -> Given {
        let per_shard = ShardLimits { queue_bytes_max: 1 << 20, ..ShardLimits::default() };
        self.say(NODE_A, Command::SetQueues(QueuePolicy { per_shard, ..QueuePolicy::default() }));
        self.publish("all", &"stays".repeat(2_000));
        self
    }

    fn publish_until(&mut self, topic: &str, expires_at_ms: u64) {
        let fields = MessageFields { expires_at_ms: Some(expires_at_ms), ..message(topic, "expires").into_fields() };
        self.say(NODE_B, Command::Publish(Message::new(fields).into()));
    }

    /// Ticks until nothing is due at this time, and returns how many messages each tick has removed.
    fn sweep_at(&mut self, now_ms: u64) -> Vec<usize> {
        self.now_ms = now_ms;
        let tick = || {
            self.shard.next_due_ms().filter(|at_ms| *at_ms <= now_ms)?;
            let before = self.shard.totals().queued_items;
            self.say(NODE_A, Command::Tick);
            Some(before - self.shard.totals().queued_items)
        };
        std::iter::from_fn(tick).take(100).collect()
    }
}

#[test]
fn k13_each_tick_sweeps_a_batch_and_a_restarted_replica_sweeps_the_same() {
    let mut given = Given::fleet(DEVICES).with_little_room();
    given.publish_until("all", 5_000);
    given.publish_until(&device(3), 9_000);
    given.publish_until(&device(DEVICES - 1), 2_000);
    assert_eq!((given.sweep_at(1_999), given.sweep_at(2_000)), (vec![], vec![1]));
    given.say(NODE_A, Command::DeleteSession { client_id: device(0).into() });
    given.now_ms = 5_000;
    given.say(NODE_A, Command::Tick);
    let mut restarted = Given::default();
    restarted.shard.restore(&given.shard.snapshot().to_bytes()).unwrap();
    let batches = given.sweep_at(5_000);
    assert!(batches.len() > 1 && batches.iter().all(|removed| *removed < DEVICES / 2), "{batches:?}");
    assert_eq!(restarted.sweep_at(5_000), batches);
    assert!(given.shard.snapshot().to_bytes() == restarted.shard.snapshot().to_bytes());
    assert_eq!(given.sweep_at(9_000), [1]);
    assert!((1..DEVICES).all(|number| given.shard.unacknowledged(&device(number), 9) == [1]));
    assert_eq!(given.shard.queues.first_sweep_ms(), None);
}

#[test]
fn messages_that_were_queued_before_cluster_version_6_are_swept_after_it() {
    let mut given = Given::default();
    given.say(NODE_A, Command::SetVersion(ClusterVersion::V5));
    (0..DEVICES).for_each(|number| given.add_device(&device(number)));
    let mut given = given.with_little_room();
    given.publish_until("all", 5_000);
    given.publish_until(&device(3), 9_000);
    upgrade(&mut given.shard);
    assert_eq!(given.sweep_at(5_000).iter().sum::<usize>(), DEVICES);
    assert_eq!((given.sweep_at(9_000), given.shard.queues.first_sweep_ms()), (vec![1], None));
}
