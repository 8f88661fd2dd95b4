//! Differential tests: the same random conversations are played to Mosquitto and to three of our nodes, and the clients must see the
//! same, except for what the [`rules`] name.
//!
//! | variable of `e2e/soak mosquitto` | meaning |
//! | --- | --- |
//! | `CONVERSATION_SEED` | the seed of the first conversation; the next ones count up |
//! | `CONVERSATION_MINUTES` | no further conversation begins after so long; 0 plays only the first |

mod barrier;
mod brokers;
mod conversation;
mod generator;
mod player;
mod rules;
mod seen;
mod sessions;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use mqtt_test_support::broker::PATIENCE;

use self::brokers::{Brokers, SHORT_PATIENCE};
use self::generator::conversation;
use self::rules::RULES;

const GATE_SEEDS: [u64; 6] = [9, 19, 33, 35, 59, 63];

/// The version that the manual describes. Later ones have lost some of the differences.
const LISTED_VERSION: &str = "2.0.11";

/// Names its seed if the test fails, also by a broker that stops answering.
struct Playing(u64);

impl Drop for Playing {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("to repeat it: CONVERSATION_SEED={} CONVERSATION_MINUTES=0 e2e/soak mosquitto", self.0);
        }
    }
}

fn play(brokers: &mut Brokers, seed: u64) {
    let _playing = Playing(seed);
    if let Some(difference) = brokers.play(&conversation(seed), &RULES, PATIENCE) {
        eprintln!("the conversation of seed {seed} differs:\n{difference}");
        panic!("seed {seed} differs; shrunk:\n{}", brokers.shrink(difference, &RULES));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn clients_see_the_same_as_with_mosquitto() {
    let mut brokers = Brokers::start("");
    GATE_SEEDS.into_iter().for_each(|seed| play(&mut brokers, seed));
    // Rules that avoid too much would leave nothing to compare.
    for kind in seen::COUNTED {
        assert!(brokers.counts.contains_key(kind), "no conversation has {kind}: {:#?}", brokers.counts);
    }
}

#[test]
#[ignore = "e2e/soak mosquitto"]
fn clients_see_the_same_as_with_mosquitto_in_new_conversations() {
    let number = |name, default: u64| std::env::var(name).map_or(default, |text| text.parse().expect(name));
    let (mut brokers, first) = (Brokers::start(""), number("CONVERSATION_SEED", 1));
    let end = Instant::now() + Duration::from_secs(60 * number("CONVERSATION_MINUTES", 0));
    let seeds = (first..).take_while(|seed| *seed == first || Instant::now() < end);
    let count = seeds.map(|seed| play(&mut brokers, seed)).count();
    println!("{count} conversations from seed {first}; what was seen, and the uses of rules: {:#?}", brokers.counts);
}

#[test]
#[ignore = "e2e/test processes"]
fn each_rule_is_needed_for_its_example_and_is_enough() {
    let mut brokers = Brokers::start("");
    let is_listed_version = brokers.mosquitto_version() == LISTED_VERSION;
    for rule in RULES {
        let (example, name) = ((rule.example)(), rule.name);
        let others: Vec<_> = RULES.into_iter().filter(|other| other.name != name).collect();
        let differs = brokers.play(&example, &others, SHORT_PATIENCE).is_some();
        assert!(differs || !is_listed_version, "the example of `{name}` does not differ; delete the rule and its row");
        if let Some(difference) = brokers.play(&example, &RULES, PATIENCE) {
            panic!("the example of `{name}` differs in spite of the rule:\n{difference}");
        }
    }
}

#[test]
#[ignore = "e2e/soak mosquitto"]
fn a_setting_that_changes_what_clients_see_is_noticed() {
    let settings = [
        "copy_per_subscription_identifier: true",
        "queues: { classes: [{ name: short, client_id: 'client*', messages_max: 1 }] }",
        "limits: { in_flight_max: 1 }",
        "limits: { keep_alive_seconds_max: 60 }",
        "limits: { subscriptions_max: 3 }",
    ];
    for setting in settings {
        let mut brokers = Brokers::start(setting);
        // A node that is merely slow must not pass for one that differs.
        let play = |seed| brokers.play(&conversation(seed), &RULES, Duration::from_secs(5));
        let difference = (1..=50).find_map(play).unwrap_or_else(|| panic!("no conversation notices `{setting}`"));
        println!("`{setting}` is noticed:\n{difference}");
        if setting == settings[0] {
            let shrunk = brokers.shrink(difference, &RULES);
            assert!(shrunk.steps.len() <= 6, "one message to two subscriptions takes fewer steps:\n{shrunk}");
        }
    }
}

#[test]
fn the_manual_lists_the_rules_and_no_others() {
    let page = include_str!("../../../docs/src/moving-in.md");
    let (_, section) = page.split_once("\n## What clients see differently\n").expect("the page has this heading");
    let section = section.split("\n## ").next().unwrap();
    let listed: BTreeSet<&str> = section.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next()).collect();
    assert_eq!(listed, RULES.iter().map(|rule| rule.name).collect());
    assert!(section.contains(&format!("Mosquitto {LISTED_VERSION}")));
}
