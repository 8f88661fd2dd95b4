//! The longest step of each thread of the broker, from the nodes' metrics.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;

use super::thread::{Shared, Thread};
use crate::admin_api::ask;

const METRIC: &str = "mqtt_thread_step_max_seconds{";
const INTERVAL: Duration = Duration::from_secs(2);

type Longest = BTreeMap<String, f64>;

/// Scrapes all the time, since a node forgets its metrics when it stops.
pub(super) struct Steps {
    nodes: Shared<Vec<SocketAddr>>,
    longest: Shared<Longest>,
    _thread: Thread,
}

impl Steps {
    pub(super) fn watch(nodes: Shared<Vec<SocketAddr>>) -> Result<Steps> {
        let longest = Shared::default();
        let thread = Thread::spawn("metrics", std::iter::once(keep_scraping(nodes.clone(), longest.clone())))?;
        Ok(Steps { nodes, longest, _thread: thread })
    }

    /// The highest values that any node has shown since the last call.
    pub(super) fn take(&self) -> String {
        scrape(&self.nodes, &self.longest);
        let longest = std::mem::take(&mut *self.longest.lock());
        let each = Vec::from_iter(longest.iter().map(|(thread, seconds)| format!("{thread} {:.0} ms", seconds * 1e3)));
        if each.is_empty() { "-".into() } else { each.join(", ") }
    }
}

async fn keep_scraping(nodes: Shared<Vec<SocketAddr>>, longest: Shared<Longest>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        scrape(&nodes, &longest);
    }
}

fn scrape(nodes: &Shared<Vec<SocketAddr>>, longest: &Shared<Longest>) {
    let nodes = nodes.lock().clone();
    for metrics in nodes.into_iter().filter_map(|node| ask(node, "GET /metrics", "").ok()) {
        for (thread, seconds) in metrics.lines().filter_map(parse) {
            longest.lock().entry(thread.into()).and_modify(|most| *most = most.max(seconds)).or_insert(seconds);
        }
    }
}

fn parse(line: &str) -> Option<(&str, f64)> {
    let (labels, value) = line.strip_prefix(METRIC)?.split_once("} ")?;
    Some((labels.split_once("thread=\"")?.1.split('"').next()?, value.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_has_a_thread_and_a_comment_has_none() {
        assert_eq!(parse(r#"mqtt_thread_step_max_seconds{thread="worker-0"} 0.25"#), Some(("worker-0", 0.25)));
        assert_eq!(parse("# TYPE mqtt_thread_step_max_seconds gauge"), None);
    }
}
