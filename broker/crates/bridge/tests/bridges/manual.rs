//! Runs the walk of the manual's page.

use std::fs;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use mqtt_test_support::ports::free_local_port;
use mqtt_test_support::process::kill_group;
use mqtt_test_support::servers::{Postgres, Server as _};

use crate::scene::program;

const PAGE: &str = include_str!("../../../../../docs/src/bridges.md");

fn blocks(tag: &str) -> String {
    PAGE.split("```").filter_map(|block| block.strip_prefix(tag)?.strip_prefix('\n')).collect()
}

#[test]
#[ignore = "e2e/test databases"]
fn the_walk_prints_what_the_page_says() {
    let (database, folder, port) = (Postgres::start(), tempfile::tempdir().unwrap(), free_local_port());
    let inside = |name: &str| folder.path().join(name);
    fs::create_dir_all(inside("target/release")).unwrap();
    symlink(mqtt_test_support::broker::program(), inside("target/release/mqtt-broker")).unwrap();
    symlink(program(), inside("target/release/mqtt-bridge")).unwrap();
    let here = |text: String| {
        text.replace("2883", "<admin>")
            .replace("1883", &port.to_string())
            .replace("<admin>", &(port + 1000).to_string())
    };
    let (mut shell, log) = (Command::new("timeout"), fs::File::create(inside("output")).unwrap());
    shell.args(["120", "bash", "-euc", &here(blocks("sh,database"))]).env("DATABASE_URL", database.own_url());
    let mut child =
        shell.current_dir(folder.path()).process_group(0).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
    let status = child.wait().unwrap();
    kill_group(child.id());
    let (printed, expected) = (fs::read_to_string(inside("output")).unwrap(), here(blocks("text,output")));
    assert!(status.success() && expected.lines().count() >= 10, "{printed}");
    expected.lines().for_each(|line| assert!(printed.contains(line), "{line:?} is not in\n{printed}"));
}
