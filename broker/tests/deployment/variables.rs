//! A broker that is configured by environment variables, as in a container.

use crate::deployment::shell::Shell;

/// The command of the image, as a check.
fn check_in_image() -> String {
    let dockerfile = include_str!("../../../Dockerfile.broker");
    let arguments = dockerfile.lines().find_map(|line| line.strip_prefix("CMD ")).unwrap();
    format!("mqtt-broker {} --check-config", serde_json::from_str::<Vec<String>>(arguments).unwrap().join(" "))
}

#[test]
#[ignore = "e2e/test processes"]
fn the_listener_of_the_image_gives_way_to_a_variable_and_to_a_file() {
    let (shell, check) = (Shell::new(), check_in_image());
    shell.fails(&check, "0.0.0.0:1883");
    shell.fails(&format!("MQTT_BROKER_LISTEN=mqtts://0.0.0.0:8883 {check}"), "give a certificate");
    shell.run(r#"echo 'listeners: [{url: "mqtts://0.0.0.0:8883"}]' >tls.yaml; echo 'node: {name: a}' >none.yaml"#);
    shell.fails(&format!("MQTT_BROKER_CONFIG=tls.yaml {check}"), "give a certificate");
    shell.fails(&format!("MQTT_BROKER_CONFIG=none.yaml {check}"), "0.0.0.0:1883");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_switch_takes_the_usual_spellings() {
    let (shell, check) = (Shell::new(), check_in_image());
    for (value, is_on) in [("1", true), ("Yes", true), ("TRUE", true), ("0", false), ("off", false), ("maybe", false)] {
        assert_eq!(shell.attempt(&format!("MQTT_BROKER_ALLOW_ANONYMOUS={value} {check}")).is_ok(), is_on, "{value}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_mistyped_variable_gets_a_warning_and_those_of_kubernetes_get_none() {
    let injected = "MQTT_BROKER_SERVICE_HOST=10.0.0.1 MQTT_BROKER_SERVICE_PORT_MQTT=1883 MQTT_BROKER_PORT=tcp://10.0.0.1:1883 \
                    MQTT_BROKER_PORT_1883_TCP_ADDR=10.0.0.1 MQTT_BROKER_ADMIN_PORT=tcp://10.0.0.2:8080 MQTT_BROKER_WORKERS=1";
    let said = Shell::new().run(&format!("{injected} MQTT_BROKER_DATADIR=secret mqtt-broker --check-config 2>&1"));
    let warning = r#""MQTT_BROKER_DATADIR" is unknown, and is ignored; the nearest known one is MQTT_BROKER_DATA_DIR"#;
    assert!(said.contains(warning) && said.matches("is unknown").count() == 1 && !said.contains("secret"), "{said}");
}
