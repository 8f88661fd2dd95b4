//! Upper bounds of elapsed time.

use std::time::Duration;

/// The tight bound with `TIMED=1`, which is for a quiet machine; otherwise the generous one, which must still be shorter than the
/// wrong behaviour would take.
pub fn bound(tight_ms: u64, generous_ms: u64) -> Duration {
    let is_timed = std::env::var_os("TIMED").is_some_and(|value| value == "1");
    Duration::from_millis(if is_timed { tight_ms } else { generous_ms })
}
