//! The golden bytes of a shard's entries.

use mqtt_test_support::golden::check_golden_bytes;

use crate::Entry;

#[test]
fn golden_bytes_of_entries() {
    check_golden_bytes::<Entry>("shard-entry");
}

#[test]
fn golden_bytes_of_version_6() {
    check_golden_bytes::<crate::broadcasts::Broadcasts<usize>>("shard-broadcasts");
    check_golden_bytes::<mqtt_model::read_rules::ReadRules>("shard-read-rules");
    let shard = super::Given::fleet(0).shard;
    assert_eq!(mqtt_model::state_machine::StateMachine::snapshot(&shard).to_bytes()[0], 11);
}
