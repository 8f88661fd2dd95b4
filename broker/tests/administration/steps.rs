//! The metric of the longest step of each thread.

use std::time::Duration;

use mqtt_test_support::broker::{Broker, free_address};

#[test]
#[ignore = "e2e/test processes"]
fn every_thread_shows_for_how_long_it_was_held_up() {
    let config = format!("node: {{ workers: 2 }}\nlisteners: [{{ url: 'mqtt://{}' }}]", free_address());
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    broker.signal(libc::SIGSTOP);
    std::thread::sleep(Duration::from_millis(1_500));
    broker.signal(libc::SIGCONT);
    let metrics = broker.ask("GET /metrics");
    let samples = metrics.lines().filter_map(|line| line.strip_prefix("mqtt_thread_step_max_seconds{thread=\""));
    let steps: Vec<_> = samples.filter_map(|sample| sample.split_once("\"} ")).collect();
    let held = steps.iter().filter(|(_, seconds)| (1.0..30.0).contains(&seconds.parse::<f64>().unwrap()));
    let held: Vec<_> = held.map(|(thread, _)| *thread).collect();
    assert_eq!(held, ["cluster", "main", "worker-0", "worker-1"], "{steps:?}");
}
