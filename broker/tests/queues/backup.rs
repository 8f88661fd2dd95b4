//! K16: `ctl backup FILE` of a running cluster, and `restore_from: FILE` in a new one.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::numbered::Numbered;
use serde_json::{Value, json};

use super::scene::{Scene, declare, gets_only, member, peek, until_figure};
use super::*;

const LARGE_BYTES: usize = 32 << 10;

/// The summary that `ctl backup` has printed, or why it has failed.
fn ctl_backup(broker: &Broker, action: &[&str], file: &Path) -> Result<Value, String> {
    let done = broker.ctl(["-o", "json", "backup"]).args(action).arg(file).output().unwrap();
    match done.status.success() {
        true => Ok(serde_json::from_slice(&done.stdout).unwrap()),
        false => Err(String::from_utf8(done.stderr).unwrap()),
    }
}

/// Starts a single broker that restores `file`, without waiting.
fn restoring(folder: tempfile::TempDir, file: &Path, more: &str) -> (Broker, SocketAddr) {
    let (address, file) = (free_address(), file.display());
    let config =
        format!("data_dir: FOLDER/data\nrestore_from: {file}\nlisteners: [{{ url: \"mqtt://{address}\" }}]\n{more}");
    (Broker::spawn(folder, &config), address)
}

fn is_ready(broker: &Broker) -> bool {
    broker.ask("GET /readyz").contains(" 200 ")
}

fn log_of(folder: &tempfile::TempDir) -> String {
    fs::read_to_string(folder.path().join("log")).unwrap()
}

fn resumed(address: SocketAddr, client_id: &str) -> Client {
    let (client, is_present) = connected(address, &Connect::kept(V5, client_id));
    assert!(is_present, "{client_id} has no session");
    client
}

#[test]
fn k16_three_nodes_are_restored_with_other_shards_and_clients_go_on_where_they_were() {
    const COUNT: usize = 300;
    let old = Cluster::start(3, "queues: { messages_max: 4321 }");
    old.until_replicated();
    let address = old.addresses[1];
    let mut long = Numbered::subscribe(address, "back-end", LARGE_BYTES);
    long.publish(address, 0..COUNT);
    old.brokers[0].until("it has queue segments", || !old.brokers[0].queue_segments().is_empty());

    let (mut publisher, _) = connected(old.addresses[2], &Connect::clean(V5, "publisher"));
    publisher.publishes(0x03, "state", &user("unit", "bar"), "open");
    declare(&old.brokers[0], "jobs", json!({"filters": ["jobs/#"], "groups": [{"name": "done"}, {"name": "away"}]}));
    publisher.publishes(0x02, "jobs/a", &[], "first");
    gets_only(&mut member(address, &Connect::clean(V5, "worker"), "done"), &["first"]);
    until_figure(&old.brokers[0], "jobs", "/backlog", 1);
    publisher.publishes(0x02, "jobs/a", &[], "second");
    let ids = peek(&old.brokers[0], "jobs", "", "id");

    // One exchange of QoS 2 is half done, and another has only begun.
    let (mut exact, _) = connected(address, &Connect::kept(V5, "exact"));
    assert_eq!(exact.subscribe("exact", 2), 2);
    ["received", "sent"].into_iter().for_each(|payload| publisher.publishes(0x04, "exact", &[], payload));
    let (received, sent) = (exact.message(), exact.message());
    exact.send(&answer(PUBREC, received.id));
    exact.answered(PUBREL, received.id);

    let file = old.pki.path().join("backup");
    let taken = ctl_backup(&old.brokers[2], &[], &file).unwrap();
    assert_eq!([&taken["sessions"], &taken["queued_messages"], &taken["retained_messages"]], [2, COUNT + 2, 1]);
    assert_eq!(ctl_backup(&old.brokers[2], &["verify"], &file), Ok(taken.clone()));
    let Cluster { pki: _folder, brokers, .. } = old;
    drop(brokers);

    let new = Cluster::start_with_shards(2, 7, &format!("restore_from: {}", file.display()));
    let (broker, address) = (&new.brokers[1], new.addresses[1]);
    long.publish(address, COUNT..COUNT + 1);
    long.receive(address, 0..COUNT + 1);
    let mut exact = resumed(address, "exact");
    exact.answered(PUBREL, received.id);
    let again = exact.message();
    assert_eq!((again.id, again.dup(), again.payload), (sent.id, true, sent.payload));
    let (mut reader, _) = connected(address, &Connect::clean(V5, "reader"));
    reader.subscribe("state", 1);
    assert!(reader.gets("open").property(0x26).is_some());

    reader.publishes(0x02, "jobs/a", &[], "third");
    let later_ids = peek(broker, "jobs", "", "id");
    assert!(later_ids.len() == 3 && later_ids.starts_with(&ids) && !ids.contains(&later_ids[2]), "{later_ids:?}");
    gets_only(&mut member(address, &Connect::clean(V5, "one"), "done"), &["second", "third"]);
    gets_only(&mut member(address, &Connect::clean(V5, "other"), "away"), &["first", "second", "third"]);
    assert_eq!(broker.call("GET /api/v1/queues", "").1["messages_max"], 4321);
    assert_ne!(ctl_backup(broker, &[], &file).unwrap()["cluster"], taken["cluster"], "K11");
}

/// A backup with one long queue, in the folder of the broker that it was taken from.
fn with_a_queue(count: usize) -> (Scene, Numbered, std::path::PathBuf) {
    let scene = Scene::start();
    let mut queue = Numbered::subscribe(scene.address, "back-end", LARGE_BYTES);
    queue.publish(scene.address, 0..count);
    let file = scene.broker.path("backup");
    ctl_backup(&scene.broker, &[], &file).unwrap();
    (scene, queue, file)
}

#[test]
#[ignore = "e2e/test processes"]
fn k16_a_restore_serves_nobody_until_it_is_complete_outlasts_a_kill_and_happens_once() {
    const COUNT: usize = 600;
    let (_old, queue, file) = with_a_queue(COUNT);
    let (broker, address) = restoring(tempfile::tempdir().unwrap(), &file, "storage: { size_bytes: 16777216 }");
    broker.until("it says that it lacks room", || log_of(&broker.folder).contains("the restore waits"));
    assert!(!is_ready(&broker));
    let mut early = Client::dial(address, V5);
    early.send(&Connect::kept(V5, "back-end").bytes());
    assert!(early.receive().is_none_or(|answer| answer.body[1] != 0), "a client was served");

    let (broker, address) = restoring(broker.kill(), &file, "");
    broker.until("it is ready", || is_ready(&broker));
    queue.receive(address, 0..COUNT);
    broker.until("the queue is consumed", || broker.queue_segments().is_empty());

    let (broker, address) = restoring(broker.terminate().1, &file, "");
    broker.until("it is ready", || is_ready(&broker));
    resumed(address, "back-end").nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn k16_a_backup_that_is_damaged_or_cut_short_is_refused_with_the_place() {
    let (old, _, file) = with_a_queue(100);
    let whole = fs::read(&file).unwrap();
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    for (bytes, words) in [(&flipped[..], "damaged"), (&whole[..whole.len() - 9], "cut short")] {
        fs::write(&file, bytes).unwrap();
        let refusal = ctl_backup(&old.broker, &["verify"], &file).unwrap_err();
        assert!(refusal.contains(words) && refusal.contains("byte"), "{refusal}");
        let (status, folder) = restoring(tempfile::tempdir().unwrap(), &file, "").0.wait();
        let log = log_of(&folder);
        assert!(!status.success() && log.contains(words) && !log.contains("serving=true"), "{log}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn k10_a_damaged_snapshot_is_not_backed_up() {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    let settings = "storage: { size_bytes: 16777216 }\nreplication: { shards: 1 }\ndata_dir: FOLDER/data";
    let broker = Broker::start(folder, &format!("{settings}\nlisteners: [{{ url: \"mqtt://{address}\" }}]"));
    let (mut client, _) = connected(address, &Connect::clean(V5, "publisher"));
    let payload = "x".repeat(LARGE_BYTES);
    let files = || fs::read_dir(broker.path("data")).unwrap().map(|entry| entry.unwrap().path());
    let is_snapshot = |path: &std::path::PathBuf| path.file_name().unwrap().to_string_lossy().starts_with("snapshot-");
    let is_large = |path: &std::path::PathBuf| fs::metadata(path).is_ok_and(|file| file.len() > LARGE_BYTES as u64);
    broker.until("it has a snapshot with the message", || {
        client.publishes(0x03, "state", &[], &payload);
        files().filter(is_snapshot).any(|path| is_large(&path))
    });
    broker.until("the backup is refused", || {
        for path in files().filter(is_snapshot).filter(is_large) {
            // A newer one may have replaced it.
            let _ = fs::File::options().write(true).open(path).and_then(|file| file.write_all_at(b"y", 20_000));
        }
        ctl_backup(&broker, &[], &broker.path("backup")).is_err_and(|refusal| refusal.contains("snapshot is damaged"))
    });
}

#[test]
fn the_golden_backup_is_restored() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/upgrades/golden/backup-1.zst");
    let (broker, address) = restoring(tempfile::tempdir().unwrap(), &file, "");
    broker.until("it is ready", || is_ready(&broker));
    let mut pump = resumed(address, "pump");
    pump.answered(PUBREL, 8);
    gets_only(&mut pump, &["first", "second"]);
    pump.subscribe("state/#", 1);
    pump.gets("open");
    gets_only(&mut member(address, &Connect::clean(V5, "one"), "a"), &[]);
    gets_only(&mut member(address, &Connect::clean(V5, "other"), "b"), &["job"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn k16_a_broadcast_is_once_in_a_backup_and_fits_a_store_of_the_same_size_with_other_shards() {
    const DEVICES: usize = 120;
    const COUNT: usize = 40;
    const STORE: &str = "storage: { size_bytes: 33554432 }";
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    let settings = format!("{STORE}\nreplication: {{ shards: 4 }}\ndata_dir: FOLDER/data");
    let old = Broker::start(folder, &format!("{settings}\nlisteners: [{{ url: \"mqtt://{address}\" }}]"));
    for device in 0..DEVICES {
        let (mut client, _) = connected(address, &Connect::kept(V5, &format!("device {device}")));
        assert_eq!(client.subscribe("all", 1), 1);
        client.disconnect();
    }
    let mut all = Numbered::subscribe(address, "all", LARGE_BYTES);
    all.publish(address, 0..COUNT);
    let file = old.path("backup");
    assert_eq!(ctl_backup(&old, &[], &file).unwrap()["queued_messages"], (DEVICES + 1) * COUNT);
    let mut reader = mqtt_backup::Reader::open(fs::File::open(&file).unwrap()).unwrap();
    let records = std::iter::from_fn(|| reader.read().unwrap());
    assert_eq!(records.filter(|record| record.size() >= LARGE_BYTES).count(), COUNT);

    let (new, address) =
        restoring(tempfile::tempdir().unwrap(), &file, &format!("{STORE}\nreplication: {{ shards: 3 }}"));
    new.until("it is ready", || is_ready(&new));
    assert_eq!(ctl_backup(&new, &[], &new.path("backup")).unwrap()["queued_messages"], (DEVICES + 1) * COUNT);
    all.receive(address, 0..COUNT);
}
