//! The kinds of faults, and how each begins and ends.

use std::rc::Rc;
use std::time::Duration;

use mqtt_cluster::links::net::memory::Shape;
use mqtt_storage::Crash;
use mqtt_test_support::ledger::pauses::Device;
use tokio::task::JoinSet;

use crate::brokers::{Brokers, HOSTS, SPARES};
use crate::world::World;

/// How far a clock jumps, at most, to either side.
const CLOCK_JUMP_MS: u64 = 2 * 60 * 60 * 1000;
/// The clients of a storm.
const STORM_CLIENTS: usize = 300;

/// What happens to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// A process is killed, and started again later.
    Kill,
    /// The power of one host fails.
    PowerCut,
    /// The power of all hosts fails at once.
    Blackout,
    /// A process stands still.
    Pause,
    /// A process stands still for longer than its lease, and not long enough to be evicted.
    ShortPause,
    /// Many clients connect and subscribe in the same moment, and then vanish together.
    Storm,
    /// One host does not reach the others, nor they it.
    Isolate,
    /// Two hosts do not reach each other, though both reach the third.
    Part,
    /// One host does not reach another, though it hears from it.
    OneWay,
    /// No host reaches another.
    ThreeParts,
    /// A host is cut off and back, again and again.
    Flap,
    /// The disk of one host is slow.
    SlowDisk,
    /// The disk of one host is full, while the control group writes, too.
    FullDisk,
    /// The network is slow.
    SlowNetwork,
    /// The network loses packets.
    Loss,
    /// One or both links of a host are slow or narrow, or drop large packets.
    BadLinks,
    /// The wall clock of one host jumps, and is set right again later.
    ClockJump,
    /// A host comes back with an empty volume.
    WipedVolume,
    /// A host comes back with an older copy of its volume.
    OldVolume,
    /// Two members come and go again, and a host is killed meanwhile.
    GrowAndShrink,
    /// Two of five hosts are gone for a while, and with them a majority of some shards; a third restarts meanwhile.
    TwoOfFive,
    /// The shards have one replica for a while.
    Factor,
}

impl Fault {
    /// Every kind, and how often it is drawn: what takes many seconds, less.
    pub(crate) const ALL: [(Fault, u64); 22] = [
        (Fault::Kill, 4),
        (Fault::PowerCut, 4),
        (Fault::Blackout, 4),
        (Fault::Pause, 4),
        (Fault::ShortPause, 4),
        (Fault::Storm, 2),
        (Fault::Isolate, 4),
        (Fault::Part, 4),
        (Fault::OneWay, 4),
        (Fault::ThreeParts, 4),
        (Fault::Flap, 4),
        (Fault::SlowDisk, 4),
        (Fault::FullDisk, 4),
        (Fault::SlowNetwork, 2),
        (Fault::Loss, 2),
        (Fault::BadLinks, 4),
        (Fault::ClockJump, 4),
        (Fault::WipedVolume, 3),
        (Fault::OldVolume, 3),
        (Fault::GrowAndShrink, 1),
        (Fault::TwoOfFive, 1),
        (Fault::Factor, 1),
    ];

    /// Draws one.
    pub(crate) fn draw(world: &World) -> Fault {
        let mut ticket = world.draw(0..Fault::ALL.iter().map(|(_, weight)| weight).sum());
        for (fault, weight) in Fault::ALL {
            if ticket < weight {
                return fault;
            }
            ticket -= weight;
        }
        Fault::Kill
    }
}

/// Lets it happen, and ends it.
pub(crate) async fn inflict(world: &World, brokers: &Rc<Brokers>, fault: Fault) {
    let at = world.draw(0..3) as usize;
    let [host, other, third] = [0, 1, 2].map(|step| HOSTS[(at + step) % 3]);
    world.note(format_args!("{fault:?} at {host}"));
    match fault {
        Fault::Kill | Fault::PowerCut => {
            brokers.kill(host, if fault == Fault::Kill { Crash::Kill } else { Crash::PowerCut });
            world.wait_ms(0..3_000).await;
            brokers.boot(host);
        }
        Fault::Blackout => {
            HOSTS.iter().for_each(|host| brokers.kill(host, Crash::PowerCut));
            world.wait_ms(0..500).await;
            for host in HOSTS {
                brokers.boot(host);
                world.wait_ms(0..500).await;
            }
        }
        Fault::Storm => storm(brokers).await,
        Fault::Pause | Fault::ShortPause => {
            world.pause(host, true);
            world.wait_ms(if fault == Fault::Pause { 100..5_000 } else { 1_100..2_300 }).await;
            world.pause(host, false);
        }
        Fault::Isolate => {
            world.isolate(host, true);
            world.wait_ms(50..4_000).await;
            world.isolate(host, false);
        }
        Fault::Part => {
            world.part(host, other, true);
            world.wait_ms(50..4_000).await;
            world.part(host, other, false);
        }
        Fault::OneWay => {
            world.part_one_way(host, other, true);
            world.wait_ms(50..4_000).await;
            world.part_one_way(host, other, false);
        }
        Fault::ThreeParts => {
            for [one, other] in [[host, other], [other, third], [third, host]] {
                world.part(one, other, true);
            }
            world.wait_ms(50..3_000).await;
            for [one, other] in [[host, other], [other, third], [third, host]] {
                world.part(one, other, false);
            }
        }
        Fault::Flap => {
            for _ in 0..world.draw(2..6) {
                world.isolate(host, true);
                world.wait_ms(10..500).await;
                world.isolate(host, false);
                world.wait_ms(10..500).await;
            }
        }
        Fault::SlowDisk => {
            world.slow_disk(host, Duration::from_millis(world.draw(50..800)));
            world.wait_ms(500..3_000).await;
            world.repair_disk(host);
        }
        Fault::FullDisk => {
            world.fill_disk(host, true);
            world.wait_ms(0..1_000).await;
            brokers.set_factor(None).await;
            world.wait_ms(0..2_000).await;
            world.fill_disk(host, false);
        }
        Fault::SlowNetwork => {
            world.slow_network(world.draw(5_000..80_000));
            world.wait_ms(500..3_000).await;
            world.repair_network();
        }
        Fault::Loss => {
            world.set_loss_percent(world.draw(1..20) as u8);
            world.wait_ms(500..3_000).await;
            world.set_loss_percent(0);
        }
        Fault::BadLinks => {
            let shape = match world.draw(0..3) {
                0 => Shape { delay: Duration::from_millis(world.draw(30..500)), ..Shape::default() },
                1 => Shape { bytes_per_second: Some(world.draw(5_000..200_000)), ..Shape::default() },
                _ => Shape { write_bytes_max: Some(world.draw(200..1_400) as usize), ..Shape::default() },
            };
            let peers = &[other, third][..world.draw(1..3) as usize];
            peers.iter().for_each(|peer| world.shape(host, peer, shape));
            world.wait_ms(500..8_000).await;
            peers.iter().for_each(|peer| world.shape(host, peer, Shape::default()));
        }
        Fault::ClockJump => {
            let jump_ms = world.draw(0..2 * CLOCK_JUMP_MS) as i64 - CLOCK_JUMP_MS as i64;
            world.set_clocks(host, 0, jump_ms);
            world.wait_ms(500..3_000).await;
            world.set_clocks(host, 0, 0);
        }
        Fault::WipedVolume => {
            // Nobody promises anything where two of three volumes are lost.
            brokers.until_whole().await;
            brokers.kill(host, Crash::Kill);
            world.replace_volume(host, None);
            world.wait_ms(0..2_000).await;
            brokers.boot(host);
            world.wait_ms(0..1_000).await;
            brokers.until_whole().await;
        }
        Fault::OldVolume => {
            brokers.until_whole().await;
            brokers.kill(host, Crash::Kill);
            let copy = world.copy_volume(host);
            brokers.boot(host);
            brokers.until_whole().await;
            world.wait_ms(200..2_000).await;
            brokers.kill(host, Crash::Kill);
            world.replace_volume(host, Some(copy));
            brokers.boot(host);
            world.wait_ms(0..1_000).await;
            brokers.until_whole().await;
        }
        Fault::GrowAndShrink => {
            SPARES.iter().for_each(|spare| brokers.boot(spare));
            world.wait_ms(0..3_000).await;
            brokers.kill(host, Crash::Kill);
            world.wait_ms(0..3_000).await;
            brokers.boot(host);
            brokers.until_whole().await;
            for spare in SPARES {
                brokers.leave(spare).await;
            }
        }
        Fault::TwoOfFive => {
            SPARES.iter().for_each(|spare| brokers.boot(spare));
            brokers.until_whole().await;
            // Only when the control group has five voters, too, are two deaths survived; it takes them one after the other.
            world.wait_ms(5_000..6_000).await;
            [host, other].iter().for_each(|host| brokers.kill(host, Crash::PowerCut));
            world.wait_ms(0..4_000).await;
            brokers.kill(third, Crash::Kill);
            world.wait_ms(0..2_000).await;
            brokers.boot(third);
            brokers.until_serving(third).await;
            [host, other].iter().for_each(|host| brokers.boot(host));
            brokers.until_whole().await;
            for spare in SPARES {
                brokers.leave(spare).await;
            }
        }
        Fault::Factor => {
            brokers.until_whole().await;
            brokers.set_factor(Some(1)).await;
            brokers.until_factor(1).await;
            world.wait_ms(0..1_000).await;
            brokers.kill(host, Crash::PowerCut);
            brokers.boot(host);
            brokers.until_factor(1).await;
            brokers.set_factor(None).await;
            brokers.until_whole().await;
        }
    }
}

async fn storm(brokers: &Rc<Brokers>) {
    // A broken link counts as down for a second after its repair, so the previous fault may yet have a node withdraw.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    brokers.until_whole().await;
    let mut devices = JoinSet::new();
    for number in 0..STORM_CLIENTS {
        let dial = brokers.dial(HOSTS[number % 3]);
        devices.spawn_local(async move {
            let mut device = Device::connect(&dial, &format!("storm-{number}"), true).await?;
            device.subscribe(&[&format!("storm/{number}/#")]).await?;
            anyhow::Ok(device)
        });
    }
    for device in devices.join_all().await {
        device.expect("every client of a storm gets in");
    }
}
