//! K18 for HTTP: what the broker has acknowledged reaches the server, in the order of its topic, whatever is killed or frozen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use super::server::{Server, plain};
use super::start;
use crate::scene::{Scene, until, variable};

/// The messages before each fault.
const ROUND: u32 = 400;
const FORMATS: [&str; 3] = ["", "format: jsonLines, batchSize: 20", "format: lineProtocol, batchSize: 20"];

#[derive(Clone, Copy, Debug)]
enum Fault {
    KillBridge,
    FreezeBridge,
    KillBroker,
    KillServer,
}

const FAULTS: [Fault; 4] = [Fault::KillBridge, Fault::FreezeBridge, Fault::KillBroker, Fault::KillServer];

/// Stalls the server at one of its next requests, which it loses. It says so, and waits until the sender is dropped.
fn stall(server: &Server, mut requests_before: i32) -> (Receiver<()>, Sender<()>) {
    let ((has_stalled, stalled), (release, released)) = (mpsc::channel(), mpsc::channel::<()>());
    server.answer(move |_| {
        requests_before -= 1;
        if requests_before != -1 {
            return plain(204);
        }
        let _ = (has_stalled.send(()), released.recv());
        plain(502)
    });
    (stalled, release)
}

/// Waits until the server has accepted every number below `end`, and returns how many it has got again.
fn balance(server: &Server, end: u32) -> usize {
    until(|| end as usize - BTreeSet::from_iter(server.numbers()).len(), |lost| *lost == 0);
    let (numbers, mut seen, mut last) = (server.numbers(), BTreeSet::new(), BTreeMap::new());
    for n in numbers.iter().filter(|n| seen.insert(**n)) {
        assert!(last.insert(n % 16, n) < Some(n), "{n} is out of order");
    }
    numbers.len() - seen.len()
}

fn run(format: &str, faults: &[Fault], random: &mut fastrand::Rng) {
    let mut scene = Scene::with(Server::start(), "");
    let mut bridge = start(&scene, format);
    for (fault, end) in faults.iter().zip((ROUND..).step_by(ROUND as usize)) {
        let repeated_before = balance(&scene.database, end - ROUND);
        let (stalled, release) = stall(&scene.database, random.i32(0..15));
        scene.publish_numbers(end - ROUND..end);
        stalled.recv_timeout(Duration::from_secs(90)).unwrap();
        let mut frozen = None;
        match fault {
            Fault::KillBridge => bridge.process.kill().and_then(|()| bridge.process.start()).unwrap(),
            Fault::FreezeBridge => {
                bridge.process.signal(libc::SIGSTOP).unwrap();
                frozen = Some(std::mem::replace(&mut bridge, start(&scene, format)));
            }
            Fault::KillBroker => scene.kill_and_start_broker(),
            Fault::KillServer => {
                scene.database.kill();
                scene.database.run();
            }
        }
        drop(release);
        let repeated = balance(&scene.database, end);
        println!("{fault:?}: {end} messages, {repeated} repeats");
        if let Some(frozen) = frozen {
            frozen.process.signal(libc::SIGCONT).unwrap();
            frozen.stop();
        }
        scene.until_drained();
        if let Fault::KillBroker = fault {
            assert_eq!(balance(&scene.database, end), repeated_before, "the bridge remembers what it has sent");
        }
    }
    bridge.until_metric("rejected_total 0");
    // A repeat has the key of its original, and no other content has it.
    let mut bodies = BTreeMap::new();
    for request in scene.database.requests() {
        let known = bodies.entry(request.header("idempotency-key").to_owned()).or_insert(request.body.clone());
        assert_eq!(*known, request.body);
    }
    assert_eq!(bodies.len(), BTreeSet::from_iter(bodies.values()).len());
}

#[test]
#[ignore = "e2e/test databases"]
fn nothing_is_lost_through_one_fault_of_each_kind() {
    run(FORMATS[0], &FAULTS, &mut fastrand::Rng::with_seed(1));
}

#[test]
#[ignore = "e2e/soak bridges"]
fn nothing_is_lost_through_random_faults_in_any_format() {
    let mut random = fastrand::Rng::with_seed(variable("LEDGER_SEED", 1));
    for format in FORMATS {
        let faults: Vec<Fault> =
            (0..variable("LEDGER_KILLS", 50) / 3).map(|_| random.choice(FAULTS).unwrap()).collect();
        run(format, &faults, &mut random);
    }
}
