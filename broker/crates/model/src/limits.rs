//! Limits that several crates obey.

use std::time::Duration;

/// The largest packet that a client can be allowed to send (`limits.packet_bytes_max`).
pub const LARGEST_PACKET_BYTES: usize = 16 << 20;
/// Levels of a topic name or filter. More are refused: 0x90 Topic Name invalid, 0x8F Topic Filter invalid.
pub const TOPIC_LEVELS_MAX: usize = 128;
/// Bytes of the names on one page of the topic tree, unless it has only one. The next page has the rest.
pub const LEVEL_PAGE_BYTES_MAX: usize = 128 << 10;

/// Milliseconds for which live messages wait behind the retained messages of a new subscription. After that, and when half of
/// `limits.waiting_items_max` or `limits.waiting_bytes_max` wait, they are sent, and the remaining retained messages follow them.
pub const RETAINED_FIRST_MS: u64 = 1_500;

/// The captures of a backup end when nobody has asked about them for so long.
pub const CAPTURE_IDLE_MAX: Duration = Duration::from_secs(60);
