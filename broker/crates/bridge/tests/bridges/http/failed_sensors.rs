//! Messages that have only failed readings.

use super::server::Server;
use super::start;
use crate::scene::Scene;

#[test]
#[ignore = "e2e/test databases"]
fn failed_readings_count_as_filtered_and_make_no_request() {
    for keys in ["format: lineProtocol", "format: jsonLines, body: json.t", "body: json.t"] {
        let scene = Scene::with(Server::start(), "--partitions 1");
        scene.publish(
            [r#"{"t":21.5}"#, r#"{"t":NaN}"#, "nan"].repeat(6).into_iter().map(|payload| ("plant/oven", payload)),
        );
        let bridge = start(&scene, keys);
        scene.until_drained();
        // A bare payload has no field `t`.
        let (filtered, rejected) = if keys.contains("body") { (6, 6) } else { (12, 0) };
        bridge.until_metric("written_total 6");
        bridge.until_metric(&format!("filtered_total {filtered}"));
        bridge.until_metric(&format!("rejected_total {rejected}"));
        assert!(scene.database.requests().iter().all(|request| request.body.contains("21.5")), "{keys}");
    }
}
