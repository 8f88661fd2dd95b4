//! The golden bytes of the frames between shard hosts.

use crate::cluster::shards::frames::ShardFrame;
use crate::encoding::check_golden_bytes;

#[test]
fn golden_bytes_of_shard_frames() {
    check_golden_bytes::<ShardFrame>("shard-frame");
}
