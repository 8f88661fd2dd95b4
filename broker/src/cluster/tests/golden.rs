//! The golden bytes of links and of the control group.

use mqtt_test_support::golden;

use crate::cluster::control::rpc::{ControlRequest, ControlResponse};
use crate::cluster::control::state::{Control, Proposal};
use crate::cluster::transport::frames::{Frame, Hello};
use crate::cluster_version::ClusterVersion;
use crate::encoding::check_golden_bytes;
use crate::replication::StateMachine as _;

#[test]
fn golden_bytes_of_links() {
    check_golden_bytes::<Hello>("link-hello");
    check_golden_bytes::<Frame>("link-frame");
    check_golden_bytes::<ControlRequest>("control-request");
    check_golden_bytes::<ControlResponse>("control-response");
}

#[test]
fn golden_bytes_of_the_control_group() {
    check_golden_bytes::<Proposal>("control-entry");
    let restore = |bytes: &[u8]| {
        let mut control = Control::default();
        control.restore(&bytes.to_vec().into())?;
        Ok(control)
    };
    for cluster_version in ClusterVersion::ALL {
        let encode = |control: &Control| Control { cluster_version, ..control.clone() }.snapshot().to_bytes().to_vec();
        golden::check(&format!("control-snapshot-{cluster_version}"), encode, restore);
    }
}
