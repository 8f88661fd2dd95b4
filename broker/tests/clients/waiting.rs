//! K14: well-known clients wait on a full store, neither give up nor repeat a message, and continue by themselves.

use std::process::{Child, Command};
use std::time::Duration;

use anyhow::Result;
use mqtt_test_support::wire::{Connect, V5};

use super::{here, installed};
use crate::queues::waiting::{Full, subscribed};

/// The shortest that `mosquitto_pub` takes.
const KEEP_ALIVE_SECONDS: u64 = 5;

/// It is killed when a test fails.
struct Publisher(Child);

impl Drop for Publisher {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Each program gets the arguments of `mosquitto_pub`, publishes one message, and ends with 0 when that is acknowledged.
fn waits_and_continues(program: impl Fn() -> Command) -> Result<()> {
    let full = Full::start(1, 4, "");
    let address = full.cluster.addresses[0];
    let mut live = subscribed(address, &Connect::clean(V5, "live"), "full/#", 1);
    let mut publishers = Vec::new();
    for (version, qos) in [("mqttv311", 1), ("mqttv311", 2), ("mqttv5", 1), ("mqttv5", 2)] {
        let (name, port) = (format!("{version}-{qos}"), address.port());
        let arguments = format!(
            "-h 127.0.0.1 -p {port} -V {version} -q {qos} -k {KEEP_ALIVE_SECONDS} -t full/new -m {name} --will-topic full/will"
        );
        let publisher = Publisher(program().args(arguments.split(' ')).spawn()?);
        live.gets(&name);
        publishers.push((name, publisher));
    }
    assert!(live.is_silent_for(Duration::from_secs(2 * KEEP_ALIVE_SECONDS + 1)), "a copy or a will has come");
    for (name, Publisher(child)) in &mut publishers {
        assert_eq!(child.try_wait()?, None, "{name} has not waited");
    }

    let mut absent = full.drain();
    for (name, Publisher(child)) in &mut publishers {
        full.cluster.brokers[0].until(name, || child.try_wait().is_ok_and(|status| status.is_some()));
        assert!(child.wait()?.success(), "{name}");
    }
    let mut got = Vec::from_iter(publishers.iter().map(|_| String::from_utf8(absent.message().payload).unwrap()));
    got.sort();
    assert!(got.iter().eq(publishers.iter().map(|(name, _)| name)), "{got:?}");
    absent.nothing();
    live.nothing();
    Ok(())
}

#[test]
#[ignore = "e2e/test processes"]
fn mosquitto_pub_waits_on_a_full_store() -> Result<()> {
    waits_and_continues(|| Command::new("mosquitto_pub"))
}

#[test]
#[ignore = "e2e/soak libraries"]
fn paho_waits_on_a_full_store() -> Result<()> {
    let folder = installed()?;
    waits_and_continues(|| {
        let mut python = Command::new(folder.join("python/bin/python"));
        python.arg(here().join("paho_publish.py"));
        python
    })
}
