//! Runs the walk of the manual's page.

use std::os::unix::fs::PermissionsExt as _;

use super::{Kafka, SERVER};
use crate::manual::walk;

#[test]
#[ignore = "e2e/soak kafka"]
fn the_walk_prints_what_the_page_says() {
    let kafka = Kafka::start();
    let script = kafka.path("kafka-topics.sh");
    std::fs::write(&script, format!("#!/bin/sh\nexec {SERVER} --tool org.apache.kafka.tools.TopicCommand \"$@\""))
        .unwrap();
    std::fs::set_permissions(script, std::fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", kafka.folder.path().display(), std::env::var("PATH").unwrap());
    let page = include_str!("../../../../../../docs/src/bridges-kafka.md").replace("127.0.0.1:9092", &kafka.address());
    walk(&page, &[("PATH", &path)]);
}
