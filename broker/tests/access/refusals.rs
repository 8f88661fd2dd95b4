//! Why a client is refused: in the log, in the admin API, and as `mqtt-broker ctl` shows it.

use mqtt_test_support::broker::passwd;
use serde_json::Value;

use crate::access::broker::{Broker, free_address};
use crate::access::client::dial;
use crate::access::wire::*;

fn as_ann(connect: Connect, password: &str) -> Connect {
    Connect { user: Some("ann".into()), password: Some(password.into()), ..connect }
}

/// The lines of a log in JSON with this message.
fn lines(broker: &Broker, message: &str) -> Vec<Value> {
    let log = std::fs::read_to_string(broker.path("log")).unwrap();
    // The last line may not be complete yet.
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter(|line| line["message"] == message).collect()
}

fn ctl(broker: &Broker, words: &[&str]) -> String {
    let done = broker.ctl(words.iter().copied()).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8(done.stdout).unwrap()
}

#[test]
#[ignore = "e2e/test processes"]
fn each_refusal_has_its_line_and_is_remembered() {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    passwd(&folder.path().join("users"), "ann", "right", &[]);
    std::fs::write(folder.path().join("acl"), "user ann\ntopic readwrite home/#\n").unwrap();
    let config = format!(
        "auth: {{ password_file: FOLDER/users, acl_file: FOLDER/acl }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]\n\
         limits: {{ subscriptions_max: 1 }}\nlog: {{ format: json }}"
    );
    let broker = Broker::start(folder, &config);
    let ann = |client_id: &str| as_ann(Connect::clean(V5, client_id), "right");

    dial(address, &as_ann(Connect::clean(V5, "guesses"), "wrong")).refused(0x86, 4);
    dial(address, &Connect::clean(V3, "anonymous")).refused(0x87, 5);
    dial(address, &ann("wills").will("cellar", "x")).refused(0x87, 5);
    let mut first = dial(address, &ann("twin"));
    first.accepted();
    let mut second = dial(address, &ann("twin"));
    second.accepted();
    first.ended(0x8e);
    second.disconnect();
    let mut client = dial(address, &ann("denied"));
    client.accepted();
    let id = client.publish(1, "cellar/\nforged line", "x");
    assert_eq!(client.answered(PUBACK, id), 0x87);
    assert_eq!(client.subscribe("cellar/#", 0), 0x87);
    assert_eq!(client.subscribe("home/a", 0), 0);
    assert_eq!(client.subscribe("home/b", 0), 0x97);
    client.send(PINGRESP);
    client.ended(0x82);

    let listener = format!("mqtt://{address}");
    for (message, client_id, user, version, reason, topic) in [
        ("client refused", "guesses", "ann", "5.0", "0x86", ""),
        ("client refused", "anonymous", "", "3.1.1", "0x87", ""),
        ("client refused", "wills", "ann", "5.0", "0x87", ""),
        ("client connected", "twin", "ann", "5.0", "0x00", ""),
        ("client taken over", "twin", "ann", "5.0", "0x8e", ""),
        ("client left", "twin", "ann", "5.0", "0x00", ""),
        ("publish denied", "denied", "ann", "5.0", "0x87", "cellar/\nforged line"),
        ("subscription denied", "denied", "ann", "5.0", "0x87", "cellar/#"),
        ("limit reached", "denied", "ann", "5.0", "0x97", "home/b"),
        ("client disconnected", "denied", "ann", "5.0", "0x82", ""),
    ] {
        let expected = [&listener, client_id, user, version, reason, topic];
        broker.until(&format!("{message}: {expected:?}"), || {
            lines(&broker, message).iter().any(|line| {
                let keys = ["listener", "client_id", "user", "version", "reason", "topic"];
                keys.map(|key| line[key].as_str().unwrap_or_default()) == expected
                    && line["address"].as_str().is_some_and(|address| address.starts_with("127.0.0.1:"))
            })
        });
    }

    let answer = broker.ask("GET /api/v1/refusals?client_id=guesses&address=127.0.0.1");
    assert!(answer.contains(r#""reason_code":134"#) && !answer.contains("anonymous"), "{answer}");
    assert!(broker.ask("GET /api/v1/refusals?limit=0").contains(" 400 "));
    let why = ctl(&broker, &["why", "guesses"]);
    assert!(why.contains("guesses is not connected") && why.contains("Bad User Name or Password"), "{why}");
    let why: Value = serde_json::from_str(&ctl(&broker, &["why", "denied", "-o", "json"])).unwrap();
    assert_eq!((&why["refusals"][0]["event"], &why["refusals"][0]["times"]), (&"disconnected".into(), &1.into()));
    assert_eq!(why["refusals"].as_array().unwrap().len(), 4, "one for each reason");

    let mut kept = dial(address, &as_ann(Connect::kept(V5, "stays"), "right"));
    kept.accepted();
    assert!(ctl(&broker, &["clients"]).lines().nth(1).unwrap().starts_with("stays   ann"));
    assert!(ctl(&broker, &["sessions"]).lines().nth(1).unwrap().starts_with("stays   true"));
    assert!(ctl(&broker, &["why", "stays"]).contains("stays is connected to"));
    broker.until("the status counts it", || ctl(&broker, &["status"]).contains("connections 1, "));

    // Who administers, and who tries to.
    assert!(broker.ask("DELETE /api/v1/clients/stays").contains(" 204 "));
    kept.ended(0x98);
    broker.until("an audit line", || {
        lines(&broker, "admin request").iter().any(|line| {
            line["method"] == "DELETE" && line["path"] == "/api/v1/clients/stays" && line["address"] == "127.0.0.1"
        })
    });
}

#[test]
#[ignore = "e2e/test processes"]
fn k13_a_storm_of_refused_connects_costs_few_lines_which_say_how_many_were_left_out() {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    passwd(&folder.path().join("users"), "ann", "right", &[]);
    let config = format!(
        "auth: {{ password_file: FOLDER/users, no_match: allow }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]\nlog: {{ format: json }}"
    );
    let broker = Broker::start(folder, &config);
    let start = std::time::Instant::now();
    for number in 0..1000 {
        dial(address, &Connect::clean(V5, &format!("storm-{number}"))).refused(0x87, 5);
    }
    let told =
        || lines(&broker, "client refused").iter().map(|line| 1 + line["left_out"].as_u64().unwrap_or(0)).sum::<u64>();
    let several = || {
        let lines = lines(&broker, "client refused, several times");
        lines.iter().map(|line| line["left_out"].as_u64().unwrap()).sum::<u64>()
    };
    broker.until("all are told", || told() + several() == 1000);
    let most = 100 + 10 * start.elapsed().as_secs() as usize + 10;
    assert!(lines(&broker, "client refused").len() <= most, "{} lines", lines(&broker, "client refused").len());
}

#[test]
#[ignore = "e2e/test processes"]
fn k1_a_denied_message_of_mqtt_3_is_acknowledged_only_if_that_is_set() {
    for setting in ["", ", disconnect_on_denial: false"] {
        let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
        std::fs::write(folder.path().join("acl"), "topic readwrite home/#\n").unwrap();
        let config = format!("auth: {{ acl_file: FOLDER/acl{setting} }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]");
        let broker = Broker::start(folder, &config);
        for (qos, answer) in [(1, PUBACK), (2, PUBREC)] {
            let mut lamp = dial(address, &Connect::clean(V3, "lamp"));
            lamp.accepted();
            lamp.publish(0, "office/light", "on");
            lamp.publishes(2, "$SYS/broker/connection/lamp/state", &[], "1");
            lamp.publishes(2, "home/light", &[], "on");
            let id = lamp.publish(qos, "office/light", "on");
            if setting.is_empty() { lamp.end() } else { assert_eq!(lamp.answered(answer, id), 0) }
        }
        broker.until("ctl names the topic", || ctl(&broker, &["why", "lamp"]).contains("office/light"));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_client_of_mqtt_3_gets_the_acknowledgements_before_its_denied_message() {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    std::fs::write(folder.path().join("acl"), "topic readwrite home/#\n").unwrap();
    let config = format!("auth: {{ acl_file: FOLDER/acl }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]");
    let _broker = Broker::start(folder, &config);
    let [mut recorder, mut lamp] = ["recorder", "lamp"].map(|client_id| dial(address, &Connect::kept(V3, client_id)));
    recorder.accepted();
    recorder.subscribe("home/#", 1);
    lamp.accepted();

    let topics = [(1, "home/first"), (2, "office/denied"), (3, "home/behind")];
    lamp.send(&topics.map(|(id, topic)| publish(V3, 0x32, topic, id, &[], topic)).concat());
    assert_eq!(lamp.answered(PUBACK, 1), 0);
    lamp.end();
    recorder.gets("home/first");
    recorder.nothing();
}
