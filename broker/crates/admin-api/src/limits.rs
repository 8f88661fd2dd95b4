//! The limits that the server and its clients both know.

/// Items of one page of the admin API.
pub const ADMIN_PAGE_MAX: usize = 1000;

/// Bytes of the body of an admin request. The largest one is a configuration file; a larger one is refused (413).
pub const ADMIN_BODY_BYTES_MAX: u64 = 64 << 10;
/// Bytes of an answer. A page of messages may end with the largest one, whose escapes can double it.
pub const ANSWER_BYTES_MAX: usize = 48 << 20;

/// How far back the history of rates goes.
pub const HISTORY_SECONDS_MAX: u64 = 86_400;
/// The length of the history that a request without `seconds` gets.
pub const HISTORY_SECONDS_DEFAULT: u64 = 3_600;
/// Characters of the pattern that is compared with the client id of every absent session.
pub const PATTERN_LENGTH_MAX: usize = 256;
/// The highest limit of a queue, which stands for what the disk holds.
pub(crate) const UNLIMITED: u64 = 1_000_000_000_000_000;

/// A store, a quota or the memory for sessions is filling from here on, as in the chart's alerts.
pub const FILL_WARNING_PERCENT: u64 = 80;
/// A store is filling from here on if it will be full soon. Its largest sessions are known by then.
pub const FILL_EARLY_PERCENT: u64 = 40;
/// It will be full soon if its recent growth leaves less time than this.
pub const FULL_SOON_SECONDS: u64 = 6 * 3_600;

/// Clients that a rebalance disconnects per second in the whole cluster.
pub const REBALANCE_RATE_DEFAULT: u32 = 100;
/// The highest rate that may be asked for.
pub const REBALANCE_RATE_MAX: u32 = 10_000;
/// How long a round of a rebalance waits for its clients. Then the rebalance fails.
pub const REBALANCE_RETURN_SECONDS_DEFAULT: u32 = 30;
/// The longest wait that may be asked for.
pub const REBALANCE_RETURN_SECONDS_MAX: u32 = 3600;
/// The messages of each queue that `GET /api/v1/flow` shows by default, and the dead letters of a publisher.
pub const FLOW_MESSAGES_DEFAULT: usize = 20;
/// The most that it shows.
pub const FLOW_MESSAGES_MAX: usize = 100;
