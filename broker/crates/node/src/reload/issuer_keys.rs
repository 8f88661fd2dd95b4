//! Fetches the public keys of issuers from their URLs: regularly, and when a token names a key that is not known.

use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::FutureExt as _;
use mqtt_auth::{Issuer, KeySet, KeySource, Policy};
use mqtt_http::HttpClient;
use mqtt_runtime::pem;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::limits::{TOKEN_KEYS_BYTES_MAX, TOKEN_KEYS_PAUSE, TOKEN_KEYS_TIMEOUT};

/// Starts a task for each issuer with a URL that has none yet. It ends when the issuer is no longer configured.
pub(super) fn follow(policy: &watch::Sender<Arc<Policy>>, followed: &mut Vec<Weak<Issuer>>) {
    followed.retain(|issuer| issuer.strong_count() > 0);
    for issuer in policy.borrow().sources.issuers() {
        let is_followed = followed.iter().any(|known| known.as_ptr() == Arc::as_ptr(issuer));
        if let (KeySource::Url { refresh, .. }, false) = (&issuer.settings.keys, is_followed) {
            followed.push(Arc::downgrade(issuer));
            tokio::spawn(renew(Arc::downgrade(issuer), *refresh, policy.clone()));
        }
    }
}

async fn renew(issuer: Weak<Issuer>, refresh: Duration, policy: watch::Sender<Arc<Policy>>) {
    let mut is_for_token = false;
    while let Some(known) = issuer.upgrade() {
        let KeySource::Url { url, ca_file, .. } = &known.settings.keys else { return };
        let missed = known.missed();
        // This request serves every token that has come so far.
        missed.notified().now_or_never();
        known.begin_fetch();
        let fetched = fetch(url, ca_file.as_deref()).await;
        let (pause, next) = match &fetched {
            Ok(_) if is_for_token => (TOKEN_KEYS_PAUSE, refresh),
            Ok(_) => (Duration::ZERO, refresh),
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(url, error, "cannot fetch the keys of an issuer of tokens; the last ones stay in force");
                (TOKEN_KEYS_PAUSE, refresh.min(TOKEN_KEYS_PAUSE * 2))
            }
        };
        let before = known.keys();
        // Not on this thread, which accepts connections.
        tokio::task::spawn_blocking(known.end_fetch(fetched.ok()));
        // The workers then look for clients whose key is gone.
        policy.send_if_modified(|_| known.keys() != before);
        drop(known);
        sleep(pause).await;
        is_for_token = tokio::select! {
            biased;
            () = missed.notified() => true,
            () = sleep(next.saturating_sub(pause)) => false,
        };
    }
}

async fn fetch(url: &str, ca_file: Option<&Path>) -> Result<KeySet> {
    // Each time, because the file of the authority may have changed.
    let client = HttpClient::new(ca_file.map(pem::authorities).transpose()?)?;
    let text = client.fetch_json(url, TOKEN_KEYS_BYTES_MAX, TOKEN_KEYS_TIMEOUT).await?;
    KeySet::parse(&text).map_err(anyhow::Error::msg).context("the answer")
}
