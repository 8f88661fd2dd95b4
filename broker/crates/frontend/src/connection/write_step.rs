//! How much a socket is given at a time. No answer can overtake what the kernel or TLS has taken, so on a slow path that must be little.

use crate::limits::{
    FAST_PATH_BYTES_PER_SECOND, UNMEASURED_BYTES_MAX, UNSENT_MS, WRITE_STEP_BYTES_MAX, WRITE_STEP_BYTES_MIN,
};
use crate::transport::Path;

/// The bytes of one write, which are also the limit of the socket's unsent bytes. A connection has one byte for it, so this is their
/// logarithm, or one of the two constants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WriteStep(u8);

impl WriteStep {
    /// The socket gets all that it takes.
    const UNLIMITED: WriteStep = WriteStep(0);
    /// The same, until the connection has been sent [`UNMEASURED_BYTES_MAX`].
    pub(crate) const UNMEASURED: WriteStep = WriteStep(1);

    /// Its size; `None` if there is no limit.
    pub(crate) fn bytes(self) -> Option<usize> {
        (self.0 > WriteStep::UNMEASURED.0).then(|| 1 << self.0)
    }

    /// Whether a write of `count` bytes after `bytes_sent` would complete a step. Other writes need no look at the socket.
    #[inline]
    pub(crate) fn is_completed_by(self, bytes_sent: u64, count: usize) -> bool {
        self != WriteStep::UNLIMITED && {
            let bytes = self.bytes().unwrap_or(UNMEASURED_BYTES_MAX);
            (bytes_sent as usize & (bytes - 1)) + count >= bytes
        }
    }

    /// The step after this one on a path.
    pub(crate) fn next(self, path: Option<Path>) -> WriteStep {
        let Some(path) = path.filter(|path| path.bytes_per_second < FAST_PATH_BYTES_PER_SECOND) else {
            return WriteStep::UNLIMITED;
        };
        let mut bytes = path.bytes_per_second * UNSENT_MS / 1000;
        if self != WriteStep::UNLIMITED {
            // A narrow path with a short round trip seems fast until it is loaded.
            bytes = bytes.min(path.window_bytes);
        }
        match bytes.max(WRITE_STEP_BYTES_MIN).ilog2() {
            power if power > WRITE_STEP_BYTES_MAX.ilog2() => WriteStep::UNLIMITED,
            power => WriteStep(power as u8),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(step: WriteStep, segments: u64, round_trip_us: u64) -> Option<usize> {
        let window_bytes = segments * 1448;
        step.next(Some(Path { window_bytes, bytes_per_second: window_bytes * 1_000_000 / round_trip_us })).bytes()
    }

    #[test]
    fn a_step_follows_the_rate_of_the_path_and_a_fast_path_has_none() {
        let first = WriteStep::UNMEASURED;
        assert_eq!(after(first, 10, 600_000), Some(4 << 10), "a satellite");
        assert_eq!(after(first, 4, 2_000_000), Some(2 << 10), "the same under load");
        assert_eq!(after(first, 10, 20_000), Some(8 << 10), "not yet loaded");
        assert_eq!(after(first, 100, 20_000), None, "it has carried a large window");
        assert_eq!(after(first, 10, 500), None, "a local network");
        assert_eq!(after(WriteStep::UNLIMITED, 10, 20_000), None, "idle, and as fast as before");
        assert_eq!(after(WriteStep::UNLIMITED, 4, 2_000_000), Some(2 << 10), "it has become slow");
        assert_eq!(first.next(None), WriteStep::UNLIMITED);
    }

    #[test]
    fn small_writes_complete_one_step_for_each_of_its_size() {
        let completing = (0..4096).filter(|write| WriteStep::UNMEASURED.is_completed_by(write * 10, 10));
        assert_eq!(completing.count(), 10);
        assert!(!WriteStep::UNLIMITED.is_completed_by(0, 1 << 20));
    }
}
