//! An inbound message that this broker cannot take is confirmed only when it is stored whole.

use mqtt_test_support::numbered::connected;
use mqtt_test_support::wire::{Connect, V5};

use super::{client, gets, inbound, listener, running};
use crate::scene::{Bridge, Scene, until};

#[test]
#[ignore = "e2e/test databases"]
fn a_rejected_message_waits_until_a_queue_stores_all_of_it() {
    let (site, hub) = (Scene::with((), ""), Scene::with((), ""));
    let config = inbound(site.address, hub.address, "filters: ['down/#'], stripPrefix: down/");
    let bridge = running(&config);
    // Without its prefix, the topic is empty.
    hub.publish([("down/", "x".repeat(100_000))]);
    bridge.until_logged("declare a queue for $bridges/down/rejected");
    bridge.stop();

    site.ctl("queue declare rejected --filter $bridges/down/rejected --group keeper --dead-letter-queue failed");
    let _bridge = Bridge::start(&config, "");
    let peek = || site.ctl("queue peek rejected --output json");
    until(peek, |letters| letters.contains("\"payload_bytes\": 100000"));
}

#[test]
#[ignore = "e2e/test databases"]
fn a_message_for_a_topic_of_the_broker_is_rejected_and_holds_up_no_other() {
    let (site, hub) = (Scene::with((), ""), Scene::with((), ""));
    site.ctl("queue declare rejected --filter $bridges/down/rejected --group keeper");
    let mut here = listener(site.address, "after");
    let bridge = running(&inbound(site.address, hub.address, "filters: ['down/#'], stripPrefix: down/"));
    hub.publish([("down/$SYS/x", "1"), ("down/after", "2")]);
    gets(&mut here, "after", "2");
    bridge.until_metric("rejected_total 1");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_message_that_is_too_large_waits_until_the_limit_is_raised() {
    let (mut site, hub) = (Scene::with((), ""), Scene::with((), ""));
    site.packet_bytes_max = 2_000;
    site.kill_and_start_broker();
    listener(site.address, "down/#").disconnect();
    let (bridge, large) = (running(&inbound(site.address, hub.address, "filters: ['down/#']")), "x".repeat(3_000));
    let mut office = client(hub.address, "office");
    // Its acknowledgement lets two messages be in flight.
    office.publishes(0x02, "down/a", &[], "before");
    bridge.until_metric("written_total 1");
    [&large, "after"].into_iter().for_each(|payload| office.publishes(0x02, "down/a", &[], payload));
    bridge.until_logged("raise limits.packet_bytes_max");

    site.packet_bytes_max = 4_000;
    site.kill_and_start_broker();
    let mut here = connected(site.address, &Connect::kept(V5, "listener")).0;
    gets(&mut here, "down/a", "before");
    gets(&mut here, "down/a", &large);
    gets(&mut here, "down/a", "after");
    bridge.until_metric("rejected_total 0");
}
