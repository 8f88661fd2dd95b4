//! The log filters of the broker, as people write them.

use mqtt_test_support::broker::free_address;

use crate::deployment::shell::Shell;

#[test]
#[ignore = "e2e/test processes"]
fn a_fatal_error_is_printed_once_whatever_the_filter_is() {
    let shell = Shell::new();
    for filter in ["warning", "off", "none", "openraft", "mqtt_broker=off", "loud"] {
        shell.run(&format!("echo 'log: {{filter: \"{filter}\", format: json}}' >broker.yaml"));
        for start in [format!("MQTT_BROKER_LOG={filter} mqtt-broker"), "mqtt-broker --config broker.yaml".to_owned()] {
            let said = shell.attempt(&format!("{start} --password-file missing")).unwrap_err();
            assert_eq!(said.matches("missing: No such file").count(), 1, "{start}\n{said}");
            assert_eq!(said.contains("neither a level"), filter == "loud", "{start}\n{said}");
            assert!(!start.contains("--config") || said.lines().all(|line| line.starts_with('{')), "{said}");
        }
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_reload_takes_the_levels_of_other_brokers_and_names_an_unknown_word() {
    let (mut shell, mqtt, admin) = (Shell::new(), free_address(), free_address());
    let write = |filter: &str| format!("echo 'log: {{filter: \"{filter}\"}}' >next; mv next broker.yaml");
    shell.run(&write("Warning"));
    // A variable that has only a mistake leaves the filter to the file.
    let flags = format!("--listen mqtt://{mqtt} --admin {admin} --admin-allow-anonymous");
    shell.start(&format!("MQTT_BROKER_LOG=a=b mqtt-broker --config broker.yaml {flags}"));
    let connect = |id: &str| format!("mosquitto_pub -p {} -i {id} -q 1 -t a -m b", mqtt.port());
    shell.until(&connect("quiet"));
    for (filter, id) in [("error,mqtt_broker=notice", "noticed"), ("none", "hidden"), ("loud", "mistaken")] {
        shell.run(&format!("{}; curl -fsS -X POST {admin}/api/v1/reload; {}", write(filter), connect(id)));
    }
    shell.until("grep -q mistaken log");
    let log = shell.read("log");
    for words in
        ["MQTT_BROKER_LOG: \"a=b\" is invalid", "whoever reaches", "noticed", "log.filter: \"loud\" is neither"]
    {
        assert!(log.contains(words), "{words}\n{log}");
    }
    assert!(!log.contains("quiet") && !log.contains("hidden"), "{log}");
    assert!(shell.run("mqtt-broker --config broker.yaml --check-config").contains("\"loud\" is neither"));
}
