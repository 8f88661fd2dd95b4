//! Persistent sessions: nobody leaves behind so many that there is no room for those of others.

use super::*;

impl Given {
    /// A CONNECT of this user; the connection ends at once if it was accepted.
    fn visit(&mut self, user: &str, open: Open) -> Option<Outcome> {
        let (client_id, owner) = (open.client_id.clone(), Some(Owner::of(Some(&user.into()))));
        let outcome = self.connect(NODE_A, Open { owner, ..open });
        if let Some(Outcome::Opened { epoch, .. }) = outcome {
            self.say(NODE_A, close(&client_id, epoch, CloseCause::Normal));
            return None;
        }
        outcome
    }

    /// How many persistent sessions this user can leave behind with new client ids.
    fn leave_sessions(&mut self, user: &str, clean_start: bool, most: u32) -> u32 {
        let before = self.shard.sessions.len();
        let full = (0..most).find(|number| {
            let open = Open { clean_start, ..durable(&format!("{user}/{before}/{number}"), *number) };
            self.visit(user, open) == SHARE
        });
        full.unwrap_or(most)
    }
}

const SHARE: Option<Outcome> = Some(Outcome::Refused(Refusal::Share));

#[test]
fn k13_while_memory_is_scarce_whoever_has_most_sessions_gets_no_more_and_others_do() {
    let mut given = Given::default();
    assert_eq!(given.leave_sessions("ann", true, 3_000), 3_000, "there is room");
    given.say(NODE_A, Command::SetMemoryScarce(true));
    let bytes = given.shard.snapshot().to_bytes();
    given.shard = Shard::default();
    given.shard.restore(&bytes).unwrap();
    assert_eq!([true, false].map(|clean_start| given.leave_sessions("ann", clean_start, 10)), [0, 0]);
    assert!(given.leave_sessions("bob", false, 2_000) > 900, "everybody may have some");
    // The user's sessions stay, and ephemeral sessions do not count.
    for clean_start in [true, false] {
        assert_eq!(given.visit("ann", Open { clean_start, ..durable("ann/0/1", 1) }), None);
    }
    let passing = Open { session_expiry_seconds: 0, ..durable("passing", 1) };
    let owner = Some(Owner::of(Some(&"ann".into())));
    given.open(NODE_A, Open { owner: owner.clone(), ..passing });
    assert_eq!(given.visit("ann", durable("passing", 2)), SHARE, "it would stay then");
    // Neither does the user get more by the filters of one session.
    let (epoch, _) = given.open(NODE_A, Open { owner, ..durable("ann/0/2", 3) });
    assert_eq!(given.subscribe("ann/0/2", epoch, "t", QoS::AtLeastOnce), Outcome::Codes(vec![0x97]));
    given.say(NODE_A, Command::SetMemoryScarce(false));
    assert_eq!(given.subscribe("ann/0/2", epoch, "t", QoS::AtLeastOnce), Outcome::Codes(vec![1]));
    given.now_ms = 61_000;
    given.say(NODE_A, close("ann/0/2", epoch, CloseCause::Normal));
    while given.shard.next_due_ms().is_some_and(|due_ms| due_ms <= given.now_ms) {
        given.say(NODE_A, Command::Tick);
    }
    given.say(NODE_A, Command::SetMemoryScarce(true));
    assert_eq!(given.leave_sessions("ann", false, 10), 10, "the others have expired");
}

#[test]
fn k13_while_memory_is_scarce_a_fleet_with_a_user_for_each_device_stops_growing() {
    let mut given = Given::fleet(0);
    let enrol = |given: &mut Given, numbers: std::ops::Range<usize>| {
        numbers.map(device).filter(|id| given.visit(id, durable(id, 1)).is_none()).count()
    };
    assert_eq!(enrol(&mut given, 0..3_000), 3_000);
    given.say(NODE_A, Command::SetMemoryScarce(true));
    assert_eq!(enrol(&mut given, 3_000..3_100), 100, "there is some room for others");
    let bytes = given.shard.snapshot().to_bytes();
    given.shard.restore(&bytes).unwrap();
    // A new leader may say so again.
    given.say(NODE_A, Command::SetMemoryScarce(true));
    assert_eq!(enrol(&mut given, 3_100..6_000), 27);
    assert_eq!(enrol(&mut given, 0..3_000), 3_000, "known devices still connect");
    given.say(NODE_A, Command::SetMemoryScarce(false));
    assert_eq!(enrol(&mut given, 5_000..6_000), 1_000);
}
