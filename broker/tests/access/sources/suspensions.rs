//! A right decides what is delivered, not what is kept (K21).

use super::*;

const RULES: &str = "sources: [{ name: list, rules: [{ permission: deny, topics: [plant/camera/#] }, { permission: allow, topics: [plant/#, own] }] }]";

impl Stage {
    /// Replaces a text in a file, and waits until `ann` has lost or regained the topic `plant/probe`.
    fn edit(&self, file: &str, from: &str, to: &str, is_allowed: bool) {
        let path = self.broker.path(file);
        std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace(from, to)).unwrap();
        self.broker.hang_up();
        self.broker.until("the rule applies", || {
            let mut probe = self.connect(Connect::clean(V5, "probe"), "ann");
            probe.send(&subscribe(V5, 1, &[], &[("plant/probe", 0)]));
            // The new rule may arrive between SUBSCRIBE and SUBACK, and disconnect the probe.
            let answer = probe.next();
            answer.first == 0x90 && (answer.body.last() == Some(&0)) == is_allowed
        });
    }

    /// Leaves a persistent session of `ann` with this subscription.
    fn leave_session(&self, filter: &str) {
        let mut ann = self.resume();
        assert_eq!(ann.subscribe(filter, 1), 1);
        ann.disconnect();
    }

    fn resume(&self) -> Client {
        self.connect(Connect::kept(V5, "ann"), "ann")
    }

    fn send(&self, topics: &[&str]) {
        let mut root = self.client("root");
        assert!(topics.iter().all(|topic| may_publish(&mut root, topic)));
    }
}

/// A stage with the user `ann` in the password file. With one worker, a rule that applies to a probe applies to all clients.
fn start(auth: &str, sections: &str) -> Stage {
    let folder = tempfile::tempdir().unwrap();
    passwd(&folder.path().join("users"), "ann", "right", &[]);
    Stage::start_with_sections(folder, auth, "", &format!("node: {{ workers: 1 }}\n{sections}"))
}

#[test]
#[ignore = "e2e/test processes"]
fn a_mistyped_rule_holds_the_messages_until_it_is_corrected() {
    for (file, auth) in [("acl", ""), ("broker.yaml", RULES)] {
        for filter in ["plant/#", "$share/g/plant/oven/#"] {
            let stage = start(auth, "");
            if file == "acl" {
                stage.edit(file, "topic #\n", "topic #\nuser ann\ntopic plant/#\ntopic own\n", true);
            }
            stage.leave_session(filter);
            stage.send(&["plant/oven/1"]);
            stage.edit(file, "plant/#", "plants/#", false);
            let mut ann = stage.resume();
            stage.send(&["plant/oven/2"]);
            assert!(may_publish(&mut ann, "own"));
            ann.nothing();
            stage.edit(file, "plants/#", "plant/#", true);
            for topic in ["plant/oven/1", "plant/oven/2"] {
                let id = ann.gets(topic).id;
                ann.send(&answer(PUBACK, id));
            }

            stage.edit(file, "plant/#", "plants/#", false);
            stage.send(&["plant/oven/3"]);
            ann.nothing();
            stage.edit(file, "plants/#", "plant/#", true);
            ann.gets("plant/oven/3");
        }
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn more_sessions_than_reports_in_flight_keep_their_messages() {
    let stage = start(RULES, "replication: { shards: 1 }");
    let connect = |number| {
        let mut ann = stage.connect(Connect::kept(V5, &format!("ann-{number}")), "ann");
        assert_eq!(ann.subscribe("plant/oven/#", 1), 1);
        ann
    };
    let mut fleet = Vec::from_iter((0..300).map(connect));
    stage.edit("broker.yaml", "plant/#", "plants/#", false);
    stage.send(&["plant/oven/1"]);
    fleet[299].nothing();
    stage.edit("broker.yaml", "plants/#", "plant/#", true);
    fleet.iter_mut().for_each(|ann| drop(ann.gets("plant/oven/1")));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_withheld_message_holds_up_nothing_and_outlasts_the_grace_period() {
    let dropping = "queues: { classes: [{ name: device, user: ann, overflow: drop_oldest }] }";
    for (seconds, class) in [(0, ""), (1, ""), (1, dropping)] {
        let stage = start(&format!("suspension_seconds: {seconds}, {RULES}"), class);
        stage.leave_session("plant/#");
        stage.leave_session("own");
        stage.send(&["plant/1", "own"]);
        stage.edit("broker.yaml", "plant/#", "plants/#", false);
        let mut ann = stage.resume();
        ann.gets("own");
        let has_stopped = || stage.broker.ask("GET /api/v1/suspensions").contains("\"stopped\":true");
        stage.broker.until("the grace period is over", has_stopped);
        stage.send(&["plant/2"]);
        stage.edit("broker.yaml", "plants/#", "plant/#", true);
        ann.gets("plant/1");
        stage.send(&["plant/3"]);
        ann.gets("plant/3");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_revoked_subscription_fills_only_half_of_the_store_and_its_end_frees_that_while_the_client_is_away() {
    let stage = start(RULES, "data_dir: FOLDER/data\nstorage: { size_bytes: 67108864 }");
    stage.leave_session("plant/#");
    stage.edit("broker.yaml", "plant/#", "plants/#", false);
    let (ann, mut root) = (stage.resume(), stage.client("root"));
    let listed = || stage.broker.call("GET /api/v1/suspensions", "").1["suspensions"][0].clone();
    stage.broker.until("it is suspended", || listed()["stopped"] == false);
    ann.disconnect();
    // More than the store takes. Each is acknowledged, so no publisher waits.
    (0..700).for_each(|_| root.publishes(2, "plant/1", &[], &"x".repeat(100_000)));
    let kept = listed();
    assert!(kept["stopped"] == true && kept["withheld_messages"].as_u64() > Some(50), "{kept}");
    assert_eq!(stage.broker.call("DELETE /api/v1/suspensions?client_id=ann", "").1["sessions"], 1);
    let session = stage.broker.call("GET /api/v1/client?client_id=ann", "").1["session"].clone();
    assert!(session["subscriptions"] == 0 && session["queued_bytes"] == 0, "{session}");
}

#[test]
#[ignore = "e2e/test processes"]
fn what_was_denied_at_the_subscription_takes_no_room_in_the_queue() {
    let stage = start(RULES, "queues: { classes: [{ name: small, user: ann, messages_max: 3 }] }");
    stage.leave_session("plant/#");
    stage.send(&["plant/alarm"]);
    stage.send(&["plant/camera/1"; 10]);
    let mut ann = stage.resume();
    ann.gets("plant/alarm");
    ann.nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn a_gateway_that_denies_for_a_moment_loses_no_queued_message() {
    let server = Server::start();
    let stage = Stage::start(&format!("sources: [{}]", backend(server.address, "topic_cache_seconds: 600")));
    stage.leave_session("plant/#");
    stage.send(&["plant/1"]);
    server.answer("/topics", Some((404, "")));
    stage.dial(Connect::kept(V5, "ann"), "ann", "right").refused(0x88, 3);
    server.answer("/topics", Some((403, "")));
    let mut ann = stage.resume();
    assert!(!may_publish(&mut ann, "own"));
    ann.nothing();
    server.answer("/topics", ALLOW);
    ann.gets("plant/1");
    stage.broker.until("the denial is no longer cached", || may_publish(&mut ann, "own"));
}
