//! `mqtt-broker ctl import mosquitto`, with files of the real `mosquitto_passwd`.

use std::path::Path;

use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::*;
use serde_json::{Value, json};

use crate::deployment::imported::{self, noted, users};
use crate::deployment::old_broker::mosquitto_passwd;

const ACL: &str = "topic read news/#
pattern readwrite dev/%u/#
pattern write status/%c
pattern deny dev/%u/key

user ann
topic read home/#
topic write say \"no\": \\ {x}
topic deny home/safe
topic read $share/g/jobs
user no
topic #
user gone
topic secret/#
";

fn import(folder: &Path, words: &str) -> (bool, String, String) {
    imported::run(folder, &format!("mosquitto {words}"))
}

#[test]
#[ignore = "e2e/test processes"]
fn users_of_any_name_keep_their_passwords() {
    let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
    let long = "x-".repeat(60);
    let names =
        ["ann", "Ann", "ANN", "ann@example.com", "living room", "müller", "温度", "no", "0123", "a\"b\\", &long];
    for (number, name) in names.iter().enumerate() {
        let kind = ["sha512", "sha512-pbkdf2"][number % 2];
        mosquitto_passwd(&folder.path().join("old"), name, &format!("of {name}"), &["-H", kind]);
    }
    let (is_done, yaml, notes) = import(folder.path(), "--password-file old --broker home --namespace iot");
    assert!(is_done && notes.contains("every user may use every topic"), "{notes}");
    assert!(yaml.contains("username: \"no\"") && yaml.contains("namespace: iot\n"), "{yaml}");
    let users = users(&yaml);
    assert!(users["ann"].1.starts_with("$6$") && users["Ann"].1.starts_with("$7$"));
    assert_eq!(
        (&users["ann"].0["brokerRef"]["name"], &users["ann"].0["allow"][0]["topic"]),
        (&json!("home"), &json!("#"))
    );

    // As the operator writes it.
    let file: String = users.iter().map(|(name, (_, hash))| format!("{name}:{hash}\n")).collect();
    std::fs::write(folder.path().join("new"), file).unwrap();
    let _broker = Broker::start(
        folder,
        &format!(
            "auth: {{ password_file: FOLDER/new, no_match: allow }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]"
        ),
    );
    for name in names {
        let dial = |password: String| {
            let mut client = Client::dial(address, V5);
            client.send(
                &Connect { user: Some(name.into()), password: Some(password.into()), ..Connect::clean(V5, "") }.bytes(),
            );
            client
        };
        dial(format!("of {name}")).accepted();
        dial("wrong".to_owned()).refused(0x86, 4);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn rules_come_along_and_each_line_that_needs_a_look_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, words) = (folder.path(), "--password-file old --acl-file acl");
    for name in ["ann", "no", "a/b", "mqtt"] {
        mosquitto_passwd(&folder.join("old"), name, "secret", &[]);
    }
    let clean = std::fs::read_to_string(folder.join("old")).unwrap();
    let first = clean.lines().next().unwrap();
    let costly = format!("slow:$7$999999999${}", first.splitn(4, '$').last().unwrap());
    let passwords = format!("{clean}clear:hunter2\nhunter2\n{first}\n{costly}\na\u{2028}{first}\n");
    std::fs::write(folder.join("old"), &passwords).unwrap();
    std::fs::write(folder.join("acl"), ACL).unwrap();
    let (is_done, yaml, notes) = import(folder, words);
    assert!(!is_done && notes.contains("lack 11 of the lines") && !yaml.contains("hunter2"), "{notes}");
    let words = &format!("{words} --allow-partial");
    let (is_done, accepted, notes) = import(folder, words);
    assert!(is_done && accepted == yaml, "{notes}");
    let lines = "old:4 old:5 old:6 old:7 old:8 old:9 acl:1 acl:2 acl:2 acl:3 acl:4 acl:9 acl:10 acl:13 acl:14";
    assert_eq!(noted(&notes, &yaml).join(" "), lines, "{notes}");
    let users = users(&yaml);
    assert_eq!(users.keys().collect::<Vec<_>>(), ["a/b", "ann", "mqtt", "no"]);
    let rights = |name: &str| json!([users[name].0["allow"], users[name].0["deny"]]);
    let allow = |topic: &str, access: &str| json!({ "topic": topic, "access": access });
    let of_ann = [allow("home/#", "Subscribe"), allow("say \"no\": \\ {x}", "Publish"), allow("dev/ann/#", "All")];
    assert_eq!(rights("ann"), json!([of_ann, ["home/safe", "dev/ann/key"]]));
    assert_eq!(rights("no"), json!([[allow("#", "All")], null]), "its own rule comes before `pattern deny`");
    assert_eq!(rights("a/b"), json!([null, null]));
    let list: Value = serde_json::from_str(&import(folder, &format!("{words} -o json")).1).unwrap();
    assert_eq!(list["items"][3]["spec"], users["ann"].0);

    for (name, text) in [("old", passwords.as_str()), ("acl", ACL)] {
        std::fs::write(folder.join(name), format!("\u{feff}{}", text.trim_end().replace('\n', " \r\n"))).unwrap();
    }
    assert_eq!(import(folder, words), (true, yaml, notes), "as Windows saves them");
}

#[test]
#[ignore = "e2e/test processes"]
fn too_many_rules_never_allow_more_and_a_wrong_file_gives_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    ["ann", "bob"].iter().for_each(|name| mosquitto_passwd(&folder.join("old"), name, "secret", &[]));
    let many = |access: &str| (0..65).map(|number| format!("topic {access} {number}\n")).collect::<String>();
    std::fs::write(folder.join("acl"), format!("user ann\n{}user bob\ntopic #\n{}", many("read"), many("deny")))
        .unwrap();
    let (_, yaml, notes) = import(folder, "--password-file old --acl-file acl");
    let users = users(&yaml);
    assert_eq!((users["ann"].0["allow"].as_array().unwrap().len(), &users["bob"].0["allow"]), (64, &Value::Null));
    assert!(
        notes.contains("acl:66: is left out for \"ann\"") && notes.contains("acl:133: \"bob\" gets no rights"),
        "{notes}"
    );

    std::fs::write(folder.join("huge"), "a:\n".repeat(10_001)).unwrap();
    for (words, why) in [
        ("--password-file old --acl-file old", "old: line 1: begin a line with"),
        ("--password-file acl", "acl has no user"),
        ("--password-file none", "none: No such file"),
        ("--password-file huge", "auth.passwords"),
        ("--password-file old --namespace A", "lower-case"),
    ] {
        let (is_done, yaml, said) = import(folder, words);
        assert!(!is_done && yaml.is_empty() && said.contains(why) && !said.contains("$7$1"), "{words}: {said}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_stock_line_for_the_state_of_bridges_comes_along() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    mosquitto_passwd(&folder.join("old"), "edge", "secret", &[]);
    let imported = |lines: &str| {
        std::fs::write(folder.join("acl"), format!("user edge\ntopic site/#\n{lines}\n")).unwrap();
        let (is_done, yaml, _) = import(folder, "--password-file old --acl-file acl");
        let (spec, _) = &users(&yaml)["edge"];
        json!([is_done, spec["allow"][1], spec["deny"]])
    };
    let state = json!({ "topic": "$SYS/broker/connection/+/state", "access": "Publish" });
    let stock = "pattern write $SYS/broker/connection/%c/state";
    assert_eq!(imported(stock), json!([true, state, null]));
    assert_eq!(imported(&format!("{stock}\npattern deny #")), json!([true, state, null]));
    assert_eq!(imported(&format!("{stock}\npattern deny $SYS/#")), json!([true, state, ["$SYS/#"]]));
    assert_eq!(imported(&stock.replace("write", "readwrite")), json!([false, state, null]));
    assert_eq!(imported(&stock.replace("write", "read")), json!([false, null, null]));
}
