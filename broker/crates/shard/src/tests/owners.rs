//! The owners of sessions: sources, claims, and the sessions of cluster version 8.

use mqtt_model::cluster_version::ClusterVersion::{V8, V9};
use mqtt_model::identity::source::{CERTIFICATES, PASSWORD_FILE, STORED_USERS};

use super::*;
use crate::users::UserCommand;

/// The CONNECT of a user of a source, which also takes the sessions of its name that have no source.
fn of(source: &str, user: &str, slot: u32) -> Open {
    Open { owner: Some(Owner::claim([(source, user), ("", user)])), ..durable("c", slot) }
}

fn at_version_8() -> Given {
    let mut given = Given::default();
    given.say(NODE_A, Command::SetVersion(mqtt_model::cluster_version::ClusterVersion::V5));
    upgrade_to(&mut given.shard, V8);
    given
}

impl Given {
    fn owner(&self) -> Option<Owner> {
        self.shard.sessions.get("c").unwrap().owner.clone()
    }
}

#[test]
fn a_namesake_of_another_source_neither_takes_nor_cleans_nor_disconnects() {
    let mut given = Given::fleet(0);
    let ann = Owner::new(PASSWORD_FILE, "ann");
    let (epoch, _) = given.open(NODE_A, of(PASSWORD_FILE, "ann", 1));
    for refusal in [Outcome::Refused(Refusal::NotOwner), Outcome::OwnedBy(ann.clone())] {
        let without_owner = Open { user: Some("ann".into()), ..of("tokens", "ann", 2) };
        let by_name = Open { owner: Some(Owner::new("", "ann")), ..durable("c", 2) };
        let forged = of(CERTIFICATES, "x\0\u{1}P\0\u{1}ann", 2);
        for open in
            [of("tokens", "ann", 2), of(PASSWORD_FILE, "bob", 2), durable("c", 2), without_owner, by_name, forged]
        {
            for clean_start in [false, true] {
                assert_eq!(given.connect(NODE_A, Open { clean_start, ..open.clone() }).as_ref(), Some(&refusal));
            }
        }
        given.say(NODE_A, close("c", epoch, CloseCause::Normal));
        given.shard.restore(&given.shard.snapshot().to_bytes()).unwrap();
    }
    assert!(given.open(NODE_A, of(PASSWORD_FILE, "ann", 3)).1);
    assert_eq!((given.owner(), ann.source(), ann.user()), (Some(ann.clone()), Some(PASSWORD_FILE), Some("ann")));
}

#[test]
fn a_session_of_version_8_resumes_for_its_name_and_gets_its_source_then() {
    // Some devices have the end of a C string in their certificate.
    for name in ["ann", "ann\0"] {
        let mut given = at_version_8();
        given.open(NODE_A, Open { owner: Some(Owner::new("", name)), ..durable("c", 1) });
        assert_eq!((given.owner(), given.shard.step.version), (Some(Owner::of(Some(&name.into()))), V8));
        assert_eq!(given.connect(NODE_A, of(CERTIFICATES, "bob", 2)), Some(Outcome::Refused(Refusal::NotOwner)));
        assert!(given.open(NODE_A, of(CERTIFICATES, name, 3)).1);
        assert_eq!((given.owner(), given.shard.step.version), (Some(Owner::new(CERTIFICATES, name)), V9));
    }
}

#[test]
fn version_8_gives_any_session_to_a_connect_that_names_no_owner() {
    let unowned = Open { user: Some("bob".into()), ..durable("c", 2) };
    let mut given = at_version_8();
    given.open(NODE_A, Open { owner: Some(Owner::new("", "ann")), ..durable("c", 1) });
    assert!(given.open(NODE_A, unowned).1);
}

#[test]
fn a_session_passes_to_a_successor_and_stays_owned_when_new_ones_get_no_owner() {
    let mut given = Given::fleet(0);
    given.open(NODE_A, of("old", "fleet", 1));
    let moved = Open { owner: Some(Owner::claim([("new", "pump"), ("old", "fleet")])), ..durable("c", 2) };
    assert!(given.open(NODE_A, moved).1);
    assert_eq!(given.connect(NODE_A, of("old", "fleet", 3)), Some(Outcome::Refused(Refusal::NotOwner)));
    assert!(given.open(NODE_A, Open { user: Some("pump".into()), ..of("new", "pump", 4) }).1);
    assert_eq!(given.owner(), Some(Owner::new("new", "pump")));
    assert_eq!(given.connect(NODE_A, durable("c", 5)), Some(Outcome::Refused(Refusal::NotOwner)));
}

#[test]
fn a_deleted_stored_user_takes_no_session_of_another_source_along() {
    let mut given = Given::fleet(0);
    let sources = ["", STORED_USERS, CERTIFICATES, PASSWORD_FILE, "tokens"];
    for source in sources {
        given.open(NODE_A, Open { owner: Some(Owner::new(source, "ann")), ..durable(&format!("of {source}"), 1) });
    }
    given.say(NODE_A, Command::Users(Box::new(UserCommand::EndSessions(vec![(7, "ann".into())]))));
    let is_kept = |source| given.shard.sessions.contains_key(&format!("of {source}"));
    assert_eq!(sources.map(is_kept), [false, false, false, true, true]);
}
