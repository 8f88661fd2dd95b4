//! `ctl backup` with `s3://`, against the S3 server of rclone on loopback.

use std::fs::{self, File};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use mqtt_test_support::numbered::Numbered;
use serde_json::{Value, json};

use super::backup_ctl::{Ctl, awaiting, fails_with, lines, until_ready};
use super::relay::Relay;
use super::scene::Scene;
use super::*;

const SECRET: &str = "the-secret-of-the-tests";
const PLACE: &str = "s3://bucket/nightly.zst";
const ALL: usize = usize::MAX;
/// Within the second part or piece of a [`large`] backup.
const MIDDLE: usize = 9 << 20;
const FEW_ATTEMPTS: (&str, &str) = ("AWS_MAX_ATTEMPTS", "3");

/// A server with one bucket, behind a relay.
struct Server {
    folder: tempfile::TempDir,
    address: SocketAddr,
    process: Child,
    relay: Relay,
    /// The broker that `ctl` asks; at first there is none.
    admin: SocketAddr,
}

impl Server {
    fn start() -> Server {
        let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
        fs::create_dir_all(folder.path().join("data/bucket")).unwrap();
        let process = serve(folder.path(), address);
        let server = Server { folder, address, process, relay: Relay::start(), admin: free_address() };
        server.pass(ALL);
        server
    }

    fn pass(&self, bytes: usize) {
        self.relay.pass(self.address, bytes);
    }

    fn kill(&mut self) {
        let _ = (self.process.kill(), self.process.wait());
    }

    fn restart(&mut self) {
        self.kill();
        self.process = serve(self.folder.path(), self.address);
        self.pass(ALL);
    }

    /// The file in which it keeps an object.
    fn file(&self, key: &str) -> PathBuf {
        self.folder.path().join("data/bucket").join(key)
    }

    fn spawn(&self, arguments: &[&str], more: &[(&str, &str)], input: &str) -> Ctl {
        let endpoint = format!("http://{}", self.relay.address);
        let usual =
            [("AWS_ACCESS_KEY_ID", "tests"), ("AWS_SECRET_ACCESS_KEY", SECRET), ("AWS_ENDPOINT_URL", &endpoint)];
        Ctl::start(self.admin, arguments, &[&usual, more].concat(), input)
    }

    fn ctl(&self, arguments: &[&str]) -> Result<Value, String> {
        self.spawn(arguments, &[], "").wait()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

fn serve(folder: &Path, address: SocketAddr) -> Child {
    let found = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../e2e/s3-server")).output().unwrap();
    assert!(found.status.success(), "{}", String::from_utf8_lossy(&found.stderr));
    let mut command = Command::new(String::from_utf8(found.stdout).unwrap().trim());
    command.env_clear().env("HOME", folder).stderr(File::create(folder.join("log")).unwrap());
    command.args(["serve", "s3", "--dir-cache-time", "0s", "--addr", &address.to_string()]);
    let process = command.args(["--auth-key", &format!("tests,{SECRET}")]).arg(folder.join("data")).spawn().unwrap();
    let deadline = Instant::now() + PATIENCE;
    while TcpStream::connect(address).is_err() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(20));
    }
    process
}

/// The lines of a backup of 11 MiB.
fn large() -> String {
    lines(44, 256 << 10)
}

#[test]
#[ignore = "e2e/test processes"]
fn k16_a_backup_goes_to_s3_is_restored_from_there_and_deleted() {
    let (mut server, old) = (Server::start(), Scene::start());
    let mut queue = Numbered::subscribe(old.address, "back-end", 1000);
    queue.publish(old.address, 0..200);
    server.admin = old.broker.admin;
    let place = "s3://bucket/a folder/zwölf+1.zst";
    let mut taken = server.ctl(&[place, "--verify"]).unwrap();
    assert_eq!(taken.as_object_mut().unwrap().remove("verified"), Some(json!(true)));
    assert_eq!(taken["queued_messages"], 200);
    let file = server.file("a folder/zwölf+1.zst");
    for arguments in [["inspect", place], ["verify", place], ["verify", file.to_str().unwrap()]] {
        assert_eq!(server.ctl(&arguments), Ok(taken.clone()));
    }

    let (new, address) = awaiting(tempfile::tempdir().unwrap(), "");
    server.admin = new.admin;
    assert_eq!(server.ctl(&["restore", place]).unwrap()["restored"], true);
    until_ready(&new);
    queue.receive(address, 0..200);

    assert_eq!(server.ctl(&["delete", place]), Ok(json!({"deleted": true})));
    assert!(!file.exists());
    assert_eq!(server.ctl(&["delete", place]), Ok(json!({"deleted": false})));
    fails_with(server.ctl(&["inspect", place]), &[place, "does not exist"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn transfers_outlast_a_short_outage_and_fail_clearly_in_a_long_one() {
    let mut server = Server::start();
    // Only the relay goes down, since this server forgets its uploads when it ends.
    server.pass(MIDDLE);
    let upload = server.spawn(&["pack", PLACE], &[], &large());
    server.relay.until_refused();
    server.pass(ALL);
    let packed = upload.wait().unwrap();
    assert_eq!(packed["bytes"], fs::metadata(server.file("nightly.zst")).unwrap().len());

    server.pass(MIDDLE);
    let download = server.spawn(&["inspect", PLACE], &[], "");
    server.relay.until_refused();
    server.restart();
    assert_eq!(download.wait(), Ok(packed));

    server.pass(MIDDLE);
    let download = server.spawn(&["inspect", PLACE], &[FEW_ATTEMPTS], "");
    server.relay.until_refused();
    server.kill();
    fails_with(download.wait(), &[PLACE, &server.relay.address.to_string(), "after byte", "check the server"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn an_upload_that_fails_leaves_no_object_and_keeps_an_earlier_one() {
    let mut server = Server::start();
    server.pass(MIDDLE);
    let upload = server.spawn(&["pack", PLACE], &[FEW_ATTEMPTS], &large());
    server.relay.until_refused();
    server.kill();
    fails_with(upload.wait(), &[PLACE, &server.relay.address.to_string(), "check the server", "lifecycle rule"]);
    server.restart();
    fails_with(server.ctl(&["inspect", PLACE]), &["does not exist"]);

    let earlier = server.spawn(&["pack", PLACE], &[], &lines(1, 10)).wait();
    let without_end = lines(3, 10).rsplit_once('\n').unwrap().0.to_owned();
    fails_with(server.spawn(&["pack", PLACE], &[], &without_end).wait(), &["not complete"]);
    let deletes = server.relay.deletes();
    assert!(deletes.len() == 1 && deletes[0].contains("uploadId="), "it is not aborted: {deletes:?}");
    assert_eq!(server.ctl(&["verify", PLACE]).unwrap(), earlier.unwrap());
}

#[test]
#[ignore = "e2e/test processes"]
fn a_wrong_key_or_a_missing_bucket_is_named_with_its_remedy() {
    let server = Server::start();
    let wrong = [("AWS_SECRET_ACCESS_KEY", "a-wrong-secret")];
    for action in ["pack", "verify", "restore", "delete"] {
        let refused = server.spawn(&[action, PLACE], &wrong, &lines(1, 10)).wait();
        let refusal = fails_with(refused, &[PLACE, &server.relay.address.to_string(), "AWS_SECRET_ACCESS_KEY"]);
        assert!(!refusal.contains(wrong[0].1), "{refusal}");
        let refused = server.spawn(&[action, "s3://other/key"], &[], &lines(1, 10)).wait();
        fails_with(refused, &["s3://other/key", "create the bucket"]);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn what_is_no_backup_is_not_deleted() {
    let server = Server::start();
    for (key, content) in [("notes", "some notes that somebody wants to keep"), ("empty", "")] {
        let file = server.file(key);
        fs::write(&file, content).unwrap();
        fails_with(server.ctl(&["delete", &format!("s3://bucket/{key}")]), &["not a backup"]);
        fails_with(server.ctl(&["delete", file.to_str().unwrap()]), &["not a backup"]);
        assert!(file.exists());
    }
    let file = server.file("backup").display().to_string();
    server.spawn(&["pack", &file], &[], &lines(1, 10)).wait().unwrap();
    for existed in [true, false] {
        assert_eq!(server.ctl(&["delete", &file]), Ok(json!({"deleted": existed})));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn k16_a_damaged_object_is_refused_before_the_cluster_takes_anything() {
    let (mut server, (broker, _)) = (Server::start(), awaiting(tempfile::tempdir().unwrap(), ""));
    server.admin = broker.admin;
    server.spawn(&["pack", PLACE], &[], &lines(8, 256 << 10)).wait().unwrap();
    let mut bytes = fs::read(server.file("nightly.zst")).unwrap();
    *bytes.iter_mut().nth_back(1000).unwrap() ^= 1;
    fs::write(server.file("damaged"), bytes).unwrap();
    fails_with(server.ctl(&["restore", "s3://bucket/damaged"]), &["it is damaged in block"]);
    assert!(broker.ask("GET /readyz").contains("not ready: the cluster awaits a restore"));

    server.spawn(&["pack", PLACE], &[], &lines(1, 10)).wait().unwrap();
    server.ctl(&["restore", PLACE]).unwrap();
    until_ready(&broker);
}
