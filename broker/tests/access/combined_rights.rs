//! Random configurations that combine sources, listeners and rules. Whatever is allowed has a rule or a setting that the broker can name,
//! and removing something allows nothing new.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use mqtt_test_support::seeds;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::access::authority::Authority;
use crate::access::broker::{Broker, free_address};
use crate::access::client::Client;
use crate::access::openssl::{Listener, certificates, of};
use crate::access::wire::{Connect, V5, publish, subscribe};

/// Of the password `secret`.
const HASH: &str =
    "$7$101$yDKYq39lJfQylLTx$kJ5vw9Rw0rXXtZVCOTG/EoCkHEdvDb6wTujwiLMmcmbwq0WAQUPh0sYy476ImCLhIJyu4fJ5ELRnv2Wex0D7uQ==";
const RULE_FILTERS: [&str; 8] = ["#", "a/#", "a/+", "a/1", "b/#", "+/1", "$share/g/#", "$share/g/a/#"];
const TOPICS: [&str; 4] = ["a/1", "a/2", "b/1", "$dead/a"];
const FILTERS: [&str; 7] = ["a/1", "a/#", "b/#", "#", "$dead/#", "$share/g/a/1", "$share/h/a/1"];

/// Each user, and whether it comes with a certificate. `filed` is in the password file, `stored` is stored with a password, `certified` is
/// stored without one, and `stranger` is nowhere.
const CLIENTS: [(&str, bool); 5] =
    [("filed", false), ("stored", false), ("stored", true), ("certified", true), ("stranger", true)];

/// The places that have rules.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Place {
    Heading,
    Patterns,
    Devices,
    Source,
    Role(&'static str),
}

#[derive(Clone, Debug)]
struct Setup {
    /// The places that are configured, each with whether its rules allow, and their filters.
    lists: Vec<(Place, Vec<(bool, &'static str)>)>,
    allows_unmatched: bool,
}

struct Running {
    tls: Listener,
    plain: SocketAddr,
}

impl Setup {
    fn random(random: &mut StdRng) -> Setup {
        // A third of them has roles alone, as the manual's fleet has.
        let chance = if random.random_bool(0.33) { 0.0 } else { 0.5 };
        let mut places = vec![Place::Heading, Place::Patterns, Place::Devices, Place::Source];
        places.retain(|_| random.random_bool(chance));
        places.extend([Place::Role("first"), Place::Role("second")]);
        let allows_unmatched = random.random_bool(chance / 2.0);
        let mut rules = || {
            let count = random.random_range(1..4);
            Vec::from_iter((0..count).map(|_| (random.random_bool(0.7), *RULE_FILTERS.choose(random).unwrap())))
        };
        Setup { lists: places.into_iter().map(|place| (place, rules())).collect(), allows_unmatched }
    }

    fn list(&self, wanted: Place) -> Option<&[(bool, &'static str)]> {
        self.lists.iter().find(|(place, _)| *place == wanted).map(|(_, rules)| &rules[..])
    }

    /// The rules that apply to a user, each with the words by which the broker names it.
    fn rules_of(&self, user: &str) -> Vec<(bool, &'static str, String)> {
        let applies = |place: Place| match place {
            Place::Heading => user == "filed",
            Place::Devices => user != "filed" || self.list(Place::Heading).is_none(),
            Place::Role(_) => user == "stored" || user == "certified",
            Place::Patterns | Place::Source => true,
        };
        let lists = self.lists.iter().filter(|(place, _)| applies(*place));
        let rules = lists.flat_map(|(place, rules)| (1..).zip(rules).map(move |(number, rule)| (place, number, *rule)));
        let name = |place: &Place, number, filter| match place {
            Place::Role(role) => format!("(role {role}, rule {number})"),
            Place::Source => format!("(rule {number}: allow all {filter})"),
            _ => format!("(readwrite {filter})"),
        };
        rules.map(|(place, number, (allows, filter))| (allows, filter, name(place, number, filter))).collect()
    }

    #[track_caller]
    fn check_allowed(&self, user: &str, topic: &str, why: &str) {
        let rules = self.rules_of(user);
        let has_rule = rules.iter().any(|(allows, _, name)| *allows && why.contains(name));
        let has_setting = self.allows_unmatched && why.contains("auth.no_match") && !topic.starts_with("$dead");
        assert!(has_rule || has_setting, "{user} may use {topic}: {why}\n{self:?}");
        let of_group = Vec::from_iter(rules.iter().filter(|(_, filter, _)| filter.starts_with("$share/g/")));
        let is_kept_out = !of_group.is_empty() && of_group.iter().all(|(allows, ..)| !allows);
        assert!(!(is_kept_out && topic.starts_with("$share/g/")), "{user} has joined {topic}: {why}\n{self:?}");
    }

    fn start(&self) -> Running {
        let (folder, plain, address) = (tempfile::tempdir().unwrap(), free_address(), free_address());
        let authority = Authority::new(folder.path(), "ca");
        ["server", "stored", "certified", "stranger"].iter().for_each(|name| authority.sign(name, &[name]));
        std::fs::write(folder.path().join("users"), format!("filed:{HASH}\n")).unwrap();
        let mut auth = json!({ "stored_users": true, "password_file": "FOLDER/users" });
        let mut acl = String::new();
        for (place, rules) in &self.lists {
            let line =
                |(allows, filter): &(bool, &str)| format!("{} {filter}", if *allows { "readwrite" } else { "deny" });
            let lines = rules.iter().map(line);
            match place {
                Place::Heading => acl
                    .extend(["user filed\n".to_owned()].into_iter().chain(lines.map(|line| format!("topic {line}\n")))),
                Place::Patterns => acl.extend(lines.map(|line| format!("pattern {line}\n"))),
                Place::Devices => auth["devices"] = json!({ "rules": Vec::from_iter(lines) }),
                Place::Source => {
                    auth["sources"] =
                        json!([{ "name": "list", "rules": as_json(rules, |filter| ("topics", json!([filter]))) }])
                }
                Place::Role(_) => {}
            }
        }
        if self.list(Place::Heading).or(self.list(Place::Patterns)).is_some() {
            std::fs::write(folder.path().join("acl"), acl).unwrap();
            auth["acl_file"] = "FOLDER/acl".into();
        }
        if self.allows_unmatched {
            auth["no_match"] = "allow".into();
        } else if self.lists.len() == 2 {
            // The roles are the only rules.
            auth["no_match"] = "deny".into();
        }
        let tls = format!("{}, client_ca_file: FOLDER/ca.crt, user_from: cn", certificates(&["server"]));
        let listeners = format!("[{{ url: 'mqtt://{plain}' }}, {{ url: 'mqtts://{address}', tls: {{ {tls} }} }}]");
        let broker = Broker::start(folder, &format!("node: {{ workers: 1 }}\nlisteners: {listeners}\nauth: {auth}"));
        let running = Running { tls: Listener { broker, address }, plain };
        for role in ["first", "second"] {
            let rules = as_json(self.list(Place::Role(role)).unwrap(), |filter| ("topic", filter.into()));
            running.call(&format!("PUT /api/v1/roles/{role}"), &json!({ "rules": rules }));
        }
        running
            .call("PUT /api/v1/stored-users/stored", &json!({ "roles": ["first", "second"], "password_hash": HASH }));
        running
            .call("PUT /api/v1/stored-users/certified", &json!({ "roles": ["first", "second"], "certificate": true }));
        running
    }
}

fn as_json(rules: &[(bool, &str)], topics: fn(&str) -> (&str, Value)) -> Value {
    let rule = |(allows, filter): &(bool, &str)| {
        let (key, value) = topics(filter);
        json!({ "permission": if *allows { "allow" } else { "deny" }, "action": "all", key: value })
    };
    rules.iter().map(rule).collect()
}

/// Sends a packet, and returns the answer.
type Ask = Box<dyn FnMut(&[u8]) -> Option<Vec<u8>>>;

impl Running {
    #[track_caller]
    fn call(&self, request: &str, body: &Value) -> Value {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (status, answer) = self.tls.broker.call(request, &body);
        assert!((200..300).contains(&status), "{request}: {status} {answer}");
        answer
    }

    fn open(&self, user: &str, has_certificate: bool) -> Ask {
        if has_certificate {
            let mut device = self.tls.open(&of(user));
            return Box::new(move |packet| device.ask(packet));
        }
        let mut client = Client::dial(self.plain, V5);
        Box::new(move |packet| client.try_send(packet).then(|| client.receive()).flatten().map(|answer| answer.bytes()))
    }

    /// Everything that the clients may do. Each right is checked against the setup.
    fn rights(&self, setup: &Setup) -> BTreeSet<String> {
        let mut rights = BTreeSet::new();
        for (user, has_certificate) in CLIENTS {
            let (id, mut ask) = (format!("{user}-{has_certificate}"), self.open(user, has_certificate));
            let login = (!has_certificate).then(|| (user.into(), "secret".into())).unzip();
            let connack =
                ask(&Connect { user: login.0, password: login.1, ..Connect::clean(V5, &id) }.bytes()).unwrap();
            if connack[3] != 0 {
                assert!([0x86, 0x87].contains(&connack[3]), "{id}: {connack:x?}");
                continue;
            }
            rights.insert(format!("{id} connects"));
            let publishes = TOPICS.map(|topic| ("publish", topic, publish(V5, 0x32, topic, 1, &[], "")));
            let subscriptions = FILTERS.map(|filter| ("subscribe", filter, subscribe(V5, 1, &[], &[(filter, 0)])));
            for (action, topic, packet) in publishes.into_iter().chain(subscriptions) {
                let answer = ask(&packet).unwrap();
                let reason = if action == "publish" { answer.get(4) } else { answer.last() };
                if reason != Some(&0x87) {
                    setup.check_allowed(user, topic, &self.why(&id, action, topic));
                    rights.insert(format!("{id} may {action} {topic}"));
                }
            }
            assert_eq!(ask(crate::access::wire::DISCONNECT), None);
        }
        rights
    }

    /// What `ctl why` says.
    fn why(&self, client_id: &str, action: &str, topic: &str) -> String {
        let all = self.call(&format!("GET /api/v1/auth/decisions?client_id={client_id}"), &Value::Null);
        let mut decisions = all["decisions"].as_array().unwrap().iter();
        decisions
            .find(|one| one["action"] == action && one["topic"] == topic)
            .map_or(String::new(), |one| one["why"].to_string())
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn every_right_has_a_rule_and_removing_something_adds_none() {
    for seed in seeds::asked().unwrap_or(1..13) {
        println!("seed {seed}");
        let random = &mut StdRng::seed_from_u64(seed);
        let setup = Setup::random(random);
        let running = setup.start();
        let all = running.rights(&setup);
        let check = |before: &BTreeSet<String>, after: &BTreeSet<String>, removed: &str| {
            assert!(after.is_subset(before), "without {removed}: {:?}\n{setup:?}", after.difference(before));
        };

        let mut reduced = setup.clone();
        let (place, rules) = &mut reduced.lists[random.random_range(0..setup.lists.len())];
        if let Some(at) = rules.iter().position(|(allows, _)| *allows) {
            let removed = format!("{:?} of {place:?}", rules.remove(at));
            check(&all, &reduced.start().rights(&reduced), &removed);
        }

        let only_allows =
            |role: &&'static str| setup.list(Place::Role(role)).unwrap().iter().all(|(allows, _)| *allows);
        let mut before = all;
        if let Some(role) = ["first", "second"].into_iter().find(only_allows) {
            running.call(&format!("DELETE /api/v1/roles/{role}"), &Value::Null);
            let mut reduced = setup.clone();
            reduced
                .lists
                .iter_mut()
                .filter(|(place, _)| *place == Place::Role(role))
                .for_each(|(_, rules)| rules.clear());
            let after = running.rights(&reduced);
            check(&before, &after, role);
            before = after;
        }
        running.call("DELETE /api/v1/stored-users/stored", &Value::Null);
        running.call("DELETE /api/v1/stored-users/certified", &Value::Null);
        let after = running.rights(&setup);
        check(&before, &after, "the stored users");
        assert!(
            after.iter().all(|right| right.starts_with("filed") || right.starts_with("stranger")),
            "{after:?}\n{setup:?}"
        );
    }
}
