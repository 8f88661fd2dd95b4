//! Brokers, and bystanders who use them meanwhile.

use std::io::Write as _;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use mqtt_test_support::cluster::Cluster;

use crate::hostile::authority::Authority;
use crate::hostile::broker::{Broker, PATIENCE, free_address};
use crate::hostile::client::Client;
use crate::hostile::wire::*;

/// One node, or a cluster of them; where clients reach each.
pub(crate) struct Brokers {
    pub nodes: Vec<Broker>,
    pub addresses: Vec<SocketAddr>,
    /// Where a single node expects WebSockets, TLS, and the PROXY protocol.
    pub web: Option<SocketAddr>,
    pub secure: Option<SocketAddr>,
    pub balanced: Option<SocketAddr>,
    configs: Vec<String>,
    _keys: Option<tempfile::TempDir>,
}

impl Brokers {
    /// One node with one worker, which all clients share.
    pub(crate) fn one(more: &str) -> Brokers {
        let keys = tempfile::tempdir().unwrap();
        Authority::new(keys.path(), "ca").sign("node", &["localhost"]);
        let [certificate, key] = ["node.crt", "node.key"].map(|name| keys.path().join(name).display().to_string());
        let [address, web, secure, balanced] = [(); 4].map(|()| free_address());
        let config = format!(
            "node: {{ workers: 1 }}\nlisteners:\n\
             - {{ url: \"mqtt://{address}\" }}\n\
             - {{ url: \"ws://{web}/mqtt\" }}\n\
             - {{ url: \"mqtts://{secure}\", tls: {{ certificates: [{{ cert_file: {certificate}, key_file: {key} }}] }} }}\n\
             - {{ url: \"mqtt://{balanced}\", proxy_protocol: true, proxy_protocol_from: [127.0.0.0/8] }}\n{more}"
        );
        let node = Broker::start(tempfile::tempdir().unwrap(), &config);
        Brokers {
            nodes: vec![node],
            addresses: vec![address],
            web: Some(web),
            secure: Some(secure),
            balanced: Some(balanced),
            configs: vec![config],
            _keys: Some(keys),
        }
    }

    /// Three nodes that keep three copies.
    pub(crate) fn three(more: &str) -> Brokers {
        let Cluster { brokers: nodes, addresses, pki, configs } = Cluster::start(3, more);
        let brokers = Brokers { nodes, addresses, web: None, secure: None, balanced: None, configs, _keys: Some(pki) };
        brokers.until_replicated();
        brokers
    }

    fn until_replicated(&self) {
        self.nodes[0].until("all shards have three replicas", || {
            let metrics = self.nodes[0].ask("GET /metrics");
            ["replication_factor 3", "shards_under_replicated 0", "shards_without_leader 0"]
                .iter()
                .all(|line| metrics.contains(&format!("mqtt_broker_{line}\n")))
        });
    }

    /// Kills a node and starts it again with its data.
    pub(crate) fn restart(&mut self, at: usize) {
        let folder = self.nodes.remove(at).kill();
        self.nodes.insert(at, Broker::start(folder, &self.configs[at]));
        self.until_replicated();
    }

    /// How often a shard has changed its leader since the start.
    pub(crate) fn elections(&self) -> usize {
        let log = |node: &Broker| std::fs::read_to_string(node.path("log")).unwrap();
        self.nodes.iter().map(|node| log(node).matches("became leader of the shard").count()).sum()
    }

    /// Runs `attack` while clients of every node, and two of different nodes, want nothing but their messages. Fails if one of them
    /// is refused or disconnected; or if twice in a row a node was cut off or a shard changed its leader. Once may be the fault
    /// of something else on this machine. How long they wait is only [recorded](Cost::record): `bench/bystanders` judges it.
    #[track_caller]
    pub(crate) fn serve_others_during<T: Send>(&self, mut attack: impl FnMut() -> T + Send) -> T {
        // Nobody attacks these: their clients show what it costs to share processors and disk with an attack.
        let neighbours = std::env::var_os("NEIGHBOURS")
            .map(|_| if self.nodes.len() == 1 { Brokers::one("") } else { Brokers::three("") });
        let mut tries = 0;
        let outcome = loop {
            tries += 1;
            let before = (self.elections(), self.lines(CUT_OFF));
            let (bystanders, beside) = (self.bystanders(), neighbours.as_ref().map(Brokers::bystanders));
            std::thread::sleep(CALM);
            let begun = Instant::now();
            let outcome = from_elsewhere(&mut attack);
            let worst = Cost::worst(bystanders, begun);
            worst.record(beside.map(|beside| Cost::worst(beside, begun)));
            let after = (self.elections(), self.lines(CUT_OFF));
            if after == before {
                break outcome;
            }
            println!("elections, and lines about nodes that were cut off: {before:?} before, {after:?} after");
            assert!(tries < 2, "elections, and lines about nodes that were cut off: {before:?}, then {after:?}");
        };
        for node in &self.nodes {
            assert!(node.ask("GET /readyz").contains(" 200 "));
        }
        outcome
    }

    /// A bystander at every node, and one between two nodes.
    fn bystanders(&self) -> Vec<Bystander> {
        let mut bystanders: Vec<Bystander> = self.addresses.iter().map(|node| Bystander::start(*node)).collect();
        if let [first, .., last] = self.addresses[..] {
            bystanders.push(Bystander::between(first, last));
        }
        bystanders
    }

    /// How many lines of all logs have one of these words.
    pub(crate) fn lines(&self, words: &[&str]) -> usize {
        let log = |node: &Broker| std::fs::read_to_string(node.path("log")).unwrap();
        let found = |node| log(node).lines().filter(|line| words.iter().any(|word| line.contains(word))).count();
        self.nodes.iter().map(found).sum()
    }

    /// Waits until no node has much more memory in use than before.
    #[track_caller]
    pub(crate) fn memory_comes_back(&self, before: &[u64], more: u64) {
        for (node, before) in self.nodes.iter().zip(before) {
            let mut now = 0;
            let deadline = Instant::now() + PATIENCE;
            while Instant::now() < deadline {
                now = memory_bytes(node);
                if now < before + more {
                    break;
                }
                std::thread::sleep(Duration::from_millis(100));
            }
            println!("{} MiB before, {} MiB after", before >> 20, now >> 20);
            assert!(now < before + more, "{} MiB instead of {}", now >> 20, before >> 20);
        }
    }
}

/// Runs an attack in a thread that gives way to the brokers and the bystanders, as do the threads that it starts: an attacker has a
/// machine of his own.
fn from_elsewhere<T: Send>(attack: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let attacker = scope.spawn(|| {
            let thread = std::fs::read_link("/proc/thread-self").unwrap();
            let thread = thread.file_name().unwrap();
            let reniced = Command::new("renice").args(["-n", "10", "-p"]).arg(thread).output().unwrap();
            assert!(reniced.status.success(), "{reniced:?}");
            attack()
        });
        attacker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// What a node says when it or another does not get through any more.
const CUT_OFF: &[&str] =
    &["link down", "refusing clients until", "evicted this node's incarnation", "replica stopped", "too large"];

/// How long bystanders use the broker before an attack.
const CALM: Duration = Duration::from_secs(1);

/// Within how long 99 of 100 answers came, before an attack and during it.
pub(crate) struct Cost {
    calm: Duration,
    attacked: Duration,
}

impl Cost {
    /// Ends bystanders; the most that the attack which began then has cost one of them.
    fn worst(bystanders: Vec<Bystander>, attacked: Instant) -> Cost {
        let costs = bystanders.into_iter().map(|bystander| bystander.end(attacked));
        costs.max_by(|a, b| a.ratio().total_cmp(&b.ratio())).unwrap()
    }

    fn ratio(&self) -> f64 {
        self.attacked.as_secs_f64() / self.calm.as_secs_f64()
    }

    /// Appends a row to the file in `BYSTANDERS_REPORT`: the test's name, and in milliseconds the calm p99, the p99 during the
    /// attack, and that of the neighbours.
    fn record(&self, neighbours: Option<Cost>) {
        let Some(report) = std::env::var_os("BYSTANDERS_REPORT") else { return };
        let milliseconds = |p99: Duration| format!("{:.1}", p99.as_secs_f64() * 1000.0);
        let neighbours = neighbours.map(|cost| milliseconds(cost.attacked)).unwrap_or_default();
        let test = std::thread::current().name().unwrap_or_default().to_owned();
        let row = [test, milliseconds(self.calm), milliseconds(self.attacked), neighbours].join("\t");
        writeln!(std::fs::OpenOptions::new().append(true).open(report).unwrap(), "{row}").unwrap();
    }
}

/// A figure of `/metrics`; `name` may end with labels.
pub(crate) fn metric(node: &Broker, name: &str) -> u64 {
    let metrics = node.ask("GET /metrics");
    let line =
        metrics.lines().find(|line| line.strip_prefix("mqtt_broker_").is_some_and(|line| line.starts_with(name)));
    line.unwrap_or_else(|| panic!("no {name} in\n{metrics}")).rsplit(' ').next().unwrap().parse().unwrap()
}

/// Memory of the broker that no file backs, in bytes.
pub(crate) fn memory_bytes(node: &Broker) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.process_id())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim().strip_suffix(" kB").unwrap().parse::<u64>().unwrap() * 1024
}

/// A client past CONNACK.
pub(crate) fn connected(address: SocketAddr, connect: &Connect) -> Client {
    mqtt_test_support::numbered::connected(address, connect).0
}

/// A client that pings, and publishes to itself at QoS 1, until it is told to end. Whatever is refused fails the test.
pub(crate) struct Bystander {
    end: Arc<AtomicBool>,
    thread: JoinHandle<Vec<(Instant, Duration)>>,
}

impl Bystander {
    pub(crate) fn start(address: SocketAddr) -> Bystander {
        let name = format!("bystander at {address}");
        let mut client = connected(address, &Connect::kept(V5, &name));
        let topic = format!("bystander/{address}");
        assert_eq!(client.subscribe(&topic, 1), 1);
        Bystander::repeat(move |waits| {
            let begun = Instant::now();
            client.send(PINGREQ);
            client.expect(PINGRESP);
            waits.push((begun, begun.elapsed()));
            let begun = Instant::now();
            let id = client.publish(1, &topic, "x");
            let (mut acknowledged, mut received) = (false, false);
            while !(acknowledged && received) {
                let got = client.next();
                if got.first == PUBACK {
                    assert_eq!((&got.body[..2], got.body.get(2).unwrap_or(&0)), (&id.to_be_bytes()[..], &0));
                    acknowledged = true;
                } else {
                    client.send(&answer(PUBACK, got.message(V5).id));
                    received = true;
                }
            }
            waits.push((begun, begun.elapsed()));
        })
    }

    /// Publishes to a client of another node at QoS 1, without a queue.
    fn between(publish_at: SocketAddr, receive_at: SocketAddr) -> Bystander {
        let mut subscriber = connected(receive_at, &Connect::clean(V5, "bystander: receives"));
        let mut publisher = connected(publish_at, &Connect::clean(V5, "bystander: publishes"));
        assert_eq!(subscriber.subscribe("bystander/across", 1), 1);
        Bystander::repeat(move |waits| {
            let begun = Instant::now();
            let id = publisher.publish(1, "bystander/across", "x");
            subscriber.gets("x");
            assert_eq!(publisher.answered(PUBACK, id), 0);
            waits.push((begun, begun.elapsed()));
        })
    }

    fn repeat(mut round: impl FnMut(&mut Vec<(Instant, Duration)>) + Send + 'static) -> Bystander {
        let end = Arc::new(AtomicBool::new(false));
        let ended = end.clone();
        let thread = std::thread::spawn(move || {
            let mut waits = Vec::new();
            while !ended.load(Ordering::Relaxed) {
                round(&mut waits);
                std::thread::sleep(Duration::from_millis(2));
            }
            // An attack may be shorter than one wait.
            round(&mut waits);
            waits
        });
        Bystander { end, thread }
    }

    /// Ends it; what the attack that began then has cost it.
    #[track_caller]
    fn end(self, attacked: Instant) -> Cost {
        self.end.store(true, Ordering::Relaxed);
        let waits = self.thread.join().expect("nobody refuses a bystander");
        let within = |mut waits: Vec<Duration>| {
            waits.sort_unstable();
            waits[waits.len() * 99 / 100]
        };
        let (calm, during): (Vec<_>, Vec<_>) = waits.into_iter().partition(|(begun, _)| *begun < attacked);
        let [calm, attacked] = [calm, during].map(|waits| within(waits.into_iter().map(|(_, wait)| wait).collect()));
        Cost { calm, attacked }
    }
}
