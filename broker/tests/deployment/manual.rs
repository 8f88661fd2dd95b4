//! The page about running without Kubernetes and the files in `broker/deploy`. A machine or container is a process with an address
//! and a folder of its own.

use std::fs;

use mqtt_test_support::broker::free_address;
use serde_yaml::Value;

use crate::deployment::shell::Shell;

const PAGE: &str = include_str!("../../../docs/src/operating/without-kubernetes.md");
const UNIT: &str = include_str!("../../deploy/mqtt-broker.service");
const COMPOSE: &str = include_str!("../../deploy/compose.yaml");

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
#[ignore = "e2e/test processes"]
fn the_services_of_the_compose_file_pass_a_message() {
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
    let status = block("compose up").lines().find_map(|line| line.strip_prefix("docker compose exec mqtt-1 ")).unwrap();
    let clients: Vec<&str> = block("mosquitto_pub").lines().filter(|line| line.starts_with("mosquitto")).collect();
    until_all_run(&shell, &network.on(1, status));
    let said = shell.until(&network.on(1, &format!("{status}\n{}", clients.join("\n"))));
    assert!(said.contains("mqtt-1") && said.ends_with("world\n"), "{said}");
}
