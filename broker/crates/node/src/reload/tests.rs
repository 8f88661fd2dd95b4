//! Reloads without a running node.

use std::fs;

use tempfile::NamedTempFile;
use tokio::sync::oneshot;

use super::*;

fn reloader(text: &str) -> (Reloader, NamedTempFile) {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    let run = Run { config: Some(file.path().into()), ..Run::default() };
    let config = Config::load(&run).unwrap();
    let policy = watch::Sender::new(Arc::new(config.policy()));
    (Reloader { run, config, listener_states: Vec::new(), policy, tokens: Arc::default(), set_log_filter: None }, file)
}

#[test]
fn a_reloaded_key_of_queues_or_limits_is_reported_by_its_name() {
    let (mut reloader, file) = reloader("");
    let mut reload = |text: &str| {
        fs::write(&file, text).unwrap();
        let report = reloader.reload();
        assert!(report.failed.is_empty() && report.restart_needed.is_empty(), "{report:?}");
        let (wanted, policy) = (Config::load(&reloader.run).unwrap(), reloader.policy.borrow());
        assert_eq!(reloader.config, wanted);
        assert_eq!((&policy.limits, policy.consumer_stall), (&wanted.limits, wanted.consumer_stall));
        report.reloaded.join(" ")
    };
    for (section, key, value) in [
        ("queues", "consumer_stall_seconds", "7"),
        ("limits", "tcp_keepalive_seconds", "0"),
        ("limits", "wait_for_slow_subscribers", "true"),
    ] {
        let (text, name) = (format!("{section}: {{{key}: {value}}}"), format!("{section}.{key}"));
        assert_eq!([&text, &text, ""].map(&mut reload), [&name, "", &name]);
    }
}

#[test]
fn other_proxies_need_a_restart_at_every_reload() {
    let (mut reloader, file) = reloader("listeners: [{url: 'ws://127.0.0.1:1'}]");
    fs::write(&file, "listeners: [{url: 'ws://127.0.0.1:1', trusted_proxies: [127.0.0.2]}]").unwrap();
    for _ in 0..2 {
        assert_eq!(reloader.reload().restart_needed, ["trusted_proxies"]);
    }
}

#[test]
fn a_key_that_only_a_bootstrap_reads_is_reported_as_ignored() {
    let (mut reloader, file) = reloader("");
    for (text, key) in [
        ("replication: {factor: 5}", "replication.factor"),
        ("replication: {shards: 2}", "replication.shards"),
        ("restore_from: backup", "restore_from"),
        ("awaits_restore: true", "awaits_restore"),
    ] {
        fs::write(&file, text).unwrap();
        let report = reloader.reload();
        assert!(matches!(&report.ignored[..], [words] if words.starts_with(key)), "{report:?}");
        assert!(report.failed.is_empty() && report.restart_needed.is_empty(), "{report:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_during_the_start_is_reloaded_and_not_reported_before() {
    let (reloader, file) = reloader("");
    let text = "limits: {receive_maximum: 7}";
    fs::write(&file, text).unwrap();
    let ((ask, requests), (answer, first), (tell, mut told)) =
        (mpsc::channel(1), oneshot::channel(), mpsc::unbounded_channel::<Report>());
    ask.send(ReloadRequest::Last(answer)).await.unwrap();
    let (_channels, cluster) = mqtt_cluster::node::api::channels();
    let queues = QueueReloader::new(cluster, &reloader.config, watch::Sender::new(false));
    tokio::spawn(reloader.run(requests, queues, Vec::new(), move |report, _| tell.send(report.clone()).unwrap()));
    assert_eq!(first.await.unwrap().config_sha256, Some(source::sha256("")));
    let report = tokio::time::timeout(10 * LOOK, told.recv()).await.unwrap().unwrap();
    assert_eq!((report.config_sha256, report.reloaded), (Some(source::sha256(text)), vec!["limits".to_owned()]));
}
