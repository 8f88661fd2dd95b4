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
    levels::every_session_gets_every_pair_of_levels_on_a_topic_in_order(nodes);
}

#[test]
#[ignore = "e2e/test processes"]
fn one_worker_keeps_the_order() {
    check(&Nodes::one(1));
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

#[test]
#[ignore = "e2e/test processes"]
fn a_node_that_stands_still_keeps_the_order() {
    levels::the_last_message_follows_a_burst_to_a_node_that_stands_still(&Nodes::three());
}
