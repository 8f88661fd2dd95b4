//! A full disk stops a node's replica of the control group, which then applies its log anew. The node serves on meanwhile.

use mqtt_model::encoding::encoded;
use mqtt_shard::{Close, CloseCause, Command, QueuePolicy};

use super::*;
use crate::tests::rebuilding::start;
use crate::tests::retaining::{epoch, open};

/// Longer than a stopped replica pauses, and too short for the eviction of a node.
const UNTIL_REOPENED: Duration = Duration::from_millis(300);

/// Leaves `b` cut off, with a replica of the control group that has been opened again and has applied nothing yet.
async fn reopen_control_of_b(cluster: &Cluster, disk: &SimulatedDisk) {
    disk.set_capacity_bytes(0);
    cluster.node("a").set_factor(Some(3)).await.expect("two of three can write");
    cluster.until("a write fails", |cluster| cluster.node("b").log.health() == Health::Full).await;
    cluster.cut_off("b", true);
    disk.set_capacity_bytes(u64::MAX);
    sleep(UNTIL_REOPENED).await;
}

#[test]
fn k4_a_client_id_is_free_again_if_its_connection_ends_meanwhile() {
    simulate(async |mut cluster| {
        let disks = start(&mut cluster).await;
        let (a, b) = (cluster.node("a"), cluster.node("b"));
        open(b, 1, "client", None);
        cluster.until("the client is connected", |_| epoch(b, 1).is_some()).await;

        reopen_control_of_b(&cluster, &disks["b"]).await;
        b.say(ToCluster::Close(Close {
            client_id: "client".into(),
            epoch: epoch(b, 1).expect("opened"),
            cause: CloseCause::Normal,
            session_expiry_seconds: None,
            sent_to: 0,
        }));
        cluster.cut_off("b", false);
        cluster.until_whole().await;

        open(a, 1, "client", None);
        cluster.until("the client is connected again", |_| epoch(a, 1).is_some()).await;
        assert_eq!(b.told.borrow().expelled, 0, "an eviction would have ended the connection anyway");
    });
}

#[test]
fn k1_the_limits_of_queues_do_not_go_back_to_the_defaults() {
    simulate(async |mut cluster| {
        let disks = start(&mut cluster).await;
        let has_stored = |policy: &QueuePolicy| {
            let command = encoded(&Command::SetQueues(policy.clone()));
            disks["b"].files().iter().any(|(_, data)| data.windows(command.len()).any(|bytes| *bytes == *command))
        };
        let larger = QueuePolicy { messages_max: 2 * QueuePolicy::default().messages_max, ..QueuePolicy::default() };
        let (answer, _) = oneshot::channel();
        let request = ClusterRequest::SetQueues { policy: larger.clone(), answer };
        cluster.node("a").handle.requests.send(request).await.expect("a node that runs");
        cluster.until("a shard has the limits", |_| has_stored(&larger)).await;
        // By then the leaders are spread over the nodes, and their shards are at rest.
        sleep(Duration::from_secs(5)).await;

        reopen_control_of_b(&cluster, &disks["b"]).await;
        sleep(Duration::from_secs(1)).await;
        assert!(!has_stored(&QueuePolicy::default()));
    });
}
