//! K18 between two brokers: what one has acknowledged reaches the other, in the order of its topic, whatever is killed or frozen.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use mqtt_test_support::numbered::connected;
use mqtt_test_support::wire::{Connect, PUBACK, V5, answer};

use super::{listener, outbound, running};
use crate::scene::{Bridge, Scene, until, variable};

/// The messages of each direction before a fault. At the bridge's rate, they are still on their way when it strikes.
const ROUND: u32 = 400;

#[derive(Clone, Copy, Debug)]
enum Fault {
    KillBridge,
    FreezeBridge,
    KillSite,
    KillHub,
    RestoreSite,
}

const FAULTS: [Fault; 5] =
    [Fault::KillBridge, Fault::FreezeBridge, Fault::KillSite, Fault::KillHub, Fault::RestoreSite];

/// The numbers that the listener of one broker has got.
#[derive(Default)]
pub(super) struct Ledger {
    seen: BTreeSet<u32>,
    /// By topic.
    pub last: BTreeMap<String, u32>,
    repeated: usize,
}

impl Ledger {
    /// Fails if a number below `end` does not come, or first comes after a later one of its topic.
    pub(super) fn receive(&mut self, address: SocketAddr, end: u32) {
        let mut client = connected(address, &Connect::kept(V5, "listener")).0;
        while self.seen.len() < end as usize {
            let message = client.message();
            client.send(&answer(PUBACK, message.id));
            let n = String::from_utf8(message.payload).unwrap().parse().unwrap();
            match self.seen.insert(n) {
                true => assert!(self.last.insert(message.topic, n) < Some(n), "{n} is out of order"),
                false => self.repeated += 1,
            }
        }
    }
}

fn run(faults: &[Fault]) {
    let (mut site, mut hub) = (Scene::with((), ""), Scene::with((), ""));
    listener(site.address, "plant/in/#").disconnect();
    listener(hub.address, "site/out/#").disconnect();
    let keys = "stripPrefix: plant/, addPrefix: site/, rate: 1000, \
                inbound: { filters: ['site/#'], stripPrefix: site/, addPrefix: plant/, rate: 1000 }";
    let config = outbound(site.address, hub.address, keys);
    let (mut bridge, mut at_site, mut at_hub) = (running(&config), Ledger::default(), Ledger::default());
    for (fault, end) in faults.iter().zip((ROUND..).step_by(ROUND as usize)) {
        println!("{fault:?}");
        let numbers =
            |prefix: &'static str| (end - ROUND..end).map(move |n| (format!("{prefix}/{}", n % 8), n.to_string()));
        site.publish(numbers("plant/out"));
        // What comes in after a backup is lost with the broker, as is any other message that it has acknowledged since.
        if !matches!(fault, Fault::RestoreSite) {
            hub.publish(numbers("site/in"));
        }
        match fault {
            Fault::KillBridge => bridge.kill_and_start(),
            Fault::FreezeBridge => {
                bridge.process.signal(libc::SIGSTOP).unwrap();
                let frozen = std::mem::replace(&mut bridge, running(&config));
                frozen.process.signal(libc::SIGCONT).unwrap();
                until(|| frozen.log(), |log| log.contains("another"));
            }
            Fault::KillSite => site.kill_and_start_broker(),
            Fault::KillHub => hub.kill_and_start_broker(),
            Fault::RestoreSite => {
                site.back_up_broker();
                site.restore_broker();
                hub.publish(numbers("site/in"));
            }
        }
        at_site.receive(site.address, end);
        at_hub.receive(hub.address, end);
    }
    site.until_drained();
    Bridge::stop(bridge);
    println!(
        "{} messages in each direction; {} and {} were repeated",
        at_hub.seen.len(),
        at_hub.repeated,
        at_site.repeated
    );
}

#[test]
#[ignore = "e2e/test databases"]
fn nothing_is_lost_in_either_direction_through_one_fault_of_each_kind() {
    run(&FAULTS);
}

#[test]
#[ignore = "e2e/soak bridges"]
fn nothing_is_lost_in_either_direction_through_random_faults() {
    let mut random = fastrand::Rng::with_seed(variable("LEDGER_SEED", 1));
    run(&(0..variable("LEDGER_KILLS", 50)).map(|_| random.choice(FAULTS).unwrap()).collect::<Vec<_>>());
}
