//! A broker that is replaced by an empty one gets the retained messages of the other again, and no other does.

use std::net::SocketAddr;

use super::{client, gets, inbound, listener, outbound, running};
use crate::scene::{Bridge, Scene};

/// Waits for a message that is retained there, or will be.
#[track_caller]
fn retains(address: SocketAddr, topic: &str, payload: &str) {
    let mut reader = client(address, "reader");
    reader.subscribe(topic, 0x09);
    assert!(gets(&mut reader, topic, payload).retain());
}

/// A message that is sent through the bridge shows that it has sent no other before.
#[track_caller]
fn restart_repeats_nothing(bridge: Bridge, config: &str, (from, to): (&Scene<()>, &Scene<()>)) -> Bridge {
    let mut watcher = listener(to.address, "plant/#");
    bridge.stop();
    let bridge = running(config);
    from.publish([("plant/last", "1")]);
    gets(&mut watcher, "plant/last", "1");
    watcher.nothing();
    bridge
}

#[test]
#[ignore = "e2e/test databases"]
fn a_new_site_gets_those_of_the_hub_whether_its_bridge_runs_or_not() {
    let (mut site, hub) = (Scene::with((), ""), Scene::with((), ""));
    hub.client().publishes(0x03, "plant/mode", &[], "auto");
    let config = inbound(site.address, hub.address, "filters: ['plant/#']");
    let bridge = running(&config);
    retains(site.address, "plant/mode", "auto");
    let bridge = restart_repeats_nothing(bridge, &config, (&hub, &site));
    site.replace_broker();
    retains(site.address, "plant/mode", "auto");
    bridge.stop();
    site.replace_broker();
    let _bridge = running(&config);
    retains(site.address, "plant/mode", "auto");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_new_hub_gets_those_of_the_site_that_the_bridge_selects() {
    let (site, mut hub) = (Scene::with((), "--partitions 1"), Scene::with((), ""));
    let config = format!("{}where: text != 'secret'\n", outbound(site.address, hub.address, ""));
    let bridge = running(&config);
    let mut oven = site.client();
    for (topic, payload) in [("other/mode", "off"), ("plant/key", "secret"), ("plant/mode", "auto")] {
        oven.publishes(0x03, topic, &[], payload);
    }
    retains(hub.address, "plant/mode", "auto");
    let bridge = restart_repeats_nothing(bridge, &config, (&site, &hub));
    hub.replace_broker();
    retains(hub.address, "plant/mode", "auto");
    bridge.stop();
    hub.replace_broker();
    let mut there = listener(hub.address, "#");
    let _bridge = running(&config);
    assert!(gets(&mut there, "plant/mode", "auto").retain());
    there.nothing();
}

#[test]
#[ignore = "e2e/test databases"]
fn what_is_sent_again_fills_topics_and_replaces_nothing_newer() {
    for version in ["5.0", "3.1.1"] {
        let (mut site, mut hub) = (Scene::with((), "--partitions 1"), Scene::with((), ""));
        let keys = format!("version: '{version}', inbound: {{ filters: ['plant/both/#', 'commands/#'] }}");
        let config = outbound(site.address, hub.address, &keys);
        let retain = |scene: &Scene<()>, topics: &[&str], payload: &str| {
            topics.iter().for_each(|topic| scene.client().publishes(0x03, topic, &[], payload));
        };
        retain(&hub, &["plant/both/of-hub"], "old");
        let bridge = running(&config);
        retain(&site, &["plant/up", "plant/both/changed", "plant/both/of-site"], "old");
        retains(hub.address, "plant/both/of-site", "old");
        retains(site.address, "plant/both/of-hub", "old");
        site.until_drained();

        bridge.stop();
        hub.replace_broker();
        retain(&hub, &["plant/up", "plant/both/changed", "commands/a", "commands/b"], "new");
        let bridge = running(&config);
        retains(hub.address, "plant/both/of-hub", "old");
        retains(hub.address, "plant/both/of-site", "old");
        retains(hub.address, "plant/up", "new");
        [&site, &hub].into_iter().for_each(|scene| retains(scene.address, "plant/both/changed", "new"));

        bridge.stop();
        site.replace_broker();
        site.ctl("queue declare readings --filter plant/# --group sql --partitions 1");
        retain(&site, &["commands/a"], "newer");
        let bridge = running(&config);
        retains(site.address, "plant/both/of-site", "old");
        retains(site.address, "commands/b", "new");
        let bridge = restart_and_wait(bridge, &config, (&hub, &site));
        retains(site.address, "commands/a", "newer");
        bridge.stop();
    }
}

/// A message that is sent through the bridge shows that what its subscriptions bring has arrived.
fn restart_and_wait(bridge: Bridge, config: &str, (from, to): (&Scene<()>, &Scene<()>)) -> Bridge {
    let mut watcher = listener(to.address, "commands/last");
    bridge.stop();
    let bridge = running(config);
    from.publish([("commands/last", "1")]);
    gets(&mut watcher, "commands/last", "1");
    bridge
}
