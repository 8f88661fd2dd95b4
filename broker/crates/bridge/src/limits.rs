//! The bounds of the bridge. `docs/src/bridges.md` lists those that a user can meet.

use std::time::Duration;

use mqtt_client::Backoff;

/// The pauses after failures, of the broker and of the target.
pub(crate) const BACKOFF: Backoff = Backoff { first: Duration::from_millis(100), max: Duration::from_secs(5) };
/// How long each step of connecting and subscribing to a broker may take.
pub(crate) const BROKER_TIMEOUT_MAX: Duration = Duration::from_secs(60);
/// The same for the bridge's own broker until a step has timed out, so that it soon finds another node.
pub(crate) const BROKER_TIMEOUT: Duration = Duration::from_secs(10);
/// A broker that is silent for so long has failed, unless the handshake has shown that the link is slower.
pub(crate) const BROKER_SILENCE_MAX: Duration = Duration::from_secs(20);
/// How long a stop waits for the batches that are being written.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// How often an idle reader looks whether its target answers and still has its position.
pub(crate) const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Pages of one partition that are not acknowledged: the Receive Maximum.
pub(crate) const PAGES_IN_FLIGHT_MAX: u16 = 32;
/// Bytes of pages that a reader holds. Only one reader at a time goes beyond it, for a single page.
pub(crate) const READER_BYTES_MAX: usize = 3 << 19;
/// Bytes of a page. The largest message that any broker takes has 16 MiB.
pub(crate) const PAGE_BYTES_MAX: u32 = 17 << 20;
/// A batch takes no further page when it has so many messages.
pub(crate) const BATCH_MESSAGES_MAX: usize = 8_000;

/// Histories of a partition that a position remembers.
pub(crate) const HISTORIES_MAX: usize = mqtt_pages::HISTORIES_MAX;
/// Rejections and redrives that a position keeps although they are committed, for a broker that is restored to a time before that.
pub(crate) const COMMITTED_REJECTIONS_MAX: usize = 1_000;
/// Different reasons in one batch. Further messages are rejected for a common one.
pub(crate) const REASONS_MAX: usize = 1_000;
/// Bytes of a value that a reason quotes.
pub(crate) const QUOTED_BYTES_MAX: usize = 60;

/// Messages that are likely at fault and are rejected without evidence, until the target accepts one.
pub(crate) const REJECTIONS_IN_A_ROW_MAX: usize = 100;
/// From so many rejections in a row on, the status says that every message is rejected.
pub(crate) const REJECTIONS_IN_A_ROW_NOTED: usize = 20;
/// Messages that one attempt offers to a target that refuses all.
pub(crate) const DOUBTS_MAX: usize = 50;
/// How often a target has to refuse a message with an unknown code, after it has taken a later one.
pub(crate) const CONFIRMATIONS_MIN: u32 = 3;
/// How long a target has to keep refusing a message with an unknown code before that message is rejected.
pub(crate) const CONFIRMATION_TIME_MIN: Duration = Duration::from_secs(2);
/// The longest pause between two attempts at a message that further refusals would reject.
pub(crate) const CONFIRMATION_PAUSE_MAX: Duration = Duration::from_secs(1);
/// For how long an accepted message and a confirmed code are evidence against further messages.
pub(crate) const EVIDENCE_AGE_MAX: Duration = Duration::from_secs(30);
/// How long a message waits for a place in the target, such as a partition of a table, after a later one was accepted.
pub(crate) const STRAY_WAIT: Duration = Duration::from_secs(300);
/// For how long such a dead letter spares further ones that wait.
pub(crate) const STRAY_EVIDENCE_AGE_MAX: Duration = Duration::from_secs(3_600);
/// How long a reader with a doubted message waits for the pages behind it.
pub(crate) const LOOK_AHEAD_TIME: Duration = Duration::from_millis(100);
/// Positions under other names that a reader tries when its own is missing.
pub(crate) const EARLIER_POSITIONS_MAX: usize = 8;

/// Bytes of the rows or records of one message: the largest payload, as text and as bytes.
pub(crate) const OUTPUT_BYTES_MAX: usize = 33 << 20;
/// Bytes of a text as JSON, in which a control character takes six.
pub(crate) const ESCAPED_BYTES_MAX: usize = 20 << 20;
/// Elements of the list of `each`.
pub(crate) const ELEMENTS_MAX: usize = 10_000;
/// The rows or records of those elements may have so many times the bytes of their message, and so many more.
pub(crate) const ELEMENTS_GROWTH_MAX: (usize, usize) = (64, 8 << 10);

/// Bytes of an expression.
pub(crate) const EXPRESSION_BYTES_MAX: usize = 4_096;
/// Steps of all loops in one evaluation of an expression.
pub(crate) const ITERATIONS_MAX: u64 = 10_000;
/// Members of a JSON object or array into which an expression looks, and values in a part with which it computes.
pub(crate) const JSON_VALUES_MAX: usize = 50_000;
/// Levels of such a part.
pub(crate) const JSON_DEPTH_MAX: usize = 32;

/// Connections to a database, and so batches that are written at the same time.
pub(crate) const DATABASE_CONNECTIONS_MAX: usize = 4;
/// How far the timeout for a connection to a database grows on a slow link.
pub(crate) const DATABASE_CONNECT_TIMEOUT_MAX: Duration = Duration::from_secs(60);
/// How long the bridge keeps to the connections that it has, after the database has refused a further one.
pub(crate) const DATABASE_GROWTH_PAUSE: Duration = Duration::from_secs(60);
/// A connection is closed after a statement with so many bytes, since the driver keeps buffers of that size.
pub(crate) const DATABASE_BUFFER_BYTES_MAX: usize = 3 << 20;
/// Statements of one transaction that are sent before the first of them is answered.
pub(crate) const STATEMENTS_IN_FLIGHT_MAX: usize = 64;
/// The server ends a transaction whose bridge has been silent for so long, which frees its locks.
pub(crate) const TRANSACTION_IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a statement waits for a lock.
pub(crate) const LOCK_TIMEOUT: Duration = Duration::from_secs(8);
/// How long the server works on a statement. After that, transactions get fewer rows.
pub(crate) const STATEMENT_TIMEOUT: Duration = Duration::from_secs(12);
/// How long the bridge waits for an answer, once no bytes leave any more.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// That timeout grows by a second for so many bytes of the statement.
pub(crate) const DATABASE_BYTES_PER_SECOND_MIN: usize = 64 << 10;
/// The link to a database is slow if the bytes of a statement are still leaving after so long.
pub(crate) const SLOW_STATEMENT_TRANSFER: Duration = Duration::from_secs(5);
/// The types of a table's columns are read again when they are so old.
pub(crate) const DESCRIPTION_AGE_MAX: Duration = Duration::from_secs(1);

/// Messages to another broker that are not acknowledged, unless `inFlight` says otherwise.
pub(crate) const MQTT_IN_FLIGHT_DEFAULT: usize = 256;
/// Batches whose messages are on their way to another broker.
pub(crate) const MQTT_BATCHES_MAX: usize = 4;
/// Inbound messages that the broker has not acknowledged, and the Receive Maximum at another broker.
pub(crate) const INBOUND_IN_FLIGHT_MAX: usize = 1_024;
/// A source reads no further message while the inlet has so many bytes.
pub(crate) const INBOUND_BYTES_MAX: usize = 8 << 20;
/// What a message that waits takes beside its own bytes.
pub(crate) const MESSAGE_OVERHEAD_BYTES: usize = 256;
/// A link sends no further message while so many bytes are in flight. At 8 MiB, a full broker would not read its PINGREQ either.
pub(crate) const LINK_BYTES_IN_FLIGHT_MAX: usize = 6 << 20;
/// After so long without a PUBACK, the status says that a link waits for a broker that may be full.
pub(crate) const ACKNOWLEDGEMENT_DELAY_NOTED: Duration = Duration::from_secs(10);
/// How long a link waits for the next PUBACK of a broker that may discard messages.
pub(crate) const ACKNOWLEDGEMENT_TIMEOUT: Duration = Duration::from_secs(60);
/// That timeout grows by a second for so many bytes in flight.
pub(crate) const LINK_BYTES_PER_SECOND_MIN: usize = 4 << 10;
/// How often the bridge looks whether the bytes of its requests and messages are leaving.
pub(crate) const FLOW_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Filters at another broker. Each has its own SUBSCRIBE, and the client has packet ids for 1,024.
pub(crate) const FILTERS_MAX: usize = 500;
/// A broker has sent all retained messages when none has come for so long, and for twice the time that it took to subscribe.
pub(crate) const RETAINED_SILENCE: Duration = Duration::from_secs(3);
/// Topics with a retained message that the bridge notes of one broker. Beyond that, it sends none again.
pub(crate) const RETAINED_TOPICS_MAX: usize = 500_000;
/// The pauses after failures to send retained messages again.
pub(crate) const RETAINED_BACKOFF: Backoff = Backoff { first: Duration::from_secs(1), max: Duration::from_secs(60) };
/// How often the bridge repeats a look at the other broker's retained messages that it can do without.
pub(crate) const RETAINED_ATTEMPTS: u32 = 3;
/// Fields of InfluxDB of which the bridge remembers that it has written numbers into them.
pub(crate) const WRITTEN_FIELDS_MAX: usize = 100_000;
/// Bytes of the retained messages that are sent again in one round.
pub(crate) const RETAINED_BYTES_MAX: usize = 8 << 20;
/// How much of a timer's lateness a rate makes up for.
pub(crate) const RATE_SLACK: Duration = Duration::from_millis(5);

/// The default of `to.http.timeoutSeconds`, and the most.
pub(crate) const HTTP_TIMEOUT_SECONDS: (u64, u64) = (30, 3_600);
/// The default of `to.http.batchSize`.
pub(crate) const HTTP_BATCH_SIZE: usize = 1_000;
/// Bytes of a request with several lines. It is below what nginx takes by default.
pub(crate) const HTTP_BODY_BYTES_MAX: usize = 1_000_000;
/// What a message becomes may have so many times its bytes, and so many more.
pub(crate) const HTTP_GROWTH_MAX: (usize, usize) = (16, 8 << 10);
/// Bytes of the path and the query that a message adds to the URL.
pub(crate) const HTTP_SUFFIX_BYTES_MAX: usize = 16 << 10;
/// Bytes of an answer that are read, and that an error quotes.
pub(crate) const HTTP_ANSWER_BYTES_MAX: (usize, usize) = (64 << 10, 400);
/// Files are read again, and new connections opened, after so long.
pub(crate) const HTTP_ENDPOINT_AGE_MAX: Duration = Duration::from_secs(60);
/// How often an idle bridge opens a connection to see whether the server is there.
pub(crate) const HTTP_PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The longest Retry-After that is obeyed.
pub(crate) const HTTP_RETRY_AFTER_MAX: Duration = Duration::from_secs(300);
/// Fields of a point in line protocol.
pub(crate) const POINT_FIELDS_MAX: usize = 1_000;
/// Measurements whose fields of numbers the bridge remembers.
pub(crate) const MEASUREMENTS_MAX: usize = 1_000;
/// Bytes of a field's name.
pub(crate) const FIELD_NAME_BYTES_MAX: usize = 256;

/// The shortest time between two publications of the status.
pub(crate) const STATUS_INTERVAL_MIN: Duration = Duration::from_millis(500);
/// The longest one. It brings back a status that somebody has deleted.
pub(crate) const STATUS_INTERVAL_MAX: Duration = Duration::from_secs(30);
/// The time between two that differ only in their counts.
pub(crate) const STATUS_COUNTS_INTERVAL: Duration = Duration::from_secs(5);
/// Bytes of an error in the status.
pub(crate) const ERROR_BYTES_MAX: usize = 1_000;
/// How often the log repeats an error that lasts.
pub(crate) const ERROR_REMINDER_INTERVAL: Duration = Duration::from_secs(60);
/// Connections to the server of metrics.
pub(crate) const METRICS_CONNECTIONS_MAX: usize = 64;
/// How long each of them lasts.
pub(crate) const METRICS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a dry run waits for a further page.
pub(crate) const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(2);

const _: () = {
    assert!(TRANSACTION_IDLE_TIMEOUT.as_secs() < LOCK_TIMEOUT.as_secs(), "a frozen predecessor is waited out");
    assert!(LOCK_TIMEOUT.as_secs() < STATEMENT_TIMEOUT.as_secs(), "a lock does not pass for a slow statement");
    assert!(STATEMENT_TIMEOUT.as_secs() < ANSWER_TIMEOUT.as_secs(), "a server that works says what is wrong");
};
