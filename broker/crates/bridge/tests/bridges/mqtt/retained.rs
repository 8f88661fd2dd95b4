//! A broker that is replaced by an empty one gets the retained messages of the other again, and no other does.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use mqtt_test_support::broker::passwd;
use mqtt_test_support::numbered::connected;
use mqtt_test_support::wire::{Connect, V5};

use super::{client, gets, inbound, listener, outbound, running};
use crate::scene::{Bridge, Scene, until};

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

#[test]
#[ignore = "e2e/test databases"]
fn what_a_new_site_retains_while_the_bridge_lists_the_hub_stays() {
    let (site, hub) = (Scene::with((), ""), Scene::with((), ""));
    for topic in ["commands/before", "commands/meanwhile", "commands/never"] {
        hub.client().publishes(0x03, topic, &[], "old");
    }
    site.client().publishes(0x03, "commands/before", &[], "new");
    let config = inbound(site.address, hub.address, "filters: ['commands/#']");
    let bridge = Bridge::start(&config, "");
    until(|| fs::read_to_string(hub.broker().path("log")).unwrap(), |log| log.contains("down-list"));
    site.client().publishes(0x03, "commands/meanwhile", &[], "new");

    retains(site.address, "commands/never", "old");
    let _bridge = restart_and_wait(bridge, &config, (&hub, &site));
    retains(site.address, "commands/before", "new");
    retains(site.address, "commands/meanwhile", "new");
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

const LOGIN: &str = "user: bridge, password: secret";

/// Gives the user of [`LOGIN`] this access to `plant/#`.
fn allow(folder: &Path, access: &str) {
    let rules = format!(
        "topic readwrite #\ntopic read $bridges/#\nuser bridge\ntopic write $bridges/#\ntopic {access} plant/#\n"
    );
    fs::write(folder.join("acl"), rules).unwrap();
}

/// A broker at which the user of [`LOGIN`] may only write.
fn guarded(folder: &Path) -> Scene<()> {
    let (mut scene, files) = (Scene::with((), ""), folder.display());
    passwd(&folder.join("users"), "bridge", "secret", &[]);
    allow(folder, "write");
    scene.listener += &format!("\nauth: {{ password_file: {files}/users, acl_file: {files}/acl }}");
    scene.kill_and_start_broker();
    scene
}

#[track_caller]
fn until_status(site: &Scene<()>, name: &str, words: &str) {
    let mut console = client(site.address, "console");
    console.subscribe(&format!("$bridges/{name}"), 0);
    until(|| String::from_utf8(console.message().payload).unwrap(), |status| status.contains(words));
}

#[track_caller]
fn until_session(scene: &Scene<()>, client_id: &str) {
    until(|| scene.ctl("sessions"), |sessions| sessions.contains(client_id));
}

#[test]
#[ignore = "e2e/test databases"]
fn a_user_who_may_only_write_fills_a_new_site_and_replaces_nothing_at_a_restart() {
    for version in ["5.0", "3.1.1"] {
        let (folder, hub) = (tempfile::tempdir().unwrap(), Scene::with((), ""));
        let mut site = guarded(folder.path());
        hub.client().publishes(0x03, "plant/mode", &[], "old");
        let config = inbound(site.address, hub.address, &format!("version: '{version}', filters: ['plant/#']"));
        let config = config.replacen(" }", &format!(", {LOGIN} }}"), 1);
        let bridge = running(&config);
        retains(site.address, "plant/mode", "old");
        site.client().publishes(0x03, "plant/mode", &[], "new");
        let bridge = restart_repeats_nothing(bridge, &config, (&hub, &site));
        retains(site.address, "plant/mode", "new");
        if version == "3.1.1" {
            until_status(&site, "down", "to read plant/#");
        }
        bridge.stop();
        site.replace_broker();
        let _bridge = running(&config);
        retains(site.address, "plant/mode", "old");
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn a_user_who_may_only_write_fills_a_new_hub_and_not_one_that_has_lost_only_one_session() {
    let (folder, site) = (tempfile::tempdir().unwrap(), Scene::with((), "--partitions 1"));
    let mut hub = guarded(folder.path());
    let config = outbound(site.address, hub.address, LOGIN);
    let mut bridge = running(&config);
    ["plant/mode", "plant/gone"].into_iter().for_each(|topic| site.client().publishes(0x03, topic, &[], "old"));
    retains(hub.address, "plant/gone", "old");
    until_session(&hub, "up-retained");
    site.until_drained();
    hub.client().publishes(0x03, "plant/mode", &[], "new");
    hub.client().publishes(0x03, "plant/gone", &[], "");
    for client_id in ["up", "up-retained"] {
        bridge.stop();
        hub.ctl(&format!("session end {client_id} --yes"));
        bridge = running(&config);
    }
    until_status(&site, "readings.sql", "not sent again yet: allow the bridge's user");
    allow(folder.path(), "readwrite");
    retains(hub.address, "plant/gone", "old");
    retains(hub.address, "plant/mode", "new");

    allow(folder.path(), "write");
    bridge.stop();
    hub.replace_broker();
    let _bridge = running(&config);
    retains(hub.address, "plant/mode", "old");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_refused_listing_is_repeated_also_after_a_restart_and_holds_up_no_message() {
    let (site, mut hub) = (Scene::with((), "--partitions 1"), Scene::with((), ""));
    let config = outbound(site.address, hub.address, "");
    let bridge = running(&config);
    ["plant/mode", "plant/key"].into_iter().for_each(|topic| site.client().publishes(0x03, topic, &[], "old"));
    retains(hub.address, "plant/key", "old");
    site.until_drained();
    bridge.stop();
    hub.replace_broker();
    hub.client().publishes(0x03, "plant/mode", &[], "new");
    hub.ctl("ban --client-id up-list --yes");
    let bridge = running(&config);
    until_status(&site, "readings.sql", "may use the client id up-list");
    let _bridge = restart_repeats_nothing(bridge, &config, (&site, &hub));
    hub.ctl("unban --client-id up-list");
    retains(hub.address, "plant/key", "old");
    retains(hub.address, "plant/mode", "new");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_session_that_is_deleted_at_the_hub_brings_no_older_message() {
    let (site, hub) = (Scene::with((), ""), Scene::with((), ""));
    hub.client().publishes(0x03, "plant/mode", &[], "old");
    let config = inbound(site.address, hub.address, "filters: ['plant/#']");
    let bridge = running(&config);
    retains(site.address, "plant/mode", "old");
    until_session(&hub, "down-retained");
    bridge.stop();
    site.client().publishes(0x03, "plant/mode", &[], "new");
    connected(hub.address, &Connect::clean(V5, "down")).0.disconnect();
    let mut watcher = listener(site.address, "plant/#");
    let _bridge = running(&config);
    hub.publish([("plant/last", "1")]);
    gets(&mut watcher, "plant/last", "1");
    retains(site.address, "plant/mode", "new");
}
