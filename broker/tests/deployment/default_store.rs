//! A broker that is told nothing about its store.

use mqtt_test_support::broker::free_address;

use crate::deployment::shell::Shell;

#[test]
#[ignore = "e2e/test processes"]
fn k1_the_bare_program_keeps_its_messages_in_the_directory_that_its_first_line_names() {
    let (mut shell, mqtt) = (Shell::new(), free_address());
    let (start, port) = (format!("mqtt-broker --listen mqtt://{mqtt}"), mqtt.port());
    shell.start(&start);
    shell.until(&format!("mosquitto_sub -p {port} -i billing -c -q 1 -t orders -E"));
    shell.run(&format!("mosquitto_pub -p {port} -q 1 -t orders -m paid"));
    shell.run(r#"head -n 1 log | grep -F "the data directory $(pwd -P)/mqtt-data""#);
    shell.fails(&start, "data directory mqtt-data is in use by another process");
    shell.kill();
    shell.start(&start);
    assert_eq!(shell.until(&format!("mosquitto_sub -p {port} -i billing -c -q 1 -t orders -C 1 -W 5")), "paid\n");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_directory_that_cannot_be_made_stops_the_start_and_memory_needs_none() {
    let (mut shell, mqtt) = (Shell::new(), free_address());
    let start = format!("mqtt-broker --listen mqtt://{mqtt}");
    shell.run("touch mqtt-data");
    for words in ["data directory mqtt-data cannot be made", "name another directory with --data-dir"] {
        shell.fails(&start, words);
    }
    shell.start(&format!("{start} --storage-url memory:"));
    shell.until(&format!("mosquitto_pub -p {} -q 1 -r -t a -m b", mqtt.port()));
}

#[test]
#[ignore = "e2e/test processes"]
fn the_image_stores_in_its_volume() {
    let dockerfile = include_str!("../../../Dockerfile.broker");
    let volume = dockerfile.lines().find_map(|line| line.strip_prefix("VOLUME /")).unwrap();
    let variables = Vec::from_iter(dockerfile.lines().filter_map(|line| line.strip_prefix("ENV "))).join(" ");
    let mut shell = Shell::new();
    shell.start(&format!("{} mqtt-broker --listen mqtt://{}", variables.replace("=/", "="), free_address()));
    shell.until(&format!("test -f {volume}/node"));
}
