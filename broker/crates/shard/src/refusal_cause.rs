//! Why a shard has refused a command. Where its answer does not say, the node that has asked finds that out from its own replicas.

mod publishes;

pub(crate) use self::publishes::RETAINED;
pub use self::publishes::{FullHolder, Limit, RefusalNote, Refuser, describe, find_full_holder};
use crate::Shard;
use crate::limits::SESSIONS_SHARE_BYTES_MIN;

/// In [`Outcome::Codes`](crate::Outcome::Codes), a subscription that was refused for memory; as the only code for a CONNECT, a session.
/// A node tells this to its own workers only, and their clients get 0x97 Quota exceeded.
pub const NO_MEMORY: u8 = 0xff;

/// Whether the shard has enough sessions to refuse some for memory, and too few to refuse any for its limits, which begins at half of
/// them. Both bounds have a margin, since a follower is behind its leader.
pub fn refuses_only_for_memory(shard: &Shard) -> bool {
    let (used, most) = (&shard.session_shares, shard.queues.policy().per_shard.sessions());
    used.sessions() < most.items / 5 * 2 && (SESSIONS_SHARE_BYTES_MIN / 2..most.bytes / 5 * 2).contains(&used.bytes())
}
