//! The TLS sessions that clients may resume. rustls verifies no certificate when it resumes one, so all are forgotten once a
//! certificate in one of them has expired. Its client then makes a full handshake, in which it can present a renewed one.

use std::sync::{Arc, Mutex};

use mqtt_runtime::mutex::lock;
use rustls::server::{ServerSessionMemoryCache, StoresServerSessions};
use rustls_pki_types::UnixTime;

/// As many as rustls keeps by default.
const SESSIONS_MAX: usize = 256;

/// The cache, and when it ends in seconds since 1970.
#[derive(Debug, Default)]
pub(super) struct Sessions(Mutex<Option<(Arc<ServerSessionMemoryCache>, u64)>>);

impl Sessions {
    /// The sessions that exist now are not resumed from this time on.
    pub(super) fn end_by(&self, time: u64) {
        if let Some((_, end)) = &mut *lock(&self.0) {
            *end = time.min(*end);
        }
    }

    fn current(&self) -> Arc<ServerSessionMemoryCache> {
        let mut cache = lock(&self.0);
        cache.take_if(|(_, end)| *end <= UnixTime::now().as_secs());
        cache.get_or_insert_with(|| (ServerSessionMemoryCache::new(SESSIONS_MAX), u64::MAX)).0.clone()
    }
}

impl StoresServerSessions for Sessions {
    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> bool {
        self.current().put(key, value)
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.current().get(key)
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.current().take(key)
    }

    fn can_cache(&self) -> bool {
        true
    }
}
