//! `ctl backup` succeeds despite faults of nodes and of S3, and an interrupted one leaves nothing behind.

use std::fs;
use std::path::Path;
use std::time::Duration;

use mqtt_test_support::numbered::Numbered;

use super::backup_ctl::{Ctl, awaiting, fails_with, lines};
use super::relay::Relay;
use super::s3_model::S3Model;
use super::*;

const PLACE: &str = "s3://bucket/nightly";
const MESSAGES: usize = 40;

fn with_a_queue() -> Broker {
    let (broker, address) = start(tempfile::tempdir().unwrap());
    Numbered::subscribe(address, "back-end", PAYLOAD_BYTES).publish(address, 0..MESSAGES);
    broker
}

/// A backup that has captured its shard, and then lost the way to the broker.
fn midway(broker: &Broker, file: &Path) -> (Ctl, Relay) {
    let relay = Relay::start();
    relay.pass(broker.admin, MESSAGES * PAYLOAD_BYTES / 2);
    let ctl = Ctl::start(relay.address, &[file.to_str().unwrap(), "--verify"], &[], "");
    relay.until_refused();
    (ctl, relay)
}

#[test]
#[ignore = "e2e/test processes"]
fn a_ready_node_is_asked_whichever_has_the_lowest_address() {
    let (ready, (unready, _)) = (with_a_queue(), awaiting(tempfile::tempdir().unwrap(), ""));
    let relays = [Relay::start(), Relay::start()];
    let both = format!("--admin={},{}", relays[0].address, relays[1].address);
    for first in 0..2 {
        relays[first].pass(ready.admin, usize::MAX);
        relays[1 - first].pass(unready.admin, usize::MAX);
        let taken = Ctl::start(relays[0].address, &[ready.path("backup").to_str().unwrap(), &both], &[], "").wait();
        assert_eq!(taken.unwrap()["queued_messages"], MESSAGES);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn k16_a_backup_outlasts_a_restart_of_its_node() {
    let broker = with_a_queue();
    let (ctl, relay) = midway(&broker, &broker.path("backup"));
    let (broker, _) = start(broker.kill());
    relay.pass(broker.admin, usize::MAX);
    assert_eq!(ctl.wait().unwrap()["queued_messages"], MESSAGES);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_partial_file_goes_with_a_signal_or_after_a_kill_with_the_next_command() {
    let (broker, folder) = (with_a_queue(), tempfile::tempdir().unwrap());
    let [file, other] = ["nightly", "other"].map(|name| folder.path().join(name).display().to_string());
    let is_partial = |entry: &fs::DirEntry| entry.path().extension().is_some_and(|end| end == "partial");
    let partials = || fs::read_dir(&folder).unwrap().flatten().filter(is_partial).count();
    for (signal, name) in [(libc::SIGTERM, "SIGTERM"), (libc::SIGINT, "SIGINT")] {
        let (ctl, _relay) = midway(&broker, file.as_ref());
        ctl.signal(signal);
        fails_with(ctl.wait(), &["interrupted", name]);
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
    }
    for next in [&["delete", &*file][..], &[&*file], &[&*other]] {
        let running = midway(&broker, file.as_ref());
        Ctl::start(broker.admin, next, &[], "").wait().unwrap();
        drop(running);
        assert_eq!(partials(), 1, "{next:?} has removed the file of a running backup");
        Ctl::start(broker.admin, next, &[], "").wait().unwrap();
        assert_eq!(partials(), 0, "{next:?}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_upload_is_aborted_by_a_signal_or_after_a_kill_by_the_next_command() {
    let (broker, s3) = (with_a_queue(), S3Model::start());
    let stuck = || {
        s3.state().holds_parts = true;
        let ctl = s3.ctl(broker.admin, &[PLACE], "");
        broker.until("a part is held", || s3.has_a_part());
        ctl
    };
    let ctl = stuck();
    ctl.signal(libc::SIGTERM);
    fails_with(ctl.wait(), &["interrupted by SIGTERM; run"]);
    assert!(s3.state().uploads.is_empty());
    for next in [&["delete", PLACE][..], &[PLACE]] {
        drop(stuck());
        s3.state().holds_parts = false;
        s3.ctl(broker.admin, next, "").wait().unwrap();
        assert!(s3.state().uploads.is_empty(), "{next:?}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_upload_is_complete_although_the_answer_is_lost() {
    let s3 = S3Model::start();
    s3.state().loses_completions = true;
    assert_eq!(s3.ctl(free_address(), &["pack", PLACE, "--verify"], &lines(3, 1000)).wait().unwrap()["verified"], true);
}

#[test]
#[ignore = "e2e/soak kills"]
fn captures_end_with_a_signal_and_outlast_a_stuck_part() {
    use mqtt_cluster::limits::{BACKUPS_MAX, CAPTURE_IDLE_MAX};
    let ((broker, _), s3) =
        (awaiting(tempfile::tempdir().unwrap(), "node: { queue_memory_bytes: 1048576 }"), S3Model::start());
    s3.ctl(broker.admin, &["pack", PLACE], &lines(1600, 50_000)).wait().unwrap();
    s3.ctl(broker.admin, &["restore", PLACE], "").wait().unwrap();
    s3.state().holds_parts = true;
    let stuck = || {
        let ctl = s3.ctl(broker.admin, &[PLACE], "");
        broker.until("a part is held", || s3.has_a_part());
        ctl
    };
    for _ in 0..BACKUPS_MAX {
        let ctl = stuck();
        ctl.signal(libc::SIGTERM);
        fails_with(ctl.wait(), &["interrupted"]);
    }
    let ctl = stuck();
    std::thread::sleep(CAPTURE_IDLE_MAX + Duration::from_secs(10));
    s3.state().holds_parts = false;
    assert_eq!(ctl.wait().unwrap()["queued_messages"], 1600);
    assert_eq!(s3.state().created, BACKUPS_MAX + 2, "it has begun again");
}
