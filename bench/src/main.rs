//! `mqtt-bench`: see `mqtt-bench --help`. It pins cores and reads `/proc`, so it needs Linux.

#[cfg(target_os = "linux")]
mod commands;
#[cfg(target_os = "linux")]
mod devices;

#[cfg(target_os = "linux")]
use mqtt_bench::{admin_api, instructions, loopback};

fn main() -> anyhow::Result<()> {
    #[cfg(target_os = "linux")]
    return commands::main();
    #[cfg(not(target_os = "linux"))]
    anyhow::bail!("the benchmark needs Linux");
}
