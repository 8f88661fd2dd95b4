//! The rate limits of users who publish by HTTP. A worker forgets what a user has sent when its last connection ends, which here is
//! after each message.

use std::collections::BTreeMap;
use std::sync::Mutex;

use mqtt_runtime::mutex::lock;
use mqtt_runtime::rate::{SendRate, Sent};

/// Has at most the users that an access control list has limited.
#[derive(Default)]
pub(super) struct Rates(Mutex<BTreeMap<String, Usage>>);

#[derive(Default)]
struct Usage {
    sent: Sent,
    paused_until_ms: u64,
}

impl Rates {
    /// Counts a message. False, without counting it, while a client of this user would be paused.
    pub(super) fn admit(&self, user: &str, rate: SendRate, bytes: u64, now_ms: u64) -> bool {
        if rate.is_unlimited() {
            return true;
        }
        let mut users = lock(&self.0);
        let usage = users.entry(user.to_owned()).or_default();
        if now_ms < usage.paused_until_ms {
            return false;
        }
        usage.paused_until_ms = now_ms + rate.count(&usage.sent, 1, bytes, now_ms);
        true
    }
}
