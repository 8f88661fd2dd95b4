//! A password is hashed once in the life of a cluster.

use std::fs;
use std::net::SocketAddr;

use argon2::{Argon2, Params, PasswordHasher as _};
use mqtt_test_support::broker::Broker;
use mqtt_test_support::client::Client;
use mqtt_test_support::cluster::Plan;
use mqtt_test_support::wire::{Connect, V5};

const DEVICES: usize = 12;
const HASHES: &str = "mqtt_broker_password_hashes_total ";
const PROOFS: &str = "mqtt_broker_password_proofs ";
const BAD_PASSWORD: u8 = 0x86;

/// A line of the password file. Hashes are counted, not timed, so this one has the least cost.
fn line(device: usize, password: &str) -> String {
    let salt = device.to_be_bytes();
    let function = Argon2::from(Params::new(8, 1, 1, None).unwrap());
    format!("device-{device}:{}\n", function.hash_password_with_salt(password.as_bytes(), &salt).unwrap())
}

struct Node {
    broker: Broker,
    address: SocketAddr,
    config: String,
}

impl Node {
    fn metric(&self, name: &str) -> usize {
        let metrics = self.broker.ask("GET /metrics");
        metrics.lines().find_map(|line| line.strip_prefix(name)).expect(name).parse().unwrap()
    }

    fn until_proofs(&self, count: usize) {
        self.broker.until(&format!("it has {count} proofs"), || self.metric(PROOFS) == count);
    }

    /// Tries again while the cluster is unavailable.
    fn accepts(&self, device: usize, password: &str) -> bool {
        let name = format!("device-{device}");
        let connect =
            Connect { user: Some(name.as_str().into()), password: Some(password.into()), ..Connect::clean(V5, &name) };
        let mut reason = None;
        self.broker.until("the login is decided", || {
            let mut client = Client::dial(self.address, V5);
            client.send(&connect.bytes());
            reason = client.receive().map(|connack| connack.body[1]);
            matches!(reason, Some(0 | BAD_PASSWORD))
        });
        reason == Some(0)
    }

    fn hashes_after_all_logins(&self) -> usize {
        assert!((0..DEVICES).all(|device| self.accepts(device, "secret")));
        self.metric(HASHES)
    }

    fn reload(&self, users: &str) {
        fs::write(self.broker.path("new"), users).unwrap();
        fs::rename(self.broker.path("new"), self.broker.path("users")).unwrap();
        assert_eq!(self.broker.call("POST /api/v1/reload", "").0, 200);
    }

    fn until_replicated(&self) {
        self.broker
            .until("any node may fail", || self.broker.call("GET /api/v1/cluster", "").1["failover_ready"] == true);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_verified_password_outlasts_a_kill_a_roll_and_a_reload_but_not_its_change() {
    let lines: Vec<String> = (0..DEVICES).map(|device| line(device, "secret")).collect();
    let plan = Plan::new(3);
    let more =
        "data_dir: FOLDER/data\nreplication: { shards: 2 }\nauth: { password_file: FOLDER/users, no_match: allow }\n";
    let [first, second, third] = [0, 1, 2].map(|node| {
        let (folder, config) = (tempfile::tempdir().unwrap(), plan.config(node, 1) + more);
        fs::write(folder.path().join("users"), lines.concat()).unwrap();
        Node { broker: Broker::spawn(folder, &config), address: plan.addresses[node], config }
    });
    [&first, &second, &third].into_iter().for_each(Node::until_replicated);
    assert_eq!(first.hashes_after_all_logins(), DEVICES);

    second.until_proofs(DEVICES);
    let folder = first.broker.kill();
    assert_eq!(second.hashes_after_all_logins(), 0);
    let first = Node { broker: Broker::start(folder, &first.config), ..first };

    let [second, third] = [second, third].map(|node| {
        node.until_replicated();
        let node = Node { broker: Broker::start(node.broker.terminate().1, &node.config), ..node };
        assert_eq!(node.metric(PROOFS), DEVICES, "as soon as it is ready");
        node
    });
    assert_eq!([&first, &second, &third].map(Node::hashes_after_all_logins), [0; 3]);

    // One password changes, and one user goes. The second node gets the file after the new password was verified.
    let changed = line(0, "new") + &lines[2..].concat();
    first.reload(&changed);
    first.until_proofs(DEVICES - 2);
    assert!(first.accepts(0, "new") && !second.accepts(0, "new"));
    second.reload(&changed);
    second.until_proofs(DEVICES - 1);
    assert!(second.accepts(0, "new") && second.accepts(2, "secret"));
    assert_eq!(second.metric(HASHES), 1, "of the refusal");
    assert!(!second.accepts(0, "secret") && !second.accepts(1, "secret") && !second.accepts(2, "new"));
}

#[test]
#[ignore = "e2e/test processes"]
fn bcrypt_is_computed_once_and_a_salted_digest_needs_no_proof() {
    let (folder, address) = (tempfile::tempdir().unwrap(), mqtt_test_support::broker::free_address());
    let users = "device-0:$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW\n\
                 device-1:$sha256$suffix$c2FsdA==$+E+iFJ27Yu1ODPH1UNKUmzOmUT06dwfghQJRHHnMsO4=\n";
    fs::write(folder.path().join("users"), users).unwrap();
    let config = format!(
        "auth: {{ password_file: FOLDER/users, no_match: allow }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]"
    );
    let node = Node { broker: Broker::start(folder, &config), address, config };
    assert!([0, 1, 0, 1].into_iter().all(|device| node.accepts(device, "secret")));
    assert_eq!((node.metric(HASHES), node.metric(PROOFS)), (1, 1));
    assert!(!node.accepts(0, "wrong") && !node.accepts(1, "wrong"));
}
