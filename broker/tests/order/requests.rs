//! A client does not wait for SUBACK or UNSUBACK before it publishes.

use crate::order::nodes::{Nodes, next_message, sessions};
use crate::order::wire::*;

pub(crate) fn a_reply_reaches_a_client_that_did_not_wait_for_suback(nodes: &Nodes) {
    let mut server = nodes.connect(1, &Connect::clean(V5, "server"));
    assert_eq!(server.subscribe("request", 0), 0);
    for (connect, qos) in sessions("asker") {
        let mut asker = nodes.connect(0, &connect);
        for number in 0..5 {
            let reply = format!("reply/{}/{number}", connect.client_id);
            let subscribe = subscribe(connect.version, asker.fresh(), &[], &[(&reply, qos)]);
            asker.send(&[subscribe, publish(connect.version, 0x30, "request", 0, &[], &reply)].concat());
            assert_eq!(next_message(&mut server).payload, reply.as_bytes());
            server.publish(qos, &reply, "answer");
            assert_eq!(next_message(&mut asker).topic, reply);
        }
    }
}

pub(crate) fn a_client_gets_what_it_publishes_between_subscribe_and_unsubscribe(nodes: &Nodes) {
    for (connect, qos) in sessions("echo") {
        let mut client = nodes.connect(0, &connect);
        let (version, topic) = (connect.version, &connect.client_id);
        let message = |id, payload| publish(version, 0x30 | qos << 1, topic, id, &[], payload);
        let packets = [
            message(1, "before"),
            subscribe(version, 2, &[], &[(topic, qos)]),
            message(3, "first"),
            unsubscribe(version, 4, &[topic]),
            message(5, "between"),
            subscribe(version, 6, &[], &[(topic, qos)]),
            message(7, "second"),
        ];
        client.send(&packets.concat());
        for payload in ["first", "second"] {
            assert_eq!(String::from_utf8(next_message(&mut client).payload).unwrap(), payload, "{topic}");
        }
    }
}
