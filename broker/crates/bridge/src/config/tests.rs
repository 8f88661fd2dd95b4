use super::*;
use crate::postgres::TableName;

const FILE: &str = r#"broker: { url: "mqtt://127.0.0.1", user: ann, password: secret }
from: { queue: readings, group: sql }
where: has(json.temp)
to:
  postgres:
    url: postgres://app:secret@db/plant
    columns: { device: "levels[1]", at: time, temp: json.temp }
"#;

#[test]
fn a_file_is_read_as_editors_save_it() {
    let utf16: Vec<u8> = format!("\u{feff}{FILE}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let windows = format!("\u{feff}---\n{FILE}").replace('\n', "\r\n");
    for bytes in [FILE.as_bytes(), windows.as_bytes(), &utf16] {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("bridge.yaml"), bytes).unwrap();
        let (config, destination) = Config::load(&folder.path().join("bridge.yaml")).unwrap();
        let Destination::Postgres(postgres) = destination else { panic!("another target") };
        assert_eq!((config.name.as_str(), config.broker.url.as_str()), ("readings.sql", "mqtt://127.0.0.1:1883"));
        assert_eq!((postgres.table, postgres.columns.unwrap().len()), (TableName::exactly("readings"), 3));
    }
}

#[test]
fn a_mistake_is_named_and_no_secret_is() {
    for (right, wrong, expected) in [
        ("columns", "colums", "to.postgres: unknown key `colums`"),
        ("password: secret", "password_file: secret", "did you mean `passwordFile`?"),
        ("password: secret", "password:secret", "a colon and a space"),
        ("password: secret", "password: secret, passwordFile: x", "both set"),
        ("password: secret", "caFile: x", "need TLS"),
        ("password: secret", "certFile: x", "belong together"),
        ("group: sql", "group: sql, filters: [a]", "ctl queue declare"),
        ("group: sql", "group: a/b", "from.group"),
        (", group: sql", "", "missing key `group`"),
        ("mqtt://", "mqtt://ann:secret@", "broker.url has credentials"),
        ("mqtt://", "http://", "write mqtt://HOST:PORT"),
        ("{ queue: readings, group: sql }", "secret", "from: expected the keys"),
        ("\"levels[1]\"", "levels[1]", "in quotes"),
        ("at: time", "at: tiem", "to.postgres.columns.at: tiem: there is no variable `tiem`; did you mean `time`?"),
        ("at: time", "temp: time", "columns.temp is there twice"),
        ("to:", "where: retain\nto:", "line 4: duplicate key `where`, which line 3 has already; merge the two"),
        ("    columns:", "    url: x\n    columns:", "line 7: duplicate key `to.postgres.url`, which line 6"),
        ("has(json.temp)", "has(json.temp", "where: "),
        ("where:", "onMissingPosition: fill\nwhere:", "`stop` or `replay`"),
        ("where:", "onUnknownError: retry\nwhere:", "`reject` or `wait`"),
        ("postgres://", "mysql://", "to.postgres.url: write postgres://"),
        ("/plant", "/plant?sslmod=require", "sslmod is unknown"),
        ("  postgres:", "  postgresql:", "did you mean `postgres`?"),
        ("  postgres:", "\tpostgres:", "instead of tabs"),
    ] {
        let error = format!("{:#}", Config::parse(&FILE.replacen(right, wrong, 1), Path::new("")).err().expect(wrong));
        assert!(error.contains(expected) && !error.contains("secret"), "{wrong}: {error}");
    }
}

fn load_error(text: &str) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    format!("{:#}", Config::load(file.path()).err().expect(text))
}

#[test]
fn every_mistake_names_a_line() {
    for (text, place, words) in [
        (format!("---\n{FILE}---\n{FILE}"), "line 9: ", "a second document"),
        (format!("{FILE}---\n"), "line 8: ", "a second document"),
        (format!("{FILE}name: {}", "[".repeat(200)), "line 8: ", "nesting"),
        (format!("{FILE}name: &a [*a]"), "line 8: ", "nested in what it names"),
        (FILE.replace("readings", "read\u{1}ings"), "line 2: ", "control characters"),
        (format!("{FILE}to: {{ http: {{ url: 'http://a' }} }}"), "line 8: ", "duplicate key `to`"),
        (FILE.replace("at: time", "at: tiem"), "line 7: ", "no variable `tiem`"),
        (FILE.replace("mqtt://", "http://"), "line 1: ", "broker.url"),
        (FILE.replace("group: sql", "group: a/b"), "line 2: ", "from.group"),
        (FILE.replace("has(json.temp)", "has("), "line 3: ", "where"),
        (FILE.replace("readings", "*readings"), "at line 2 ", "anchor"),
        (FILE.lines().skip(1).collect::<Vec<_>>().join("\n"), "line 1", "missing key `broker`"),
    ] {
        let error = load_error(&text);
        assert!(error.contains(place) && error.contains(words) && !error.contains("in quotes"), "{error}");
    }
}

#[test]
fn a_file_of_the_last_release_gets_all_its_steps() {
    let broker = "broker: { url: 'mqtt://a' }\n";
    for (sides, steps) in [
        (
            "from: { queue: q, group: g }\nonEqualRefusals: wait\nto: { mqtt: { url: 'mqtt://b' } }",
            &[":3: onEqualRefusals: this key has been removed", ":4: to.mqtt.clientId: ", "`clientId: bridge-q.g`"][..],
        ),
        (
            "name: n\nfrom: { mqtt: { url: 'mqtt://b', filters: [a] } }",
            &[":3: from.mqtt.clientId: ", "`clientId: bridge-n`"],
        ),
        (
            "name: n\nfrom: { kafka: { brokers: ['k:1'], topics: [a] } }",
            &[":3: from.kafka.group: ", "`group: bridge-n`"],
        ),
        ("to: { postgres: { keepOmitted: true } }", &[":2: to.postgres.keepOmitted: this key has been removed"]),
        ("to: { http: { textFields: [serial] } }", &["[\"serial\"]", "`NAME: string(json.NAME)`"]),
    ] {
        let error = load_error(&format!("{broker}{sides}"));
        assert!(steps.iter().all(|step| error.contains(step)), "{error}");
    }
}

#[test]
fn a_mistake_about_another_broker_is_named() {
    const OUT: &str =
        "from: { queue: q, group: g }\nto: { mqtt: { url: \"mqtt://hub\", clientId: a, password: secret, KEYS } }";
    const IN: &str = "name: down\nfrom: { mqtt: { url: \"mqtt://hub\", clientId: a, filters: [a], KEYS } }";
    let parse = |form: &str, keys| {
        let text = format!("broker: {{ url: \"mqtt://127.0.0.1\" }}\n{}", form.replace("KEYS", keys));
        Config::parse(&text, Path::new("")).map(drop).map_err(|error| format!("{error:#}"))
    };
    for (form, keys, expected) in [
        (OUT, "version: 4", "to.mqtt.version"),
        (OUT, "rate: 0", "to.mqtt.rate"),
        (OUT, "addPrefix: 'site/#'", "to.mqtt.addPrefix"),
        (OUT, "filters: [a]", "to.mqtt.inbound.filters"),
        (OUT, "inbound: { filters: ['a/#/b'] }", "to.mqtt.inbound.filters: \"a/#/b\" is not a topic filter"),
        (OUT, "version: 3.1.1, addPrefix: site/, inbound: { filters: ['site/#'] }", "every message would come back"),
        (OUT, "caFile: x", "to.mqtt.caFile and to.mqtt.certFile need TLS"),
        (&OUT.replace("to: {", "to: { postgres: {},"), "", "exactly one"),
        (&IN.replace("name: down", ""), "", "missing key `name`"),
        (&IN.replace("name: down", "name: down\nwhere: retain"), "", "where: only"),
        (&IN.replace("from: {", "from: { queue: q,"), "", "one source"),
        (&IN.replace("filters: [a],", ""), "", "from.mqtt.filters"),
        (&format!("{IN}\nonUnknownError: wait"), "", "onUnknownError: only"),
        (&format!("{OUT}\ndiscardUnstorable: true"), "", "discardUnstorable: it is about inbound"),
        (&OUT.replace("clientId: a", "clientId: ''"), "", "to.mqtt.clientId: write one"),
        (&format!("{OUT}\nonMissingPosition: replay"), "", "onMissingPosition: only"),
        (IN, "inFlight: 5", "keys of to.mqtt"),
    ] {
        let error = parse(form, keys).expect_err(expected);
        assert!(error.contains(expected) && !error.contains("secret"), "{keys}: {error}");
    }
    assert_eq!(parse(OUT, "version: 5.0, inbound: { filters: ['#'] }"), Ok(()));
    assert_eq!(parse(OUT, "version: 3.1.1, addPrefix: site/, inbound: { filters: ['site/cmd/#'] }"), Ok(()));
}

/// The operator has its own code for credentials and defaults. Its tests keep the file current, and see to it that it has every field.
#[test]
fn every_configuration_that_the_operator_writes_is_taken() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../operator/src/bridges/snapshots/configs.yaml");
    let configs: serde_yaml::Mapping = serde_yaml::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    assert!(configs.len() >= 6, "there is one for each side at least");
    for (name, config) in configs {
        let parsed = Config::parse(&serde_yaml::to_string(&config).unwrap(), Path::new(""));
        assert_eq!(parsed.map(drop).map_err(|error| format!("{error:#}")), Ok(()), "{name:?}");
    }
}
