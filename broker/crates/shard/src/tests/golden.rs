//! The golden bytes of a shard's entries.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::state_machine::StateMachine as _;
use mqtt_test_support::golden::check_golden_bytes;

use crate::steps::Step;
use crate::{Entry, Shard};

#[test]
fn golden_bytes_of_entries() {
    check_golden_bytes::<Entry>("shard-entry");
}

#[test]
fn golden_bytes_of_version_6() {
    check_golden_bytes::<crate::broadcasts::Broadcasts<usize>>("shard-broadcasts");
    check_golden_bytes::<mqtt_model::read_rules::ReadRules>("shard-read-rules");
}

#[test]
fn golden_bytes_of_restrictions() {
    check_golden_bytes::<crate::restrictions::Restricted>("shard-restrictions");
}

#[test]
fn golden_bytes_of_stored_users() {
    check_golden_bytes::<crate::users::Row>("shard-user-row");
}

#[test]
fn golden_bytes_of_receipts() {
    check_golden_bytes::<crate::receipts::Receipts>("shard-receipts");
    check_golden_bytes::<crate::queue::Tracking>("shard-command-tracking");
}

#[test]
fn golden_format_numbers_of_snapshots() {
    let format =
        |version| Shard { step: Step { version, ..Step::default() }, ..Shard::default() }.snapshot().to_bytes()[0];
    assert_eq!(ClusterVersion::ALL.map(format), [6, 8, 9, 10, 11, 12, 13, 14, 15]);
}
