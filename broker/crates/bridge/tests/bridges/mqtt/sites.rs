//! The whole: two sites and a hub, with commands down and readings up, through links that are slow, cut and restored.

use super::proof::Ledger;
use super::{listener, outbound, running};
use crate::scene::{Bridge, Scene};
use crate::slow_link::SlowLink;

/// The messages of each site and direction in a round. They need more than a second on the link.
const ROUND: u32 = 150;
const BYTES_PER_SECOND: usize = 4_000;

struct Site {
    name: &'static str,
    scene: Scene<()>,
    link: SlowLink,
    bridge: Bridge,
    commands: Ledger,
}

impl Site {
    fn start(name: &'static str, version: &str, hub: &Scene<()>) -> Site {
        let (scene, link) = (Scene::with((), "--partitions 2"), SlowLink::to(hub.address, BYTES_PER_SECOND));
        listener(scene.address, "commands/#").disconnect();
        let keys =
            format!("version: '{version}', addPrefix: up/{name}/, inbound: {{ filters: ['commands/{name}/#'] }}");
        let config = outbound(scene.address, link.address, &keys).replace("clientId: up", &format!("clientId: {name}"));
        Site { name, bridge: running(&config), scene, link, commands: Ledger::default() }
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn every_command_reaches_its_own_site_and_every_reading_the_hub_in_order() {
    let hub = Scene::with((), "");
    listener(hub.address, "up/#").disconnect();
    let (mut sites, mut readings) =
        ([Site::start("north", "5.0", &hub), Site::start("south", "3.1.1", &hub)], Ledger::default());
    for round in 0..3 {
        let numbered = |topic: &str, first: u32| {
            Vec::from_iter((first..first + ROUND).map(|n| (format!("{topic}/{}", n % 4), n.to_string())))
        };
        for (index, site) in (0..).zip(&sites) {
            site.scene.publish(numbered("plant", (2 * round + index) * ROUND));
            hub.publish(numbered(&format!("commands/{}", site.name), round * ROUND));
            // The first round has a cut of one link, the second of both, and the third of the other.
            if round == 1 || round == 2 * index {
                site.link.cut();
            }
        }
        // While one site is away, the other goes on.
        if round == 0 {
            sites[1].commands.receive(sites[1].scene.address, ROUND);
        }
        if round == 1 {
            sites[0].bridge.kill_and_start();
        }
        for site in &sites {
            site.link.restore();
        }
        readings.receive(hub.address, 2 * (round + 1) * ROUND);
        for site in &mut sites {
            site.commands.receive(site.scene.address, (round + 1) * ROUND);
        }
    }
    for Site { name, scene, bridge, commands, .. } in sites {
        assert!(
            commands.last.keys().all(|topic| topic.starts_with(&format!("commands/{name}/"))),
            "{:?}",
            commands.last
        );
        scene.until_drained();
        bridge.until_metric("rejected_total 0");
        assert!(bridge.log().contains("the messages wait"), "no cut has hit {name}");
    }
}
