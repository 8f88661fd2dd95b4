//! Bans that arrive while clients connect, or while very many are connected.

use mqtt_model::identity::Principal;
use mqtt_model::message::{Message, MessageFields};
use mqtt_model::protocol::PropertiesBuilder;
use mqtt_model::protocol::Version;
use mqtt_shard::CloseCause;
use mqtt_shard::ban::{Ban, BanChange, BanKind, Bans};
use mqtt_shard::bus::{ToCluster, ToWorker};

use super::fixture::{Node, run_test};
use crate::limits::BAN_DISCONNECTS_MAX;

/// Bans these client ids, and waits until the worker has applied that.
async fn ban(node: &Node, client_ids: &[&str]) {
    let (kind, mut bans) = (BanKind::ClientId, Bans::default());
    let one = |id: &&str| Ban { kind, value: (*id).into(), reason: "".into(), created_at_ms: 0, expires_at_ms: None };
    bans.change(&BanChange::Add(client_ids.iter().map(one).collect()), 0).unwrap();
    node.command(0, ToWorker::Bans { number: 7, bans });
    let is_applied = |told: &ToCluster| matches!(told, ToCluster::BansApplied { number: 7, .. });
    node.until("the bans are applied", |cluster| cluster.told.iter().any(is_applied)).await;
}

/// How many connections were reported closed without their wills.
fn closed(told: &[ToCluster]) -> usize {
    told.iter().filter(|told| matches!(told, ToCluster::Close(close) if close.cause == CloseCause::Normal)).count()
}

#[test]
fn a_client_that_is_banned_while_its_shard_is_asked_is_refused_unless_it_has_cleaned_its_session() {
    for clean_start in [false, true] {
        run_test(async move {
            let node = Node::start(1);
            node.cluster.borrow_mut().holds_openings = true;
            let mut client = node.open(0).await;
            client.connect_with(Version::V5, "pump", clean_start, &PropertiesBuilder::new()).await;
            node.until("it is asked", |cluster| cluster.told.iter().any(|told| matches!(told, ToCluster::Open(_))))
                .await;
            ban(&node, &["pump"]).await;
            node.cluster.borrow_mut().holds_openings = false;
            node.answer_openings();
            assert_eq!(client.receive().await[3], if clean_start { 0 } else { 0x8a });
            if clean_start {
                client.expect_disconnect(0x98).await;
            }
            node.until("the session is closed", |cluster| closed(&cluster.told) == 1).await;
        });
    }
}

#[test]
fn more_clients_than_one_turn_disconnects_are_all_gone_when_the_bans_are_reported() {
    run_test(async {
        let node = Node::start(1);
        let ids: Vec<String> = (0..3 * BAN_DISCONNECTS_MAX).map(|number| number.to_string()).collect();
        let mut clients = Vec::new();
        for id in &ids {
            clients.push(node.connect(0, Version::V5, id).await);
        }
        ban(&node, &ids[1..].iter().map(String::as_str).collect::<Vec<_>>()).await;
        assert_eq!(closed(&node.cluster.borrow().told), ids.len() - 1);
        clients[0].expect_nothing().await;
        for client in &mut clients[1..] {
            client.expect_disconnect(0x98).await;
        }
    });
}

#[test]
fn a_will_that_becomes_due_after_the_ban_is_withheld() {
    run_test(async {
        let node = Node::start(1);
        ban(&node, &["pump"]).await;
        for (token, publisher, expected) in [(1, "pump", false), (2, "valve", true)] {
            let will = MessageFields { topic: "will".into(), publisher: publisher.into(), ..Default::default() };
            let author = Principal { user: None, certified: false };
            node.command(0, ToWorker::Originate { token, message: Message::new(will), author });
            let is_answer = |told: &ToCluster| matches!(told, ToCluster::Originated { token: own, permitted, .. } if (*own, *permitted) == (token, expected));
            node.until(publisher, |cluster| cluster.told.iter().any(is_answer)).await;
        }
    });
}
