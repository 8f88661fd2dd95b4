//! `mqtt-broker local`.

use std::net::TcpListener;

use mqtt_test_support::ports::{free_local_port, loopback};

use crate::deployment::shell::Shell;

/// Distance of the WebSocket ports from those for TCP.
const WEB: u16 = 10;

#[test]
fn the_first_command_of_the_readme_is_local_without_flags() {
    let mut lines = include_str!("../../../README.md").lines();
    assert_eq!(lines.find(|line| line.starts_with("cargo ")), Some("cargo local"));
    let alias = include_str!("../../../.cargo/config.toml").lines().find(|line| line.starts_with("local = "));
    assert!(alias.is_some_and(|alias| alias.ends_with("--bin mqtt-broker -- local\"")), "{alias:?}");
}

#[test]
#[ignore = "e2e/test processes"]
fn the_line_to_try_works_and_its_message_outlasts_ctrl_c_and_a_kill() {
    let (mut shell, port) = (Shell::new(), free_local_port());
    let start = format!("bash -c 'echo $$ > pid; exec mqtt-broker local --port {port}'");
    shell.start(&start);
    let line = shell.until("grep '^try: ' log");
    assert_eq!(shell.run(line.trim_start_matches("try: ")), "world\n");
    shell.run("test -d mqtt-cluster/node-2");
    for signal in ["INT", "KILL"] {
        // The next run begins while the nodes are still stopping.
        shell.run(&format!("kill -{signal} $(cat pid); rm log"));
        shell.start(&start);
        shell.until("grep -q '^ready' log");
        assert_eq!(shell.run(&format!("mosquitto_sub -h 127.0.0.1 -p {} -t hello -C 1 -W 30", port + 1)), "world\n");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_terminal_has_the_console_once_it_is_ready_and_of_the_logs_only_warnings_with_their_node() {
    let (mut shell, port) = (Shell::new(), free_local_port());
    shell.start(&format!("mqtt-broker local --port {port}"));
    shell.until("grep -q '^try: ' log");
    let log = shell.read("log");
    assert!(log.find("console: ") > log.find("ready: ") && !log.contains(" INFO "), "{log}");
    for node in 0..3 {
        let own = shell.read(&format!("mqtt-cluster/node-{node}.log"));
        assert!(own.contains(" INFO ") && log.contains(&format!("mqtt-cluster/node-{node}.log\n")), "{own}\n{log}");
    }

    shell.run("echo 'no: such key' >> mqtt-cluster/node-1.yaml");
    shell.run(r"kill -HUP $(sed -n 's/^node-1 .*process \([0-9]*\)).*/\1/p' log)");
    shell.until("grep -E '^node-1: .* (WARN|ERROR) .*unknown field' log");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_port_that_is_taken_is_named_before_any_node_starts() {
    let (shell, port) = (Shell::new(), free_local_port());
    let _taken = TcpListener::bind(loopback(port + 1)).unwrap();
    let words = format!("node-1 needs 127.0.0.1:{}, which another program uses", port + 1);
    shell.fails(&format!("timeout 60 mqtt-broker local --port {port}"), &words);
    assert!(!shell.path("mqtt-cluster/node-0").exists());
}

#[test]
#[ignore = "e2e/test processes"]
fn a_second_run_leaves_the_files_of_a_running_cluster_alone() {
    let (mut shell, port) = (Shell::new(), free_local_port());
    shell.start(&format!("mqtt-broker local --nodes 1 --port {port}"));
    shell.until("grep -q '^ready' log");
    let before = shell.read("mqtt-cluster/node-0.yaml");
    let second = format!("timeout 2 mqtt-broker local --nodes 1 --port {}", port + 1);
    shell.fails(&second, "waiting for the cluster that runs in mqtt-cluster to stop");
    shell.fails(&format!("mqtt-broker local --nodes 1 --port {} --print", port + 1), "node-0 runs with other flags");
    shell.run(&format!("mqtt-broker local --nodes 1 --port {port} --print"));
    assert_eq!(shell.read("mqtt-cluster/node-0.yaml"), before);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_cluster_with_users_rules_and_websocket_works_when_it_says_ready() {
    let (mut shell, port) = (Shell::new(), free_local_port());
    let (web, admin) = (port + WEB, port + 1000);
    shell.run("echo secret | mqtt-broker passwd users alice; printf 'user alice\\ntopic a/#\\n' > rules");
    let flags = format!("--port {port} --websocket-port {web} --password-file users --acl-file rules");
    shell.start(&format!("mqtt-broker local --data-dir cluster {flags}"));
    shell.until("grep -q '^ready' log");
    for node in 0..3 {
        // A second line names the shards that are changing their leader at this moment.
        let answer = shell.run(&format!("curl -sS --noproxy '*' http://127.0.0.1:{}/readyz", admin + node));
        assert_eq!(answer.lines().next(), Some("ready"), "{answer}");
    }
    let log = shell.read("log");
    assert!(log.contains(&format!("console: http://127.0.0.1:{admin}/\n")), "{log}");
    assert!(shell.run(&format!("curl -sSf --noproxy '*' http://127.0.0.1:{admin}/")).contains("load.js"));

    let alice = "-h 127.0.0.1 -u alice -P secret -V 5 -q 1";
    shell.run(&format!("mosquitto_pub {alice} -p {port} -r -t a/b -m hello"));
    assert_eq!(shell.run(&format!("mosquitto_sub {alice} -p {} -t a/b -C 1 -W 30", port + 2)), "hello\n");
    let denied = shell.attempt(&format!("mosquitto_pub {alice} -p {port} -t b -m x")).unwrap_or_else(|said| said);
    assert!(denied.contains("Not authorized"), "{denied}");
    shell.fails(&format!("mosquitto_pub -h 127.0.0.1 -p {} -t a/b -m x", port + 1), "Connection Refused");
    let upgrade = "-H 'Connection: Upgrade' -H 'Upgrade: websocket' -H 'Sec-WebSocket-Version: 13' \
                   -H 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==' -H 'Sec-WebSocket-Protocol: mqtt'";
    shell.until(&format!("curl -si --noproxy '*' -m 1 {upgrade} http://127.0.0.1:{}/mqtt | grep ' 101 '", web + 1));
}

#[test]
#[ignore = "e2e/test processes"]
fn print_keeps_an_edited_file_and_has_only_commands_on_standard_output() {
    let shell = Shell::new();
    let print = "mqtt-broker local --print --data-dir cluster > commands";
    shell.run(&format!("{print}; echo 'auth: {{ password_file: users }}' >> cluster/node-0.yaml"));
    let said = shell.run(print);
    assert!(said.contains("node-0.yaml was edited") && said.contains("console: http://127.0.0.1:2883/"), "{said}");
    assert!(shell.read("cluster/node-0.yaml").contains("password_file"));
    let commands = shell.read("commands");
    let addresses: Vec<&str> = commands.lines().map(|line| line.split(' ').next().unwrap()).collect();
    assert_eq!(addresses, ["127.0.0.1:1883", "127.0.0.1:1884", "127.0.0.1:1885"]);
    shell.fails(&format!("{print} --websocket-port 8083"), "--websocket-port cannot apply");
}
