//! Stores that are small: what was delivered never fills them, live data is held back in time, and a full one frees itself.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, ErrorKind, Write as _};
use std::net::SocketAddr;
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::client::{Client, connected};
use mqtt_test_support::servers::{Postgres, Redis, Server};
use mqtt_test_support::wire::{Connect, PUBACK, V5};
use serde_json::Value;

use crate::storage::clusters::{Cluster, until_led, until_whole};

const MIB: usize = 1 << 20;
const SUCCESS: u8 = 0;
/// A publisher that has no answer for so long is taken to wait for room.
const WAIT: Duration = Duration::from_secs(3);
/// Bytes that a publisher sends before it waits for their acknowledgements, in at most so many messages.
const WINDOW_BYTES: usize = 100_000;
const WINDOW_MESSAGES: usize = 50;
/// With a limit for the queues of a shard there is no disk budget: one queue can fill the whole store.
const WITHOUT_BUDGET: &str = "queues: { per_shard: { queue_bytes_max: 268435456 } }";

/// A file system in memory, mounted in the namespace of a process that ends with the test.
struct Volume {
    holder: Child,
    folder: tempfile::TempDir,
}

impl Volume {
    fn of(bytes: usize) -> Volume {
        let folder = tempfile::tempdir().expect("a folder");
        let mount = format!("mount -t tmpfs -o size={bytes} mqtt \"$0\" && echo mounted && exec cat");
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "sh", "-c", &mount]).arg(folder.path());
        let mut holder = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("unshare");
        let mut said = String::new();
        BufReader::new(holder.stdout.take().expect("a pipe")).read_line(&mut said).expect("a line");
        assert_eq!(said, "mounted\n");
        Volume { holder, folder }
    }

    fn path(&self) -> PathBuf {
        format!("/proc/{}/root{}", self.holder.id(), self.folder.path().display()).into()
    }

    fn place(&self) -> String {
        format!("data_dir: {}/data", self.path().display())
    }

    /// Takes all free space but `left` bytes.
    fn fill(&self, left: u64) {
        let mut file = File::create(self.path().join("filler")).expect("a file");
        let error = (0..).find_map(|_| file.write_all(&[0; 4096]).err()).expect("an end");
        assert_eq!(error.kind(), ErrorKind::StorageFull);
        file.set_len(file.metadata().expect("a length").len() - left).expect("shorter");
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        drop(self.holder.stdin.take());
        let _ = self.holder.wait();
    }
}

fn redis(bytes: usize) -> (Redis, String) {
    let server = Redis::start_with(&["--maxmemory", &bytes.to_string()]);
    let place = format!("storage: {{ url: \"{}\" }}", Redis::url(server.address()));
    (server, place)
}

#[derive(Debug)]
struct RedisFile {
    name: String,
    length: usize,
    memory_bytes: usize,
}

fn files_in(server: &Redis) -> Vec<RedisFile> {
    let script = "local files = {} for _, key in ipairs(redis.call('KEYS', '*')) do if redis.call('TYPE', key).ok == 'string' then \
        table.insert(files, key .. ':' .. redis.call('STRLEN', key) .. ':' .. redis.call('MEMORY', 'USAGE', key)) end end \
        return redis.status_reply(table.concat(files, ' '))";
    let answer = server.ask(&format!("EVAL \"{script}\" 0")).expect("an answer");
    let parse = |file: &str| {
        let mut fields = file.rsplit(':');
        let (memory_bytes, length) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        Some(RedisFile { name: fields.next()?.to_owned(), length, memory_bytes })
    };
    answer.split(' ').map(|file| parse(file).expect(&answer)).collect()
}

fn config(place: &str, address: SocketAddr) -> String {
    format!("node: {{ name: node, workers: 1 }}\n{place}\nlisteners: [{{ url: \"mqtt://{address}\" }}]")
}

fn start(place: &str) -> (Broker, SocketAddr) {
    let address = free_address();
    (Broker::start(tempfile::tempdir().expect("a folder"), &config(place, address)), address)
}

fn node(broker: &Broker) -> Value {
    let answer = broker.ask("GET /api/v1/node");
    answer.split_once("\r\n\r\n").and_then(|(_, body)| serde_json::from_str(body).ok()).unwrap_or_default()
}

fn space(broker: &Broker, name: &str) -> usize {
    node(broker)["space"][name].as_u64().unwrap_or_else(|| panic!("no {name} in {}", node(broker))) as usize
}

fn until_storage(broker: &Broker, state: &str) {
    broker.until(state, || node(broker)["storage"]["state"] == state);
}

fn assert_no_write_failed(broker: &Broker) {
    let log = fs::read_to_string(broker.path("log")).expect("a log");
    assert!(!log.contains("cannot write") && !log.contains("replica stopped"), "{log}");
}

/// A persistent session with the name of its topic.
fn subscriber(address: SocketAddr, topic: &str) -> Client {
    let mut client = connected(address, &Connect::kept(V5, topic));
    assert_eq!(client.subscribe(topic, 1), 1);
    client
}

fn payload(number: usize, bytes: usize) -> String {
    format!("{number:012}{}", "x".repeat(bytes - 12))
}

/// Passes `total` bytes through 16 persistent sessions that take each message at once. None may be refused.
fn pass_through(address: SocketAddr, total: usize, message_bytes: usize) {
    const SESSIONS: usize = 16;
    // A debug build that is flooded on a busy machine misses its leases.
    let publishers = if std::env::var_os("BROKER").is_none() { 2 } else { SESSIONS };
    let window = (WINDOW_BYTES / message_bytes).clamp(1, WINDOW_MESSAGES);
    let publish = |publisher: usize| {
        let topics = (publisher..SESSIONS).step_by(publishers).map(|at| format!("passing-{}-{at}", address.port()));
        let mut readers: Vec<(Client, String)> = topics.map(|topic| (subscriber(address, &topic), topic)).collect();
        let mut writer = connected(address, &Connect::clean(V5, &format!("writer-{publisher}")));
        for first in (0..total / SESSIONS / message_bytes).step_by(window) {
            let payloads: Vec<String> = (first..first + window).map(|number| payload(number, message_bytes)).collect();
            for (reader, topic) in &mut readers {
                let ids: Vec<u16> = payloads.iter().map(|payload| writer.publish(1, topic, payload)).collect();
                for id in ids {
                    assert_eq!(writer.answered(PUBACK, id), SUCCESS, "after {first} messages of {topic}");
                }
                for payload in &payloads {
                    reader.gets(payload);
                }
            }
        }
        for (reader, _) in readers {
            reader.disconnect();
        }
    };
    thread::scope(|scope| {
        for publisher in 0..publishers {
            scope.spawn(move || publish(publisher));
        }
    });
}

/// Publishes `bytes` to a session that is away. Returns the number of messages.
fn queue(address: SocketAddr, topic: &str, bytes: usize) -> usize {
    subscriber(address, topic).disconnect();
    let mut writer = connected(address, &Connect::clean(V5, "writer"));
    (0..bytes / WINDOW_BYTES).for_each(|number| writer.publishes(2, topic, &[], &payload(number, WINDOW_BYTES)));
    bytes / WINDOW_BYTES
}

/// Publishes to a session that is away until a message waits, which must be within `bytes_max`. Returns the publisher and its packet id.
fn publish_until_it_waits(address: SocketAddr, topic: &str, bytes_max: usize) -> (Client, u16) {
    subscriber(address, topic).disconnect();
    let mut writer = connected(address, &Connect::clean(V5, "writer"));
    for number in 0..bytes_max / WINDOW_BYTES {
        let id = writer.publish(1, topic, &payload(number, WINDOW_BYTES));
        if writer.is_silent_for(WAIT) {
            return (writer, id);
        }
        assert_eq!(writer.answered(PUBACK, id), SUCCESS);
    }
    panic!("{bytes_max} bytes were acknowledged");
}

/// Publishes the messages with these numbers, until one has no room. Returns the number of those stored.
fn append(broker: &Broker, topic: &str, numbers: Range<usize>) -> usize {
    numbers.take_while(|number| broker.offer(topic, &payload(*number, WINDOW_BYTES), false)).count()
}

/// Fills the store with messages for a session that is away, until it reports that and refuses a retained message too. Returns their
/// number. One refusal is not enough: the store may have room again when a snapshot has replaced the files before it.
///
/// The broker measures its store at intervals, in which a fast publisher adds megabytes. So each step waits for a measurement, and takes
/// only half of what is left of three quarters of the store.
fn fill(broker: &Broker, address: SocketAddr, topic: &str) -> usize {
    subscriber(address, topic).disconnect();
    let mut queued = 0;
    broker.until("it is full", || {
        if space(broker, "live_bytes") >= queued * WINDOW_BYTES {
            let left = (space(broker, "size_bytes") / 4 * 3 / WINDOW_BYTES).saturating_sub(queued);
            queued += append(broker, topic, queued..queued + (left / 2).max(1));
        }
        node(broker)["storage"]["state"] == "full"
            && broker.ask("GET /metrics").contains("\nmqtt_broker_storage_fill_percent 100\n")
            && !broker.offer("more", "retained", true)
    });
    queued
}

fn drain(address: SocketAddr, topic: &str, messages: usize) {
    let mut reader = subscriber(address, topic);
    for number in 0..messages {
        reader.gets(&payload(number, WINDOW_BYTES));
    }
    reader.disconnect();
}

/// `times` the size of the store passes through a single broker, beside a queue that stays.
fn passes_through_one(place: &str, size: usize, times: usize, message_bytes: usize) {
    let (broker, address) = start(place);
    let queued = queue(address, "away", (size / 16).min(32 * MIB));
    pass_through(address, times * size, message_bytes);
    assert_no_write_failed(&broker);
    // The last measurement may be from the flood, in which the log may take three quarters of the room.
    broker.until("the store is half empty again", || space(&broker, "fill_percent") <= 50);
    drop(broker.kill());
    let (_broker, address) = start(place);
    drain(address, "away", queued);
}

/// The same through three brokers, of which one is killed or stands still. Afterwards it catches up.
fn passes_through_three(places: &[String], size: usize, times: usize, message_bytes: usize, away: libc::c_int) {
    let cluster = Cluster::new(3);
    let mut brokers: Vec<Broker> = places.iter().enumerate().map(|(at, place)| cluster.spawn(at, place)).collect();
    until_whole(&brokers, 3);
    brokers[2].signal(away);
    brokers[0].until("it is missed", || brokers[0].ask("GET /api/v1/cluster").contains("\"unreachable\""));
    until_led(&brokers[0]);
    let queued = queue(cluster.plan.addresses[0], "away", (size / 32).min(32 * MIB));
    pass_through(cluster.plan.addresses[0], times * size, message_bytes);
    match away {
        libc::SIGSTOP => brokers[2].signal(libc::SIGCONT),
        _ => brokers[2] = cluster.spawn(2, &places[2]),
    }
    until_whole(&brokers, 3);
    brokers.iter().for_each(assert_no_write_failed);
    // Now the broker that was away is needed for a majority.
    drop(brokers.remove(0).kill());
    brokers[1].until("it is missed", || brokers[1].ask("GET /api/v1/cluster").contains("\"unreachable\""));
    until_led(&brokers[1]);
    drain(cluster.plan.addresses[2], "away", queued);
}

fn passes_through_volumes(size: usize, times: usize, message_bytes: usize, away: libc::c_int) {
    let volumes = [(); 3].map(|()| Volume::of(size));
    passes_through_three(&volumes.each_ref().map(Volume::place), size, times, message_bytes, away);
}

#[test]
#[ignore = "e2e/test databases"]
fn delivered_messages_never_fill_a_volume() {
    let volume = Volume::of(16 * MIB);
    passes_through_one(&volume.place(), 16 * MIB, 4, 100_000);
    let volume = Volume::of(8 * MIB);
    passes_through_one(&volume.place(), 8 * MIB, 2, 1_000);
}

#[test]
#[ignore = "e2e/test databases"]
fn delivered_messages_never_fill_redis() {
    let (server, place) = redis(32 * MIB);
    // With a retained message, a long snapshot is among the files in every run.
    let (broker, address) = start(&place);
    connected(address, &Connect::clean(V5, "client")).publishes(3, "kept", &[], &payload(0, WINDOW_BYTES));
    drop(broker.kill());
    passes_through_one(&place, 32 * MIB, 3, 20_000);

    let files = files_in(&server);
    let has_message = |file: &RedisFile| file.name.starts_with("snapshot-") && file.length > WINDOW_BYTES;
    assert!(files.iter().any(has_message), "{files:?}");
    let last_segment = files.iter().map(|file| &file.name).filter(|name| name.starts_with("log-")).max();
    for file in files.iter().filter(|file| Some(&file.name) != last_segment && !file.name.starts_with("partial-")) {
        // The allocator of Redis rounds up by a quarter at most, and a key takes some bytes itself.
        assert!(file.memory_bytes <= file.length + file.length / 4 + 256, "a complete file has slack: {file:?}");
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn delivered_messages_never_fill_a_volume_while_a_broker_is_away() {
    passes_through_volumes(8 * MIB, 3, 50_000, libc::SIGKILL);
}

/// Twenty times the size of a store passes through it, in large and in small messages, or in those of `STORES_MESSAGE_BYTES`.
mod twenty_times {
    use super::*;

    fn with_each_size(pass: impl Fn(usize)) {
        let asked = std::env::var("STORES_MESSAGE_BYTES").map(|bytes| vec![bytes.parse().expect("a number of bytes")]);
        for message_bytes in asked.unwrap_or_else(|_| vec![1_000_000, 1_000]) {
            println!("messages of {message_bytes} bytes");
            pass(message_bytes);
        }
    }

    #[test]
    #[ignore = "e2e/soak stores"]
    fn a_single_broker() {
        with_each_size(|bytes| passes_through_one(&Volume::of(256 * MIB).place(), 256 * MIB, 20, bytes));
    }

    #[test]
    #[ignore = "e2e/soak stores"]
    fn volumes_of_256_mib_while_a_broker_stands_still() {
        with_each_size(|bytes| passes_through_volumes(256 * MIB, 20, bytes, libc::SIGSTOP));
    }

    #[test]
    #[ignore = "e2e/soak stores"]
    fn volumes_of_1_gib_while_a_broker_is_killed() {
        with_each_size(|bytes| passes_through_volumes(1_024 * MIB, 20, bytes, libc::SIGKILL));
    }

    #[test]
    #[ignore = "e2e/soak stores"]
    fn one_redis_of_256_mb_while_a_broker_is_killed() {
        with_each_size(|bytes| {
            let (_server, place) = redis(256_000_000);
            passes_through_three(&[(); 3].map(|()| place.clone()), 256_000_000, 20, bytes, libc::SIGKILL);
        });
    }
}

#[test]
#[ignore = "e2e/soak full-stores"]
fn live_data_waits_before_a_write_fails_and_can_be_taken_or_deleted() {
    let (volume, (_server, in_redis)) = (Volume::of(32 * MIB), redis(32 * MIB));
    for place in [volume.place(), in_redis] {
        let (broker, address) = start(&format!("{place}\n{WITHOUT_BUDGET}"));
        connected(address, &Connect::clean(V5, "client")).publishes(3, "kept", &[], "retained");
        let queued = fill(&broker, address, "away");
        // Queue segments are never written again, so they may take nearly three quarters of the store.
        assert!((160..252).contains(&queued), "{queued} messages in {place}");
        connected(address, &Connect::clean(V5, "client")).publishes(3, "kept", &[], "");
        drain(address, "away", queued);
        until_storage(&broker, "healthy");

        assert!(fill(&broker, address, "away") < 252);
        assert!(broker.ask("DELETE /api/v1/sessions/away").contains(" 204 "));
        until_storage(&broker, "healthy");
        broker.until("the space is free", || space(&broker, "used_bytes") < 14 * MIB);

        let (mut writer, id) = publish_until_it_waits(address, "away", 32 * MIB);
        assert!(broker.ask("DELETE /api/v1/sessions/away").contains(" 204 "));
        assert!(writer.answered(PUBACK, id) < 0x80);
        assert_no_write_failed(&broker);
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn a_directory_keeps_to_its_configured_size_which_grows_without_a_restart() {
    let (folder, address) = (tempfile::tempdir().expect("a folder"), free_address());
    fs::write(folder.path().join("storage-size"), (16 * MIB).to_string()).expect("a file");
    let broker = Broker::start(folder, &config(&format!("data_dir: FOLDER/data\n{WITHOUT_BUDGET}"), address));
    let queued = fill(&broker, address, "away");
    assert!((80..126).contains(&queued), "{queued} messages");
    fs::write(broker.path("storage-size"), (64 * MIB).to_string()).expect("a file");
    until_storage(&broker, "healthy");
    assert_eq!(space(&broker, "size_bytes"), 64 * MIB);
    let space = &node(&broker)["space"];
    assert_eq!(
        space["used_bytes"].as_u64().zip(space["free_bytes"].as_u64()).map(|(used, free)| used + free),
        Some(64 << 20)
    );
}

#[test]
#[ignore = "e2e/test databases"]
fn a_full_store_takes_no_retained_message_from_an_administrator() {
    let (folder, address) = (tempfile::tempdir().expect("a folder"), free_address());
    fs::write(folder.path().join("storage-size"), (16 * MIB).to_string()).expect("a file");
    let broker = Broker::start(folder, &config(&format!("data_dir: FOLDER/data\n{WITHOUT_BUDGET}"), address));
    let store = || broker.call("POST /api/v1/retained", r#"{"retained": [{"topic": "a", "payload": "eA=="}]}"#).0;
    assert_eq!(store(), 204);
    let mut queued = fill(&broker, address, "away");
    broker.until("it is refused", || {
        queued += append(&broker, "away", queued..32 * MIB / WINDOW_BYTES);
        store() == 503
    });
    assert_eq!(broker.call("DELETE /api/v1/retained/a", "").0, 204);
}

#[test]
#[ignore = "e2e/test databases"]
fn a_full_store_takes_a_new_subscription() {
    let (broker, address) = start(&format!("data_dir: FOLDER/data\n{WITHOUT_BUDGET}"));
    let queued = queue(address, "away", 8 * MIB);
    fs::write(broker.path("storage-size"), (8 * MIB).to_string()).expect("a file");
    until_storage(&broker, "full");

    let mut newcomer = subscriber(address, "newcomer");
    let mut writer = connected(address, &Connect::clean(V5, "writer"));
    let id = writer.publish(1, "newcomer", "first");
    drain(address, "away", queued);
    assert_eq!(writer.answered(PUBACK, id), SUCCESS);
    newcomer.gets("first");
}

/// Leaves a long log of delivered messages and a short queue in a store that is large enough for them.
fn leave_a_long_log(place: &str) -> usize {
    let (broker, address) = start(place);
    let queued = queue(address, "away", WINDOW_BYTES);
    pass_through(address, 12 * MIB, 50_000);
    let only_the_queue = format!("\nmqtt_broker_queued_messages {queued}\n");
    broker.until("the acknowledgements are stored", || broker.ask("GET /metrics").contains(&only_the_queue));
    drop(broker.kill());
    queued
}

fn frees_itself(place: &str, queued: usize) {
    let (broker, address) = start(place);
    broker.until("it has room", || space(&broker, "free_bytes") > 6 * MIB);
    until_storage(&broker, "healthy");
    drain(address, "away", queued);
    pass_through(address, 16 * MIB, 50_000);
}

#[test]
#[ignore = "e2e/test databases"]
fn a_broker_on_a_full_volume_starts_and_frees_itself() {
    let volume = Volume::of(128 * MIB);
    let queued = leave_a_long_log(&volume.place());
    volume.fill(0);
    frees_itself(&volume.place(), queued);
}

#[test]
#[ignore = "e2e/test databases"]
fn a_broker_without_a_reserve_needs_little_space_to_free_itself() {
    let volume = Volume::of(128 * MIB);
    let queued = leave_a_long_log(&volume.place());
    fs::remove_file(volume.path().join("data/reserve")).expect("a reserve");
    volume.fill(0);
    let broker = Broker::spawn(tempfile::tempdir().expect("a folder"), &config(&volume.place(), free_address()));
    until_storage(&broker, "full");
    drop(broker.kill());
    volume.fill(256 << 10);
    frees_itself(&volume.place(), queued);
}

#[test]
#[ignore = "e2e/test databases"]
fn a_broker_on_a_full_redis_starts_and_frees_itself() {
    let (server, place) = redis(0);
    let queued = leave_a_long_log(&place);
    server.limit_to_what_it_uses();
    frees_itself(&place, queued);
}

/// The words of the finding of this kind.
fn finding(broker: &Broker, kind: &str) -> Option<String> {
    let health = broker.call("GET /api/v1/health", "").1;
    let found = health["findings"].as_array()?.iter().find(|finding| finding["kind"] == kind)?;
    found["what"].as_str().map(str::to_owned)
}

#[test]
#[ignore = "e2e/test databases"]
fn the_warning_names_the_largest_queue_well_before_publishers_wait() {
    let (broker, address) = start(&format!("data_dir: FOLDER/data\nstorage: {{ size_bytes: {} }}", 32 * MIB));
    let mut queued = queue(address, "away", 0);
    // A rate needs two samples, and a fast machine would fill this store before the second.
    broker.until("the node has measured the growth", || {
        queued += append(&broker, "away", queued..queued + 1);
        broker.ask("GET /metrics").contains("\nmqtt_broker_storage_seconds_until_full ")
    });
    queued += append(&broker, "away", queued..12 * MIB / WINDOW_BYTES);
    while finding(&broker, "storage_filling").is_none() {
        assert!(queued * WINDOW_BYTES < 32 * MIB, "no warning");
        assert_eq!(append(&broker, "away", queued..queued + 4), 4);
        queued += 4;
        // The status is published at intervals.
        let counted = format!("\nmqtt_broker_queued_messages {queued}\n");
        broker.until("all are queued", || broker.ask("GET /metrics").contains(&counted));
    }
    append(&broker, "away", queued..queued + queued / 20);
    let words = finding(&broker, "storage_filling").expect("a finding");
    assert!(
        words.contains("publishers wait at 100 %, in about") && words.contains("queues: session away ("),
        "{words}"
    );
    assert!(broker.ask("GET /metrics").contains("largest_queue_bytes{kind=\"session\",name=\"away\"}"));
    // This request may not use the API, since its host name could be somebody else's.
    let open =
        mqtt_test_support::http::Request::new("GET /metrics").host("other.example").send(broker.admin).unwrap().body;
    assert!(open.contains("largest_queue_bytes{kind=\"session\",name=\"no. 1\"}"), "{open}");
    assert!(open.contains("command=\"sessions --sort queued_bytes\""), "{open}");
    assert!(!open.lines().any(|line| !line.starts_with('#') && line.contains("away")), "{open}");
    assert_eq!(broker.call("GET /api/v1/sessions", "").1["sessions"][0]["dropped_messages"], 0);
}

#[test]
#[ignore = "e2e/soak full-stores"]
fn one_message_for_each_absent_device_does_not_fill_the_store() {
    const STORE_BYTES: usize = 128 * MIB;
    let (broker, address) = start(&format!("data_dir: FOLDER/data\nstorage: {{ size_bytes: {STORE_BYTES} }}"));
    let devices = Vec::from_iter((0..STORE_BYTES / WINDOW_BYTES).map(|number| format!("device-{number}")));
    devices.iter().for_each(|device| subscriber(address, device).disconnect());
    let had_room = Vec::from_iter(devices.iter().map(|device| append(&broker, device, 0..1) == 1));
    let stored = had_room.iter().filter(|had_room| **had_room).count();
    assert!(stored > devices.len() / 2 && had_room.last() == Some(&false), "{stored} were stored");

    let mut bystander = subscriber(address, "bystander");
    assert_eq!(append(&broker, "bystander", 0..1), 1);
    bystander.gets(&payload(0, WINDOW_BYTES));
    assert_eq!(node(&broker)["storage"]["state"], "healthy");
    let log = fs::read_to_string(broker.path("log")).expect("a log");
    assert!(log.lines().any(|line| line.contains("enlarge the store") && line.contains("store_bytes_max=")), "{log}");
}

#[test]
#[ignore = "e2e/test databases"]
fn dead_rows_of_postgres_are_reclaimed_and_fill_the_store_only_while_a_transaction_keeps_them() {
    const SIZE: usize = 32 * MIB;
    let server = Postgres::start();
    server.set("autovacuum", "off");
    let (broker, address) = start(&format!("storage: {{ url: \"{}\" }}", server.own_url()));
    broker.until("the size is missed", || finding(&broker, "storage_size_unknown").is_some());
    fs::write(broker.path("storage-size"), SIZE.to_string()).expect("a file");
    broker.until("the size is known", || finding(&broker, "storage_size_unknown").is_none());
    let queued = queue(address, "bystander", MIB);
    pass_through(address, 2 * SIZE, 50_000);
    let table: usize = server.ask("SELECT pg_total_relation_size('mqtt_broker.pieces')").parse().expect("a size");
    assert!(table < SIZE, "{table} bytes");

    let mut psql = Command::new("psql");
    let mut reader =
        psql.args(["-Xq", "-d", &server.own_url()]).stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("psql");
    writeln!(reader.stdin.as_ref().expect("a pipe"), "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1;").expect("sent");
    publish_until_it_waits(address, "away", 2 * SIZE);
    broker.until("it says why", || {
        append(&broker, "away", 0..5);
        finding(&broker, "storage_full").is_some_and(|words| words.contains("Dead rows"))
    });
    // This closes its input, which ends the transaction.
    reader.wait().expect("an end");
    until_storage(&broker, "healthy");
    drain(address, "bystander", queued);
}
