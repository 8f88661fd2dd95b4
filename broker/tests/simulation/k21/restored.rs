//! A backup is taken while a subscription is suspended, and the right returns only in the restored cluster.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::ops::Range;
use std::time::Duration;

use mqtt_backup::Limits;
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_model::message::QoS;
use tokio::time::timeout;

use super::READERS;
use super::sources::{Right, Rights, SourceKind};
use crate::brokers::HOSTS;
use crate::client::{Event, Receiver, Sender, connect, log_in};
use crate::k10::until;
use crate::world::simulate;
use crate::{SETTLE_TIMEOUT, identity};

/// The simulated time within which a message comes, if it does.
const QUIET: Duration = Duration::from_secs(10);

struct Client(Sender, Receiver);

impl Client {
    async fn connect(rights: &Rights, is_known: bool) -> Client {
        let (dial, identity) = (rights.brokers.dial(HOSTS[1]), identity(READERS[0].client_id, true));
        let (sender, receiver, is_present) = log_in(&dial, &identity, READERS[0].login, None).await.unwrap();
        assert_eq!(is_present, is_known);
        Client(sender, receiver)
    }

    async fn payloads(&mut self) -> Vec<u8> {
        let mut payloads = Vec::new();
        self.0.ping().await.unwrap();
        while let Ok(event) = timeout(QUIET, self.1.next()).await {
            let Ok(Event::Publish { packet_id, payload, .. }) = event else { panic!("{event:?}") };
            self.0.acknowledge(packet_id).await.unwrap();
            payloads.extend(payload);
        }
        payloads
    }
}

/// Publishes each number to both topics.
async fn publish(rights: &Rights, numbers: Range<u8>) {
    let (mut sender, mut receiver, _) =
        connect(&rights.brokers.dial(HOSTS[2]), &identity("publisher", false)).await.unwrap();
    for number in numbers {
        for topic in ["load/1/a", "load/1/b"] {
            sender.publish(QoS::AtLeastOnce, false, 1, topic, &[number]).await.unwrap();
            assert!(matches!(receiver.next().await, Ok(Event::PubAck { reason, .. }) if !reason.is_error()));
        }
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_suspended_subscription_is_restored_and_resumes() {
    for (seed, kind) in (1..).zip(SourceKind::ALL) {
        let ((file, summary), _) = simulate(seed, async |world| {
            let rights = Rights::boot(&world, kind, |brokers| brokers.shards.set(3));
            rights.create_users().await;
            // What is denied at SUBSCRIBE stays out of the queue, also when the right becomes wider than it was.
            rights.set([Right::Part; 2]).await;
            world.wait_ms(100..101).await;
            let Client(mut sender, mut receiver) = Client::connect(&rights, false).await;
            sender.subscribe(1, QoS::AtLeastOnce, &["load/#"]).await.unwrap();
            assert!(receiver.next().await.unwrap().grants(), "{kind:?}");
            sender.disconnect().await.unwrap();
            publish(&rights, 0..3).await;
            rights.set([Right::Nothing; 2]).await;
            world.wait_ms(100..101).await;
            assert_eq!(Client::connect(&rights, true).await.payloads().await, [0; 0], "{kind:?}");
            publish(&rights, 3..6).await;
            let ask = async |request| {
                rights.brokers.ask_host(HOSTS[0], |answer| ClusterRequest::Backup(request, answer)).await.unwrap()
            };
            let mut file = Vec::new();
            let summary = mqtt_backup::take(&ask, seed, &std::env::temp_dir(), &mut file, |_, _| {}).await.unwrap();
            (file, summary)
        });
        simulate(seed + 10, async |world| {
            let rights = Rights::boot(&world, kind, |brokers| {
                brokers.shards.set(2);
                brokers.awaits_restore.set(true);
            });
            let brokers = &rights.brokers;
            until(SETTLE_TIMEOUT, "a cluster", || brokers.status(HOSTS[0]).is_some_and(|status| status.must_restore))
                .await;
            let ask = async |request| {
                brokers.ask_host(HOSTS[0], |answer| ClusterRequest::Restore(request, answer)).await.unwrap()
            };
            mqtt_backup::restore(&ask, &file[..], &summary, Limits::OfBackup, |_| {}).await.unwrap();
            brokers.until_whole().await;
            publish(&rights, 6..9).await;
            let mut client = Client::connect(&rights, true).await;
            assert_eq!(client.payloads().await, [0; 0], "{kind:?}");
            rights.set([Right::All; 2]).await;
            assert_eq!(client.payloads().await, Vec::from_iter(0..9), "{kind:?}");
        });
    }
}
