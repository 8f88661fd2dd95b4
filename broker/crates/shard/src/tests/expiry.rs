//! A queued message expires on time, unless a connection has reported it as sent.

use super::replicas::Replicas;
use super::*;

/// The connected session `c` has two messages that expire after two seconds. Returns its epoch too.
fn with_two_messages() -> (Replicas, u64) {
    let mut replicas = Replicas::new();
    replicas.say(NODE_A, Command::SetVersion(mqtt_model::cluster_version::ClusterVersion::V5));
    replicas.upgrade();
    let Outcome::Opened { epoch, .. } = replicas.say(NODE_A, Command::Open(durable("c", 1))) else {
        panic!("it is refused")
    };
    let options = SubscriptionOptions { qos: QoS::AtLeastOnce, retain_handling: 2, ..Default::default() };
    let subscriptions = vec![Subscription { filter: "t".into(), options }];
    replicas.say(NODE_A, Command::Subscribe { client_id: "c".into(), epoch, subscriptions });
    let fields = MessageFields { expires_at_ms: Some(2_000), ..message("t", "unlock").into_fields() };
    replicas.say_all(NODE_A, vec![Command::Publish(Message::new(fields).into()); 2]);
    (replicas, epoch)
}

/// Lets the time pass. Returns the messages that are shown as waiting, and those that are counted as expired.
fn tick_at(replicas: &mut Replicas, now_ms: u64) -> (usize, u64) {
    replicas.now_ms = now_ms;
    assert!(replicas.leader.next_due_ms().is_some_and(|at_ms| at_ms <= now_ms));
    replicas.say(NODE_B, Command::Tick);
    replicas.restart();
    assert_eq!(replicas.leader.queues.first_sweep_ms(), None, "what stays is not swept again and again");
    (replicas.leader.stored_session("c").unwrap().queued_messages, replicas.leader.totals().dropped_queue_expired)
}

#[test]
fn k1_an_expired_message_no_longer_waits_and_is_counted_unless_it_was_sent() {
    let (mut replicas, epoch) = with_two_messages();
    assert_eq!(tick_at(&mut replicas, 2_000), (0, 0), "only the leader knows what the connection was sent");
    let close =
        Close { client_id: "c".into(), epoch, cause: CloseCause::Normal, session_expiry_seconds: None, sent_to: 1 };
    replicas.say(NODE_A, Command::Close(close));
    assert_eq!(tick_at(&mut replicas, 4_000), (1, 1));
    assert_eq!(replicas.leader.unacknowledged("c", 9), [1]);
}

#[test]
fn what_is_only_presumed_sent_expires() {
    let (mut replicas, _) = with_two_messages();
    replicas.say(NODE_B, Command::NodeGone(NODE_A));
    assert!(replicas.leader.deliveries("c", 1, 9, usize::MAX).iter().all(|delivery| delivery.dup));
    assert_eq!(tick_at(&mut replicas, 2_000), (0, 2));
}
