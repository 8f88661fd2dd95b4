//! Bridges to and from another broker: Debian's Mosquitto, or a second one of ours.

mod proof;
mod retained;
mod sites;
mod unstorable;

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use mqtt_test_support::authority::Authority;
use mqtt_test_support::broker::free_address;
use mqtt_test_support::client::{Client, Message};
use mqtt_test_support::numbered::connected;
use mqtt_test_support::process::Process;
use mqtt_test_support::wire::{Connect, PUBACK, V5, answer, four, user};

use crate::scene::{Bridge, Scene, program, until};

/// A Mosquitto that keeps its sessions when it is stopped.
struct Mosquitto {
    address: SocketAddr,
    process: Process,
    folder: tempfile::TempDir,
}

impl Mosquitto {
    /// `FOLDER` in the further lines stands for `folder`.
    fn start(folder: tempfile::TempDir, lines: &str) -> Mosquitto {
        let (address, file) = (free_address(), folder.path().join("mosquitto.conf"));
        // As root it would change to a user who cannot read the folder.
        let config = format!(
            "user root\npersistence true\npersistence_location FOLDER/\nmax_queued_messages 0\nallow_anonymous true\n\
             listener {} 127.0.0.1\n{lines}\n",
            address.port()
        );
        std::fs::write(&file, config.replace("FOLDER", folder.path().to_str().unwrap())).unwrap();
        let mut command = Command::new("mosquitto");
        command.arg("-c").arg(file).env("PATH", format!("{}:/usr/sbin", std::env::var("PATH").unwrap()));
        let mut mosquitto = Mosquitto { address, process: Process::new(command, folder.path().join("log")), folder };
        mosquitto.run();
        mosquitto
    }

    fn run(&mut self) {
        self.process.start().unwrap();
        until(|| TcpStream::connect(self.address), Result::is_ok).unwrap();
    }

    fn stop(&mut self) {
        self.process.signal(libc::SIGTERM).unwrap();
        until(|| self.process.try_wait().unwrap(), Option::is_some);
        self.process.kill().unwrap();
    }
}

pub(crate) fn outbound(local: SocketAddr, remote: SocketAddr, keys: &str) -> String {
    format!(
        "broker: {{ url: \"mqtt://{local}\" }}\nfrom: {{ queue: readings, group: sql }}\n\
         to: {{ mqtt: {{ url: \"mqtt://{remote}\", clientId: up, {keys} }} }}\n"
    )
}

pub(crate) fn inbound(local: SocketAddr, remote: SocketAddr, keys: &str) -> String {
    format!(
        "name: down\nbroker: {{ url: \"mqtt://{local}\" }}\nfrom: {{ mqtt: {{ url: \"mqtt://{remote}\", clientId: down, {keys} }} }}\n"
    )
}

fn running(config: &str) -> Bridge {
    let bridge = Bridge::start(config, "");
    bridge.until_metric("running 1");
    bridge
}

fn client(address: SocketAddr, client_id: &str) -> Client {
    connected(address, &Connect::clean(V5, client_id)).0
}

/// A client with a persistent session, which sees the RETAIN flag as it was published.
fn listener(address: SocketAddr, filter: &str) -> Client {
    let mut client = connected(address, &Connect::kept(V5, "listener")).0;
    assert_eq!(client.subscribe(filter, 0x29), 1);
    client
}

#[track_caller]
fn gets(client: &mut Client, topic: &str, payload: &str) -> Message {
    let message = client.message();
    assert_eq!((message.topic.as_str(), String::from_utf8_lossy(&message.payload).as_ref()), (topic, payload));
    if message.qos() > 0 {
        client.send(&answer(PUBACK, message.id));
    }
    message
}

fn has(message: &Message, property: &[u8]) -> bool {
    message.properties.windows(property.len()).any(|bytes| bytes == property)
}

#[test]
#[ignore = "e2e/test databases"]
fn both_directions_keep_flags_and_properties_change_prefixes_and_make_no_echo() {
    let (scene, hub) = (Scene::with((), "--partitions 1"), Mosquitto::start(tempfile::tempdir().unwrap(), ""));
    let keys = "stripPrefix: plant/, addPrefix: site/7/, inbound: { filters: ['site/7/#'], stripPrefix: site/7/, addPrefix: plant/ }";
    let (mut here, mut there) = (listener(scene.address, "plant/#"), listener(hub.address, "site/#"));
    let (mut oven, mut office) = (scene.client(), client(hub.address, "office"));
    office.publishes(0x03, "site/7/recipe", &[], "bread");
    let bridge = running(&outbound(scene.address, hub.address, keys));
    gets(&mut there, "site/7/recipe", "bread");
    assert!(gets(&mut here, "plant/recipe", "bread").retain(), "a value that was retained before the bridge began");

    oven.publishes(0x03, "plant/oven", &[user("unit", "C"), four(0x02, 600)].concat(), "21");
    gets(&mut here, "plant/oven", "21");
    let arrived = gets(&mut there, "site/7/oven", "21");
    let seconds_left = u32::from_be_bytes(arrived.property(0x02).unwrap().try_into().unwrap());
    assert!(
        arrived.retain() && has(&arrived, &user("unit", "C")) && (500..=600).contains(&seconds_left),
        "{arrived:?}"
    );

    office.publishes(0x02, "site/7/door", &user("by", "ann"), "open");
    gets(&mut there, "site/7/door", "open");
    let arrived = gets(&mut here, "plant/door", "open");
    assert!(!arrived.retain() && has(&arrived, &user("by", "ann")), "{arrived:?}");

    // An echo of any earlier message would come before this one.
    oven.publishes(0x02, "plant/last", &[], "out");
    gets(&mut there, "site/7/last", "out");
    gets(&mut here, "plant/last", "out");
    office.publishes(0x02, "site/7/last", &[], "in");
    gets(&mut here, "plant/last", "in");
    bridge.until_metric("filtered_total 3");
    bridge.stop();
}

/// Mosquitto 2.0.11 sends it faster than the bridge's Receive Maximum allows.
#[test]
#[ignore = "e2e/test databases"]
fn a_long_backlog_of_mosquitto_arrives() {
    let (scene, hub) = (Scene::with((), "--partitions 1"), Mosquitto::start(tempfile::tempdir().unwrap(), ""));
    let config = inbound(scene.address, hub.address, "filters: ['commands/#']");
    let (mut here, mut office) = (listener(scene.address, "commands/#"), client(hub.address, "office"));
    let bridge = running(&config);
    office.publishes(0x03, "commands/first", &[], "go");
    gets(&mut here, "commands/first", "go");
    bridge.stop();

    let numbers = Vec::from_iter((0..3_000).map(|number| number.to_string()));
    numbers.iter().for_each(|number| office.publishes(0x02, "commands/next", &[], number));
    let _bridge = running(&config);
    numbers.iter().for_each(|number| drop(gets(&mut here, "commands/next", number)));
}

#[test]
#[ignore = "e2e/test databases"]
fn separate_bridges_of_3_1_1_and_a_bridge_into_its_own_queue_make_no_loop() {
    let (scene, hub) = (Scene::with((), "--partitions 1"), Mosquitto::start(tempfile::tempdir().unwrap(), ""));
    let mut here = listener(scene.address, "plant/#");
    let down = running(&inbound(scene.address, hub.address, "version: 3.1.1, filters: ['plant/#']"));
    let up = running(&outbound(scene.address, hub.address, "version: 3.1.1"));
    scene.publish([("plant/oven", "21")]);
    gets(&mut here, "plant/oven", "21");
    gets(&mut here, "plant/oven", "21");
    up.until_metric("filtered_total 1");
    up.until_metric("written_total 1");
    down.stop();
    up.stop();

    let circle = running(&outbound(scene.address, scene.address, "addPrefix: plant/copy/"));
    scene.publish([("plant/door", "open")]);
    gets(&mut here, "plant/door", "open");
    gets(&mut here, "plant/copy/plant/door", "open");
    circle.until_metric("filtered_total 1");
    scene.until_drained();
    here.nothing();
}

#[test]
#[ignore = "e2e/test databases"]
fn an_outage_and_a_missing_right_are_waited_out_and_only_content_makes_dead_letters() {
    let (scene, folder) = (Scene::with((), "--partitions 1"), tempfile::tempdir().unwrap());
    let rules = folder.path().join("acl");
    std::fs::write(&rules, "topic read #\n").unwrap();
    let mut hub = Mosquitto::start(folder, "acl_file FOLDER/acl\nmax_packet_size 2000");
    listener(hub.address, "#").disconnect();
    hub.stop();
    let bridge = Bridge::start(&outbound(scene.address, hub.address, "stripPrefix: plant/, payloadBytesMax: 5000"), "");
    let (large, larger) = ("x".repeat(3_000), "x".repeat(6_000));
    scene.publish([("plant/a", "1"), ("plant/a", &large), ("plant/", "empty"), ("plant/a", &larger), ("plant/a", "2")]);
    assert!(scene.until_state("waiting")["error"].as_str().unwrap().contains("refused"));
    bridge.until_metric("target_up 0");

    hub.run();
    bridge.until_logged("publishing on a: refused: 0x87 Not authorized");
    assert_eq!(scene.backlog(), "5");
    std::fs::write(&rules, "topic readwrite #\n").unwrap();
    hub.process.signal(libc::SIGHUP).unwrap();
    let reasons = scene.dead_letters(3);
    for reason in ["more than the broker's limit of 2000", "the topic is empty", "payloadBytesMax is 5000"] {
        assert!(reasons.contains(reason), "{reason} is not in {reasons}");
    }
    let mut there = connected(hub.address, &Connect::kept(V5, "listener")).0;
    gets(&mut there, "a", "1");
    gets(&mut there, "a", "2");
    scene.until_state("running");
    bridge.until_metric("target_up 1");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_message_that_the_other_broker_refuses_in_any_way_holds_up_no_other() {
    let (scene, folder) = (Scene::with((), "--partitions 2"), tempfile::tempdir().unwrap());
    std::fs::write(folder.path().join("acl"), "topic readwrite #\ntopic deny plant/secret\n").unwrap();
    let hub = Mosquitto::start(folder, "acl_file FOLDER/acl\nmessage_size_limit 1000\nmax_packet_size 5000");
    let mut there = listener(hub.address, "#");
    // With 5.0 the code is one that no PUBACK may have, and with 3.1.1 the connection is closed without a word.
    for (version, bytes, reason) in
        [("5.0", 2_000, "Packet too large"), ("3.1.1", 6_000, "the broker disconnects for it")]
    {
        let bridge = running(&outbound(scene.address, hub.address, &format!("version: '{version}'")));
        scene.publish([("plant/a", "x".repeat(bytes).as_str()), ("plant/a", "after")]);
        gets(&mut there, "plant/a", "after");
        until(|| scene.ctl("queue peek failed"), |letters| letters.contains(reason));
        scene.until_drained();
        bridge.stop();
    }

    let bridge = running(&outbound(scene.address, hub.address, ""));
    scene.publish([("plant/secret", "1")]);
    bridge.until_logged("on plant/secret; it waits");
    scene.publish_numbers(0..16);
    assert!(there.message().topic.starts_with("plant/"), "the other partition flows");
    scene.until_state("waiting");
    let log = bridge.log();
    let id = log.split_once("(message ").unwrap().1.split(' ').next().unwrap();
    scene.ctl(&format!("queue reject readings --group sql --id {id}"));
    scene.until_drained();
}

#[test]
#[ignore = "e2e/test databases"]
fn inbound_messages_wait_at_the_other_broker_and_a_lost_session_or_message_is_told() {
    let (scene, mut hub) = (Scene::with((), ""), Mosquitto::start(tempfile::tempdir().unwrap(), ""));
    let mut here = listener(scene.address, "plant/#");
    let mut rejected = client(scene.address, "alarm");
    rejected.subscribe("$bridges/down/rejected", 0);
    running(&inbound(scene.address, hub.address, "filters: ['old/#', 'plant/#']")).stop();
    let mut office = client(hub.address, "office");
    office.publishes(0x02, "old/a", &[], "for a filter that is gone");
    office.publishes(0x02, "plant/a", &[], "1");
    office.publishes(0x02, "plant/a", &[], &"x".repeat(17 << 20));
    office.publishes(0x02, "plant/a", &[], "2");

    let config = inbound(scene.address, hub.address, "filters: ['plant/#']");
    let bridge = Bridge::start(&config, "");
    gets(&mut here, "plant/a", "1");
    bridge.until_logged("a message of plant/a waits at the other broker");
    bridge.until_metric("filtered_total 1");
    here.nothing();
    bridge.stop();
    let bridge = running(&format!("{config}discardUnstorable: true\n"));
    gets(&mut here, "plant/a", "2");
    assert!(has(&gets(&mut rejected, "$bridges/down/rejected", ""), &user("topic", "plant/a")));
    ["written_total 1", "rejected_total 1"].into_iter().for_each(|line| bridge.until_metric(line));

    hub.stop();
    std::fs::remove_file(hub.folder.path().join("mosquitto.db")).unwrap();
    hub.run();
    let mut status = client(scene.address, "console");
    status.subscribe("$bridges/down", 0);
    let is_told = |status: &String| status.contains("lost the bridge's session") && status.contains("\"running\"");
    until(|| String::from_utf8(status.message().payload).unwrap(), is_told);
    client(hub.address, "office").publishes(0x02, "plant/a", &[], "3");
    gets(&mut here, "plant/a", "3");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_full_queue_at_the_receiving_broker_is_waited_out_in_either_direction() {
    let (sender, receiver) = (Scene::with((), ""), Scene::with((), "--partitions 1 --messages-max 100"));
    let configs = [
        outbound(sender.address, receiver.address, ""),
        inbound(receiver.address, sender.address, "filters: ['plant/#']"),
    ];
    for (config, first) in configs.iter().zip([0, 300]) {
        let bridge = running(config);
        sender.publish_numbers(first..first + 300);
        bridge.until_logged("0x97");
        let mut worker = client(receiver.address, "worker");
        worker.subscribe("$share/sql/plant/#", 1);
        // After a refusal, the bridge repeats what was in flight. The last copies of a topic are in order.
        let mut last_copies: Vec<(String, u32)> = Vec::new();
        let drain = || {
            for message in worker.all().iter().map(|packet| packet.message(V5)) {
                worker.send(&answer(PUBACK, message.id));
                let number = (first..first + 300).find(|n| message.payload == format!("{{\"n\":{n}}}").as_bytes());
                let copy = (message.topic, number.expect("a payload that was published"));
                last_copies.retain(|earlier| *earlier != copy);
                last_copies.push(copy);
            }
            let is_written = bridge.get("/metrics").contains("\nmqtt_bridge_written_total 300\n");
            (is_written, [receiver.backlog(), receiver.of_group(2)])
        };
        until(drain, |(is_written, waiting_and_in_flight)| *is_written && *waiting_and_in_flight == ["0", "0"]);
        assert_eq!(BTreeSet::from_iter(last_copies.iter().map(|copy| copy.1)), (first..first + 300).collect());
        last_copies.sort_by(|one, other| one.0.cmp(&other.0));
        assert!(last_copies.is_sorted(), "{last_copies:?}");
        bridge.until_metric("rejected_total 0");
        bridge.until_metric("running 1");
        bridge.stop();
        worker.disconnect();
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn a_refused_filter_holds_up_nothing_and_is_granted_later() {
    let (site, mut hub, folder) =
        (Scene::with((), "--partitions 1"), Scene::with((), ""), tempfile::tempdir().unwrap());
    let rules = folder.path().join("acl");
    std::fs::write(&rules, "topic readwrite commands/#\ntopic readwrite plant/#\n").unwrap();
    hub.listener = format!("{}\nauth: {{ acl_file: {} }}", hub.listener, rules.display());
    hub.kill_and_start_broker();
    let (mut here, mut there) = (listener(site.address, "+/a"), listener(hub.address, "plant/#"));
    hub.client().publishes(0x03, "commands/a", &[], "retained");
    let keys = "version: 3.1.1, inbound: { filters: ['firmware/#', 'commands/#'] }";
    let bridge = Bridge::start(&outbound(site.address, hub.address, keys), "");
    gets(&mut here, "commands/a", "retained");
    assert!(site.until_state("waiting")["error"].as_str().unwrap().contains("subscribing to firmware/#"));
    bridge.until_metric("failures_total 2");
    site.publish([("plant/b", "reading")]);
    gets(&mut there, "plant/b", "reading");

    std::fs::write(&rules, "topic readwrite #\n").unwrap();
    site.until_state("running");
    hub.publish([("firmware/a", "new")]);
    gets(&mut here, "firmware/a", "new");
    there.nothing();
}

#[test]
#[ignore = "e2e/test databases"]
fn a_message_that_has_waited_for_the_bridge_keeps_the_rest_of_its_expiry() {
    let (site, hub) = (Scene::with((), "--partitions 1"), Scene::with((), ""));
    let mut there = listener(hub.address, "plant/#");
    site.client().publishes(0x02, "plant/a", &four(0x02, 600), "1");
    std::thread::sleep(std::time::Duration::from_secs(5));
    let _bridge = running(&outbound(site.address, hub.address, ""));
    let seconds_left = u32::from_be_bytes(gets(&mut there, "plant/a", "1").property(0x02).unwrap().try_into().unwrap());
    assert!((500..=596).contains(&seconds_left), "{seconds_left}");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_check_with_mutual_tls_names_a_wrong_authority_and_a_dry_run_shows_the_topics() {
    let (scene, folder, secure) = (Scene::with((), ""), tempfile::tempdir().unwrap(), free_address().port());
    let authority = Authority::new(folder.path(), "ca");
    authority.sign("hub", &["127.0.0.1"]);
    authority.sign("site", &["site"]);
    Authority::new(folder.path(), "other");
    let lines = "cafile FOLDER/ca.crt\ncertfile FOLDER/hub.crt\nkeyfile FOLDER/hub.key\nrequire_certificate true";
    let hub = Mosquitto::start(folder, &format!("listener {secure} 127.0.0.1\n{lines}"));
    let ran = |config: &str, flag| {
        let config = config.replace(&format!("mqtt://{}", hub.address), &format!("mqtts://127.0.0.1:{secure}"));
        std::fs::write(hub.folder.path().join("bridge.yaml"), config).unwrap();
        let ran = Command::new(program()).arg("--config").arg(hub.folder.path().join("bridge.yaml")).arg(flag).output();
        let ran = ran.unwrap();
        (ran.status.success(), String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap())
    };
    let keys = "caFile: ca.crt, certFile: site.crt, keyFile: site.key, addPrefix: in/";
    let up = outbound(scene.address, hub.address, keys);
    let down = inbound(scene.address, hub.address, &format!("{keys}, filters: ['#']"));
    scene.publish([("plant/oven", "21")]);
    client(hub.address, "office").publishes(0x03, "recipe", &[], "bread");
    for (config, flag, succeeds, words) in [
        (&up, "--check", true, "it accepts the bridge"),
        (&down, "--check", true, "it accepts the bridge and its filters"),
        (&down.replace("ca.crt", "other.crt"), "--check", false, "certificate"),
        (&up.replace("site.key", "hub.key"), "--check", false, "to.mqtt.certFile and to.mqtt.keyFile"),
        (&up, "--dry-run", true, "plant/oven -> in/plant/oven, 2 bytes\n"),
        (&down, "--dry-run", true, "recipe -> in/recipe, 5 bytes, retained\n"),
    ] {
        let (succeeded, said) = ran(config, flag);
        assert!(succeeded == succeeds && said.contains(words), "{config} {flag}: {said}");
    }
    assert_eq!(scene.backlog(), "1");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_server_whose_own_certificate_is_listed_is_accepted_while_it_is_valid_and_has_its_name() {
    let (scene, folder) = (Scene::with((), ""), tempfile::tempdir().unwrap());
    let script = r"new() { openssl req -new -newkey ed25519 -nodes -keyout $1.key -out $1.crt -subj /CN=$1 ${@:2}; }
        here=subjectAltName=IP:127.0.0.1; ca='-x509 -addext basicConstraints=critical,CA:TRUE'
        new hub $ca -addext $here; new stranger $ca -addext $here; new elsewhere $ca -addext subjectAltName=DNS:elsewhere
        new issued $ca -addext $here -CA stranger.crt -CAkey stranger.key; cp issued.crt unlisted.crt; cp issued.key unlisted.key
        for name in expired orphan; do
            new $name; signer=$(test $name = expired && echo -signkey expired.key || echo -CA stranger.crt -CAkey stranger.key)
            openssl x509 -req -in $name.crt -out $name.crt $signer -days 0 -extfile <(echo basicConstraints=CA:TRUE; echo $here)
        done
        until test $(date +%s) -gt $(($(stat -c %Y orphan.crt) + 1)); do sleep 0.1; done";
    assert!(Command::new("bash").args(["-euc", script]).current_dir(&folder).status().unwrap().success());
    let cases = [
        ("hub", "hub", "it accepts the bridge"),
        ("issued", "issued", "it accepts the bridge"),
        ("hub", "stranger", "CA:TRUE"),
        ("unlisted", "stranger", "CA:TRUE"),
        ("elsewhere", "elsewhere", "not valid for name"),
        ("expired", "expired", "expired"),
        ("orphan", "orphan", "expired"),
    ]
    .map(|case| (case, free_address().port()));
    let lines = cases.map(|((name, ..), port)| {
        format!("listener {port} 127.0.0.1\ncertfile FOLDER/{name}.crt\nkeyfile FOLDER/{name}.key\n")
    });
    let hub = Mosquitto::start(folder, &lines.concat());
    client(hub.address, "office").disconnect();
    for ((name, trusted, words), port) in cases {
        let keys = format!("caFile: {}/{trusted}.crt", hub.folder.path().display());
        let config = outbound(scene.address, hub.address, &keys);
        let config = config.replace(&format!("mqtt://{}", hub.address), &format!("mqtts://127.0.0.1:{port}"));
        let (is_valid, said) = crate::commands::run("--check", &config);
        assert!(is_valid == words.contains("accepts") && said.contains(words), "{name} by {trusted}: {said}");
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn a_check_fails_for_a_target_that_only_takes_qos_0() {
    let scene = Scene::with(Mosquitto::start(tempfile::tempdir().unwrap(), "max_qos 0"), "--partitions 1");
    let (is_valid, said) = crate::commands::run("--check", &outbound(scene.address, scene.database.address, ""));
    assert!(!is_valid && said.contains("its Maximum QoS is 0"), "{said}");
}
