//! Files: the log and its snapshots, the entries of the log, configuration, users, rules.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_auth::{Acl, Client, Passwords};
use mqtt_model::identity::{ConnectionId, GroupId, Incarnation, NodeId, NodeIncarnation, Principal};
use mqtt_model::message::{Message, MessageFields, QoS, Subscription, SubscriptionOptions};
use mqtt_node::cli::Run;
use mqtt_node::config::Config;
use mqtt_shard::{Ack, Close, CloseCause, Command, Entry, Numbered, Open, Owner, Shard, Will};
use mqtt_storage::disk::FileName;
use mqtt_storage::{Faults, Limits, Log, Options, Recovered, SimulatedDisk};

use crate::mutation::fuzz;

const IDENTITY: u64 = 0x1dea;
const GROUPS: u16 = 3;
const ENTRIES: u64 = 6;

pub(crate) fn simulate<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let bounded = async { tokio::time::timeout(Duration::from_secs(3600), future).await };
    tokio::task::LocalSet::new().block_on(&runtime, bounded).expect("nothing happens any more")
}

pub(crate) async fn open(disk: &SimulatedDisk) -> std::io::Result<(Log, Recovered)> {
    let limits = Limits { segment_bytes_max: 1024, batch_bytes_max: 256, cache_bytes_max: 128, ..Limits::default() };
    Log::open(Rc::new(disk.clone()), Options { identity: IDENTITY, limits }).await
}

fn payload(group: u16, index: u64) -> Bytes {
    Bytes::from(format!("entry {index} of group {group}, of which there are some"))
}

/// A log of several groups in several segments, with a snapshot.
fn written() -> Vec<(FileName, Vec<u8>)> {
    simulate(async {
        let disk = SimulatedDisk::new(1, Faults::default());
        let (log, _) = open(&disk).await.unwrap();
        for index in 0..ENTRIES {
            for group in 0..GROUPS {
                let (tell, told) = tokio::sync::oneshot::channel();
                let appended = log.group(GroupId(group));
                assert_eq!(appended.next_index(), index);
                appended.append([(index, payload(group, index))], |verdict| drop(tell.send(verdict)));
                told.await.unwrap().unwrap();
            }
        }
        let chunks = [Bytes::from_static(b"state"), Bytes::from(vec![7; 100])];
        log.group(GroupId(1)).write_snapshot(Bytes::from_static(b"meta"), chunks).await.unwrap();
        log.close().await.unwrap();
        disk.files()
    })
}

/// One file of a log is changed: everything that can still be read must be what was written.
#[test]
fn log_and_snapshots() {
    let files = written();
    assert!(files.len() > 2, "{files:?}");
    // The file's number comes first.
    let grown = files.iter().enumerate().map(|(number, (_, bytes))| [&[number as u8], &bytes[..]].concat()).collect();
    fuzz("log", grown, move |bytes| {
        let Some((number, changed)) = bytes.split_first() else { return };
        simulate(async {
            let disk = SimulatedDisk::new(2, Faults::default());
            for (at, (file, bytes)) in files.iter().enumerate() {
                let bytes = if at == usize::from(*number) % files.len() { changed } else { bytes };
                disk.put(*file, bytes.to_vec());
            }
            let Ok((log, _)) = open(&disk).await else { return };
            for number in 0..GROUPS {
                let group = log.group(GroupId(number));
                if group.damage().is_none() {
                    for (index, entry) in group.read(0..u64::MAX, usize::MAX).await.unwrap() {
                        assert_eq!(entry, payload(number, index), "an entry that nobody wrote");
                    }
                }
                if let Ok(Some(mut snapshot)) = group.read_snapshot().await {
                    assert_eq!(snapshot.meta(), "meta");
                    while let Ok(Some(_)) = snapshot.next().await {}
                }
            }
        });
    });
}

/// What happens to a session: it is opened, subscribes, gets messages and a retained one, and is left.
pub(crate) fn lived() -> Entry {
    let origin = NodeIncarnation { node: NodeId(1), incarnation: Incarnation(1) };
    let options = SubscriptionOptions { qos: QoS::ExactlyOnce, identifier: Some(5), ..SubscriptionOptions::default() };
    let subscriptions = vec![Subscription { filter: "a/+".into(), options }];
    let message = |payload: &'static str| {
        Message::new(MessageFields {
            topic: "a/b".into(),
            payload: payload.into(),
            qos: QoS::ExactlyOnce,
            publisher: "p".into(),
            expires_at_ms: Some(9_000),
            ..Default::default()
        })
    };
    let will = Will { message: message("will"), delay_seconds: 3, expiry_seconds: None, author: Principal::default() };
    let open = Open {
        owner: Some(Owner::of(Some(&"ann".into()))),
        user: None,
        client_id: "c".into(),
        connection: ConnectionId { worker: 0, slot: 1, generation: 2 },
        clean_start: false,
        session_expiry_seconds: 60,
        receive_maximum: 10,
        will: Some(Box::new(will)),
    };
    let close = Close {
        client_id: "c".into(),
        epoch: 1,
        cause: CloseCause::WithWill,
        session_expiry_seconds: None,
        sent_to: 1,
    };
    let commands = [
        Command::Open(open),
        Command::Subscribe { client_id: "c".into(), epoch: 1, subscriptions },
        Command::Publish(message("one").into()),
        Command::Publish(message("two").into()),
        Command::Acknowledge { client_id: "c".into(), epoch: 1, acks: vec![Ack::Received(1)] },
        Command::Retain { message: message("kept"), publisher_epoch: 1 },
        Command::Close(close),
    ];
    let numbered = |(seq, command)| Numbered { origin, seq, command };
    Entry { now_ms: 1_000, commands: (1..).zip(commands).map(numbered).collect() }
}

/// The entries that a shard reads from its log.
#[test]
fn entries_of_shards() {
    let grown = vec![postcard::to_stdvec(&lived()).unwrap(), (0..64).collect(), vec![1; 64]];
    fuzz("entries", grown, |bytes| {
        if let Ok(entry) = postcard::from_bytes::<Entry>(bytes) {
            Shard::default().apply_entry(entry, &mut Vec::new());
        }
    });
}

#[test]
fn configuration() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("broker.yaml");
    let run = Run { config: Some(file.clone()), ..Run::default() };
    fuzz("config", Vec::new(), move |bytes| {
        std::fs::write(&file, bytes).unwrap();
        match Config::load(&run) {
            Ok(config) => assert!(config.workers > 0 && !config.listeners.is_empty() && !config.node_name.is_empty()),
            Err(error) => assert!(error.to_string().contains("broker.yaml"), "{error}"),
        }
    });
}

#[test]
fn passwords() {
    fuzz("passwords", Vec::new(), |bytes| {
        let Ok(text) = std::str::from_utf8(bytes) else { return };
        if let Ok(passwords) = Passwords::parse(text) {
            assert!(!passwords.contains("somebody else") || text.contains("somebody else:"));
        }
    });
}

#[test]
fn rules() {
    fuzz("rules", Vec::new(), |bytes| {
        let Ok(text) = std::str::from_utf8(bytes) else { return };
        let Ok(acl) = Acl::parse(text) else { return };
        let client = Client { user: Some("ann"), client_id: "c1", granted: None };
        for topic in ["a/secret", "of/ann/c1/x", "b/+", ""] {
            acl.may_publish(client, topic);
            acl.may_subscribe(client, topic);
        }
    });
}

#[test]
fn placeholders() {
    let seeds = [
        "SELECT 'a', \"b\" /* c */ FROM t WHERE u = '${username}' OR é = $1; -- $$",
        "a/${client_attrs.b}/${$}/#",
        "x eyJhbGciOjF9.e30.a",
    ];
    fuzz("placeholders", seeds.map(|seed| seed.as_bytes().to_vec()).to_vec(), |bytes| {
        use mqtt_auth::sources::{postgres, without_token};
        use serde_json::{from_value, json};

        let text = String::from_utf8_lossy(bytes);
        assert!([&*text, "(a token)"].contains(&without_token(&text)));
        let _ = mqtt_auth::Rules::of_settings(&[from_value(json!({"permission": "deny", "topics": [text]})).unwrap()]);
        let _ = postgres::validate(
            &from_value(json!({"url_file": "u", "format": "go_auth", "topics_query": text})).unwrap(),
        );
    });
}
