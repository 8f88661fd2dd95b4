//! `mqtt_broker::cli` and `mqtt_broker::certificates`.

use std::fs;
use std::net::TcpListener;

use clap::{CommandFactory as _, Parser as _};
use mqtt_broker::certificates;
use mqtt_broker::cli::{self, Cli, Command, PasswdArguments, PasswdOptions, Question};
use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::http::{read_request, respond};

/// A line for each command of `ctl` in release 0.5, and for each of its variants.
const CTL_LINES: &str = include_str!("ctl_lines.txt");

fn words(line: &str) -> impl Iterator<Item = &str> {
    ["mqtt-broker"].into_iter().chain(line.split(' '))
}

fn parse(line: &str) -> Command {
    Cli::try_parse_from(words(line)).unwrap_or_else(|error| panic!("{line}: {error}")).command.unwrap()
}

/// Does what the `main` of a user's program does.
fn run(line: &str) -> anyhow::Result<()> {
    match parse(line) {
        Command::Ctl(asked) => cli::ctl(&asked),
        Command::Recover(asked) => cli::recover(&asked),
        Command::Certificates(asked) => certificates::make(&asked),
        Command::Passwd(asked) => {
            cli::passwd_with(&asked, &PasswdOptions::asked_by(&Cli::command().try_get_matches_from(words(line))?))
        }
        other => panic!("{other:?}"),
    }
}

/// The request line and the body that a command sends to an admin API, which refuses it.
fn request_of(line: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let admin = listener.local_addr().unwrap();
    let server = std::thread::spawn(move || {
        let (stream, _) = listener.accept().unwrap();
        let (head, body) = read_request(&stream).unwrap();
        respond(&stream, "400 Bad Request", r#"{"error":"refused by the test"}"#);
        format!("{} {}", head[0], String::from_utf8_lossy(&body))
    });
    let error = format!("{:#}", run(&format!("{line} --admin {admin}")).unwrap_err());
    assert!(error.contains("refused by the test"), "{line}: {error}");
    server.join().unwrap()
}

#[test]
fn a_line_of_ctl_means_the_same_to_the_library_and_to_the_program() {
    for line in CTL_LINES.lines() {
        let inner = mqtt_node::cli::Cli::try_parse_from(words(line)).unwrap_or_else(|error| panic!("{line}: {error}"));
        let (Command::Ctl(released), Some(mqtt_node::cli::Command::Ctl(inner))) = (parse(line), inner.command) else {
            panic!("{line}")
        };
        assert_eq!(format!("{:?}", mqtt_ctl::flags::CtlArguments::from(released)), format!("{inner:?}"), "{line}");
    }
}

#[test]
fn every_command_of_ctl_has_a_line() {
    let program = Cli::command();
    let mut commands = vec![("ctl ".to_owned(), program.find_subcommand("ctl").unwrap())];
    while let Some((path, command)) = commands.pop() {
        assert!(CTL_LINES.lines().any(|line| format!("{line} ").starts_with(&path)), "{path}");
        commands.extend(command.get_subcommands().map(|below| (format!("{path}{} ", below.get_name()), below)));
    }
}

#[test]
fn sub_is_a_replay_only_with_a_queue() {
    let question = |flags: &str| match Cli::parse_from(format!("mqtt-broker ctl sub {flags}").split(' ')).command {
        Some(Command::Ctl(asked)) => asked.question,
        other => panic!("{other:?}"),
    };
    // Without `..`: programs name all fields of a released variant.
    assert!(matches!(question("a/# --count 2"), Question::Sub { filters: _, count: Some(2), seconds: None, to: _ }));
    let Question::Replay(replay) = question("--queue jobs --since 1h --count 2 --for 3") else { panic!("no replay") };
    assert_eq!((&*replay.queue, replay.since.as_deref()), ("jobs", Some("1h")));
    assert_eq!((replay.count, replay.seconds), (Some(2), Some(3)));
}

#[test]
fn commands_send_their_requests_also_if_they_have_no_released_variant() {
    for (line, parts) in [
        ("ctl bridges", "GET /api/v1/bridges"),
        ("ctl quotas", "GET /api/v1/quotas"),
        ("ctl follow lamp --publisher ann --limit 7", "GET /api/v1/flow topic=lamp publisher=ann limit=7"),
        ("ctl queue reject jobs --group night --id 0-17", "POST /jobs/ /night/ reject 0-17"),
        ("ctl queue peek jobs --topic lamp --publisher ann", "GET /jobs/ topic=lamp publisher=ann"),
        ("recover --give-up node-1,node-2", r#"POST /recover ["node-1","node-2"]"#),
    ] {
        let request = request_of(line);
        assert!(parts.split(' ').all(|part| request.contains(part)), "{line}: {request}");
    }
}

#[test]
fn ctl_finds_a_broker_by_its_configuration_and_changes_it() {
    let config = format!("listeners: [{{ url: \"mqtt://{}\" }}]", free_address());
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    let ctl = |line| run(&format!("ctl {line} --config {}", broker.path("broker.yaml").display())).unwrap();
    let is_retained = || broker.ask("GET /api/v1/retained").contains("lamp");
    ctl("pub lamp on --retain");
    broker.until("the message is retained", is_retained);
    ctl("retained lamp --delete --yes");
    broker.until("the message is deleted", || !is_retained());
}

#[test]
fn passwd_adds_rotates_splits_and_removes_users() {
    let folder = tempfile::tempdir().unwrap();
    let (file, list) = (folder.path().join("users"), folder.path().join("list"));
    let passwd = |flags: &str| run(&format!("passwd {} {flags}", file.display()));
    fs::write(&list, "ann\nbob\n").unwrap();
    passwd(&format!("--generate --users-from {}", list.display())).unwrap();

    let rotate = || passwd("ann --generate --keep-previous 1h");
    rotate().unwrap();
    assert!(rotate().unwrap_err().to_string().contains("still has a previous password"));
    passwd("--end-previous").unwrap();
    rotate().unwrap();

    passwd("--split 2").unwrap();
    assert!(folder.path().join("users.parts/1").exists());

    cli::passwd(&PasswdArguments { file: file.clone(), user: "ann".into(), delete: true, scram: false }).unwrap();
    let users = fs::read_to_string(&file).unwrap();
    assert!(users.starts_with("bob:") && users.lines().count() == 1, "{users}");
}

#[test]
fn certificates_are_made_for_the_named_nodes() {
    let folder = tempfile::tempdir().unwrap();
    run(&format!("certificates --dir {} one=127.0.0.1", folder.path().display())).unwrap();
    for name in ["ca.crt", "one.crt", "one.key"] {
        assert!(fs::read_to_string(folder.path().join(name)).unwrap().starts_with("-----BEGIN"), "{name}");
    }
}
