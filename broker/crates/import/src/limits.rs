//! The limits of the imports.

/// Memory for the topics that `ctl import` has listed. At the limit, it copies nothing and asks for narrower filters.
pub const IMPORT_TOPICS_BYTES_MAX: usize = 128 << 20;
/// Columns of a table of users: as many as a spreadsheet has. A file with more is refused.
pub(crate) const COLUMNS_MAX: usize = 16_384;
/// Rows of such a table; same policy.
pub(crate) const ROWS_MAX: usize = 2_000_000;
/// Columns of such a table that are named as ignored. The others are counted.
pub(crate) const IGNORED_COLUMNS_NAMED_MAX: usize = 20;
