//! A configuration, and the files that it names, from pipes, which give their content only once.

use std::fs;
use std::net::SocketAddr;

use mqtt_test_support::broker::free_address;

use crate::deployment::shell::Shell;

/// Scripts that pipe the file `broker.yaml` to a broker with their arguments.
const WAYS: [&str; 3] = [
    r#"MQTT_BROKER_CONFIG=/dev/stdin exec mqtt-broker "$@" < <(cat broker.yaml)"#,
    r#"exec mqtt-broker --config <(cat broker.yaml) "$@""#,
    r#"rm -f fifo; mkfifo fifo; timeout 60 cp broker.yaml fifo & exec mqtt-broker --config fifo "$@""#,
];

/// Checks the rules before and after reloads by SIGHUP, by request, and for a changed file.
fn assert_protected(shell: &Shell, mqtt: SocketAddr, admin: SocketAddr) {
    let publish = format!("mosquitto_pub -V 5 -p {} -u ann -P secret -q 1 -m b -t", mqtt.port());
    let reload = format!("curl -fsS -H 'Authorization: Bearer t0ken' {admin}/api/v1/reload");
    shell.until(&format!("{reload} && {publish} open"));
    for (count, cause) in (1..).zip(["kill -HUP $(<pid)", &format!("{reload} -X POST"), "echo other >reader"]) {
        assert!(shell.run(&format!("{publish} closed")).contains("Not authorized"), "before {cause}");
        shell.run(cause);
        shell.until(&format!("test $(grep -c reloaded= log) -ge {count}"));
        let report = shell.run(&reload);
        assert!(report.contains(r#""restart_needed":[],"failed":[]"#) && report.contains("auth.acl_file"), "{report}");
    }
    assert!(shell.run(&format!("{publish} closed")).contains("Not authorized"));
    assert_eq!(shell.run(&format!("{publish} open")), "");
}

/// A folder with the script `start`, and a configuration that names these three files.
fn prepare(script: &str, admin: SocketAddr, [users, rules, token]: [&str; 3]) -> Shell {
    let shell = Shell::new();
    shell.run(
        "echo secret | mqtt-broker passwd users ann; echo 'pattern open' >rules; echo t0ken >token; echo r >reader",
    );
    let config = format!(
        "data_dir: data\nauth: {{password_file: {users}, acl_file: {rules}}}\n\
         admin: {{listen: {admin}, token_file: {token}, read_token_file: reader}}"
    );
    fs::write(shell.path("broker.yaml"), config).unwrap();
    fs::write(shell.path("start"), format!("echo $$ >pid; {script}")).unwrap();
    shell
}

#[test]
#[ignore = "e2e/test processes"]
fn a_piped_configuration_is_in_force_beside_the_default_listener_and_after_reloads() {
    for script in WAYS {
        let (mqtt, admin) = (free_address(), free_address());
        let mut shell = prepare(script, admin, ["users", "rules", "token"]);
        let start = format!("bash start --default-listen mqtt://{mqtt}");
        shell.fails(&format!("mv rules away; {start} --check-config"), "auth.acl_file: rules");
        shell.run(&format!("mv away rules; {start} --check-config"));
        shell.start(&start);
        assert_protected(&shell, mqtt, admin);
        assert!(shell.path("data").is_dir());
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn piped_passwords_rules_and_tokens_outlast_reloads() {
    let (mqtt, admin) = (free_address(), free_address());
    let script = r#"mkfifo fifo; timeout 60 cp token fifo & exec mqtt-broker "$@" 5< <(cat users) 6< <(cat rules)"#;
    let mut shell = prepare(script, admin, ["/dev/fd/5", "/dev/fd/6", "fifo"]);
    shell.start(&format!("bash start --config broker.yaml --listen mqtt://{mqtt}"));
    assert_protected(&shell, mqtt, admin);
    shell.run(&format!("mqtt-broker ctl --admin {admin} --token-file <(cat token) status"));
}
