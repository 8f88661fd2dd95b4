//! The order of packets and messages as applications rely on it, against real `mqtt-broker` processes: one node with one worker, one
//! with several, and three nodes (K5, K6, K8).

mod levels;
mod nodes;
mod requests;
mod retained;

use mqtt_test_support::{broker, client, wire};

use crate::order::nodes::Nodes;

fn check(nodes: &Nodes) {
    requests::a_reply_reaches_a_client_that_did_not_wait_for_suback(nodes);
    requests::a_client_gets_what_it_publishes_between_subscribe_and_unsubscribe(nodes);
    retained::retained_messages_come_before_live_ones(nodes);
    retained::retained_messages_of_many_topics_come_in_the_order_of_their_filters(nodes);
    levels::a_clean_session_gets_the_messages_of_a_publisher_in_order(nodes);
    levels::a_will_follows_the_messages_of_its_client(nodes);
}

#[test]
#[ignore = "e2e/test processes"]
fn one_worker_keeps_the_order() {
    let nodes = Nodes::one(1);
    check(&nodes);
    levels::a_persistent_session_ends_with_the_last_state_of_a_topic(&nodes);
}

#[test]
#[ignore = "e2e/test processes"]
fn several_workers_keep_the_order() {
    check(&Nodes::one(3));
}

#[test]
#[ignore = "e2e/test processes"]
fn three_nodes_keep_the_order() {
    check(&Nodes::three());
}
