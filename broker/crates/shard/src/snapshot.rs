//! The snapshot of a shard. Equal states have equal bytes on every replica. Its parts, in order:
//!
//! 1. The [`format`] and the [`Header`](records::Header), the wills, and the evictions with the CONNECTs that wait for them.
//! 2. A record for each queued message. The other parts refer to messages by their indexes here.
//! 3. The sessions in the order of their client ids, each with the head of its queue.
//! 4. The outboxes, the retained messages, the unassigned messages, the epochs of publishers, and the leases.
//! 5. As far as the cluster version has them: the digests of QoS 2 exchanges, the backlogs and message queues, the
//!    [`SpaceRecord`](space::SpaceRecord), presence, the pending broadcasts, the planned sweep of each session, the bound on sessions
//!    while memory is scarce, the limits of holders, the refused copies of QoS 2 exchanges, read rules, rejections and postponements;
//!    then the reserves with their loans, the outages, recent refusals, the other receivers of QoS 2 exchanges, client events,
//!    stored users, restrictions, and for each session what it has surely sent and what is set aside; then the receipts on their
//!    way, the tickets of pending broadcasts, and the commands of each session.
//! 6. The bytes of the queued messages, which are not decoded.
//!
//! `writing` encodes these while the shard goes on applying entries, and `loading` decodes them. Both work in steps.

mod backlogs;
pub(crate) mod cow_map;
mod frozen;
mod loading;
pub(crate) mod originals;
mod reader;
mod records;
mod sequence;
mod space;
mod writing;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::state_machine::Stepwise;

pub(crate) use self::loading::load;
pub(crate) use self::reader::Reader;
pub(crate) use self::writing::Draft;
use crate::limits;
use crate::state_machine::Shard;

/// How a replica writes, loads and frees a shard in steps.
pub const STEPWISE: Stepwise<Shard> = Stepwise { is_frozen: Draft::is_frozen, load, dismantle: loading::dismantle };

/// Sessions, queued messages and retained messages that are written or loaded before other tasks run.
const STEP_WORK_MAX: usize = limits::APPLY_WORK_MAX / 2;
/// Each counts once more for every so many bytes.
const WORK_BYTES: usize = 64;

/// The first byte of a snapshot. A broker that does not know it stops the replica and logs it. Format 1 has used 4 to 7.
const fn format(version: ClusterVersion) -> u8 {
    match version {
        ClusterVersion::V2 => 6,
        ClusterVersion::V3 => 8,
        ClusterVersion::V4 => 9,
        ClusterVersion::V5 => 10,
        ClusterVersion::V6 => 11,
        ClusterVersion::V7 => 12,
        ClusterVersion::V8 => 13,
        ClusterVersion::V9 => 14,
        ClusterVersion::V10 => 15,
    }
}
