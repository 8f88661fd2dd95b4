//! Stored users in one situation each: roles that change, names that return, silent shards, full stores, and backups.

use std::rc::Rc;
use std::time::Duration;

use mqtt_backup::Limits;
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_model::message::QoS;
use mqtt_model::protocol::ReasonCode;
use mqtt_shard::users::RuleAction::{All, Receive};
use mqtt_shard::users::{Change, Key, Kind, Outcome, PreviousPassword, Search, User};
use mqtt_storage::Crash;
use tokio::time::timeout;

use super::{PASSWORD, boot, hash, put, role, user};
use crate::brokers::{Brokers, HOSTS};
use crate::client::{Event, Receiver, Refused, Sender, connect, log_in};
use crate::identity;
use crate::world::{World, simulate};

/// The simulated time within which a packet comes, if it does.
const QUIET: Duration = Duration::from_secs(5);
const REVOKED: Option<Event> = Some(Event::Disconnect { reason: ReasonCode::NOT_AUTHORIZED });
const WRONG: Option<ReasonCode> = Some(ReasonCode::BAD_USER_NAME_OR_PASSWORD);

/// Administrators ask the first node, and users connect to the second.
struct Stage(Rc<Brokers>);

struct Client {
    sender: Sender,
    receiver: Receiver,
    is_resumed: bool,
}

impl Stage {
    /// A cluster with the user `ann`, whose role `device` allows `a/#` and `b/#`.
    async fn new(world: &Rc<World>, prepare: impl FnOnce(&Brokers)) -> Stage {
        let stage = Stage(boot(world, |brokers| {
            brokers.shards.set(3);
            prepare(brokers);
        }));
        stage.0.until_whole().await;
        stage.change([role("device", &[(true, All, "a/#"), (true, All, "b/#")]), put("ann", user("device"))]).await;
        stage
    }

    async fn change(&self, changes: impl IntoIterator<Item = Change>) -> Vec<Outcome> {
        self.0.users(HOSTS[0]).expect("the node runs").change(changes.into_iter().collect()).await.expect("an answer")
    }

    async fn try_log_in(&self, client_id: &str, login: (&str, &str), will: Option<&str>) -> Result<Client, ReasonCode> {
        match log_in(&self.0.dial(HOSTS[1]), &identity(client_id, true), login, will.map(|topic| (topic, ""))).await {
            Ok((sender, receiver, is_resumed)) => Ok(Client { sender, receiver, is_resumed }),
            Err(error) => Err(error.downcast::<Refused>().expect("a CONNACK").0),
        }
    }

    async fn ann(&self, client_id: &str) -> Client {
        self.try_log_in(client_id, ("ann", PASSWORD), None).await.expect("a login")
    }

    async fn refusal(&self, name: &str, password: &str) -> Option<ReasonCode> {
        self.try_log_in(name, (name, password), None).await.err()
    }

    async fn anonymous(&self) -> Client {
        let (sender, receiver, is_resumed) =
            connect(&self.0.dial(HOSTS[2]), &identity("other", false)).await.expect("a login");
        Client { sender, receiver, is_resumed }
    }

    async fn names(&self, mut search: Search) -> Vec<String> {
        let mut names = Vec::new();
        loop {
            let page = self.0.users(HOSTS[2]).expect("the node runs").search(search.clone()).await.expect("a page");
            assert!(page.entries.len() <= search.count as usize);
            names.extend(page.entries.iter().map(|entry| entry.name.to_string()));
            let Some(next) = page.next else { return names };
            search.after = next;
        }
    }
}

impl Client {
    async fn next(&mut self) -> Option<Event> {
        Some(timeout(QUIET, self.receiver.next()).await.ok()?.expect("it is connected"))
    }

    async fn subscribes(&mut self, filter: &str) -> bool {
        self.sender.subscribe(1, QoS::AtLeastOnce, &[filter]).await.expect("it is connected");
        self.next().await.expect("a SUBACK").grants()
    }

    async fn publishes(&mut self, topic: &str) -> bool {
        self.sender.publish(QoS::AtLeastOnce, false, 1, topic, b"").await.expect("it is connected");
        let Some(Event::PubAck { reason, .. }) = self.next().await else { panic!("no PUBACK for {topic}") };
        reason != ReasonCode::NOT_AUTHORIZED
    }

    async fn topics(&mut self) -> Vec<String> {
        let mut topics = Vec::new();
        while let Some(event) = self.next().await {
            let Event::Publish { topic, packet_id, .. } = event else { panic!("{event:?}") };
            self.sender.acknowledge(packet_id).await.expect("it is connected");
            topics.push(topic);
        }
        topics
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_changed_role_applies_to_connected_clients_and_stored_subscriptions() {
    simulate(1, async |world| {
        let stage = Stage::new(&world, |_| {}).await;
        let (mut stays, mut loses, mut away) =
            (stage.ann("stays").await, stage.ann("loses").await, stage.ann("away").await);
        let mut with_will = stage.try_log_in("will", ("ann", PASSWORD), Some("b/will")).await.unwrap();
        assert!(stays.publishes("b/0").await && !stays.publishes("c").await && !stays.subscribes("#").await);
        assert!(away.subscribes("a/#").await && away.subscribes("b/#").await);
        away.sender.disconnect().await.unwrap();
        let mut other = stage.anonymous().await;
        assert!(other.publishes("b/1").await && other.publishes("a/key").await && other.subscribes("b/will").await);
        assert!(stays.subscribes("a/#").await && loses.subscribes("b/#").await);

        stage.change([role("device", &[(true, All, "a/#"), (true, All, "c"), (false, Receive, "a/key")])]).await;
        assert!(!stays.publishes("b/0").await && stays.publishes("c").await);
        assert!(other.publishes("a/key").await && other.publishes("b/2").await && other.publishes("a/2").await);
        // The subscription of a persistent session is suspended (K21).
        assert_eq!([loses.next().await, with_will.next().await, other.next().await], [None, REVOKED, None]);
        assert_eq!([stays.topics().await, stage.ann("away").await.topics().await], [["a/2"]; 2]);

        stage.change([role("wide", &[(true, All, "#")])]).await;
        stage.change([put("ann", user("wide"))]).await;
        assert!(stays.publishes("d").await && !stays.publishes("$CONTROL/x").await);
        stage.change([Change::delete(Key::role("wide"))]).await;
        assert!(other.publishes("a/3").await && !stays.publishes("d").await);
        assert_eq!(stays.next().await, None);
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_disabled_user_keeps_its_queue_and_the_next_owner_of_a_name_inherits_nothing() {
    simulate(2, async |world| {
        let stage = Stage::new(&world, |_| {}).await;
        let mut ann = stage.try_log_in("c", ("ann", PASSWORD), Some("b/will")).await.unwrap();
        let mut other = stage.anonymous().await;
        assert!(ann.subscribes("a/#").await && other.subscribes("b/will").await);
        stage.change([put("ann", User { disabled: true, ..user("device") })]).await;
        assert!(other.publishes("a/1").await);
        assert_eq!((ann.next().await, stage.refusal("ann", PASSWORD).await), (REVOKED, WRONG));
        stage.change([put("ann", user("device"))]).await;
        let mut ann = stage.try_log_in("c", ("ann", PASSWORD), Some("b/will")).await.unwrap();
        assert!(matches!(ann.next().await, Some(Event::Publish { .. })));

        let outcomes = stage.change([Change::delete(Key::user("ann")), put("ann", user("device"))]).await;
        assert!(matches!(outcomes[..], [Outcome::Deleted, Outcome::Created(_)]), "{outcomes:?}");
        let mut heir = stage.ann("c").await;
        assert_eq!(
            (ann.next().await, heir.is_resumed, heir.next().await, other.next().await),
            (REVOKED, false, None, None)
        );
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn the_end_of_a_rotation_closes_only_connections_with_the_previous_password() {
    simulate(3, async |world| {
        let stage = Stage::new(&world, |_| {}).await;
        let mut before = stage.ann("before").await;
        let rotated = User { password: Some(hash("second")), ..user("device") };
        let previous = Some(PreviousPassword { hash: hash(PASSWORD), until_ms: None });
        stage.change([put("ann", User { previous, ..rotated.clone() })]).await;
        let (mut old, mut new) =
            (stage.ann("old").await, stage.try_log_in("new", ("ann", "second"), None).await.unwrap());
        assert!(before.publishes("a").await);
        stage.change([put("ann", rotated.clone())]).await;
        assert_eq!([before.next().await, old.next().await, new.next().await], [REVOKED, REVOKED, None]);
        assert_eq!([stage.refusal("ann", PASSWORD).await, stage.refusal("nobody", PASSWORD).await], [WRONG; 2]);
        stage.change([put("ann", User { client_id: Some("ann".into()), ..rotated })]).await;
        assert_eq!((new.next().await, stage.refusal("ann", "second").await), (REVOKED, None));
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_silent_shard_means_server_unavailable_for_any_name_and_password() {
    simulate(4, async |world| {
        let stage = Stage::new(&world, |_| {}).await;
        let names = Vec::from_iter((0..6).map(|number| format!("user-{number}")));
        stage.change(names.iter().map(|name| put(name, user("device")))).await;
        // The node that is left still has its lease when the CONNECTs arrive.
        [HOSTS[0], HOSTS[2]].into_iter().for_each(|host| stage.0.kill(host, Crash::Kill));
        let logins = names.iter().map(|name| (&**name, PASSWORD)).chain([("ann", "wrong"), ("nobody", "wrong")]);
        let refusals = futures_util::future::join_all(logins.map(|(name, password)| stage.refusal(name, password)));
        assert_eq!(timeout(Duration::from_secs(3), refusals).await.unwrap(), [Some(ReasonCode::SERVER_UNAVAILABLE); 8]);
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_store_that_users_have_filled_still_takes_revocations() {
    simulate(5, async |world| {
        let stage = Stage::new(&world, |brokers| brokers.store_bytes.set(Some(16 << 20))).await;
        let mut ann = stage.ann("c").await;
        let large = User { description: "x".repeat(1_000).into(), ..user("device") };
        let names = |batch: usize| (0..200).map(move |number| format!("user-{batch}-{number}"));
        let (mut batches, mut refusals) = (0, 0);
        while refusals < 5 {
            assert!(batches < 80, "the store takes more users than it has room for");
            match stage.change(names(batches).map(|name| put(&name, large.clone()))).await.contains(&Outcome::Full) {
                true => refusals += 1,
                false => (batches, refusals) = (batches + 1, 0),
            }
            world.wait_ms(refusals * 500..refusals * 500 + 1).await;
        }
        assert!(batches >= 10, "only {batches} batches fit");
        let outcomes = stage.change([put("ann", User { disabled: true, ..user("device") })]).await;
        assert!(matches!(outcomes[..], [Outcome::Changed(_)]), "{outcomes:?}");
        assert_eq!((ann.next().await, stage.refusal("user-0-0", PASSWORD).await), (REVOKED, None));
        for batch in 0..batches / 2 {
            assert_eq!(stage.change(names(batch).map(Key::user).map(Change::delete)).await, [Outcome::Deleted; 200]);
        }
        world.wait_ms(5_000..5_001).await;
        assert!(matches!(stage.change([put("bob", large)]).await[..], [Outcome::Created(_)]));
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn users_are_found_in_pages_and_restored_into_other_shards() {
    let names = Vec::from_iter((0..300).map(|number| format!("User-{number:03}")));
    let ((file, summary), _) = simulate(6, async |world| {
        let stage = Stage::new(&world, |_| {}).await;
        stage.change(names.iter().map(|name| put(name, User { disabled: name.ends_with("99"), ..user("none") }))).await;
        let ask =
            async |request| stage.0.ask_host(HOSTS[0], |answer| ClusterRequest::Backup(request, answer)).await.unwrap();
        let mut file = Vec::new();
        let summary = mqtt_backup::take(&ask, 1, &std::env::temp_dir(), &mut file, |_, _| {}).await.unwrap();
        (file, summary)
    });
    simulate(7, async |world| {
        let stage = Stage(boot(&world, |brokers| {
            brokers.shards.set(2);
            brokers.awaits_restore.set(true);
        }));
        while !stage.0.status(HOSTS[0]).is_some_and(|status| status.must_restore) {
            world.wait_ms(20..21).await;
        }
        let ask = async |request| {
            stage.0.ask_host(HOSTS[0], |answer| ClusterRequest::Restore(request, answer)).await.unwrap()
        };
        mqtt_backup::restore(&ask, &file[..], &summary, Limits::OfBackup, |_| {}).await.unwrap();
        stage.0.until_whole().await;
        let all = Search::all(Kind::User, 7);
        assert_eq!(stage.names(Search { contains: "uSER".into(), ..all.clone() }).await, names);
        assert_eq!(
            stage.names(Search { disabled: Some(true), ..all.clone() }).await,
            ["User-099", "User-199", "User-299"]
        );
        assert_eq!(stage.names(Search { role: Some("device".into()), ..all }).await, ["ann"]);
        assert_eq!(stage.names(Search::all(Kind::Role, 1)).await, ["device"]);
        assert!(stage.ann("c").await.publishes("a").await);
        assert_eq!(stage.refusal("User-099", PASSWORD).await, WRONG);
    });
}
