//! The bounds on the way to and from Kafka. `docs/src/bridges-kafka.md` lists those that a user can meet.

use std::time::Duration;

/// How long the bridge waits for each answer of Kafka.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a thread that waits for an answer looks whether Kafka has refused the login.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a record may take to be delivered, unless `message.timeout.ms` is set.
pub(super) const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// When Kafka aborts the transaction of a dead bridge, which holds up consumers, unless `transaction.timeout.ms` is set.
pub(super) const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(40);
/// How long a failed transaction waits for its abort. The next producer aborts it otherwise.
pub(super) const ABORT_TIMEOUT: Duration = Duration::from_secs(1);
/// An open transaction in the topic of positions that lasts so long may be that of a predecessor.
pub(super) const OPEN_TRANSACTION_GRACE_PERIOD: Duration = Duration::from_millis(300);
/// How often an inbound bridge commits its offsets. What it has published since comes again after a crash.
pub(super) const COMMIT_INTERVAL: Duration = Duration::from_millis(500);
/// How often it commits offsets that have not changed.
pub(super) const RECOMMIT_INTERVAL: Duration = Duration::from_secs(600);

/// Bytes of a record, unless `message.max.bytes` is set: more than any message has, so that the topic's limit decides.
pub(super) const RECORD_BYTES_MAX: usize = 17 << 20;
/// Bytes of a record batch, unless `batch.size` is set. It falls if a topic takes less.
pub(super) const RECORD_BATCH_BYTES_MAX: usize = 1_000_000;
/// Messages that one attempt offers as evidence against a doubted one. Each refusal costs a producer.
pub(super) const WITNESSES_MAX: usize = 3;
/// Large batches in memory at a time, each both in the bridge and in librdkafka.
pub(super) const LARGE_BATCHES_MAX: usize = 4;
/// A batch with more bytes is large.
pub(super) const SMALL_BATCH_BYTES_MAX: usize = 32 << 10;
/// Bytes of one fetch, and of the records that a consumer keeps ready. A single record batch may be larger.
pub(super) const FETCH_BYTES_MAX: usize = 1 << 20;
/// Bytes of the records that the consuming thread hands to the event loop at once.
pub(super) const HANDFUL_BYTES_MAX: usize = 512 << 10;
/// What each of them counts besides its content.
pub(super) const RECORD_OVERHEAD_BYTES: usize = 200;
/// Heaps of the C library's allocator.
pub(super) const ARENAS_MAX: i32 = 2;
/// Bytes of the name of a Kafka topic.
pub(super) const TOPIC_NAME_BYTES_MAX: usize = 249;

const _: () = assert!(DELIVERY_TIMEOUT.as_secs() < TRANSACTION_TIMEOUT.as_secs(), "librdkafka demands it");
