//! Backups that are encrypted, piped and listed. The program `age` is the reference for the encryption.

use std::fs::{self, File};
use std::process::Command;

use mqtt_test_support::numbered::Numbered;
use serde_json::{Value, json};

use super::backup_ctl::{Ctl, awaiting, fails_with, lines};
use super::s3_model::S3Model;
use super::scene::Scene;
use super::*;

#[track_caller]
fn output(command: &mut Command) -> Vec<u8> {
    let done = command.output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    done.stdout
}

/// Writes an identity, and returns its recipient.
fn make_key(file: &str) -> String {
    output(Command::new("age-keygen").args(["-o", file]));
    String::from_utf8(output(Command::new("age-keygen").args(["-y", file]))).unwrap().trim().to_owned()
}

#[test]
#[ignore = "e2e/test processes"]
fn k16_an_encrypted_backup_is_opened_by_age_and_restored_only_with_its_key() {
    let old = Scene::start();
    let mut queue = Numbered::subscribe(old.address, "back-end", 1000);
    queue.publish(old.address, 0..100);
    let [key, wrong, file, plain, by_age] =
        ["key", "wrong", "backup", "plain", "by age"].map(|name| old.broker.path(name).display().to_string());
    let (recipient, _) = (make_key(&key), make_key(&wrong));
    let ctl = |arguments: &[&str]| Ctl::start(old.broker.admin, arguments, &[], "").wait();

    let taken = ctl(&[&file, "--verify", "--recipient", &recipient]).unwrap();
    assert_eq!([&taken["encrypted"], &taken["verified"]], [true, true]);
    assert_eq!(taken["bytes"], fs::metadata(&file).unwrap().len());
    for action in ["inspect", "verify", "restore"] {
        fails_with(ctl(&[action, &file]), &["it is encrypted", "--identity"]);
        fails_with(ctl(&[action, &file, "--identity", &wrong]), &["wrong key"]);
    }
    output(Command::new("age").args(["-d", "-i", &key, "-o", &plain, &file]));
    assert_eq!(ctl(&["verify", &plain, "--identity", &key]).unwrap()["queued_messages"], 100);
    output(Command::new("age").args(["-r", &recipient, "-o", &by_age, &plain]));
    let address = free_address();
    let config = format!("data_dir: FOLDER/data\nrestore_from: {by_age}\nlisteners: [{{ url: \"mqtt://{address}\" }}]");
    let _new =
        Broker::start_with_variables(tempfile::tempdir().unwrap(), &config, &[("MQTT_BACKUP_IDENTITY_FILE", &key)]);
    queue.receive(address, 0..100);

    fs::write(&file, output(&mut old.broker.ctl(["backup", "-", "--identity", &key]))).unwrap();
    fails_with(ctl(&["inspect", &file]), &["it is encrypted"]);
    let (piped, address) = awaiting(tempfile::tempdir().unwrap(), "");
    output(piped.ctl(["backup", "restore", "-", "--identity", &key]).stdin(File::open(&file).unwrap()));
    piped.until_ready();
    queue.receive(address, 0..100);
    assert_eq!(ctl(&["delete", &file]), Ok(json!({"deleted": true})));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_list_has_the_newest_backup_first_and_tells_the_damaged_and_the_locked() {
    let (folder, s3) = (tempfile::tempdir().unwrap(), S3Model::start());
    let path = |name: &str| folder.path().join(name).display().to_string();
    let ctl = |arguments: &[&str], input: &str| s3.ctl(free_address(), arguments, input).wait().unwrap();
    let identity = format!("--identity={}", path("key"));
    make_key(&path("key"));
    fs::create_dir(path("old")).unwrap();
    s3.state().objects.extend(["mqtt/notes", "mqtt-2/notes"].map(|key| (key.to_owned(), b"notes".to_vec())));
    let files = [("old/a", 1, 0), ("d", 200_000, 0), ("c", 200_000, 9), ("b.age", 200_000, 0), ("e.age", 200_000, 9)];
    for (second, (name, payload_bytes, lost_bytes)) in (1..).zip(files) {
        let header = format!(r#""cluster":"c{second}","time_ms":{second}000"#);
        let input = lines(1, payload_bytes).replacen(r#""time_ms":1"#, &header, 1);
        ctl(&["pack", &path(name), &identity][..2 + usize::from(name.ends_with(".age"))], &input);
        let mut bytes = fs::read(path(name)).unwrap();
        bytes.truncate(bytes.len() - lost_bytes);
        fs::write(path(name), &bytes).unwrap();
        s3.state().objects.insert(format!("mqtt/{name}"), bytes);
    }
    let column = |list: &Value, key: &str| -> Vec<Value> {
        list["backups"].as_array().unwrap().iter().map(|backup| backup[key].clone()).collect()
    };
    for place in [&*path(""), "s3://bucket/mqtt/"] {
        let list = ctl(&["list", place, &identity], "");
        assert_eq!(column(&list, "name"), ["e.age", "b.age", "c", "d", "old/a"]);
        assert_eq!(column(&list, "state"), ["damaged", "complete", "damaged", "complete", "complete"]);
        assert_eq!(column(&list, "cluster"), ["c5", "c4", "c3", "c2", "c1"]);
        assert_eq!(column(&list, "place")[4], format!("{place}old/a"));
        assert_eq!(column(&list, "time")[4], "1970-01-01T00:00:01Z");
        assert_eq!(list["other_files"], 1);
        assert_eq!(
            column(&ctl(&["list", place], ""), "state"),
            ["locked", "locked", "damaged", "complete", "complete"]
        );
    }
    assert_eq!(ctl(&["list", "s3://bucket"], "")["other_files"], 2);
}
