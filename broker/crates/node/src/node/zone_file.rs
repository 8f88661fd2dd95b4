//! The zone from a file that may be written shortly after the process has started, as the downward API of Kubernetes does.
//!
//! A node announces its zone when it joins, and to join again would disconnect its clients. So the file is read once, before the start.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use mqtt_runtime::bounded_file;
use tokio::time::{Instant, sleep};

use crate::config::flags::Run;
use crate::limits::{VALUE_FILE_BYTES_MAX, ZONE_FILE_TIMEOUT};

/// The content of the file where the zone is unknown.
const NO_ZONE: &str = "-";
/// How often an empty file is read again.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The options with the zone from `--zone-file`, unless `--zone` is given.
///
/// # Errors
/// If the file exists and cannot be read.
pub async fn with_zone_from_file(mut run: Run) -> Result<Run> {
    if let (None, Some(file)) = (&run.zone, &run.zone_file) {
        let timeout = if run.check_config { Duration::ZERO } else { ZONE_FILE_TIMEOUT };
        let zone = wait_for(file, timeout).await;
        run.zone = zone.with_context(|| format!("--zone-file (or MQTT_BROKER_ZONE_FILE): {}", file.display()))?;
    }
    Ok(run)
}

async fn wait_for(file: &Path, timeout: Duration) -> std::io::Result<Option<String>> {
    let deadline = Instant::now() + timeout;
    loop {
        let text = match bounded_file::read_to_string(file, VALUE_FILE_BYTES_MAX) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            read => read?,
        };
        match text.trim() {
            NO_ZONE => return Ok(None),
            "" if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            "" => {
                tracing::warn!(file = %file.display(), "the zone file is missing or empty; starting without its zone");
                return Ok(None);
            }
            zone => return Ok(Some(zone.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The zone, and the time until it is known, if an empty file gets this text after one second.
    async fn zone(flag: Option<&str>, text: &'static str) -> (Option<String>, u64) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let run = Run { zone: flag.map(str::to_owned), zone_file: Some(file.path().into()), ..Run::default() };
        let began = Instant::now();
        let read = async { (with_zone_from_file(run).await.unwrap().zone, began.elapsed().as_secs()) };
        let write = async {
            sleep(Duration::from_secs(1)).await;
            std::fs::write(file.path(), text).unwrap();
        };
        tokio::join!(read, write).0
    }

    #[tokio::test(start_paused = true)]
    async fn the_start_waits_until_the_file_is_written_and_not_forever() {
        assert_eq!(zone(None, "a\n").await, (Some("a".to_owned()), 1));
        assert_eq!(zone(None, NO_ZONE).await, (None, 1));
        assert_eq!(zone(None, "").await, (None, ZONE_FILE_TIMEOUT.as_secs()));
        assert_eq!(zone(Some("b"), "a").await, (Some("b".to_owned()), 0));
    }
}
