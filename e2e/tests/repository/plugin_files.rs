//! The files that the kubectl plugin reads and writes on the user's machine, against the stand-in for kubectl in `plugin_files`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use mqtt_e2e::installation::root;
use serde_json::{Value, json};
use tempfile::TempDir;

/// The user's folder, and that of the stand-in.
struct Machine {
    home: TempDir,
    cluster: TempDir,
}

impl Machine {
    fn new() -> Self {
        Self { home: tempfile::tempdir().unwrap(), cluster: tempfile::tempdir().unwrap() }
    }

    /// The output of the plugin, or its errors.
    fn run(&self, fault: &str, arguments: &str) -> Result<String, String> {
        let path = format!("{}/e2e/tests/repository/plugin_files:{}", root().display(), std::env::var("PATH").unwrap());
        let mut command = Command::new(root().join("charts/kubectl-mqtt"));
        command.args(arguments.split(' ')).current_dir(&self.home).env_clear().env("PATH", path);
        let output = command.env("FAULT", fault).env("CLUSTER", self.cluster.path()).output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    fn created(&self, kind: &str) -> Value {
        serde_yaml::from_slice(&fs::read(self.cluster.path().join(kind)).unwrap()).unwrap()
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_file_is_written_whole_or_not_at_all() {
    for (command, end) in [("backup", "a\0b\r\n"), ("support-bundle", "}\n"), ("save-resources", "}\n")] {
        let machine = Machine::new();
        let (file, to_file) = (machine.home.path().join("file"), format!("{command} file"));
        fs::write(&file, "before").unwrap();
        for fault in ["cut", "fails"] {
            machine.run(fault, &to_file).unwrap_err();
            assert_eq!(fs::read_to_string(&file).unwrap(), "before", "{command}, {fault}");
        }
        assert_eq!(machine.run("", &to_file).unwrap(), "");
        let printed = machine.run("", &format!("{command} -")).unwrap();
        assert!(printed.ends_with(end), "{printed}");
        assert_eq!(fs::read_to_string(&file).unwrap(), printed);
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(&machine.home).unwrap().count(), 1, "{command} has left a file");
        assert!(!machine.cluster.path().join("running").exists(), "{command} has left its Job");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_local_file_is_sent_or_the_error_says_what_to_do() {
    let machine = Machine::new();
    fs::write(machine.home.path().join("here"), "text").unwrap();
    for (arguments, end) in [
        ("queue declare q --file here", "queue declare q --file=/dev/stdin <text"),
        ("pub t m --password-file /run/of-the-pod", "--password-file=/run/of-the-pod <"),
        ("backup restore here --identity here", "restore --identity=/etc/kubectl-mqtt/identity - --output=table <text"),
    ] {
        let run = machine.run("", arguments).unwrap();
        assert!(run.ends_with(end), "{run}");
    }
    assert_eq!(machine.created("Secret")["data"], json!({ "identity": "dGV4dA==" }));
    assert_eq!(machine.created("NetworkPolicy")["metadata"]["ownerReferences"][0]["kind"], "Job");
    for (arguments, remedy) in [
        ("pub t --qos 1 --password-file here", "give the payload as an argument"),
        ("sub t --password-file here --ca-file here", "kubectl port-forward"),
        ("import mosquitto --password-file here", "run mqtt-broker ctl import mosquitto here"),
        ("backup verify missing", "cannot read the file 'missing' on this machine"),
        ("backup list .", "name claim/NAME"),
        ("backup list s3://bucket", "give --secret NAME"),
    ] {
        let error = machine.run("", arguments).unwrap_err();
        assert!(error.contains(remedy), "{error}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_job_of_a_backup_uses_tls() {
    let machine = Machine::new();
    let run = machine.run("", "backup claim/backups/one").unwrap();
    let flags = "--admin=https://mqtt-peers:8080 --admin-ca-file=/etc/kubectl-mqtt/brokers.crt --token-file";
    assert!(run.contains(flags), "{run}");
    assert!(machine.created("Job").to_string().contains("mqtt-peer-tls"));
}

#[test]
#[ignore = "e2e/test processes"]
fn backups_are_listed_without_a_broker() {
    let machine = Machine::new();
    let run = machine.run("no-broker", "backup list claim/backups/mqtt -o json").unwrap();
    assert!(run.ends_with("ctl backup list claim/backups/mqtt --output=json <"), "{run}");
    let container = || machine.created("Job")["spec"]["template"]["spec"]["containers"][0].take();
    assert_eq!(container()["image"], "of-the-operator");
    assert_eq!(
        container()["volumeMounts"][2],
        json!({ "name": "backups", "mountPath": "/claim/backups", "readOnly": true })
    );
    machine.run("no-broker", "backup list s3://bucket --secret s3").unwrap();
    assert_eq!(container()["envFrom"], json!([{ "secretRef": { "name": "s3" } }]));
}

#[test]
#[ignore = "e2e/test processes"]
fn saved_resources_are_complete_and_always_restore() {
    let saved = |fault: &str| -> Vec<Value> {
        let list: Value = serde_json::from_str(&Machine::new().run(fault, "save-resources -").unwrap()).unwrap();
        list["items"].as_array().unwrap().clone()
    };
    let broker = |items: &[Value]| items.iter().find(|item| item["kind"] == "MqttBroker").unwrap().clone();
    let items = saved("");
    let name = |item: &Value| {
        ["namespace", "name"].iter().filter_map(|key| item["metadata"][key].as_str()).collect::<Vec<_>>().join("/")
    };
    assert_eq!(
        items.iter().map(name).collect::<Vec<_>>().join(" "),
        "issuer proxy backups authority device further key login mqtt-admin-token mqtt-user pumps till tls web-token \
         mqtt till device orders nightly kafka web team/chosen team/guest"
    );
    assert_eq!(items[2]["metadata"], json!({ "name": "backups", "labels": { "mqttbroker.dev/backups": "true" } }));
    assert_eq!(broker(&items)["metadata"], json!({ "name": "mqtt", "annotations": { "note": "stays" } }));
    assert!(items.iter().all(|item| item["status"].is_null()));
    let suffixes =
        items.iter().filter(|item| item["kind"] == "MqttBridge").map(|item| item["spec"]["idSuffix"].as_str());
    assert_eq!(suffixes.collect::<Vec<_>>(), [Some("3f9a1c2e"), None]);
    let from = |file: &str| json!({ "source": { "volume": { "claimName": "backups" } }, "file": file });
    assert_eq!(broker(&items)["spec"]["restoreFrom"], from("newest"));
    let error = Machine::new().run("old-operator", "save-resources -").unwrap_err();
    assert!(error.contains("upgrade the operator and its definitions"), "{error}");
    let waiting = broker(&saved("no-backup"))["spec"]["restoreFrom"].take();
    assert_eq!((&waiting["file"], &waiting["identity"]), (&json!("NO-BACKUP-YET"), &json!({ "name": "key" })));
}
