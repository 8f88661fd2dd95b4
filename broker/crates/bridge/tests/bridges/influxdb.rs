//! K18 for InfluxDB: every sample that the broker has acknowledged is exactly one point with its value, through bursts, values of all
//! types, kills of the bridge and new shards. Only a failed reading is left out, and no message becomes a dead letter.

mod server;

use std::collections::BTreeMap;

use fastrand::Rng;
use serde_json::{Value, json};

use self::server::InfluxDb;
use crate::commands::run;
use crate::scene::{Bridge, Scene, until, variable};

/// The span of a shard, in seconds.
const WEEK: u64 = 7 * 86_400;

struct Ledger {
    scene: Scene<InfluxDb>,
    bridge: Bridge,
    random: Rng,
    has_burst: bool,
    /// The number of the last sample. It is part of each value, so no two are equal.
    serial: u32,
    /// The values that must be stored, as JSON.
    expected: Vec<String>,
}

fn config(scene: &Scene<InfluxDb>, keys: &str, lines: &str) -> String {
    format!(
        "broker: {{ url: 'mqtt://{}' }}\nfrom: {{ queue: readings, group: sql }}\n{lines}\n\
         to: {{ http: {{ url: 'http://{}/write?db=plant', format: lineProtocol, {keys} }} }}\n",
        scene.address, scene.database.address
    )
}

impl Ledger {
    /// `keys` are further ones of `to.http`, and `lines` further ones of the configuration.
    fn start(keys: &str, lines: &str, seed: u64) -> Ledger {
        let scene = Scene::with(InfluxDb::start(), "--partitions 4");
        Ledger {
            bridge: Bridge::start(&config(&scene, keys, lines), ""),
            scene,
            random: Rng::with_seed(seed),
            has_burst: false,
            serial: 0,
            expected: Vec::new(),
        }
    }

    /// A new sample as its device writes it, and as it must be stored.
    fn sample(&mut self, kind: u8) -> Value {
        self.serial += 1;
        let (number, word) = (f64::from(self.serial) + 0.5, format!("unavailable-{}", self.serial));
        let (sent, stored) = match kind {
            0 => (json!(word), json!(word)),
            1 => (json!(true), json!(true)),
            2 => (json!(format!("00{}", self.serial)), json!(format!("00{}", self.serial))),
            3 => (json!("NaN"), json!("NaN")),
            4 | 5 => return Value::Null,
            _ => (json!(number), json!(number)),
        };
        self.expected.push(stored.to_string());
        sent
    }

    /// A number, or with `has_all_types` sometimes another value.
    fn random_sample(&mut self, has_all_types: bool) -> Value {
        let kind = if has_all_types { self.random.u8(..30) } else { u8::MAX };
        self.sample(kind)
    }

    /// Publishes a burst on few topics, and kills the bridge twice while it catches up.
    fn burst(&mut self, payloads: &[Value]) {
        // The first one has a single topic, so that a partition gets many messages in one millisecond.
        let topics = if self.has_burst { self.random.usize(1..5) } else { 1 };
        self.has_burst = true;
        let messages =
            payloads.iter().enumerate().map(|(index, one)| (format!("plant/{}", index % topics), one.to_string()));
        self.scene.publish(messages);
        self.bridge.kill_and_start();
        std::thread::sleep(std::time::Duration::from_millis(self.random.u64(..400)));
        self.bridge.kill_and_start();
    }

    /// Compares what is stored with what was acknowledged.
    fn balance(&self) {
        let rejected = || self.scene.ctl("queue peek failed --limit 1 --output json");
        let look = || (self.scene.backlog(), rejected());
        let (_, letters) = until(look, |(backlog, letters)| backlog == "0" || letters.contains("\"topic\""));
        assert!(!letters.contains("\"topic\""), "a sample has become a dead letter: {letters}");
        let mut surplus = BTreeMap::<String, i32>::new();
        for row in self.scene.database.rows("SELECT *::field FROM readings") {
            for value in row.as_array().unwrap().iter().skip(1).filter(|value| !value.is_null()) {
                *surplus.entry(value.to_string()).or_default() += 1;
            }
        }
        self.expected.iter().for_each(|value| *surplus.entry(value.clone()).or_default() -= 1);
        surplus.retain(|_, count| *count != 0);
        let (all, examples) = (self.expected.len(), Vec::from_iter(surplus.iter().take(5)));
        assert!(surplus.is_empty(), "{} of {all} samples are lost or doubled, such as {examples:?}", surplus.len());
        println!("{all} samples are stored");
    }
}

/// Lists at the default time. The first burst has only numbers.
fn lists(keys: &str, rounds: u64, seed: u64) {
    let mut ledger = Ledger::start(keys, "each: json", seed);
    for round in 0..rounds {
        let length_max = if round == 0 { 150 } else { ledger.random.choice([3, 150, 3_000]).unwrap() };
        let mut list = || {
            let length = ledger.random.usize(..=length_max);
            Value::from_iter((0..length).map(|_| ledger.random_sample(round > 0)))
        };
        let payloads = Vec::from_iter((0..(30_000 / length_max).min(300)).map(|_| list()));
        ledger.burst(&payloads);
        ledger.balance();
        ledger.scene.database.rows("DROP MEASUREMENT readings");
        ledger.expected.clear();
    }
}

/// Single values at the default time.
fn single_values(keys: &str, rounds: u64, seed: u64) {
    let mut ledger = Ledger::start(keys, "", seed);
    for _ in 0..rounds {
        let payloads = Vec::from_iter((0..1_000).map(|_| json!({ "value": ledger.random_sample(true) })));
        ledger.burst(&payloads);
        ledger.balance();
    }
}

/// Each round is a new shard, whose first value a new bridge writes. That value is a number only in the first round.
fn shards(rounds: u64, seed: u64) {
    let mut ledger = Ledger::start("time: json.at, fields: { temp: json.temp }", "", seed);
    for round in 0..rounds {
        let start = (2_900 + round) * WEEK;
        let first = ledger.sample(if round == 0 { u8::MAX } else { (round - 1) as u8 % 3 });
        ledger.bridge.kill_and_start();
        ledger.scene.publish([("plant/first", json!({ "at": start, "temp": first }).to_string())]);
        ledger.balance();
        let reading = |second| json!({ "at": start + second, "temp": ledger.random_sample(round > 0) });
        let payloads = Vec::from_iter((1..200).map(reading));
        ledger.burst(&payloads);
        ledger.balance();
    }
    let types = ledger.scene.database.rows("SHOW FIELD KEYS");
    assert_eq!(Vec::from_iter(types.iter().filter(|field| field[0] == "temp")), [&json!(["temp", "float"])]);
}

#[test]
#[ignore = "e2e/test databases"]
fn no_sample_of_a_burst_replaces_another() {
    lists("", 2, 1);
    single_values("tags: {}", 2, 1);
}

#[test]
#[ignore = "e2e/test databases"]
fn the_first_value_of_a_shard_does_not_change_its_field() {
    shards(3, 1);
}

#[test]
#[ignore = "e2e/test databases"]
fn elements_with_one_time_are_stored_and_the_status_names_the_tags() {
    let mut ledger = Ledger::start("time: item.t, fields: { v: double(item.v) }", "each: json", 1);
    let pack = Value::from_iter((0..3).map(|_| json!({ "t": 1_767_355_200, "v": ledger.random_sample(false) })));
    ledger.scene.publish([("plant/pack", pack.to_string()), ("plant/pack", r#"[{"t":1,"v":NaN}]"#.to_owned())]);
    ledger.balance();
    ledger.bridge.until_metric("filtered_total 1");
    ledger.bridge.until_logged("to.http.tags");
    until(|| ledger.scene.until_state("running"), |status| status["last_error"].to_string().contains("to.http.tags"));
}

#[test]
#[ignore = "e2e/test databases"]
fn quoted_readings_of_a_field_of_numbers_wait_for_their_mapping_and_other_texts_stay_texts() {
    let scene = Scene::with(InfluxDb::start(), "--partitions 1");
    let start = |keys| Bridge::start(&config(&scene, keys, ""), "");
    scene.publish([("plant/a", r#"{"air":{"temp":20.5},"version":"1.10"}"#)]);
    let bridge = start("");
    scene.until_drained();
    bridge.stop();

    scene.publish([r#"{"version":"1.20"}"#, r#"{"air":{"temp":"21.5"}}"#].map(|payload| ("plant/a", payload)));
    for keys in ["", "typeSuffixes: false"] {
        let bridge = start(keys);
        bridge.until_logged("`air_temp: double(json.air.temp)`");
        // The two are one page, which is acknowledged as a whole.
        until(|| scene.backlog(), |backlog| backlog == "2");
        bridge.until_metric("rejected_total 0");
        bridge.stop();
    }
    start("fields: { air_temp: double(json.air.temp) }").until_metric("written_total 1");
    let rows = scene.database.rows("SELECT air_temp, version_text FROM readings");
    let values = Vec::from_iter(rows.iter().map(|row| json!([row[1], row[2]])));
    assert_eq!(values, [json!([20.5, "1.10"]), json!([null, "1.20"]), json!([21.5, null])]);
}

#[test]
#[ignore = "e2e/test databases"]
fn quoted_readings_wait_also_for_a_field_of_another_retention_policy() {
    let scene = Scene::with(InfluxDb::start(), "--partitions 1");
    scene.database.rows("CREATE RETENTION POLICY year ON plant DURATION 52w REPLICATION 1");
    let config = config(&scene, "", "").replace("db=plant", "db=plant&rp=year");
    scene.publish([("plant/a", r#"{"temp":20.5}"#)]);
    let bridge = Bridge::start(&config, "");
    scene.until_drained();
    bridge.stop();

    scene.publish([("plant/a", r#"{"temp":"21.5"}"#)]);
    Bridge::start(&config, "").until_logged("`temp: double(json.temp)`");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_check_finds_what_the_version_of_influxdb_does_not_take() {
    let scene = Scene::with(InfluxDb::start(), "--partitions 1");
    let right = config(&scene, "fields: { n: int(json.n) }", "");
    for (config, words) in [
        (right.clone(), ""),
        (right.replace("int(", "uint("), "to.http.fields.n: InfluxDB 1 takes no uint"),
        (right.replace("/write", "/api/v3/write_lp"), "only InfluxDB 3 has"),
        (right.replace("db=", "bucket="), "add the parameter `db`"),
        (right.replace("db=plant", "db="), "add the parameter `db`"),
        (right.replace("db=plant", "db=plnat"), "database not found: plnat"),
        (right.replace("/write?db=", "/api/v2/write?bucket="), "from version 1.8 on"),
    ] {
        let (is_valid, said) = run("--check", &config);
        assert!(is_valid == words.is_empty() && said.contains(words), "{config}: {said}");
    }
}

#[test]
#[ignore = "e2e/soak bridges"]
fn every_sample_is_stored_through_random_bursts_kills_and_shards() {
    // Each round has two kills or more.
    let (rounds, seed) = (variable("LEDGER_KILLS", 50).div_ceil(10), variable("LEDGER_SEED", 1));
    for keys in ["", "tags: {}"] {
        lists(keys, rounds, seed);
        single_values(keys, rounds, seed);
    }
    shards(rounds, seed);
}
