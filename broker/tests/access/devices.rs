//! A fleet is enrolled, rotated and revoked with the commands of the manual's page about devices.

use std::fs;
use std::path::Path;
use std::time::Instant;

use mqtt_test_support::cluster::Cluster;

use crate::access::broker::{Broker, program};
use crate::access::client::{Client, dial};
use crate::access::openssl::{Listener, files, of, run};
use crate::access::wire::{Connect, PUBACK, V5};

/// Devices that are connected at the same time.
const WAVE: usize = 500;
const BAD_PASSWORD: u8 = 0x86;
const NOT_AUTHORIZED: u8 = 0x87;
const PREVIOUS_LOGINS: &str = "mqtt_broker_previous_password_logins_total ";

/// Three nodes, and the folder with the passwords of their devices.
struct Fleet {
    cluster: Cluster,
    folder: tempfile::TempDir,
}

/// Runs a script that can call `passwd`, and makes the parts of the password file again.
fn change(folder: &Path, script: &str) {
    let program = std::path::absolute(program()).unwrap();
    run(folder, &format!("passwd() {{ '{}' passwd \"$@\"; }}\n{script}\npasswd devices --split 32", program.display()));
}

fn reload(broker: &Broker) -> (u16, String) {
    let (status, report) = broker.call("POST /api/v1/reload", "");
    (status, report["failed"].to_string())
}

impl Fleet {
    fn enrol(count: usize) -> Fleet {
        let folder = tempfile::tempdir().unwrap();
        let script = format!(
            "seq -f pump-%06.0f {count} > names; passwd devices --generate --users-from names > first
             passwd users --generate backend; printf 'user backend\\ntopic read devices/#\\n' > acl"
        );
        change(folder.path(), &script);
        let auth = "auth:\n  password_file: FLEET/users\n  acl_file: FLEET/acl\n  \
                    devices: { password_file: FLEET/devices.parts, rules: ['readwrite devices/%u/#'] }\n";
        let cluster = Cluster::start(3, &auth.replace("FLEET", folder.path().to_str().unwrap()));
        cluster.until_replicated();
        Fleet { cluster, folder }
    }

    fn change(&self, script: &str) {
        change(self.folder.path(), script);
        for broker in &self.cluster.brokers {
            assert_eq!(reload(broker), (200, "[]".to_owned()));
        }
    }

    /// The lines `USER:PASSWORD` of a file.
    fn logins(&self, file: &str) -> Vec<String> {
        fs::read_to_string(self.folder.path().join(file)).unwrap().lines().map(str::to_owned).collect()
    }

    /// Connects the devices at the same time, and returns each with the reason code of its CONNACK.
    fn connect(&self, logins: &[String]) -> Vec<(Client, u8)> {
        let send = |(login, address): (&String, _)| {
            let (user, password) = login.split_once(':').unwrap();
            let (user, password, connect) = (Some(user.into()), Some(password.into()), Connect::clean(V5, user));
            dial(address, &Connect { user, password, keep_alive: 0, ..connect })
        };
        let clients: Vec<Client> =
            logins.iter().zip(self.cluster.addresses.iter().copied().cycle()).map(send).collect();
        let answered = |mut client: Client| {
            let reason = client.next().body[1];
            (client, reason)
        };
        clients.into_iter().map(answered).collect()
    }

    /// Connects all devices in waves. Each one that is accepted may publish to its own topic and to no other.
    fn expect(&self, what: &str, logins: &[String], expected: u8) {
        let began = Instant::now();
        for wave in logins.chunks(WAVE) {
            let mut clients = self.connect(wave);
            clients.iter().zip(wave).for_each(|((_, reason), login)| assert_eq!(*reason, expected, "{what}: {login}"));
            if expected == 0 {
                publish(&mut clients, wave);
                clients.into_iter().for_each(|(client, _)| client.disconnect());
            }
        }
        println!("{what}: {} devices in {:.1?}", logins.len(), began.elapsed());
    }

    fn previous_logins(&self) -> usize {
        let count = |broker: &Broker| -> usize {
            broker
                .ask("GET /metrics")
                .lines()
                .find_map(|line| line.strip_prefix(PREVIOUS_LOGINS))
                .unwrap()
                .parse()
                .unwrap()
        };
        self.cluster.brokers.iter().map(count).sum()
    }
}

fn publish(clients: &mut [(Client, u8)], logins: &[String]) {
    let send = |((client, _), login): (&mut (Client, u8), &String)| {
        let users = [login.split_once(':').unwrap().0, "another"];
        users.map(|user| client.publish(1, &format!("devices/{user}/flow"), "1"))
    };
    let ids: Vec<[u16; 2]> = clients.iter_mut().zip(logins).map(send).collect();
    for ((client, _), [own, foreign]) in clients.iter_mut().zip(ids) {
        assert!(client.answered(PUBACK, own) < 0x80);
        assert_eq!(client.answered(PUBACK, foreign), NOT_AUTHORIZED);
    }
}

fn by_password(count: usize) -> Fleet {
    let fleet = Fleet::enrol(count);
    let first = fleet.logins("first");
    assert_eq!(first.len(), count);
    fleet.expect("enrolled", &first, 0);

    let (staying, others) = first.split_at(WAVE.min(count / 4));
    let mut connected = fleet.connect(staying);
    fleet.change("passwd devices --generate --users-from names --keep-previous 1d > second");
    let second = fleet.logins("second");
    fleet.expect("the previous password", others, 0);
    fleet.expect("the new password", &second[staying.len()..], 0);
    assert_eq!(fleet.previous_logins(), others.len());

    publish(&mut connected, staying);

    fleet.change("passwd devices --end-previous");
    connected.iter_mut().for_each(|(client, _)| client.ended(NOT_AUTHORIZED));
    fleet.expect("the ended password", &first, BAD_PASSWORD);
    let mut connected = fleet.connect(&second[..staying.len()]);

    fleet.change(&format!("head -n {} names | passwd devices --delete --users-from -", count / 2));
    connected.iter_mut().for_each(|(client, _)| client.ended(NOT_AUTHORIZED));
    fleet.expect("revoked", &second[..count / 2], BAD_PASSWORD);
    fleet.expect("not revoked", &second[count / 2..], 0);
    fleet
}

/// One CA has revoked `count` serial numbers in eight lists. Two more belong to real devices, in the first and in the last list.
fn by_certificate(count: usize) -> Listener {
    let lists = r#"mkdir -p lists; for digits in 01 23 45 67 89 AB CD EF; do
            awk -F '\t' "\$4 ~ /[$digits]\$/" all > ca.index; list ca > new; mv new lists/$digits
        done; test -z "$(find lists -size +1024k)""#;
    let folder = files(&format!(
        r#"v3 first ca -set_serial 0x10; v3 last ca -set_serial 0x1F; v3 kept ca
        revoke first ca; mv ca.index all
        printf 'R\t491231000000Z\t250101000000Z\t7%031X\tunknown\t/CN=gone\n' $(seq {count}) >> all
        {lists}"#
    ));
    let listener = Listener::with_client_ca(folder, "ca.crt", "crl_file: FOLDER/lists");
    listener.refuses(&of("first"), "on a revocation list");
    let mut last = listener.connect(&of("last")).unwrap();
    listener.run(&format!("rm ca.index; revoke last ca; cat ca.index >> all; {lists}"));
    assert!(matches!(last.packet().unwrap()[..], [0xe0, _, NOT_AUTHORIZED, ..]));
    assert!(listener.connect(&of("kept")).is_some() && listener.connect(&of("first")).is_none());
    listener
}

#[test]
#[ignore = "e2e/test processes"]
fn devices_with_passwords_are_enrolled_rotated_and_revoked_beside_other_users() {
    let fleet = by_password(24);
    fleet.change(
        "echo backend | passwd devices --generate --users-from - > hidden
         passwd devices --generate pump-000024 --keep-previous 1h > third
         if passwd devices --generate pump-000024 --keep-previous 1h; then exit 1; fi
         if passwd devices --delete --users-from names || passwd devices --split 31; then exit 1; fi",
    );
    fleet.expect("after refused commands", &fleet.logins("second")[12..], 0);

    // A damaged part is named, and holds up no change of the other users.
    let broker = &fleet.cluster.brokers[0];
    change(
        fleet.folder.path(),
        "echo backend | passwd users --generate --users-from - > changed; echo damaged > devices.parts/x",
    );
    let (status, failed) = reload(broker);
    assert!(status == 422 && failed.contains("devices.parts/x: line 1: there is no colon"), "{failed}");
    for (file, reason) in [("hidden", BAD_PASSWORD), ("changed", 0), ("second", 0)] {
        let (mut client, answered) = fleet.connect(fleet.logins(file).last_chunk::<1>().unwrap()).remove(0);
        assert_eq!(answered, reason, "{file}");
        if file == "changed" {
            let id = client.publish(1, "devices/backend/flow", "1");
            assert_eq!(client.answered(PUBACK, id), NOT_AUTHORIZED);
        }
    }
    let log = fs::read_to_string(broker.path("log")).unwrap();
    assert!(log.lines().any(|line| line.contains("with the previous password") && line.contains("pump-")), "{log}");
}

#[test]
#[ignore = "e2e/test processes"]
fn devices_with_certificates_are_revoked_by_any_list_in_a_folder() {
    let listener = by_certificate(16);
    listener.run(": > lists/EF");
    let (status, failed) = reload(&listener.broker);
    assert!(status == 422 && failed.contains("lists/EF"), "{failed}");
    assert!(listener.connect(&of("last")).is_none());
}

#[test]
#[ignore = "e2e/soak devices"]
fn a_large_fleet_is_enrolled_rotated_and_revoked() {
    let count = std::env::var("DEVICES").map_or(100_000, |count| count.parse().expect("DEVICES is a number"));
    drop(by_password(count));
    by_certificate(count);
}
