//! Backups: their file, the program's part in taking one, and restoring one. `docs/internals/backups.md` has the format and the reasons.
//!
//! A file is compressed `blocks` of JSON `lines`. Deliberately absent: the way to a node, which the caller provides as a function.

mod blocks;
mod encryption;
mod file;
mod grouping;
pub mod identity_file;
mod lines;
mod probe;
mod request;
mod restore;
mod segment_cache;
mod shared_queues;
mod spool;
mod take;

#[cfg(test)]
mod tests;

pub use blocks::begins_like_backup;
pub use encryption::{Keys, Opened};
pub use file::{Counts, Header, Reader, Summary, Writer, pack, scan, verify};
pub use lines::checked;
pub use probe::{FileState, PROBE_BYTES, Probe};
pub use request::decode_request;
pub use restore::{Limits, insist, restore};
pub use spool::Spool;
pub use take::take;
