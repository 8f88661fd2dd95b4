//! The commands at a terminal and in a pipe: hidden characters, closed outputs, and questions.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::process::{Command, Stdio};

use mqtt_test_support::broker::{self, Broker, free_address};
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::{Connect, V5};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use serde_json::{Value, json};

use crate::administration::ctl;

/// A broker with `more` configuration, and a client of it.
fn start(client_id: &str, more: &str) -> (Broker, Client) {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    std::fs::write(folder.path().join("token"), "secret").unwrap();
    let config = format!("listeners: [{{ url: \"mqtt://{address}\" }}]\nreplication: {{ shards: 1 }}\n{more}");
    let broker = Broker::start(folder, &config);
    let mut client = Client::dial(address, V5);
    client.send(&Connect::clean(V5, client_id).bytes());
    client.accepted();
    (broker, client)
}

/// The program with these arguments, in the broker's folder.
fn program(broker: &Broker, arguments: &str) -> Command {
    let mut command = Command::new(broker::program());
    command.args(arguments.split(' ')).current_dir(broker.folder.path()).stdin(Stdio::null());
    command
}

#[test]
#[ignore = "e2e/test processes"]
fn hidden_characters_reach_no_terminal() {
    let hidden = "a\u{200b}\u{202e}\u{2028}";
    let (broker, mut client) = start(hidden, "log: { format: json }");
    client.publish(1, &format!("$SYS/{hidden}"), "");
    client.next();
    ctl(&broker, &["publish", hidden, "\u{9b}", "--retain", "--user-property", &format!("n={hidden}")]).unwrap();
    assert!(ctl(&broker, &["clients"]).unwrap().contains(r"a\u{200b}\u{202e}\u{2028}"));
    let message = ctl(&broker, &["-o", "json", "sub", "#", "--count", "1"]).unwrap();
    let parsed: Value = serde_json::from_str(&message).unwrap();
    assert_eq!(parsed["payload"], "\u{9b}");
    assert_eq!(parsed["properties"], json!({ "user_properties": [{ "name": "n", "value": hidden }] }));
    ctl(&broker, &["support-bundle", broker.path("bundle").to_str().unwrap()]).unwrap();
    let read = |name| std::fs::read_to_string(broker.path(name)).unwrap();
    for json in [message, ctl(&broker, &["-o", "json", "clients"]).unwrap(), read("bundle"), read("log")] {
        assert!(json.contains(r"a\u200b\u202e\u2028") && json.is_ascii(), "{json}");
    }
    let error = ctl(&broker, &["--token-file", hidden, "status"]).unwrap_err();
    assert!(error.contains(r"a\u{200b}") && error.is_ascii(), "{error}");
}

#[test]
#[ignore = "e2e/test processes"]
fn no_command_panics_on_a_closed_pipe() {
    let (broker, _client) = start("a", "");
    for (arguments, code) in [
        ("--check-config --config broker.yaml", 0),
        ("--check-config --config nowhere", 1),
        ("--config nowhere", 1),
        ("completion bash", 0),
        ("recover --config broker.yaml", 0),
        ("passwd users nobody --delete", 1),
        ("local --print --data-dir local", 0),
        ("ctl --config broker.yaml clients", 0),
        ("ctl --config broker.yaml drill --seconds 1", 0),
    ] {
        let closed = || std::io::pipe().unwrap().1;
        let status = program(&broker, arguments).stdout(closed()).stderr(closed()).status().unwrap();
        assert_eq!(status.code(), Some(code), "{arguments}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_address_may_be_a_url_and_a_missing_token_is_named() {
    let (broker, _client) = start("a", "admin: { token_file: FOLDER/token }");
    let run = |more: &str| program(&broker, &format!("ctl --admin http://{}/ {more}", broker.admin)).output().unwrap();
    assert!(run("--token-file token clients").status.success());
    assert!(String::from_utf8(run("clients").stderr).unwrap().contains("give --token-file"));
}

#[test]
#[ignore = "e2e/test processes"]
fn destructive_commands_ask_first_only_at_a_terminal() {
    let (broker, mut client) = start("a", "");
    let typed = |arguments: &str, reply: &str| {
        let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        rustix::io::fcntl_setfd(&master, rustix::io::FdFlags::CLOEXEC).unwrap();
        grantpt(&master).unwrap();
        unlockpt(&master).unwrap();
        let name = ptsname(&master, Vec::new()).unwrap();
        let terminal = OpenOptions::new().read(true).write(true).open(name.to_str().unwrap()).unwrap();
        let mut keyboard = File::from(master);
        writeln!(keyboard, "{reply}").unwrap();
        let done = program(&broker, &format!("ctl --config broker.yaml {arguments}")).stdin(terminal).output().unwrap();
        (done.status.success(), String::from_utf8([done.stderr, done.stdout].concat()).unwrap())
    };
    broker
        .until("it is declared", || ctl(&broker, &["queue", "declare", "q", "--filter", "q", "--group", "g"]).is_ok());
    client.publishes(2, "q", &[], "1");
    client.publishes(2, "q", &[], "2");
    for (arguments, reply, is_done, words) in [
        ("disconnect a", "", false, "This will disconnect a."),
        ("queue purge q --group g", "n", false, "remove 2 messages from group g"),
        ("queue delete q --discard", "n", false, "delete queue q with 2 messages"),
        ("queue purge q", "y", true, "2 messages are purged"),
        ("queue delete q --discard --yes", "n", true, "is deleted"),
    ] {
        let (succeeded, said) = typed(arguments, reply);
        assert!(succeeded == is_done && said.contains(words), "{arguments}: {said}");
    }
    client.nothing();
    ctl(&broker, &["disconnect", "a"]).unwrap();
    client.ended(0x98);
}
