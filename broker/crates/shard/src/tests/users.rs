//! Stored users: conditions, deletions, shortage, the change feed and snapshots.

use mqtt_model::cluster_version::ClusterVersion;

use super::*;
use crate::users::Outcome::{Changed, Conflict, Created, Deleted, Full, NotFound, Unchanged};
use crate::users::{
    self, Applied, Change, Condition, Key, PasswordHash, Record, State, User, UserAnswer, UserCommand, UserQuery,
};

impl Given {
    fn users(&mut self, command: UserCommand) -> Outcome {
        self.say(NODE_A, Command::Users(Box::new(command)))
    }

    fn change_all(&mut self, changes: impl IntoIterator<Item = Change>, is_store_full: bool) -> Vec<Applied> {
        self.users(UserCommand::Change { batch: (NODE_A, 1), changes: changes.into_iter().collect(), is_store_full });
        let UserAnswer::Results(_, results) = UserQuery::Results((NODE_A, 1)).answer(&self.shard) else { panic!() };
        results.unwrap()
    }

    fn change_user(&mut self, change: Change) -> users::Outcome {
        self.change_all([change], false)[0].outcome.unwrap()
    }

    fn state_of(&self, name: &str) -> (Option<State>, Vec<PasswordHash>) {
        let UserAnswer::Rows(mut rows, samples) = UserQuery::Rows(vec![Key::user(name)]).answer(&self.shard) else {
            panic!()
        };
        (rows.remove(0).map(|row| row.state), samples)
    }
}

fn put(name: &str, hash: &str) -> Change {
    Change::put(name, Record::User(User { password: Some(PasswordHash(hash.into())), ..User::default() }))
}

fn disable(name: &str) -> Change {
    Change::put(name, Record::User(User { disabled: true, ..User::default() }))
}

fn delete(name: &str) -> Change {
    Change::delete(Key::user(name))
}

#[test]
fn a_conditional_change_can_be_repeated() {
    let mut given = Given::fleet(0);
    for (change, outcome) in [
        (put("ann", "a").when(Condition::Revision(1)), Conflict(None)),
        (put("ann", "a").when(Condition::Absent), Created(1)),
        (put("ann", "a").when(Condition::Absent), Unchanged(1)),
        (put("ann", "b").when(Condition::Absent), Conflict(Some(1))),
        (put("ann", "b").when(Condition::Revision(1)), Changed(2)),
        (put("ann", "b").when(Condition::Revision(1)), Unchanged(2)),
        (delete("ann").when(Condition::Revision(1)), Conflict(Some(2))),
        (Change::delete(Key::role("ann")), NotFound),
        (delete("ann").when(Condition::Revision(2)), Deleted),
    ] {
        assert_eq!(given.change_user(change.clone()), outcome, "{change:?}");
    }
}

#[test]
fn a_shard_of_version_6_stores_no_user() {
    let mut given = Given::default();
    given.shard.set_version(ClusterVersion::V6);
    let command = UserCommand::Change { batch: (NODE_A, 1), changes: vec![put("ann", "a")], is_store_full: false };
    assert_eq!((given.users(command), given.state_of("ann").0), (Outcome::Refused(Refusal::Unavailable), None));
}

#[test]
fn a_name_is_free_only_after_its_deletion_is_finished_and_a_certificate_stays_refused() {
    let mut given = Given::fleet(0);
    given.change_all([put("ann", "a"), disable("certified"), delete("ann"), delete("certified")], false);
    let unfinished = [None, Some(Deleted)].map(|outcome| Applied { outcome, deletion: Some(3) });
    assert_eq!(given.change_all([put("ann", "b"), delete("ann")], false), unfinished);
    given.users(UserCommand::FinishDeletions(vec![(3, "ann".into()), (4, "certified".into())]));
    assert_eq!(["ann", "certified"].map(|name| given.state_of(name).0), [State::Deleted, State::Tombstone].map(Some));
    assert_eq!(given.change_user(put("certified", "a").when(Condition::Absent)), Created(5));
}

#[test]
fn a_shard_remembers_its_last_deleted_names_and_every_certificate() {
    let mut given = Given::fleet(0);
    let create_and_delete = |given: &mut Given, creations: Vec<Change>| {
        given.now_ms += 1;
        let names = Vec::from_iter(creations.iter().map(|change| change.key.name.clone()));
        given.change_all(creations, false);
        let deletions = given.change_all(names.iter().map(|name| delete(name)), false);
        given.users(UserCommand::FinishDeletions(
            deletions.iter().map(|one| one.deletion.unwrap()).zip(names).collect(),
        ));
    };
    create_and_delete(&mut given, vec![disable("certified"), put("oldest", "a"), put("returns", "a")]);
    create_and_delete(&mut given, vec![put("older", "a")]);
    given.change_user(put("returns", "b"));
    given.shard.restore(&given.shard.snapshot().to_bytes()).unwrap();
    create_and_delete(&mut given, (1..users::DELETED_NAMES_MAX).map(|number| put(&device(number), "a")).collect());
    let states = ["certified", "oldest", "older", &device(1)].map(|name| given.state_of(name).0);
    assert_eq!(states, [Some(State::Tombstone), None, Some(State::Deleted), Some(State::Deleted)]);
    assert!(given.state_of("returns").0.unwrap().user().is_some());
}

#[test]
fn a_shard_of_version_8_forgets_a_deleted_name() {
    let mut given = Given::default();
    given.shard.set_version(ClusterVersion::V8);
    given.change_all([put("ann", "a"), delete("ann")], false);
    given.users(UserCommand::FinishDeletions(vec![(2, "ann".into())]));
    assert_eq!(given.state_of("ann").0, None);
}

#[test]
fn the_sessions_of_a_deleted_user_end_once() {
    let mut given = Given::fleet(3_000);
    let end = UserCommand::EndSessions(vec![(7, "ann".into())]);
    for is_kept in [false, true] {
        given.open(NODE_A, Open { owner: Some(Owner::of(Some(&"ann".into()))), ..durable(&format!("{is_kept}"), 1) });
        given.users(end.clone());
        assert_eq!(given.shard.totals().persistent_sessions, 3_000 + usize::from(is_kept));
        given.shard.restore(&given.shard.snapshot().to_bytes()).unwrap();
    }
}

#[test]
fn k20_a_full_store_and_full_memory_refuse_new_users_and_no_revocation() {
    for is_store_full in [true, false] {
        let mut given = Given::fleet(0);
        given.change_all((0..100).map(|number| put(&device(number), &"x".repeat(1_000))), false);
        assert!(given.shard.live_bytes() > 100_000);
        given.say(NODE_A, Command::SetMemoryScarce(!is_store_full));
        let changes = [put("new", "a"), disable(&device(0)), delete(&device(1)), disable("certified")];
        let outcomes = given.change_all(changes, is_store_full).into_iter().filter_map(|applied| applied.outcome);
        assert_eq!(Vec::from_iter(outcomes), [Full, Changed(101), Deleted, Created(103)]);
    }
}

#[test]
fn the_feed_names_what_concerns_connections_or_says_that_it_has_forgotten() {
    let mut given = Given::fleet(0);
    let changes = |given: &Given, after| UserQuery::Changes(after).answer(&given.shard);
    given.change_all([put("ann", "a"), put("bob", "a"), disable("ann")], false);
    assert_eq!(changes(&given, 0), UserAnswer::Changes(1, Some(vec![Key::user("ann")])));
    given.shard.restore(&given.shard.snapshot().to_bytes()).unwrap();
    assert_eq!(
        [0, 1, 2].map(|after| changes(&given, after)),
        [None, Some(vec![]), None].map(|keys| UserAnswer::Changes(1, keys))
    );
    given.change_all((0..4_097).map(|number| disable(&device(number))), false);
    assert_eq!(changes(&given, 1), UserAnswer::Changes(4_098, None));
}

#[test]
fn old_changes_and_results_are_forgotten() {
    let mut given = Given::fleet(0);
    let is_known = |given: &Given| {
        let results = UserQuery::Results((NODE_A, 7)).answer(&given.shard);
        let changes = UserQuery::Changes(0).answer(&given.shard);
        (matches!(results, UserAnswer::Results(_, Some(_))), matches!(changes, UserAnswer::Changes(_, Some(_))))
    };
    given.users(UserCommand::Change { batch: (NODE_A, 7), changes: vec![disable("ann")], is_store_full: false });
    for (name, is_kept) in [("bob", true), ("eve", false)] {
        given.now_ms += 100_000;
        given.change_user(disable(name));
        assert_eq!(is_known(&given), (is_kept, is_kept));
    }
}

#[test]
fn any_name_is_answered_with_one_hash_of_each_cost() {
    let mut given = Given::fleet(0);
    let hashes = ["$7$101$a$a", "$7$101$b$b", "$2b$10$a", "$2b$12$a"];
    given.change_all(hashes.map(|hash| put(hash, hash)).into_iter().chain([delete(hashes[3])]), false);
    assert_eq!(given.state_of("nobody").1, [hashes[0], hashes[2]].map(|hash| PasswordHash(hash.into())));
}

#[test]
fn a_snapshot_has_the_users_as_they_were_when_it_began() {
    let mut given = Given::fleet(0);
    given.change_all((0..10_000).map(|number| put(&format!("{number:04}"), "a")), false);
    let (before, mut draft) = (given.shard.snapshot().to_bytes(), Default::default());
    assert!(given.shard.write_some(&mut draft).is_none());
    given.change_all([put("0000", "b"), put("9998", "b"), put("9998", "c"), delete("9999"), put("new", "a")], false);
    let image = std::iter::repeat_with(|| given.shard.write_some(&mut draft)).flatten().next().unwrap();
    assert!(image.to_bytes() == before);
    given.shard.restore(&before).unwrap();
    assert!(given.shard.snapshot().to_bytes() == before);
}
