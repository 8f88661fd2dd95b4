//! What an administrator does at night, by the API and by `ctl`, on real processes: one module for each job.

mod bans;
mod clients;
mod monitoring;
mod publish;
mod sessions;
mod terminal;
mod topics;

use std::process::{Command, Stdio};

use mqtt_test_support::broker::{self, Broker};

/// What `ctl` has printed; if it has failed, that and its error.
fn ctl(broker: &Broker, arguments: &[&str]) -> Result<String, String> {
    let mut command = Command::new(broker::program());
    command.args(["ctl", "--config"]).arg(broker.path("broker.yaml")).args(arguments).stdin(Stdio::null());
    let done = command.output().unwrap();
    let [output, error] = [done.stdout, done.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    if done.status.success() { Ok(output) } else { Err(output + &error) }
}
