//! The page about running without Kubernetes and the files in `broker/deploy`. A machine or container is a process with an address
//! and a folder of its own.

use std::fs;

use mqtt_test_support::broker::free_address;
use mqtt_test_support::servers::{Postgres, Server as _};
use serde_yaml::Value;

use crate::deployment::shell::Shell;

const PAGE: &str = include_str!("../../../docs/src/operating/without-kubernetes.md");
const UNIT: &str = include_str!("../../deploy/mqtt-broker.service");
const COMPOSE: &str = include_str!("../../deploy/compose.yaml");
const BRIDGE: &str = include_str!("../../deploy/compose-bridge.yaml");

/// The code block of the page that has these words.
fn block(words: &str) -> &'static str {
    let found = PAGE.split("```").skip(1).step_by(2).find(|block| block.contains(words));
    found.unwrap_or_else(|| panic!("no block of the page has {words:?}")).split_once('\n').unwrap().1
}

/// Free ports for those that the texts name.
struct Network([(&'static str, u16); 3]);

impl Network {
    fn new() -> Network {
        Network(["1883", "7883", "8080"].map(|named| (named, free_address().port())))
    }

    /// A text as the machine with this number, from 1 to 3, has to have it.
    fn on(&self, machine: u8, text: &str) -> String {
        let own = format!("127.0.0.{}:", machine + 1);
        let mut text = text.replace("127.0.0.1:", &own).replace("//0.0.0.0:", &format!("//{own}"));
        text = text.replace(" 0.0.0.0:", &format!(" {own}"));
        for other in 1..=3 {
            let address = format!("127.0.0.{}", other + 1);
            text = text.replace(&format!("10.0.0.{other}"), &address);
            text = text.replace(&format!("mqtt-{other}:7883"), &format!("{address}:7883"));
        }
        for (named, port) in self.0 {
            text = text.replace(&format!(":{named}"), &format!(":{port}"));
            text = text.replace(&format!("-p {named}"), &format!("-p {port}"));
        }
        text
    }
}

/// Waits until the page's `ctl status` shows three active members.
fn until_all_run(shell: &Shell, status: &str) {
    shell.until(&format!("{status} | grep -c '^mqtt-. *active' | grep -x 3"));
}

#[test]
#[ignore = "e2e/test processes"]
fn three_machines_that_follow_the_page_pass_a_message() {
    let (mut shell, network) = (Shell::new(), Network::new());
    let on = |machine: u8, text: &str| {
        let text = network.on(machine, text).replace("/usr/local/bin/", "");
        text.replace("/etc/", &format!("vm{machine}/etc/")).replace("/var/", &format!("vm{machine}/var/"))
    };
    let setting = |key: &str| UNIT.lines().find_map(|line| line.strip_prefix(key)).unwrap();
    let config = block("advertise:");
    assert!(config.contains(&format!("data_dir: /var/lib/{}\n", setting("StateDirectory="))));
    assert!(block("useradd").contains(&format!("useradd --system {}\n", setting("User="))));

    shell.run(&on(1, block("certificates --dir")));
    fs::write(shell.path("mqtt-broker.service"), UNIT).unwrap();
    for machine in 1..=3 {
        let config = config.replace("name: mqtt-1", &format!("name: mqtt-{machine}"));
        let config = config.replace("advertise: 10.0.0.1", &format!("advertise: 10.0.0.{machine}"));
        fs::write(shell.path("broker.yaml"), on(machine, &config)).unwrap();
        let install = block("useradd").replace("mqtt-1", &format!("mqtt-{machine}")).replace("-o mqtt-broker ", "");
        let system = "useradd() { :; }; systemctl() { :; }; mkdir -p /etc/systemd/system /var/lib/mqtt-broker";
        assert_eq!(shell.run(&on(machine, &format!("{system}\n{install}"))), "the configuration is valid\n");
        shell.start(&on(machine, setting("ExecStart=")));
    }
    until_all_run(&shell, &on(2, block("mosquitto_pub").lines().next().unwrap()));
    let said = shell.until(&on(2, block("mosquitto_pub")));
    assert!(said.contains("mqtt-2") && said.ends_with("world\n"), "{said}");
}

#[test]
#[ignore = "e2e/test databases"]
fn the_services_of_the_compose_file_pass_a_message_into_a_table() {
    let (mut shell, network) = (Shell::new(), Network::new());
    let mut compose: Value = serde_yaml::from_str(COMPOSE).unwrap();
    compose.apply_merge().unwrap();
    let texts = |list: &Value| -> Vec<String> {
        list.as_sequence().into_iter().flatten().map(|one| one.as_str().unwrap().to_owned()).collect()
    };
    // A volume is a folder with its name.
    let inside = |service: &Value, text: &str| {
        texts(&service["volumes"]).iter().fold(text.to_owned(), |text, volume| {
            let parts: Vec<&str> = volume.split(':').collect();
            text.replace(parts[1], parts[0])
        })
    };
    for volume in compose["volumes"].as_mapping().unwrap().keys() {
        fs::create_dir(shell.path(volume.as_str().unwrap())).unwrap();
    }
    let setup = &compose["services"]["setup"];
    let passwd = block("compose up").lines().find(|line| line.contains("passwd")).unwrap();
    shell.run(&inside(setup, &passwd.replace("docker compose run --rm -T setup", "mqtt-broker")));
    // Every `up` runs it.
    for _ in 0..2 {
        shell.run(&inside(setup, &format!("mqtt-broker {}", texts(&setup["command"]).join(" "))));
    }

    for machine in 1..=3 {
        let service = &compose["services"][format!("mqtt-{machine}").as_str()];
        let mounted = &service["configs"][0];
        let source = compose["configs"][mounted["source"].as_str().unwrap()]["file"].as_str().unwrap();
        let config = fs::read_to_string(format!("{}/deploy/{source}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let file = format!("{machine}.yaml");
        fs::write(shell.path(&file), network.on(machine, &inside(service, &config))).unwrap();
        let variables = service["environment"].as_mapping().unwrap().iter();
        let variables: String =
            variables.map(|(name, value)| format!("{}={} ", name.as_str().unwrap(), value.as_str().unwrap())).collect();
        let arguments = texts(&service["command"]).join(" ").replace(mounted["target"].as_str().unwrap(), &file);
        let command = network.on(machine, &format!("{variables} mqtt-broker {arguments}"));
        assert_eq!(shell.run(&format!("{command} --check-config")), "the configuration is valid\n");
        shell.start(&command);
    }
    let first = &compose["services"]["mqtt-1"];
    let check = texts(&first["healthcheck"]["test"])[1..].join(" ");
    let check = check.replace(first["configs"][0]["target"].as_str().unwrap(), "1.yaml");
    shell.run("echo 'export MQTT_BROKER_ADMIN_TOKEN=$MQTT_ADMIN_TOKEN' >token.sh");
    shell.until(&format!(". token.sh; MQTT_BROKER_ADVERTISE=mqtt-1:7883 {check}"));
    let status = block("compose up").lines().find_map(|line| line.strip_prefix("docker compose exec mqtt-1 ")).unwrap();
    let clients: Vec<&str> = block("mosquitto_pub").lines().filter(|line| line.starts_with("mosquitto")).collect();
    let status = &format!(". token.sh; {status}");
    until_all_run(&shell, &network.on(1, status));
    let said = shell.until(&network.on(1, &format!("{status}\n{}", clients.join("\n"))));
    assert!(said.contains("mqtt-1") && said.ends_with("world\n"), "{said}");

    for service in ["dead-letters", "queue"] {
        let declare = texts(&compose["services"][service]["command"]).join(" ");
        shell.run(&network.on(1, &format!(". token.sh; mqtt-broker {declare}")));
    }
    let database = Postgres::start();
    let url = Postgres::url(database.address());
    let config =
        (1..=3).fold(BRIDGE.to_owned(), |text, at| text.replace(&format!("mqtt-{at}"), &format!("10.0.0.{at}")));
    let config = network.on(1, &config).replace("/run/secrets/", "");
    let config = config.replace("postgres://postgres@postgres/postgres\n    passwordFile: password", &url);
    fs::write(shell.path("bridge.yaml"), config).unwrap();
    shell.run("echo $MQTT_PASSWORD >password");
    let bridge = &compose["services"]["bridge"];
    let command =
        |words: &[String]| words.join(" ").replace(bridge["configs"][0]["target"].as_str().unwrap(), "bridge.yaml");
    shell.start(&command(&texts(&bridge["entrypoint"])));
    let publish = block("--profile bridge").lines().find(|line| line.starts_with("mosquitto_pub")).unwrap();
    shell.run(&network.on(1, &format!("{publish} -h 10.0.0.1")));
    shell.until(&format!("psql '{url}' -c 'SELECT topic FROM readings' | grep plant/oven"));
    shell.run(&command(&texts(&bridge["healthcheck"]["test"])[1..]));
}
