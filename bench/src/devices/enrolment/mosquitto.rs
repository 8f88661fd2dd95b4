//! The same for one Mosquitto with its dynamic security plugin. It has no import, so its users are in its file when it starts.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use mqtt_bench::wire;
use tokio::time::timeout;

use super::{FEW, Options, compared, median_time, runtime};
use crate::devices::connection::{Connection, Login};
use crate::devices::nodes::Process;

const ADMIN: Login<'static> = Login { user: "admin", password: "secret" };
/// The hash of that password, which all users have.
const HASH: &str = r#""iterations":101,"salt":"yDKYq39lJfQylLTx",
    "password":"kJ5vw9Rw0rXXtZVCOTG/EoCkHEdvDb6wTujwiLMmcmbwq0WAQUPh0sYy476ImCLhIJyu4fJ5ELRnv2Wex0D7uQ==""#;
const ROLES: &str = r#""defaultACLAccess":{"publishClientReceive":true},"roles":[{"rolename":"device","acls":[]},{"rolename":"admin","acls":[
    {"acltype":"publishClientSend","topic":"$CONTROL/#","allow":true},{"acltype":"publishClientReceive","topic":"$CONTROL/#","allow":true},
    {"acltype":"subscribePattern","topic":"$CONTROL/#","allow":true}]}]"#;

struct Figures {
    start: Duration,
    resident_bytes: u64,
    one_more: Duration,
}

pub(super) fn measure(folder: &Path, options: &Options) -> Result<()> {
    let users = options.mosquitto_users;
    let (few, many) = (with_users(folder, options, FEW)?, with_users(folder, options, FEW + users)?);
    let bytes = many.resident_bytes.saturating_sub(few.resident_bytes) / u64::from(users);
    println!("Mosquitto starts with {} users in {:.1?}, and takes {bytes} bytes for each", FEW + users, many.start);
    println!("one more user of Mosquitto: {}", compared(few.one_more, many.one_more, users));
    Ok(())
}

fn with_users(folder: &Path, options: &Options, count: u32) -> Result<Figures> {
    let (mut process, begun, runtime) = (spawn(folder, options, count)?, Instant::now(), runtime()?);
    let (address, patience) =
        (([127, 0, 0, 1], options.nodes.port).into(), Duration::from_secs(options.nodes.deadline.into()));
    let mut connection = loop {
        let opened = runtime.block_on(async {
            timeout(patience, Connection::open_as(0, address, "admin", false, Some(ADMIN))).await
        })?;
        match opened {
            Ok(connection) => break connection,
            Err(failure) => ensure!(
                begun.elapsed() < patience && process.0.try_wait()?.is_none(),
                "Mosquitto does not start: {failure}"
            ),
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    let (start, status) = (begun.elapsed(), fs::read_to_string(format!("/proc/{}/status", process.0.id()))?);
    let resident_kib =
        status.split_once("VmRSS:").and_then(|(_, rest)| rest.split_whitespace().next()?.parse::<u64>().ok());
    connection.subscribe(&["$CONTROL/dynamic-security/v1/response"]);
    let one_more = median_time(|number| {
        let command = format!(
            r#"{{"command":"createClient","username":"late-{number}","password":"p","roles":[{{"rolename":"device"}}]}}"#
        );
        connection.publish("$CONTROL/dynamic-security/v1", format!(r#"{{"commands":[{command}]}}"#).as_bytes(), 0);
        loop {
            let packet = runtime
                .block_on(async { timeout(patience, connection.receive()).await })?
                .map_err(|failure| anyhow!(failure))?;
            if wire::kind(&packet) == wire::PUBLISH {
                let response = String::from_utf8_lossy(&packet);
                ensure!(!response.contains("error"), "Mosquitto answers {response:?}");
                return Ok(());
            }
        }
    })?;
    Ok(Figures { start, resident_bytes: resident_kib.context("Mosquitto has no memory")? << 10, one_more })
}

fn spawn(folder: &Path, options: &Options, count: u32) -> Result<Process> {
    let of_debian = format!("/usr/lib/{}-linux-gnu/mosquitto_dynamic_security.so", std::env::consts::ARCH);
    let plugin = options.plugin.clone().unwrap_or(of_debian.into());
    let plugin =
        plugin.canonicalize().with_context(|| format!("{}: install mosquitto, or give --plugin", plugin.display()))?;
    let client =
        |name: &str, role: &str| format!(r#"{{"username":"{name}",{HASH},"roles":[{{"rolename":"{role}"}}]}}"#);
    let clients =
        (0..count).map(|number| client(&format!("device-{number:07}"), "device")).chain([client("admin", "admin")]);
    fs::write(
        folder.join("security.json"),
        format!(r#"{{{ROLES},"clients":[{}]}}"#, Vec::from_iter(clients).join(",")),
    )?;
    let (port, plugin) = (options.nodes.port, plugin.display());
    let config = format!(
        "user root\nset_tcp_nodelay true\nlistener {port} 127.0.0.1\nplugin {plugin}\nplugin_opt_config_file security.json\n"
    );
    fs::write(folder.join("mosquitto.conf"), config)?;
    Process::spawn(
        Command::new("/usr/sbin/mosquitto").args(["-c", "mosquitto.conf"]).current_dir(folder).stderr(Stdio::null()),
    )
}
