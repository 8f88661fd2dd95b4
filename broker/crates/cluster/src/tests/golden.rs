//! The golden bytes of links and of the control group.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{NodeIncarnation, ShardId};
use mqtt_replication::StateMachine as _;
use mqtt_shard::QueuePolicy;
use mqtt_shard::ban::Bans;
use mqtt_test_support::golden;
use mqtt_test_support::golden::check_golden_bytes;

use crate::control::queue_file::WrittenKeys;
use crate::control::rpc::{ControlRequest, ControlResponse};
use crate::control::state::{Control, Proposal};
use crate::links::frames::{Frame, Hello};

#[test]
fn golden_bytes_of_links() {
    check_golden_bytes::<Hello>("link-hello");
    check_golden_bytes::<Frame>("link-frame");
    check_golden_bytes::<ControlRequest>("control-request");
    check_golden_bytes::<ControlResponse>("control-response");
}

#[test]
fn golden_bytes_of_the_control_group() {
    golden::check(
        "control-entry",
        |proposal: &Proposal| proposal.encode().to_vec(),
        |bytes| Ok(Proposal::decode(bytes)?),
    );
    let samples = |cluster_version, bans: &Bans| {
        let encode =
            |control| Control { cluster_version, bans: bans.clone(), ..control }.snapshot().to_bytes().to_vec();
        golden::samples::<Control>().into_iter().map(|(name, control)| (name, encode(control))).collect::<Vec<_>>()
    };
    // A snapshot without bans has no bytes for them, and its line does not name them.
    let no_bans = format!(", bans: {:?}", Bans::default());
    let read = |bytes: &[u8]| {
        let mut control = Control::default();
        control.restore(&bytes.to_vec().into())?;
        Ok((
            control.snapshot().to_bytes().to_vec(),
            format!("{control:?}")
                .replace(&no_bans, "")
                .replace(", suspensions: {}", "")
                .replace(", route_locks: {}", "")
                .replace(", queue_files: {}", "")
                .replace(", is_forming: false", "")
                .replace(", denied: {}", ""),
        ))
    };
    for version in ClusterVersion::ALL {
        golden::check_lines(&format!("control-snapshot-{version}"), samples(version, &Bans::default()), read);
    }
    let (cluster_version, route_locks) = (ClusterVersion::V7, [(ShardId(1), 129)].into());
    let locked = Control { cluster_version, route_locks, ..Control::default() }.snapshot().to_bytes().to_vec();
    golden::check_lines("control-snapshot-7-locks", vec![("RouteLocks".to_owned(), locked)], read);
    let queue_files = [("a".to_owned(), WrittenKeys::new(&QueuePolicy::unlimited(), |_| true))].into();
    let control = Control { cluster_version: ClusterVersion::V9, queue_files, ..Control::default() };
    let with_files = vec![("QueueFiles".to_owned(), control.snapshot().to_bytes().to_vec())];
    golden::check_lines("control-snapshot-9-queue-files", with_files, read);
    let control = Control { cluster_version: ClusterVersion::V9, is_forming: true, ..Control::default() };
    let forming = vec![("Forming".to_owned(), control.snapshot().to_bytes().to_vec())];
    golden::check_lines("control-snapshot-9-forming", forming, read);
    let denied = golden::samples::<NodeIncarnation>().into_iter().map(|(_, member)| member).collect();
    let control = Control { cluster_version: ClusterVersion::V9, denied, ..Control::default() };
    let denied = vec![("Denied".to_owned(), control.snapshot().to_bytes().to_vec())];
    golden::check_lines("control-snapshot-9-denied", denied, read);
    let with_bans = |(name, bans)| (name, samples(ClusterVersion::V4, &bans).remove(0).1);
    golden::check_lines(
        "control-snapshot-4-bans",
        golden::samples::<Bans>().into_iter().map(with_bans).collect(),
        read,
    );
}
