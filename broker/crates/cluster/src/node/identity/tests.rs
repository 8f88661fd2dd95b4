//! The golden bytes of the identity record.

use mqtt_test_support::golden;

use super::*;

#[test]
fn golden_bytes_of_the_identity_record() {
    for cluster_version in ClusterVersion::ALL {
        let encode = |identity: &Identity| Identity { cluster_version, ..identity.clone() }.encode().unwrap().to_vec();
        golden::check(&format!("identity-{cluster_version}"), encode, |bytes| Ok(Identity::decode(bytes)?));
    }
}
