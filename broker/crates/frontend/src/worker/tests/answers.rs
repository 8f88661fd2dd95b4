//! The answers to a client that has a backlog.

use mqtt_model::message::QoS;
use mqtt_model::protocol::{Packet, Version};

use super::fixture::*;

#[test]
fn answers_pass_the_messages_that_the_socket_has_not_taken() {
    for (version, qos) in [(Version::V3_1_1, QoS::AtLeastOnce), (Version::V5, QoS::ExactlyOnce)] {
        run_test(async move {
            let node = Node::start(1);
            let mut device = node.open_with_capacity(0, 2_500).await;
            device.connect(version, "device").await;
            device.subscribe("a", qos, qos as u8).await;
            let mut publisher = node.connect(0, version, "publisher").await;
            let payload = |number| format!("{number:01000}");
            for number in 1..=100 {
                publisher.publish(qos, number, "a", &payload(number)).await;
                publisher.receive().await;
            }
            device.send(Packet::PingReq).await;
            device.publish(QoS::AtLeastOnce, 1, "alarm", "").await;
            device.send_subscribe("b", qos).await;
            node.counters(0).await;
            for number in 1..=3 {
                assert!(device.expect_publish().await.1 == payload(number));
            }
            // PINGRESP, PUBACK and SUBACK.
            for first in [0xd0, 0x40, 0x90] {
                assert_eq!(device.receive().await[0], first);
            }
            for number in 4..=100 {
                assert!(device.expect_publish().await.1 == payload(number));
            }
        });
    }
}
