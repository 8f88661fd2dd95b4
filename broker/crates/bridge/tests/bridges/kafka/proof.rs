//! What the broker has acknowledged is in Kafka once, in the order of its topic, whatever is killed, frozen or restored.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use super::Kafka;
use crate::proof::{Balance, FAULTS, Fault, Ledger, Switch};
use crate::scene::{Bridge, Scene, until, variable};

/// Waits for further records of every topic.
fn flows(kafka: &Kafka) {
    let last = kafka.numbers("readings").into_iter().max().unwrap_or(0);
    let topics =
        || kafka.numbers("readings").into_iter().filter(|n| *n > last).map(|n| n % 16).collect::<BTreeSet<_>>();
    until(topics, |topics| topics.len() == 16);
}

fn strike<'a>(
    fault: Fault,
    scene: &mut Scene<Kafka>,
    bridge: &mut Bridge,
    pause_device: impl Fn() -> MutexGuard<'a, Ledger>,
) {
    match fault {
        Fault::KillBridge => bridge.kill_and_start(),
        Fault::FreezeBridge => {
            bridge.process.signal(libc::SIGSTOP).unwrap();
            let frozen = std::mem::replace(bridge, scene.outbound(""));
            flows(&scene.database);
            frozen.process.signal(libc::SIGCONT).unwrap();
            frozen.until_logged("another bridge");
            flows(&scene.database);
        }
        Fault::KillBroker => scene.kill_and_start_broker(),
        Fault::KillDatabase => scene.database.kill_and_start(),
        Fault::RestoreDatabase => {
            scene.database.back_up();
            flows(&scene.database);
            scene.database.restore();
        }
        Fault::RestoreBroker => {
            scene.back_up_broker();
            flows(&scene.database);
            // What a lost broker has acknowledged since its backup only survives in Kafka.
            let _paused = pause_device();
            scene.until_drained();
            scene.restore_broker();
        }
    }
}

#[test]
#[ignore = "e2e/soak kafka"]
fn nothing_is_lost_or_written_twice_through_each_fault_and_random_ones() {
    let mut random = fastrand::Rng::with_seed(variable("LEDGER_SEED", 1));
    let further: Vec<Fault> = (0..variable("LEDGER_KILLS", 24)).map(|_| random.choice(FAULTS).unwrap()).collect();
    let mut scene = Scene::with(Kafka::start(), "--partitions 4 --keep-seconds 3600");
    scene.database.create("readings");
    let (ledger, is_on, address) = (Mutex::new(Ledger::default()), AtomicBool::new(true), scene.address);
    let mut bridge = scene.outbound("");
    std::thread::scope(|scope| {
        let _switch = Switch(&is_on);
        scope.spawn(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            while is_on.load(Ordering::Relaxed) {
                runtime.block_on(ledger.lock().unwrap().publish(address));
                std::thread::sleep(Duration::from_millis(50));
            }
        });
        for fault in FAULTS.into_iter().chain(further) {
            flows(&scene.database);
            std::thread::sleep(Duration::from_millis(random.u64(..300)));
            println!("{fault:?}");
            strike(fault, &mut scene, &mut bridge, || ledger.lock().unwrap());
        }
        flows(&scene.database);
    });
    scene.until_drained();
    let ledger = ledger.into_inner().unwrap();
    let balance = until(|| ledger.balance_of(scene.database.numbers("readings")), |balance| balance.lost == 0);
    println!("{} messages were acknowledged: {balance:?}", ledger.acknowledged.len());
    assert_eq!(balance, Balance::default(), "{}", bridge.log());
}

/// A frozen bridge wakes with a batch that its successor has written.
fn balance_after_a_lost_race(kafka: Kafka, topic: &str, bug: &str) -> (Kafka, Balance) {
    kafka.create(topic);
    let (scene, keys) = (Scene::with(kafka, "--partitions 1"), format!("topic: {topic}"));
    let frozen = Bridge::start(&scene.to_kafka(&keys), bug);
    scene.publish_numbers(0..1);
    scene.until_drained();
    // Its socket takes the next pages meanwhile.
    frozen.process.signal(libc::SIGSTOP).unwrap();
    scene.publish_numbers(1..20);
    let successor = scene.outbound(&keys);
    scene.database.until_numbers(topic, 20);
    successor.stop();
    frozen.process.signal(libc::SIGCONT).unwrap();
    frozen.until_logged("another bridge");
    scene.publish_numbers(20..21);
    let numbers = until(|| scene.database.numbers(topic), |numbers| numbers.contains(&20));
    (scene.database, Ledger { published: 21, acknowledged: (0..21).collect() }.balance_of(numbers))
}

#[test]
#[ignore = "e2e/soak kafka"]
fn a_bridge_that_has_lost_a_race_writes_nothing_and_a_planted_bug_is_found() {
    let (kafka, balance) = balance_after_a_lost_race(Kafka::start(), "sound", "");
    assert_eq!(balance, Balance::default());
    let (_, balance) = balance_after_a_lost_race(kafka, "broken", "ignore-lost-race");
    println!("with the bug: {balance:?}");
    assert!(balance.twice > 0);
}
