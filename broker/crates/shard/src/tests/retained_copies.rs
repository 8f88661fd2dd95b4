//! A retained message that many sessions subscribe to.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::encoding::encoded_bytes;

use super::replicas::Replicas;
use super::*;
use crate::space::{Limits, SpaceCommand};

const IMAGE_BYTES: usize = 300_000;
const QUEUED: Outcome = Outcome::Pending(None);

/// A shard in a store that is full.
fn replicas() -> Replicas {
    let mut replicas = Replicas::new();
    replicas.say(NODE_A, Command::SetVersion(ClusterVersion::V5));
    let limits = Limits {
        store_bytes: 64 << 20,
        is_filling: true,
        share_bytes: Some(1 << 10),
        protected_bytes_max: 0,
        droppable_bytes_max: None,
        full_queues: Default::default(),
    };
    replicas.say(NODE_A, Command::Space(SpaceCommand::SetLimits(Box::new(limits))));
    replicas
}

/// Connects and subscribes; returns the command that brings the image with this number.
fn subscribed(replicas: &mut Replicas, client_id: &str, image: usize) -> Command {
    let (epoch, options) =
        (replicas.connect(client_id), SubscriptionOptions { qos: QoS::AtLeastOnce, ..Default::default() });
    let subscriptions = vec![Subscription { filter: "image".into(), options }];
    replicas.say(NODE_A, Command::Subscribe { client_id: client_id.into(), epoch, subscriptions });
    let messages = vec![message("image", &format!("{image:<9}{}", " ".repeat(IMAGE_BYTES)))];
    Command::Enqueue { client_id: client_id.into(), epoch, filter: "image".into(), messages, next: None }
}

/// The commands as a leader writes them to the next entry.
fn proposed(replicas: &Replicas, commands: Vec<Command>) -> Vec<Command> {
    let Expected::Next(first) = replicas.leader.expected(NODE_A) else { panic!("expected no more") };
    let mut pages = ProposedPages::default();
    (first..).zip(commands).map(|(seq, command)| pages.shorten(&replicas.leader, (NODE_A, seq), command)).collect()
}

#[test]
fn the_log_and_the_snapshot_have_an_image_once_and_at_version_4_for_each_session() {
    for (mut replicas, copies) in [(replicas(), 1), (Replicas::new(), 12)] {
        let mut logged = 0;
        for wave in 0..3 {
            let commands = (0..4).map(|client| subscribed(&mut replicas, &format!("{wave}-{client}"), 7)).collect();
            let commands = proposed(&replicas, commands);
            logged += encoded_bytes(&commands);
            assert_eq!(replicas.say_all(NODE_A, commands), [QUEUED; 4]);
            replicas.restart();
        }
        assert_eq!((logged / IMAGE_BYTES, replicas.restart() / IMAGE_BYTES), (copies, copies));
        assert_eq!(replicas.queued("2-3"), 1);
    }
}

#[test]
fn a_page_that_has_changed_or_will_be_forgotten_is_written_again() {
    let mut replicas = replicas();
    let images = [("a", 1), ("b", 2), ("c", 1), ("d", 1)];
    let commands = images.map(|(client_id, image)| subscribed(&mut replicas, client_id, image)).to_vec();
    assert_eq!(replicas.say_all(NODE_A, proposed(&replicas, commands)), [QUEUED; 4]);
    let late = vec![subscribed(&mut replicas, "late", 1)];
    let late = proposed(&replicas, late);
    for (client_id, image) in images {
        let delivered = replicas.leader.deliveries(client_id, 0, 1, 0);
        assert_eq!(super::replicas::number_of(delivered[0].message.view().payload), image);
    }
    replicas.now_ms = replicas.leader.next_due_ms().unwrap();
    replicas.say(NODE_A, Command::Tick);
    assert_eq!(replicas.say_all(NODE_A, late), [Outcome::Pending(Some(RetainedPosition::default()))]);
}

#[test]
fn k9_subscribers_that_do_not_read_pull_in_little_and_nobody_waits_for_ever() {
    let mut replicas = replicas();
    let commands: Vec<_> = (0..10).map(|image| subscribed(&mut replicas, &image.to_string(), image)).collect();
    let outcomes = replicas.say_all(NODE_A, commands.clone());
    assert_eq!(outcomes.iter().filter(|outcome| **outcome == QUEUED).count(), 3);
    assert!(replicas.leader.queues.totals().unsealed_bytes() < 100, "they count as usage");
    replicas.now_ms += 5_000;
    assert_eq!(replicas.say(NODE_A, commands[9].clone()), QUEUED);
}

#[test]
fn an_image_waits_behind_sealed_messages_unless_they_keep_coming() {
    let mut replicas = replicas();
    replicas.leave_subscribed("c", "t");
    replicas.publish("t", 0..2_000);
    replicas.now_ms += 60_000;
    let command = subscribed(&mut replicas, "c", 2_001);
    assert_ne!(replicas.say(NODE_A, command.clone()), QUEUED);
    replicas.publish("t", 2_000..2_001);
    assert_eq!(replicas.say(NODE_A, command.clone()), QUEUED);
    let Command::Enqueue { epoch, .. } = command else { unreachable!() };
    replicas.say(NODE_A, close("c", epoch, CloseCause::Normal));
    assert_eq!(replicas.drain("c"), Vec::from_iter(0..=2_001));
}
