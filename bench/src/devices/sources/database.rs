//! PostgreSQL as the source. Its queries sleep and need no table.

use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::time::sleep;
use tokio_postgres::NoTls;

use super::{ANSWER_TIME, PASSWORD, Peak};
use crate::devices::thread::Thread;

const CONNECT_MAX: Duration = Duration::from_secs(10);
const RUNNING: &str = "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE '%AS mqtt_bench%' AND pid <> pg_backend_pid()";

/// The key `postgres` of a source.
pub(super) fn source(url: &str) -> String {
    let from =
        format!("FROM pg_sleep({}) AS mqtt_bench WHERE ${{username}} LIKE 'device-%'", ANSWER_TIME.as_secs_f64());
    let login = format!("SELECT '{PASSWORD}' AS password_hash {from}");
    let topics = format!("SELECT 'allow' AS permission, 'all' AS action, '+/' || ${{username}} AS topic {from}");
    format!(
        "postgres: {{ url: {url:?}, format: emqx, login_query: {login:?}, topics_query: {topics:?}, \
         password_hash: {{ algorithm: plain, salt_position: disable }} }}"
    )
}

/// Samples how many of those queries run at once. If a sample fails, the peak exceeds every bound.
pub(super) fn watch(url: &str, peak: &Peak) -> Result<Thread> {
    let (url, peak, (tell, told)) = (url.to_owned(), peak.clone(), mpsc::channel());
    let sample = async move {
        let (client, connection) = match tokio_postgres::connect(&url, NoTls).await {
            Ok(connected) => connected,
            Err(error) => return drop(tell.send(Err(error))),
        };
        tokio::spawn(connection);
        let _ = tell.send(Ok(()));
        while let Ok(row) = client.query_one(RUNNING, &[]).await.inspect_err(|error| eprintln!("--postgres: {error}")) {
            let before = *peak.lock();
            *peak.lock() = before.max(row.get::<_, i64>(0) as u32);
            sleep(ANSWER_TIME).await;
        }
        *peak.lock() = u32::MAX;
    };
    let thread = Thread::spawn("database", std::iter::once(sample))?;
    told.recv_timeout(CONNECT_MAX).context("--postgres does not answer")?.context("connecting to --postgres")?;
    Ok(thread)
}
