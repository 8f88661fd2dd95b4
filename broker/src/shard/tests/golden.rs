//! The golden bytes of a shard's entries.

use crate::encoding::check_golden_bytes;
use crate::shard::Entry;

#[test]
fn golden_bytes_of_entries() {
    check_golden_bytes::<Entry>("shard-entry");
}
