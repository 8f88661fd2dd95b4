//! The bounds that are not [options](crate::Options).

use std::time::Duration;

/// Bytes of a string or of binary data in a packet.
pub(crate) const FIELD_BYTES_MAX: usize = u16::MAX as usize;
/// Bytes of the largest packet that MQTT can express.
pub(crate) const PACKET_BYTES_MAX: usize = 5 + 268_435_455;

/// SUBSCRIBE and UNSUBSCRIBE packets without an answer. They have the highest packet ids; one more is refused.
pub(crate) const REQUESTS_MAX: u16 = 1024;
/// The highest packet id of a PUBLISH, and so the most messages in flight.
pub(crate) const PUBLISH_ID_MAX: u16 = u16::MAX - REQUESTS_MAX;

/// Bytes of acknowledgements and other control packets that wait for the stream. At the limit, nothing more is read.
pub(crate) const CONTROL_BYTES_MAX: usize = 1 << 20;
/// One write takes messages until it has so many bytes, and one read has room for so many.
pub(crate) const BATCH_BYTES: usize = 64 << 10;
/// After a packet with more bytes, the buffer that has held it is freed.
pub(crate) const KEPT_INPUT_BYTES_MAX: usize = 512 << 10;
/// How long a write is put off while packets that have already arrived are handed to the caller.
pub(crate) const BATCH_DELAY: Duration = Duration::from_millis(1);

const _: () = assert!(
    CONTROL_BYTES_MAX > 2 * 5 * u16::MAX as usize,
    "a broker that writes without reading runs out of packet ids before the client stops reading"
);
