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
        ("    columns:", "    keepOmitted: true\n    columns:", "keepOmitted needs `onConflict: update`"),
        ("postgres://", "mysql://", "to.postgres.url: write postgres://"),
        ("/plant", "/plant?sslmod=require", "sslmod is unknown"),
        ("  postgres:", "  postgresql:", "did you mean `postgres`?"),
        ("  postgres:", "\tpostgres:", "instead of tabs"),
    ] {
        let error = format!("{:#}", Config::parse(&FILE.replacen(right, wrong, 1), Path::new("")).err().expect(wrong));
        assert!(error.contains(expected) && !error.contains("secret"), "{wrong}: {error}");
    }
}

#[test]
fn a_mistake_about_another_broker_is_named() {
    const OUT: &str = "from: { queue: q, group: g }\nto: { mqtt: { url: \"mqtt://hub\", password: secret, KEYS } }";
    const IN: &str = "name: down\nfrom: { mqtt: { url: \"mqtt://hub\", filters: [a], KEYS } }";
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
        (&format!("{IN}\nonEqualRefusals: reject"), "", "onEqualRefusals: only"),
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
