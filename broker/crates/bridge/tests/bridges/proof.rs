//! K18: what the broker has acknowledged is in the table once, in the order of its topic, whatever is killed, frozen or restored.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use mqtt_client::{Connection, Credentials, Event, Message, Options, QoS};
use mqtt_test_support::pooler::Pooler;
use mqtt_test_support::servers::Server as _;

use crate::scene::{Bridge, COLUMNS, Scene, TABLE, until, variable};

/// The numbers that a device has published. It repeats none, since the broker would store that as a new message.
#[derive(Default)]
pub(crate) struct Ledger {
    pub published: u32,
    pub acknowledged: BTreeSet<u32>,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Balance {
    pub lost: usize,
    pub twice: usize,
    out_of_order: usize,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    KillBridge,
    FreezeBridge,
    KillBroker,
    KillDatabase,
    RestoreDatabase,
    RestoreBroker,
}

pub(crate) const FAULTS: [Fault; 6] = [
    Fault::KillBridge,
    Fault::FreezeBridge,
    Fault::KillBroker,
    Fault::KillDatabase,
    Fault::RestoreDatabase,
    Fault::RestoreBroker,
];

impl Ledger {
    /// Publishes fifty messages on a new connection, unless that fails.
    pub(crate) async fn publish(&mut self, address: SocketAddr) -> Option<()> {
        let stream = tokio::net::TcpStream::connect(address).await.ok()?;
        let mut connection = Connection::open(stream, &Options::default(), &Credentials::default()).await.ok()?;
        for n in self.published..self.published + 50 {
            connection
                .publish(Message::new(format!("plant/{}", n % 16), format!("{{\"n\":{n}}}"), QoS::AtLeastOnce), n)
                .unwrap();
        }
        self.published += 50;
        for _ in 0..50 {
            let Event::Published(n, Ok(_)) = connection.next().await.ok()? else { return None };
            self.acknowledged.insert(n);
        }
        connection.disconnect().await.ok()
    }

    fn balance(&self, scene: &Scene) -> Balance {
        self.balance_of(scene.database.ask("SELECT n FROM readings ORDER BY row").lines().map(|n| n.parse().unwrap()))
    }

    pub(crate) fn balance_of(&self, written: impl IntoIterator<Item = u32>) -> Balance {
        let (mut balance, mut seen, mut last) = (Balance::default(), BTreeSet::new(), BTreeMap::new());
        for n in written {
            match seen.insert(n) {
                true => balance.out_of_order += usize::from(last.insert(n % 16, n).is_some_and(|before| before > n)),
                false => balance.twice += 1,
            }
        }
        Balance { lost: self.acknowledged.difference(&seen).count(), ..balance }
    }
}

/// Ends the device also when the test fails.
pub(crate) struct Switch<'a>(pub &'a AtomicBool);

impl Drop for Switch<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

fn run(mut scene: Scene, faults: &[Fault], random: &mut fastrand::Rng) {
    scene.database.ask(TABLE);
    let (ledger, is_on, address) = (Mutex::new(Ledger::default()), AtomicBool::new(true), scene.address);
    let mut bridge = scene.bridge(COLUMNS);
    std::thread::scope(|scope| {
        let _switch = Switch(&is_on);
        scope.spawn(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            while is_on.load(Ordering::Relaxed) {
                runtime.block_on(ledger.lock().unwrap().publish(address));
                std::thread::sleep(Duration::from_millis(20));
            }
        });
        for fault in faults {
            flows(&scene);
            std::thread::sleep(Duration::from_millis(random.u64(..300)));
            println!("{fault:?}");
            strike(*fault, &mut scene, &mut bridge, || ledger.lock().unwrap());
        }
        flows(&scene);
    });
    scene.until_drained();
    let ledger = ledger.into_inner().unwrap();
    until(|| ledger.balance(&scene), |balance| balance.lost == 0);
    println!("{} messages were acknowledged", ledger.acknowledged.len());
    assert_eq!(ledger.balance(&scene), Balance::default(), "{}", bridge.log());
}

/// Waits for further rows of every topic.
fn flows(scene: &Scene) {
    let last = scene.database.ask("SELECT coalesce(max(n), 0) FROM readings");
    scene.until_answer(&format!("SELECT count(DISTINCT topic) FROM readings WHERE n > {last}"), "16");
}

fn strike<'a>(fault: Fault, scene: &mut Scene, bridge: &mut Bridge, pause_device: impl Fn() -> MutexGuard<'a, Ledger>) {
    match fault {
        Fault::KillBridge => bridge.kill_and_start(),
        Fault::FreezeBridge => {
            bridge.process.signal(libc::SIGSTOP).unwrap();
            let frozen = std::mem::replace(bridge, scene.bridge(COLUMNS));
            flows(scene);
            frozen.process.signal(libc::SIGCONT).unwrap();
            flows(scene);
        }
        Fault::KillBroker => scene.kill_and_start_broker(),
        Fault::KillDatabase => {
            scene.database.kill();
            scene.database.run();
        }
        Fault::RestoreDatabase => {
            scene.database.back_up();
            flows(scene);
            scene.database.restore();
        }
        Fault::RestoreBroker => {
            scene.back_up_broker();
            flows(scene);
            // What a lost broker has acknowledged since its backup only survives in the table.
            let _paused = pause_device();
            scene.until_drained();
            scene.restore_broker();
        }
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn nothing_is_lost_or_written_twice_through_one_fault_of_each_kind() {
    run(Scene::new("--keep-seconds 3600"), &FAULTS, &mut fastrand::Rng::with_seed(1));
}

#[test]
#[ignore = "e2e/soak bridges"]
fn nothing_is_lost_or_written_twice_through_random_faults_also_behind_a_pooler() {
    let mut random = fastrand::Rng::with_seed(variable("LEDGER_SEED", 1));
    for is_pooled in [false, true] {
        let mut scene = Scene::new("--keep-seconds 3600");
        let pooler = is_pooled.then(|| Pooler::start(&scene.database, "transaction", 2));
        scene.url = pooler.as_ref().map_or(scene.url.clone(), Pooler::url);
        let faults: Vec<Fault> = (0..variable("LEDGER_KILLS", 50)).map(|_| random.choice(FAULTS).unwrap()).collect();
        run(scene, &faults, &mut random);
    }
}

/// A frozen bridge wakes with a batch that its successor has written.
fn balance_after_a_lost_race(bug: &str) -> Balance {
    let scene = Scene::new("--partitions 1");
    scene.database.ask(TABLE);
    let frozen = Bridge::start(&scene.config(COLUMNS, ""), bug);
    scene.publish_numbers(0..1);
    scene.until_drained();
    // Its socket takes the next pages meanwhile.
    frozen.process.signal(libc::SIGSTOP).unwrap();
    scene.publish_numbers(1..20);
    let successor = scene.bridge(COLUMNS);
    scene.until_numbers(20);
    successor.stop();
    frozen.process.signal(libc::SIGCONT).unwrap();
    frozen.until_logged("another bridge");
    Ledger { published: 20, acknowledged: (0..20).collect() }.balance(&scene)
}

#[test]
#[ignore = "e2e/test databases"]
fn a_bridge_that_has_lost_a_race_writes_nothing_and_a_planted_bug_is_found() {
    assert_eq!(balance_after_a_lost_race(""), Balance::default());
    assert!(balance_after_a_lost_race("ignore-lost-race").twice > 0);
}
